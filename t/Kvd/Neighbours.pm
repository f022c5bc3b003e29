package Kvd::Neighbours;

=head1 NAME

Kvd::Neighbours - other Redis clients that share a pool backend with a suite's own

=head1 SYNOPSIS

  my $neighbours = Kvd::Neighbours->at($node);
  my @answers = $neighbours->beside(sub { $client->ask(@requests) });

=head1 DESCRIPTION

C<beside> sends a request of each neighbour, runs the code, and then reads their answers. It dies at a wrong one.
Neighbours differ in user, database and version of the protocol. Their requests name their connections, and some fail.
Now and then a neighbour leaves without its answer, and another one connects. They leave no keys and no events, and do
not use C<rand>.

C<at> adds a user to a node that requires no login; a second node is the leader, if the first is a follower. C<new>
takes a C<port>, a C<key> that does not exist, and the logins of a C<writer> and of a C<reader> of that key.

=cut

use strict;
use warnings;
use Kvd::Redis;

use constant LEAVES_EVERY => 41;

# A client of the suite mostly has the first one's database and version.
my @KINDS = ([ writer => 0, 2 ], [ writer => 0, 3 ], [ writer => 1, 2 ], [ reader => 0, 2 ]);

sub new
{
	my ($class, %options) = @_;
	return bless { %options, turn => 0, born => 0, all => [] }, $class;
}

sub at
{
	my ($class, $node, $leader) = @_;
	my $added = ($leader // $node)->kvctl(qw(user add neighbour absent=r));
	die "kvctl user add neighbour: $added->{err}" if $added->{code} != 0;
	my @login = ('neighbour', $added->{out} =~ s/\n\z//r);
	Kvd::Test::poll_until(sub { Kvd::Redis->new($node->port)->call('AUTH', @login) eq 'OK' }, 60, 'the new user');
	return $class->new(port => $node->port, key => 'absent', reader => \@login);
}

sub connect_one
{
	my ($self, $role, $database, $version) = @_;
	my $client = Kvd::Redis->new($self->{port});
	my @login = $self->{$role} ? ('AUTH', @{ $self->{$role} }) : ();
	my @refusals = grep {/\A-/} $client->ask([ 'HELLO', $version, @login ], [ 'SELECT', $database ]);
	die "a neighbour is refused: @refusals" if @refusals;
	return { client => $client, name => 'neighbour' . ++$self->{born}, writes => $role eq 'writer',
		null => $version == 3 ? '_' : '\$-1' };
}

# Pairs of a request and a pattern for its answer.
sub requests
{
	my ($self, $n, $number) = @_;
	my ($key, $name, $null) = ($self->{key}, "$n->{name}.$self->{turn}", "$n->{null}\r\n");
	my $named = '\$' . length($name) . "\r\n$name\r\n";
	my $count = 1 + $number % 5;
	my @write = ([ 'SET', $key, $name, 'XX' ], $n->{writes} ? $null : '-NOPERM .*');
	my @all = (
		[ [ 'ECHO', $name ], $named ],
		[ [ 'MGET', ($key) x $count ], "\\*$count\r\n(?:$null){$count}" ],
		[ @write, [ 'PING', $name ], $named ],
		[ [ 'GET', $key ], $null, [ 'GET', $key ], $null ],
		[ [ 'INCRBY', $key, $name ], '-ERR value is not an integer.*' ],
		[ ['MULTI'], '\+OK\r\n', [ 'ECHO', $name ], '\+QUEUED\r\n', [ 'GET', $key ], '\+QUEUED\r\n',
			['EXEC'], "\\*2\r\n$named$null" ],
		[ [ 'LPUSHX', $key, $name ], $n->{writes} ? ':0\r\n' : '-NOPERM .*' ],
		[ [ 'DEL', $key ], $n->{writes} ? ':0\r\n' : '-NOPERM .*' ],
		[ [ 'HGET', $key, $name ], $null ],
		[@write],
		[ [ 'NOSUCH', $name ], "-ERR unknown command .*'$name'.*" ],
	);
	return @{ $all[ $number % @all ] };
}

sub post
{
	my ($self, $i) = @_;
	my $n = $self->{all}[$i] //= $self->connect_one(@{ $KINDS[$i] });
	my @pairs = $self->requests($n, $self->{turn} * ($i + 1));
	$n->{client}->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } grep {ref} @pairs);
	$n->{wanted} = [ grep { !ref } @pairs ];
	undef $self->{all}[$i] if ($self->{turn} + 10 * $i) % LEAVES_EVERY == 0;
	return;
}

sub beside
{
	my ($self, $code) = @_;
	my @result;
	$self->{turn}++;
	return @result if eval {
		$self->post($_) for 0 .. $#KINDS;
		@result = $code->();
		for my $n (grep {defined} @{ $self->{all} }) {
			for my $wanted (@{ $n->{wanted} }) {
				my $got = eval { $n->{client}->answer } // $@;
				die "$n->{name} got " . shown($got) . ' instead of ' . shown($wanted) . "\n" if $got !~ /\A$wanted\z/s;
			}
		}
		1;
	};
	$self->{all} = []; # they are out of step
	die $@;
}

1;
