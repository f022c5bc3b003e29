package Kvd::Story::Restore;

=head1 NAME

Kvd::Story::Restore - restore the folder of a story as a user would, and check the result against the model

=head1 DESCRIPTION

A I<wish> is what the user asks for: the newest state, a moment, or the backups of one command. It has the options for
that, and the times between which clients must have been able to see the result.

C<check(WORLD, KIND, TOOL)> restores a wish of this kind (C<newest>, C<time>, C<backup>) with C<kvd> or C<kvctl>. If
that is refused, it follows the advice, which has to work. The newest state must have all that the last successful
command has promised, also after advice.

=cut

use strict;
use warnings;
use File::Basename qw(basename);
use POSIX qw(strftime);
use Time::HiRes qw(time);
use Time::Local qw(timegm);
use Kvd::Test;
use Kvd::Story::World;
use Kvd::Story::Steps;

*pick = \&Kvd::Story::World::pick;

my $MOMENT = qr/\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d+)? UTC/;

# ---- wishes

# A whole second may stand for a moment within it.
sub wish_moment
{
	my ($text) = @_;
	my ($year, $month, $day, $hour, $minute, $second) = $text =~ /([\d.]+)/g;
	my $time = timegm(0, $minute, $hour, $day, $month - 1, $year) + $second;
	return { options => [ '--time', $text ], from => $time, until => $text =~ /\./ ? $time : $time + 1 };
}

sub wish
{
	my ($w, $kind) = @_;
	my @promises = $w->promises;
	my %present = map { $_ => 1 } $w->backups;
	my $run = pick(grep { my @made = @{ $_->{backups} }; @made && !grep { !$present{$_} } @made } @promises);
	my $moment = pick(@{ $w->{moments} });
	return wish_moment(strftime('%Y-%m-%d %H:%M:%S UTC', gmtime $moment)) if $kind eq 'time';
	return { options => [ '--backup', pick(@{ $run->{ids} }) ], ids => $run->{ids}, from => $run->{began},
		until => $run->{ended} } if $kind eq 'backup' && $run;
	return { options => [], from => @promises ? $promises[-1]{began} : 0, until => time, newest => 1 };
}

# The wishes that a refusal recommends.
sub advice
{
	my ($w, $refusal) = @_;
	return map { wish_moment($_) } $1 =~ /($MOMENT)/g if $refusal =~ /(?:--time|What can:)(.*$MOMENT)/;
	my ($id) = $refusal =~ /--backup (2\S*\w)/ or return;
	my ($run) = grep { grep { $_ eq $id } @{ $_->{ids} } } $w->promises;
	return { options => [ '--backup', $id ], from => $run ? $run->{began} : 0, until => time };
}

# ---- kvd --restore

sub restore_folder
{
	my ($w, $wish, $folder, %settings) = @_;
	my ($own) = grep { -d "$folder/backups/$_" } @{ $wish->{ids} || [] };
	my $node = $w->new_node('restored');
	mkdir $node->dir or die "mkdir: $!\n";
	$node->append_conf(%Kvd::Test::SMALL, %settings);
	my $r = $w->run(kvd_bin('kvd'), '-D', $node->dir, '--restore', $w->spelled($folder),
		$own ? ('--backup', $own) : @{ $wish->{options} });
	return { %$r, node => $node };
}

sub shard_of { my ($folder) = @_; return basename($folder) =~ s/\W.*//r }

# The restored nodes, or what the refusals say. A restore names the shards that belong to it; others may be refused.
sub restore_all
{
	my ($w, $wish, $port, %settings) = @_;
	my $whole = restore_folder($w, $wish, $w->folder, port => $port->{s1});
	return [ $whole->{node} ] if $whole->{code} == 0;
	my (%node, %needed, %refusal, $warned);
	for my $folder ($w->shard_folders) {
		my $name = shard_of($folder);
		my $r = restore_folder($w, $wish, $folder, port => $port->{$name}, %settings);
		if ($r->{code} != 0) {
			$refusal{$name} .= $r->{err};
			next;
		}
		next if $r->{out} =~ /was no shard at that moment|newer backups of other shards/;
		$w->fail("two folders restore the shard $name") if $node{$name};
		$node{$name} = $r->{node};
		$warned ||= $r->{out} =~ /belongs to no complete set/;
		$needed{$_} = 1 for map { split ' ' } "$r->{out}$r->{err}" =~ /each of these shards[^:]*:([\w ]+)/;
		# The restore cannot know whether such a shard had been removed, but its user does.
		$needed{$_} = 1 for grep { ($w->{removed}{$_} // time) > $wish->{from} }
			$r->{out} =~ /the backups of shard (\w+) end earlier/g;
	}
	# Before the first set no restore names others. Unless one warns, a shard that never had a backup had no keys.
	my @existed = grep { !%node || ($w->{added}{$_} // 0) <= $wish->{until} } keys %refusal;
	%needed = map { ($_ => 1) } grep { !%node || $warned || $refusal{$_} !~ /has no backup yet/ } @existed if !%needed;
	my @refused = grep { !$node{$_} } sort keys %needed;
	return [ @node{ sort keys %node } ] if %node && !@refused;
	my $said = join '', map { $refusal{$_} // "$_ has no folder\n" } @refused;
	my @advice = advice($w, $said);
	return (undef, @advice ? $said : $said . $whole->{err});
}

sub keys_of
{
	my ($w, $node, $prefix) = @_;
	my $r;
	poll_until(sub { ($r = $node->kvctl('scan', '--prefix', $prefix, '--format', 'tsv'))->{code} == 0 }, 20,
		sub {"the keys to be read: $r->{err}"});
	my %keys;
	for my $line (split /\n/, $r->{out}) {
		my ($key, $value) = split /\t/, $line =~ s/\A\Q$prefix\E/k/r;
		$w->fail("$key is there twice") if exists $keys{$key};
		$keys{$key} = $value;
	}
	return \%keys;
}

sub compare
{
	my ($w, $wish, $keys, $what) = @_;
	my @faults = $w->model->faults($keys, $wish->{from}, $wish->{until});
	$w->fail(join "\n", "$what:", @faults) if @faults;
	return;
}

# Each node is asked: two shards that both serve a key would differ.
sub check_nodes
{
	my ($w, $wish, @nodes) = @_;
	$w->{restored} = \@nodes;
	$_->start(no_wait => 1) for @nodes;
	$_->wait_ready for @nodes;
	compare($w, $wish, keys_of($w, $nodes[0], 'k'), 'the restored keys');
	$w->finish_moves($nodes[0]);
	my $keys = keys_of($w, $nodes[-1], 'k');
	compare($w, $wish, $keys, 'the restored keys after their moves');
	for my $group (Kvd::Story::Model::groups()) {
		my $key = "${group}probe";
		$w->fail("$key cannot be written") if $nodes[0]->kvctl('put', $key, 'new')->{code} != 0;
		for my $node (@nodes) {
			my $answer = $node->client->get($key);
			$w->fail($node->name . " serves $key, too") if $answer->{status} eq 'NOT_FOUND';
		}
	}
	$_->stop('immediate') for @nodes;
	return;
}

# On the addresses of the story's shards, which stop meanwhile, or on others beside them.
sub by_kvd
{
	my ($w, $wish) = @_;
	my $beside = rand() < 0.3 && $w->{knows_addresses};
	our %OTHER_PORT;
	my $port = $beside ? { map { $_ => $OTHER_PORT{$_} ||= keep_port() } keys %{ $w->{port} } } : $w->{port};
	my $list = join ' ', map {"$_=127.0.0.1:$port->{$_}"} sort keys %$port;
	my ($nodes, $refusal) = restore_all($w, $wish, $port, $beside ? (shard_addresses => $list) : ());
	return $refusal if !$nodes;
	$w->tell($beside ? 'start the restored shards on other ports' : 'start the restored shards in place of the others');
	$_->stop for $beside ? () : $w->nodes;
	check_nodes($w, $wish, @$nodes);
	$_->start for $beside ? () : $w->nodes;
	return;
}

# ---- kvctl restore

sub by_kvctl
{
	my ($w, $wish) = @_;
	my $prefix = 'r' . ++$w->{serial};
	my $r = $w->kvctl('restore', $w->spelled($w->folder), qw(--database 0 --yes --prefix k --as), $prefix,
		@{ $wish->{options} });
	return $r->{err} if $r->{code} != 0 && $r->{err} !~ /has no key with this prefix/;
	compare($w, $wish, keys_of($w, ($w->running)[0], $prefix), 'the keys that kvctl restored');
	return;
}

# ---- both

sub check
{
	my ($w, $kind, $tool) = @_;
	my $restore = $tool eq 'kvd' ? \&by_kvd : \&by_kvctl;
	$w->end_archiver('TERM');
	my $wish = wish($w, $kind);
	my $refusal = $restore->($w, $wish) // return;
	return $w->note_fault('the backups of a command that ended with 0 are refused') if $wish->{ids};
	my @advice = advice($w, $refusal);
	if (!@advice) {
		$w->note_fault('a command ended with 0, but the refusal names nothing that can be restored') if $w->promises;
		return;
	}
	my $next = $wish->{newest} ? $advice[-1] : pick(@advice);
	$w->tell("follow the advice: @{ $next->{options} }");
	return $w->note_fault('the advice is refused, too') if defined $restore->($w, $next);
	$w->note_fault('the advice loses writes that a successful command has saved')
		if $wish->{newest} && $next->{until} < $wish->{from};
	return;
}

sub verify
{
	my ($w) = @_;
	$w->end_archiver('TERM');
	return if !$w->promises;
	my @verify = ('backup', $w->spelled($w->folder), '--verify');
	my $r = $w->kvctl(@verify);
	return if $r->{code} == 0;
	$w->fail('--verify finds a fault') if $r->{err} !~ /has no complete backup: run kvctl backup/;
	$w->settle;
	$w->must('backup', $w->folder);
	$w->must(@verify);
	return;
}

1;
