package Kvd::Crossing::Plan;

# Draws the steps. They depend on the seed and on the server's commands, never on answers or on time.
#
# A step is { number, check, protocol, way, identity, wrapping, split, tls, database, choice, requests }. "check" names
# the module that runs it, and "choice" is a number by which it chooses among nodes.

use strict;
use warnings;
use Kvd::Crossing::Data;
use Kvd::Crossing::Draw;
use Kvd::Crossing::Identities;
use Kvd::Crossing::Ways;

use constant {
	SUBJECTS => 3,
	LONG_RUN => 300,  # more than the server looks up together, and more than it reads before it renews a snapshot
	WIDE_KEYS => 3000,
	LARGE_TIMES => 80,
	BURSTS => 20,
	CONNECTION_CHANGES => 6,
};

# run: the possible lengths of a run of one command.
my @WRAPPINGS = (
	{ name => 'alone', weight => 2, alone => 1 },
	{ name => 'pipeline', weight => 2 },
	{ name => 'transaction', weight => 3, transaction => 1 },
	{ name => 'run', weight => 2, run => [ 3, 3, 10, 10, 70, LONG_RUN ] },
	{ name => 'run in a transaction', weight => 1, transaction => 1, run => [LONG_RUN] },
);

# Every so many steps, one is of another kind.
my @SPECIAL = ({ every => 60, draw => \&atomic_step }, { every => 130, draw => \&memory_step },
	{ every => 5, draw => \&shortcut_step }, { every => 13, draw => \&connection_step });

sub new
{
	my ($class, $seed, @protocols) = @_;
	return bless { seed => $seed, protocols => \@protocols, number => 0 }, $class;
}

sub companion { my ($protocol) = @_; return $protocol->draw(pick(chance(60) ? $protocol->everyday : $protocol->keyed)) }

sub run_of
{
	my ($request, $length) = @_;
	return ($request) x ($request->{once} ? 1 : @{ $request->{keys} } ? $length : 3);
}

# The subjects are dealt, so every command soon comes in every wrapping. Commands about keys stand between them.
# A suite may give a protocol `favourites`: names that come more often.
sub draw_requests
{
	my ($protocol, $identity, $wrapping) = @_;
	my $deck = "$protocol->{family} $wrapping->{name}";
	my @subjects = map { $protocol->draw(deal($deck, $protocol->names)) } 1 .. SUBJECTS;
	push @subjects, $protocol->draw(deal('favourites', @{ $protocol->{favourites} }))
		if $protocol->{favourites} && chance(50);
	# An administrator would stop or reconfigure the server. All others must be refused.
	@subjects = grep { ($_->{needs} // '') ne 'admin' } @subjects if $identity->{may}{admin};
	my @requests = shuffled(@subjects, map { companion($protocol) } 0 .. below(3));
	if ($wrapping->{run}) {
		my $repeated = chance(30) ? pick(@requests) : companion($protocol);
		splice @requests, chance(70) ? @requests : below(scalar @requests), 0,
			run_of($repeated, pick(@{ $wrapping->{run} }));
	}
	@requests = $protocol->transaction(@requests) if $wrapping->{transaction};
	@requests = ($protocol->greeting, @requests, $protocol->probes);
	my ($closing) = grep { $requests[$_]{closes} } 0 .. $#requests;
	return @requests[ 0 .. $closing // $#requests ];
}

sub ordinary_step
{
	my ($step) = @_;
	my ($protocol, $identity) = @$step{qw(protocol identity)};
	my $wrapping = weighted(@WRAPPINGS);
	my @requests = draw_requests($protocol, $identity, $wrapping);
	# Each of these requests is a failed login, whose answer is delayed by up to two seconds.
	@requests = pick(@requests) if $identity->{password_ends} && $protocol->{logs_in_each_time};
	my $database = $protocol->{family} eq 'Redis' && $step->{way}{site} ne 'hashed' && chance(25) ? 1 : 0;
	unshift @requests, $protocol->request('SELECT', $database) if $database;
	return (check => 'Answers', wrapping => $wrapping, split => chance(25) ? 1 + below(1 << 30) : 0,
		database => $database, requests => \@requests);
}

# A protocol and one of the lists that its method gives, with all combinations in turn.
sub deal_list
{
	my ($self, $method, @arguments) = @_;
	my %seen;
	$self->{$method} //= [ map { my $protocol = $_; map { [ $protocol, $_ ] } $protocol->$method(@arguments) }
		grep { !$seen{ $_->{family} }++ } @{ $self->{protocols} } ];
	my ($protocol, $requests) = @{ deal($method, @{ $self->{$method} }) };
	return (protocol => $protocol, requests => $requests, identity => Kvd::Crossing::Identities::named('prefix'));
}

sub atomic_step
{
	my ($self) = @_;
	my @keys = map { OWN . "w$_" } 1 .. WIDE_KEYS;
	return (check => 'Atomic', wrapping => { name => 'many keys, observed' }, keys => \@keys,
		way => deal('atomic ways', grep { $_->{start} || !$_->{turns} } @Kvd::Crossing::Ways::ALL),
		$self->deal_list(wide => 'new', @keys));
}

sub memory_step
{
	my ($self) = @_;
	return (check => 'Memory', wrapping => { name => 'large answers' }, key => OWN . 'large',
		way => deal('memory ways', grep { !$_->{start} && !$_->{turns} } @Kvd::Crossing::Ways::ALL),
		$self->deal_list(large => OWN . 'large', LARGE_TIMES));
}

# A few requests: a command about keys, alone or repeated, or with others behind it.
sub draw_burst
{
	my ($protocol, $site) = @_;
	my $deck = "$protocol->{family} $site";
	my $subject = chance(40) ? companion($protocol) : $protocol->draw(deal($deck, $protocol->keyed));
	return [ chance(50) ? $subject : chance(50) ? run_of($subject, 2) : ($subject, companion($protocol)) ];
}

# Shortcuts are for short pipelines of a client that may write, and few ordinary steps are like that.
sub shortcut_step
{
	my (undef, $step) = @_;
	my $protocol = $step->{protocol};
	my $weight = $protocol->{family} =~ /\A(?:Redis|HTTP)\z/ ? 'weight' : 'own_weight';
	my $way = deal("short ways by $weight", map { ($_) x $_->{$weight} } @Kvd::Crossing::Ways::SHORT);
	my @bursts = grep {@$_} [ $protocol->greeting ], $protocol->can('typical_bursts') ? $protocol->typical_bursts : (),
		map { draw_burst($protocol, $way->{site}) } 1 .. BURSTS;
	return (check => 'Answers', wrapping => { name => 'bursts' }, way => $way, bursts => [ map { scalar @$_ } @bursts ],
		identity => Kvd::Crossing::Identities::named(pick('prefix and scripts', 'administrator')),
		requests => [ map {@$_} @bursts ]);
}

# One pipeline changes its connection again and again, and each change is followed by requests that show it.
sub connection_step
{
	my ($self) = @_;
	my $protocol = pick(grep { $_->{family} eq 'Redis' } @{ $self->{protocols} });
	my @requests = map { ($protocol->change_connection($_ == CONNECTION_CHANGES), companion($protocol)) }
		1 .. CONNECTION_CHANGES;
	return (check => 'Answers', wrapping => { name => 'changes of the connection' }, protocol => $protocol,
		way => deal('connection ways', grep { !$_->{start} } @Kvd::Crossing::Ways::ALL),
		identity => Kvd::Crossing::Identities::named(pick('prefix', 'administrator')),
		requests => [ $protocol->greeting, @requests, $protocol->probes ]);
}

sub next_step
{
	my ($self) = @_;
	Kvd::Crossing::Draw::start("$self->{seed} " . ++$self->{number});
	my %step = (number => $self->{number}, protocol => weighted(@{ $self->{protocols} }),
		way => weighted(@Kvd::Crossing::Ways::ALL), identity => weighted(@Kvd::Crossing::Identities::ALL),
		tls => chance(20), choice => below(1000));
	my ($special) = grep { $step{number} % $_->{every} == 0 } @SPECIAL;
	return { %step, $special ? $special->{draw}->($self, \%step) : ordinary_step(\%step) };
}

1;
