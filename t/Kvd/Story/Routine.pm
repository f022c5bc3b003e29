package Kvd::Story::Routine;

=head1 NAME

Kvd::Story::Routine - what happens in a story of losses between two disasters

=head1 DESCRIPTION

C<begin(SET)> makes two or three shards. C<take(SET)> draws a step from the table C<@STEPS>, and carries it out.

The steps keep the model in the set. Keys come in I<groups>, which move whole. C<group> has for each of them its
C<owners> (two while a move may be under way), its count of C<moves>, and its C<keys>: each is C<present> or C<absent>,
and C<confirmed> if WAIT has seen it at all members. C<shared> lists each state that users, limits and rules have had.
A backup, and a member that is stopped, note how far that list went.

=cut

use strict;
use warnings;
use List::Util qw(sum);
use Kvd::Shards;
use Kvd::Story::Set;
use Kvd::Test;

*pick = \&Kvd::Story::Set::pick;

use constant { GROUPS => 5, CACHE => '256kB', BULK_KEYS => 40, BULK_BYTES => 10_000 };

sub groups { return map {"g{$_}"} 1 .. GROUPS }
sub value_of { my ($key) = @_; return $key =~ /cache/ ? $key . 'x' x BULK_BYTES : $key }
sub coordinator { my ($set) = @_; return $set->{shard}{s1} }
sub is_in_step { my ($shard) = @_; return !grep { !$_->pid } Kvd::Story::Set::members($shard) }
sub owner { my ($set, $group) = @_; return $set->{shard}{ $set->{group}{$group}{owners}[-1] } }

# ---- keys

# One attempt, which the model notes if it is acknowledged.
sub try_write
{
	my ($set, $shard, $group, @keys) = @_;
	@keys = $group . ++$set->{serial} if !@keys;
	my ($answer) = $set->ask($shard, [ 'MSET', map { ($_, value_of($_)) } @keys ]);
	return ($answer // 'no answer') =~ s/\r\n\z//r if ($answer // '') ne "+OK\r\n";
	$set->{group}{$group}{keys}{$_} = { present => 1 } for @keys;
	return 'OK';
}

sub write_keys
{
	my ($set, $shard, @what) = @_;
	my $answer;
	poll_until(sub { ($answer = try_write($set, $shard, @what)) eq 'OK' }, 60,
		sub {"$shard->{name} to take a write to $what[0]: $answer"});
	return;
}

# WAIT is about the connection's writes, and the log keeps their order. So one more write confirms all before it.
sub confirm
{
	my ($set, $group) = @_;
	my $shard = owner($set, $group);
	my $others = (() = Kvd::Story::Set::members($shard)) - 1;
	return if @{ $set->{group}{$group}{owners} } > 1 || !is_in_step($shard);
	my @requests = ([ 'SET', "$group-wait", 1 ], [ 'WAIT', $others, 1000 ]);
	poll_until(sub { (($set->ask($shard, @requests))[1] // '') eq ":$others\r\n" }, 60, "WAIT at $shard->{name}");
	$_->{confirmed} = 1 for values %{ $set->{group}{$group}{keys} };
	return;
}

sub write_some
{
	my ($set) = @_;
	my $group = pick(groups());
	write_keys($set, pick($set->shards), $group);
	my $keys = $set->{group}{$group}{keys};
	my $key = pick(sort grep { $keys->{$_}{present} } keys %$keys);
	if (rand() < 0.3) {
		delete $keys->{$key};
		my ($answer) = $set->ask(owner($set, $group), [ 'DEL', $key ]);
		$keys->{$key} = { absent => 1 } if ($answer // '') =~ /\A:/;
	}
	confirm($set, $group) if rand() < 0.7;
	return;
}

# ---- users, limits and rules

sub shared_at
{
	my ($set, $shard) = @_;
	my ($users) = $set->ask($shard, [qw(ACL USERS)]);
	my $limits = $set->kvctl($shard, qw(stats limit.))->{out};
	my %limited = map { $_ => 1 } $limits =~ /(g\S{3,7}cache)/g;
	return join ' ', sort(($users // 'none') =~ /^(user\d+)\r$/mg), sort map {s/\D+(\d).*/limit$1/r} keys %limited;
}

sub rules_at
{
	my ($set, $shard) = @_;
	return join ' ', sort $set->kvctl($shard, qw(shard spread))->{out} =~ /(rule\d+)(?!.*gather)/g;
}

sub texts_of
{
	my ($state) = @_;
	return (join(' ', (sort grep {/user/} keys %$state), sort grep {/limit/} keys %$state),
		join ' ', sort grep {/rule/} keys %$state);
}

sub await_shared
{
	my ($set) = @_;
	my ($wanted) = texts_of($set->{shared}[-1]);
	for my $shard ($set->shards) {
		my $found;
		poll_until(sub { ($found = shared_at($set, $shard)) eq $wanted }, 60,
			sub {"$shard->{name} to have '$wanted', not '$found'"});
	}
	return;
}

sub toggle
{
	my ($set, $name, $make, $remove) = @_;
	my %state = %{ $set->{shared}[-1] };
	$set->must(coordinator($set), $state{$name} ? @$remove : @$make);
	$state{$name} ? delete $state{$name} : ($state{$name} = 1);
	push @{ $set->{shared} }, \%state;
	return $state{$name};
}

sub change_user
{
	my ($set) = @_;
	my $user = 'user' . pick(1, 2);
	return toggle($set, $user, [ qw(user add), $user, qw(=r --no-password) ], [ qw(user del), $user ]);
}

# After the limit is removed, more is written than it allowed. A limit that came back would evict those keys.
sub change_limit
{
	my ($set) = @_;
	my $number = pick(1, 2);
	my ($group, $prefix) = ("g{$number}", "g{$number}cache");
	my $keys = $set->{group}{$group}{keys};
	delete @$keys{ grep {/cache/} keys %$keys };
	my @make = (qw(limit set), $prefix, '--yes', '--cache', CACHE);
	return if toggle($set, "limit$number", \@make, [ qw(limit remove), $prefix ]);
	await_shared($set);
	return write_keys($set, coordinator($set), $group, map {"$prefix$_"} 1 .. BULK_KEYS);
}

sub change_rule
{
	my ($set) = @_;
	return if $set->{is_listed};
	settle($set);
	return toggle($set, 'rule1', [qw(shard spread rule1: --force)], [qw(shard gather rule1: --force)]);
}

# ---- shards

sub settle
{
	my ($set) = @_;
	Kvd::Shards::wait_moves((Kvd::Story::Set::running(coordinator($set)))[0]);
	splice @{ $_->{owners} }, 0, -1 for values %{ $set->{group} };
	return;
}

sub resume_member
{
	my ($set, $shard) = @_;
	return if is_in_step($shard);
	Kvd::Story::Set::start($set->laggard($shard))->wait_ready;
	return $set->tell("start the stopped member of $shard->{name}");
}

sub stop_member
{
	my ($set, $shard) = @_;
	$shard //= pick($set->shards);
	my $node = $set->laggard($shard);
	return if !$node || !$node->pid;
	$node->stop;
	return $set->tell("stop n$node->{place} of $shard->{name}");
}

# A range cannot return while a standby of its present shard lacks it. The story then does what the move says.
sub move
{
	my ($set, $to, $goes_on) = @_;
	my $group = pick(groups());
	settle($set);
	my $from = owner($set, $group);
	$to = pick(grep { $_ != $from } $set->shards) if !$to || $to == $from;
	resume_member($set, $from) if $set->{group}{$group}{has_had}{ $to->{name} };
	my @range = $set->{is_listed} ? Kvd::Shards::slot($group) : ('--prefix', $group, qw(--force --no-wait));
	$set->must(coordinator($set), qw(shard move), $to->{name}, @range);
	push @{ $set->{group}{$group}{owners} }, $to->{name};
	$set->{group}{$group}{moves}++;
	$set->{group}{$group}{has_had}{ $from->{name} } = 1;
	settle($set) if !$goes_on;
	return;
}

sub add_shard
{
	my ($set) = @_;
	my ($name) = grep { !$set->{was_added}{$_} } @Kvd::Story::Set::NAMES;
	return if !$name || $set->{is_listed};
	my $shard = $set->new_shard($name);
	$set->start_shards($shard);
	$set->must(coordinator($set), qw(shard add), $name, Kvd::Story::Set::address($shard->{voters}[0]));
	$set->{was_added}{$name} = $set->{shard}{$name} = $shard;
	$set->add_standby($shard) if rand() < 0.6;
	return move($set, $shard);
}

sub back_up
{
	my ($set) = @_;
	my $folder = $set->dir . '/backup' . ++$set->{serial};
	settle($set);
	await_shared($set);
	$set->must(coordinator($set), 'backup', $folder, '--secret-file', $set->secret_file);
	my %groups = map { $_ => { %{ $set->{group}{$_} }, keys => { %{ $set->{group}{$_}{keys} } } } } groups();
	push @{ $set->{backups} }, { folder => $folder, names => [ map { $_->{name} } $set->shards ], group => \%groups,
		shared => $#{ $set->{shared} }, disasters => $set->{disasters} };
	return;
}

sub found_listed
{
	my ($set) = @_;
	my @names = @Kvd::Story::Set::NAMES[ 0 .. pick(1, 2) ];
	my @shards = map { $set->{shard}{$_} = $set->new_shard($_, shard => $_) } @names;
	$set->{list} = join ' ', map { "$_->{name}=" . Kvd::Story::Set::addresses($_) } @shards;
	$_->{settings}{shards} = $set->{list} for map { @{ $_->{voters} } } @shards;
	$set->start_shards(@shards);
	$set->{group}{$_}{owners} = [ $names[ Kvd::Shards::slot($_) * @names / Kvd::Shards::SLOTS ] ] for groups();
	return;
}

sub begin
{
	my ($set) = @_;
	@$set{qw(is_listed shared backups disasters)} = (rand() < 0.25, [ {} ], [], 0);
	$set->{group}{$_} = { owners => ['s1'], moves => 0, keys => {} } for groups();
	$set->{is_listed} ? found_listed($set) : $set->start_shards($set->{shard}{s1} = $set->new_shard('s1'));
	$set->{was_added}{s1} = 1;
	$set->tell('begin with ' . join ' ', map { $_->{name} } $set->shards);
	write_keys($set, coordinator($set), $_) for groups();
	$set->add_standby($_) for grep { rand() < 0.6 } $set->shards;
	confirm($set, $_) for groups();
	change_user($set);
	change_limit($set) if rand() < 0.5;
	back_up($set) if !$set->{is_listed} && rand() < 0.3;
	add_shard($set) for 0 .. rand 1.5;
	return back_up($set);
}

my @STEPS = (
	[ 5 => \&move ],
	[ 3 => \&change_user ],
	[ 3 => \&change_limit ],
	[ 2 => \&back_up ],
	[ 2 => \&stop_member ],
	[ 1 => \&change_rule ],
	[ 1 => \&add_shard ],
	[ 1 => sub { resume_member($_[0], pick($_[0]->shards)) } ],
);

sub take
{
	my ($set) = @_;
	my $draw = rand sum map { $_->[0] } @STEPS;
	my ($step) = grep { ($draw -= $_->[0]) < 0 } @STEPS;
	$step->[1]->($set);
	return write_some($set);
}

1;
