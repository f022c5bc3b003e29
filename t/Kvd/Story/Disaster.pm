package Kvd::Story::Disaster;

=head1 NAME

Kvd::Story::Disaster - shards are lost and come back, and what has to be true afterwards

=head1 DESCRIPTION

C<strike(SET)> kills one or two shards, perhaps right after a move, and draws a way back for each. They start in any
order, perhaps at new addresses, while a link is cut or a survivor is down. Clients write all the time. The story then
runs the commands that doc/recovery.md gives, and dies unless all of this holds:

=over

=item * Each shard takes writes to each group, and all shards read the same. So each range has exactly one owner.

=item * A shard that was never lost has all its keys, and no deleted one. A write that was acknowledged during the
recovery is there. A promotion keeps what WAIT had confirmed, and a restore what its backup had.

=item * Users, limits and rules are at least as new as the newest that any shard came back with.

=back

=cut

use strict;
use warnings;
use List::Util qw(max shuffle);
use Kvd::Cluster;
use Kvd::Redis qw(value_of);
use Kvd::Story::Routine;
use Kvd::Story::Set;
use Kvd::Test;

*pick = \&Kvd::Story::Set::pick;
*groups = \&Kvd::Story::Routine::groups;

my $has_commands;

# ---- the ways back

sub has_map { my ($way) = @_; return $way->{kind} eq 'promote' || ($way->{kind} eq 'restore' && !$way->{is_plain}) }

sub draw_way
{
	my ($set, $shard) = @_;
	$has_commands //= run_command(kvd_bin('kvctl'), qw(help shard))->{out} =~ /rejoin/;
	my @ways = map { { kind => 'restore', backup => $_, is_plain => @{ $_->{names} } == 1 } }
		grep { grep { $_ eq $shard->{name} } @{ $_->{names} } } @{ $set->{backups} };
	push @ways, ({ kind => 'promote' }) x (2 * @ways + 2) if $set->laggard($shard);
	push @ways, { kind => 'empty' }, $shard->{name} ne 's1' ? { kind => 'give up' } : ();
	return { %{ pick(grep { $has_commands || has_map($_) } @ways) // { kind => 'empty' } }, shard => $shard };
}

sub run_kvd
{
	my ($set, $node, @words) = @_;
	my $r = run_command(kvd_bin('kvd'), '-D', $node->dir, @words);
	die "kvd @words: $r->{out}$r->{err}" if $r->{code} != 0;
	return;
}

# The node that continues for the shard. It is not started yet.
sub prepare
{
	my ($set, $way) = @_;
	my $name = $way->{shard}{name};
	my $place = $way->{kind} ne 'empty' && rand() < 0.3 ? Kvd::Story::Set::ELSEWHERE : $way->{shard}{voters}[0]{place};
	if ($way->{kind} eq 'promote') {
		my $node = $set->laggard($way->{shard});
		delete $node->{settings}{cluster_members};
		run_kvd($set, $node, Kvd::Story::Set::options($node), qw(--recover-alone --yes));
		return $node;
	}
	my @listed = (shards => $set->{list}, shard => $name);
	my $node = $set->new_node($name, $place, $way->{kind} eq 'empty' && $set->{is_listed} ? @listed : ());
	run_kvd($set, $node, '--restore', $way->{backup}{folder} . ($way->{is_plain} ? '' : "/$name")) if $way->{backup};
	return $node;
}

sub needs_rejoin { my ($set, $way) = @_; return $way->{is_plain} || ($way->{kind} eq 'empty' && !$set->{is_listed}) }

sub accept_loss
{
	my ($set, $shard) = @_;
	my $file = $shard->{voters}[0]->dir . '/kvd.copy';
	poll_until(sub { -e $file }, 60, "$shard->{name} to notice its loss");
	unlink $file or die "cannot remove $file: $!\n";
	return $set->tell("$shard->{name}: remove kvd.copy");
}

sub cure
{
	my ($set, $witness, @ways) = @_;
	for my $way (@ways) {
		my $shard = $way->{shard};
		if (needs_rejoin($set, $way)) {
			$set->must($shard, qw(shard rejoin --yes), $shard->{name}, Kvd::Story::Set::addresses($witness));
		} elsif ($way->{kind} eq 'empty') {
			accept_loss($set, $shard);
		}
	}
	my @given_up = map { $_->{shard}{name} } grep { $_->{kind} eq 'give up' } @ways;
	return if !@given_up;

	# A restored coordinator may list a shard that was given up earlier.
	my $refusal = $set->kvctl($set->{shard}{s1}, qw(shard remove --force --dry-run), @given_up)->{err};
	push @given_up, grep { !$set->{shard}{$_} } $refusal =~ /shard (\w+) has to tell/;
	$set->must($set->{shard}{s1}, qw(shard remove --force --yes), @given_up);
	return;
}

# If all shards have gone back to before one was given up, none of them knows of that, and their refusals say so.
sub give_up_again
{
	my ($set) = @_;
	for my $name (grep { !$set->{shard}{$_} } @Kvd::Story::Set::NAMES) {
		my $r;
		poll_until(sub {
			$r = $set->kvctl($set->{shard}{s1}, qw(shard remove --force --yes), $name);
			$r->{code} == 0 || $r->{err} =~ /there is no shard/;
		}, 60, sub {"$name to be given up again: $r->{err}"});
		$set->tell("$name is given up again") if $r->{code} == 0;
	}
	return;
}

# A backup from before the last disaster may have a move that this undid. Such a shard says so, and continues empty.
sub replace_if_refused
{
	my ($set, $witness, $way) = @_;
	my ($shard, $node, $is_refused) = ($way->{shard}, $way->{shard}{voters}[0]);
	poll_until(sub {
		$is_refused = slurp($node->dir . '.log') =~ /a move that an earlier recovery undid/;
		$is_refused || !-e $node->dir . '/kvd.restored';
	}, 90, "$shard->{name} to be confirmed or refused");
	return if !$is_refused;
	$set->tell("the backup of $shard->{name} is refused");
	$node->stop;
	my $empty = { kind => 'empty', shard => $shard };
	$shard->{voters} = [ prepare($set, $empty) ];
	$set->start_shards($shard);
	return cure($set, $witness, $empty);
}

# ---- the model

sub may_be_lost
{
	my ($set, $group, $key, $ways) = @_;
	my $now = $set->{group}{$group};
	my ($way) = grep { my $name = $_->{shard}{name}; grep { $_ eq $name } @{ $now->{owners} } } @$ways or return 0;
	return !$now->{keys}{$key}{confirmed} if !grep { $_->{kind} ne 'promote' } @$ways;
	return 1 if $way->{kind} ne 'restore' || $way->{backup}{disasters} != $set->{disasters};
	my $then = $way->{backup}{group}{$group};
	return $then->{moves} != $now->{moves} || ($then->{keys}{$key} // 0) != $now->{keys}{$key};
}

# A standby that was stopped may have any earlier state.
sub oldest_shared
{
	my ($set, $ways) = @_;
	return $#{ $set->{shared} } if @$ways < $set->shards;
	return max map { $_->{backup} ? $_->{backup}{shared} : 0 } @$ways;
}

sub forget_losses
{
	my ($set, $ways, $oldest) = @_;
	my $may_evict = $oldest < $#{ $set->{shared} };
	for my $group (groups()) {
		my $keys = $set->{group}{$group}{keys};
		delete @$keys{ grep { ($may_evict && /cache/) || may_be_lost($set, $group, $_, $ways) } keys %$keys };
	}
	return;
}

# ---- the checks

sub check_keys
{
	my ($set, $shard, $group) = @_;
	my $keys = $set->{group}{$group}{keys};
	my @names = sort keys %$keys;
	my $answer;
	poll_until(sub { ($answer) = $set->ask($shard, [ 'MGET', @names ]); ($answer // '') =~ /\A\*/ }, 60,
		sub { "$shard->{name} to read $group: " . ($answer // 'no answer') });
	my @values = @{ value_of($answer) };
	for my $name (@names) {
		my $value = shift @values;
		die "$shard->{name} has the deleted key $name\n" if $keys->{$name}{absent} && defined $value;
		die "$shard->{name} lacks the key $name\n"
			if $keys->{$name}{present} && ($value // '') ne Kvd::Story::Routine::value_of($name);
	}
	return;
}

sub text_of { return join '; ', Kvd::Story::Routine::texts_of(@_) }

sub check_shared
{
	my ($set, $oldest) = @_;
	my @allowed = @{ $set->{shared} }[ $oldest .. $#{ $set->{shared} } ];
	my ($state, @found);
	poll_until(sub {
		my $rules = $set->{is_listed} ? '' : Kvd::Story::Routine::rules_at($set, $set->{shard}{s1});
		@found = map { Kvd::Story::Routine::shared_at($set, $_) . "; $rules" } $set->shards;
		($state) = grep { my $text = text_of($_); !grep { $_ ne $text } @found } @allowed;
	}, 20, sub {
		my $wanted = join ' or ', map { "'" . text_of($_) . "'" } @allowed;
		return "users, limits and rules to be $wanted, not '" . join("', '", @found) . "'";
	});
	push @{ $set->{shared} }, $state;
	return;
}

sub check
{
	my ($set, $oldest) = @_;
	for my $group (groups()) {
		Kvd::Story::Routine::write_keys($set, $_, $group) for $set->shards;
	}
	Kvd::Story::Routine::settle($set);
	check_shared($set, $oldest);
	for my $group (groups()) {
		Kvd::Story::Routine::write_keys($set, $_, $group) for $set->shards;
		check_keys($set, $_, $group) for $set->shards;
	}
	return $set->tell('all is as it should be');
}

sub is_elsewhere
{
	my ($shard, $group) = @_;
	local $Kvd::Access::USER = Kvd::Access::ADMINISTRATOR;
	my @nodes = Kvd::Story::Set::running($shard);
	return grep { $_->client(forwarded => 1)->get($group)->{status} eq 'WRONG_SHARD' } @nodes;
}

# After a recovery, the model does not know where a group is. A move tells it, or its refusal does. But the map may
# learn of a move a moment after its target.
sub locate_groups
{
	my ($set) = @_;
	for my $group (groups()) {
		my @range = $set->{is_listed} ? Kvd::Shards::slot($group) : ($group, $group =~ s/\}\z/~/r);
		my @owners;
		my $refusal = sub { $set->kvctl($set->{shard}{s1}, qw(shard move --dry-run), @_, @range)->{err} };
		poll_until(sub {
			@owners = grep { $refusal->($_) =~ /has this range/ } sort keys %{ $set->{shard} };
			@owners == 1 && !is_elsewhere($set->{shard}{ $owners[0] }, $group);
		}, 60, "the map to show the owner of $group");
		$set->{group}{$group}{owners} = \@owners;
		$set->{group}{$group}{has_had}{$_} = 1 for @Kvd::Story::Set::NAMES;
	}
	return;
}

# ---- the disaster

sub draw_losses
{
	my ($set) = @_;
	while (1) {
		my @ways = map { draw_way($set, $_) } (shuffle $set->shards)[ 0 .. pick(0, 1) ];
		return @ways if @ways < $set->shards || grep { has_map($_) } @ways;
	}
}

sub just_before
{
	my ($set, @ways) = @_;
	return if rand() < 0.4;
	my $target = pick(@ways)->{shard};
	Kvd::Story::Routine::stop_member($set, $target) if rand() < 0.7;
	Kvd::Story::Routine::move($set, $target, rand() < 0.4);
	return Kvd::Story::Routine::write_some($set);
}

# A server that is no shard cannot know of its shards before one reports, so clients do not go there.
sub bring_back
{
	my ($set, $survivors, @ways) = @_;
	my @names = map { $_->{name} } $set->shards;
	my @starts = map { $_->{shard} } grep { $_->{kind} ne 'give up' } @ways;
	my %is_plain = map { $_->{shard}{name} => 1 } grep { needs_rejoin($set, $_) } @ways;
	$set->cut((shuffle @names)[ 0, 1 ]) if @names > 1 && rand() < 0.4;
	for my $shard (grep { rand() < 0.3 } @$survivors) {
		$_->stop for Kvd::Story::Set::running($shard);
		$set->tell("stop $shard->{name}");
		push @starts, $shard;
	}
	for my $shard (shuffle @starts) {
		$set->start_shards($shard);
		$set->tell("start $shard->{name} at " . Kvd::Story::Set::addresses($shard));
		next if $is_plain{ $shard->{name} };
		my $group = pick(groups());
		$set->tell("write to $group: " . substr Kvd::Story::Routine::try_write($set, $shard, $group), 0, 100);
	}
	return $set->heal;
}

sub strike
{
	my ($set) = @_;
	my @ways = draw_losses($set);
	my @survivors = grep { my $shard = $_; !grep { $_->{shard} == $shard } @ways } $set->shards;
	Kvd::Story::Routine::await_shared($set);
	just_before($set, @ways);
	Kvd::Cluster->kill9($_) for grep { $_->pid } map { Kvd::Story::Set::members($_->{shard}) } @ways;
	$set->tell("LOSE $_->{shard}{name}, then: $_->{kind} " . ($_->{backup} ? $_->{backup}{folder} : '')) for @ways;
	my $oldest = oldest_shared($set, \@ways);
	forget_losses($set, \@ways, $oldest);
	for my $way (@ways) {
		my $name = $way->{shard}{name};
		delete $set->{shard}{$name};
		next if $way->{kind} eq 'give up';
		$way->{shard} = $set->{shard}{$name} = { name => $name, voters => [ prepare($set, $way) ] };
	}
	my $addresses = join ' ', map { "$_->{name}=" . Kvd::Story::Set::addresses($_) } $set->shards;
	$_->{shard}{voters}[0]{settings}{shard_addresses} = $addresses for grep { $_->{kind} ne 'give up' } @ways;
	bring_back($set, \@survivors, @ways);
	cure($set, (@survivors, map { $_->{shard} } grep { has_map($_) } @ways)[0], @ways);
	give_up_again($set) if !@survivors;
	replace_if_refused($set, $survivors[0], $_)
		for grep { @survivors && $_->{backup} && $_->{backup}{disasters} != $set->{disasters} } @ways;
	check($set, $oldest);
	$set->{disasters}++;
	return locate_groups($set);
}

1;
