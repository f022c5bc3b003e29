package Kvd::Story::Steps;

=head1 NAME

Kvd::Story::Steps - what can happen in a story of backups

=head1 DESCRIPTION

C<take(WORLD)> draws a step from the table C<@STEPS> and carries it out. A step that does not fit the moment does
nothing. The seed decides the steps; how far a tool has come when it is interrupted depends on the machine.

=cut

use strict;
use warnings;
use List::Util qw(sum);
use File::Path qw(make_path);
use Time::HiRes qw(time sleep);
use Kvd::Test;
use Kvd::Shards;
use Kvd::Story::World;

*pick = \&Kvd::Story::World::pick;

sub write_some
{
	my ($w) = @_;
	$w->write(pick(Kvd::Story::Model::groups())) for 0 .. rand 4;
	return;
}

# What is in tables is no longer in the log that a backup has.
sub checkpoint
{
	my ($w) = @_;
	$_->client->checkpoint for grep { rand() < 0.7 } $w->running;
	$w->tell('checkpoints');
	return;
}

# ---- the tools

sub tool_words
{
	my ($w, $tool) = @_;
	return ($tool, $w->spelled($w->folder), $tool eq 'archive' ? '--once' : ());
}

sub note_success
{
	my ($w, $tool, $began, $ids_before) = @_;
	my %old = map { $_ => 1 } @$ids_before;
	$w->promise($began, $tool eq 'backup' && !$w->{archiver} ? grep { !$old{$_} } $w->backup_ids : ());
	return;
}

# One archive at a time writes to a folder.
sub pick_tool { my ($w) = @_; my $tool = pick(qw(backup backup archive)); return $w->{archiver} ? 'backup' : $tool }

sub save
{
	my ($w, $tool) = @_;
	$tool ||= pick_tool($w);
	my ($began, @before) = (time, $w->backup_ids);
	my $r = $w->kvctl(tool_words($w, $tool));
	my $undisturbed = !$w->{moving} && !$w->{archiver} && $w->running == $w->nodes;
	$w->fail("$tool fails although nothing disturbs it") if $r->{code} != 0 && $undisturbed;
	note_success($w, $tool, $began, \@before) if $r->{code} == 0;
	return;
}

# The tool stands still somewhere in its work, and is then ended or goes on.
sub disturb
{
	my ($w) = @_;
	my ($tool, $signal, $delay) = (pick_tool($w), pick(qw(CONT CONT KILL TERM INT)), rand 0.15);
	my @before = $w->backup_ids;
	my $run = $w->start_tool(tool_words($w, $tool));
	sleep $delay;
	if ($signal eq 'CONT') {
		kill 'STOP', $run->{pid};
		write_some($w);
		move($w) if rand() < 0.6;
		write_some($w);
	}
	note_success($w, $tool, $run->{began}, \@before) if $w->end_tool($run, $signal) == 0;
	return;
}

sub switch_archiver
{
	my ($w) = @_;
	return $w->end_archiver(pick(qw(TERM KILL))) if $w->{archiver};
	$w->{archiver} = $w->start_tool('archive', $w->spelled($w->folder), '--every', '100ms');
	return;
}

sub save_without_shard
{
	my ($w) = @_;
	return if $w->nodes < 2;
	my $node = pick($w->nodes);
	$node->stop(pick(qw(fast immediate)));
	$w->tell('stop ' . $node->name);
	save($w);
	$node->start;
	$w->tell('start it again');
	return;
}

sub expire
{
	my ($w) = @_;
	return if !$w->promises;
	my $r = $w->kvctl('backup', $w->spelled($w->folder), '--expire', pick(qw(1s 3s)));
	$w->fail('--expire fails') if $r->{code} != 0 && !$w->{archiver};
	return;
}

# ---- the shards

sub move
{
	my ($w) = @_;
	return if $w->nodes < 2;
	my $group = pick(Kvd::Story::Model::groups());
	my $slot = Kvd::Shards::slot($group);
	my @range = $w->{ordered} ? ($group, "$group~") : ($slot);
	my $wait = rand() < 0.6;
	my @names = $w->names;
	push @names, shift @names for 0 .. rand @names;
	for my $name (@names) { # one of them has it already
		next if $w->kvctl('shard', 'move', $name, @range)->{code} != 0;
		$w->{moving} = 1;
		last;
	}
	$w->settle if $wait;
	return;
}

# A paused move copies one key at a time. Its target has the move for a moment before it hears of the pause.
sub pause_move
{
	my ($w) = @_;
	return if $w->nodes < 2;
	$w->settle;
	my $group = pick(Kvd::Story::Model::groups());
	my @range = $w->{ordered} ? ($group, "$group~") : (Kvd::Shards::slot($group));
	my @movers = map { Kvd::Shards::hold($_, 'mover') } $w->nodes;
	my ($node) = $w->running;
	for my $name ($w->names) {
		next if $w->kvctl('shard', 'move', $name, @range)->{code} != 0;
		poll_until(sub { $node->kvctl(qw(shard moves))->{out} !~ /\twaiting\t/ }, 60, 'the move to begin');
		last;
	}
	$w->must(qw(shard pause));
	for my $each ($w->nodes) {
		poll_until(sub { $each->client->call($Kvd::Proto::NODE_CMD{SHARD_MAP}, "\0" x 8)->{payload} =~ /ed\t1\t/ }, 60,
			'all shards to hear of the pause');
	}
	kill 'CONT', @movers;
	$w->{moving} = 1;
	$w->write($group);
	return;
}

sub add_shard
{
	my ($w) = @_;
	my $name = pick($w->free_names);
	return if !defined $name || $w->nodes >= 3;
	$w->{added}{$name} = time if !$w->{removed}{$name};
	my $node = $w->start_node($name);
	$w->must('shard', 'add', $name, '127.0.0.1:' . $node->port);
	$w->{node}{$name} = $node;
	$w->{sharded} = 1;
	move($w) if rand() < 0.7;
	return;
}

sub remove_shard
{
	my ($w) = @_;
	return if $w->nodes < 2;
	my $name = pick($w->names);
	my ($stays) = grep { $_ ne $name } $w->names;
	my $r;
	$w->settle;
	$w->tell("remove $name");
	poll_until(sub {
		$r = $w->{node}{$stays}->kvctl('shard', 'remove', $name);
		return 1 if $r->{out} =~ /no longer a shard/;
		$w->finish_moves($w->{node}{$stays});
		return 0;
	}, 60, sub {"$name to be removed: $r->{out}$r->{err}"});
	$w->{removed}{$name} = time;
	delete($w->{node}{$name})->stop;
	return;
}

# ---- the folder

sub add_foreign_file
{
	my ($w) = @_;
	my ($where, $which, $name) = (rand, pick('', '/backups', '/archive', '/files', '/sets'),
		pick('@eaDir/', 'lost+found/', 'README.txt', '.DS_Store', 'Thumbs.db', '2026 notes'));
	my @folders = ($w->folder, $w->shard_folders);
	my $dir = $folders[ $where * @folders ] . $which;
	return if !-d $dir || !$w->promises;
	$name =~ m{/\z} ? make_path("$dir/$name") : spew("$dir/$name", "not of kvd\n");
	$w->tell("make $dir/$name");
	return;
}

# The story goes on with the copy.
sub copy_folder
{
	my ($w) = @_;
	return if !-d $w->folder;
	$w->end_archiver('TERM');
	my $copy = $w->dir . '/repo' . ++$w->{serial};
	$w->fail('cp fails') if $w->run('cp', pick('-r', '-a'), $w->folder, $copy)->{code} != 0;
	$w->run('rm', '-rf', $w->folder);
	$w->{folder} = $copy;
	return;
}

my @STEPS = (
	[ 6 => \&save ],
	[ 4 => \&move ],
	[ 4 => \&disturb ],
	[ 2 => \&checkpoint ],
	[ 2 => \&pause_move ],
	[ 2 => \&save_without_shard ],
	[ 2 => \&add_shard ],
	[ 2 => \&add_foreign_file ],
	[ 2 => \&switch_archiver ],
	[ 1 => \&remove_shard ],
	[ 1 => \&copy_folder ],
	[ 1 => \&expire ],
);

sub take
{
	my ($w) = @_;
	my $draw = rand sum map { $_->[0] } @STEPS;
	my ($step) = grep { ($draw -= $_->[0]) < 0 } @STEPS;
	$step = [ 0, \&add_shard ] if rand() < 0.3 && $w->nodes == 1;
	$step->[1]->($w);
	write_some($w);
	push @{ $w->{moments} }, time;
	return;
}

1;
