package Kvd::Fixture::Recipes;

=head1 NAME

Kvd::Fixture::Recipes - the releases, and what each of them writes for F<t/fixtures>

=head1 DESCRIPTION

F<src/tools/make_fixtures> runs each recipe in a process of its own, with the programs of a release in C<KVD_BIN>.
A recipe gets the release's feature level. It leaves its servers stopped, and returns the facts for L<Kvd::Fixture>.
Among them, C<folders> names what is to be packed from C<test_dir>, and C<contents> what the servers have to contain.

=cut

use strict;
use warnings;
use Storable qw(dclone);
use Kvd::Fixture;
use Kvd::Fixture::Cases;
use Kvd::Fixture::Ports qw(stored_port stored_cluster);
use Kvd::Fixture::Writer;
use Kvd::Shards;
use Kvd::Test;

# The name, the commit and the feature level of each release.
our @RELEASES = (
	[qw(0.1-early 333f0fa 1)], [qw(0.1 9151a58 2)], [qw(0.2 895a344e 3)], [qw(0.3-early 76ca88f4 4)],
	[qw(0.3 2575051d 5)], [qw(0.4 851ecb87 6)], [qw(0.5 07a22b97 7)], [qw(0.6 bf14371c 8)], [qw(0.7 630ec3dd0 8)],
	[qw(0.8 749021a1a 9)]);

# All releases `from` one on follow a recipe, or `only` those of a list. Its name has no hyphen.
our %RECIPES = (
	store => { from => '0.1-early', make => \&store },
	cluster => { from => '0.1-early', make => \&cluster },
	slots => { from => '0.1', make => sub { shards(@_, 0) } },
	ranges => { from => '0.1', make => sub { shards(@_, 1) } },
	backup => { from => '0.1', make => \&backup },
	launcher => { from => '0.4', make => sub { launcher(@_, 'TERM') } },
	appendonly => { from => '0.4', make => sub { launcher(@_, 'KILL', qw(--appendonly yes --appendfsync always)) } },
	rule => { only => [qw(0.4 0.5)], make => \&Kvd::Fixture::Cases::rule },
	loggedrule => { only => ['0.4'], make => \&Kvd::Fixture::Cases::loggedrule },
	scattered => { only => ['0.3'], make => \&Kvd::Fixture::Cases::scattered },
	outdated => { only => ['0.4'], make => \&Kvd::Fixture::Cases::outdated },
	bundles => { only => ['0.4'], make => \&Kvd::Fixture::Cases::bundles },
	full => { only => ['0.5'], make => \&Kvd::Fixture::Cases::full },
	fromdump => { only => [qw(0.4 0.5)], make => \&Kvd::Fixture::Cases::from_dump },
	fromlog => { only => [qw(0.4 0.5)], make => \&Kvd::Fixture::Cases::from_log },
);

use constant { PAGE_BYTES => 1 << 20, BULK_KEYS => 80, BULK_BYTES => 60_000 };

# The release itself has to agree with what its fixture expects.
sub confirm
{
	my ($writer, @servers) = @_;
	my $contents = $writer->contents;
	my @lines = $writer->{level} > 1 ? $contents->differences(@servers)
		: $contents->database_differences(0, Kvd::Fixture::Contents::read_binary(@servers));
	push @lines, map { $contents->login_differences($_) } @servers;
	die join "\n", 'the release does not have what was written:', @lines, '' if @lines;
	return $contents;
}

sub writer
{
	my ($level, $nodes, %options) = @_;
	poll_until(sub { !grep { Kvd::Fixture::level_of($_) != $level } @$nodes }, 60, "the feature level $level");
	return Kvd::Fixture::Writer->new($nodes->[0], $level, %options);
}

sub checkpoint
{
	my ($nodes, %options) = @_;
	$_->client->checkpoint(%options)->{code} == 0 or die 'no checkpoint at ' . $_->name . "\n" for @$nodes;
	return;
}

# Three rounds leave data in a compacted table, in a flushed one, and in the log alone.
sub fill
{
	my ($writer, @nodes) = @_;
	$writer->round(1)->administer;
	checkpoint(\@nodes, compact => 1);
	$writer->round(2);
	checkpoint(\@nodes);
	return $writer->round(3);
}

# Shards share their users only if they have a secret.
sub share_secret
{
	my (@nodes) = @_;
	my $file = test_dir() . '/secret';
	run_command(kvd_bin('kvd'), '--make-secret', $file)->{code} == 0 or die "cannot make a secret\n";
	for my $node (@nodes) {
		link $file, $node->dir . '/secret' or die "cannot share the secret: $!\n";
		$node->append_conf(peer_secret_file => 'secret');
	}
	return;
}

sub store
{
	my ($level) = @_;
	my $node = Kvd::Test->new('store')->init->start;
	my $contents = confirm(fill(writer($level, [$node]), $node), $node);
	$node->stop('immediate');
	return (folders => ['store'], contents => $contents);
}

# One follower stops cleanly and misses the last writes. The others stop without a flush.
sub cluster
{
	my ($level) = @_;
	my ($cluster, $ports) = stored_cluster();
	my ($leader, $behind, $follower) = ($cluster->start->wait_leader, $cluster->followers);
	my $writer = fill(writer($level, [ $leader, $behind, $follower ]), $cluster->nodes);
	$behind->stop;
	$writer->put('late', 'one node lacks this');
	my $contents = confirm($writer, $leader);
	$_->stop('immediate') for $follower, $leader;
	return (folders => [ sort keys %$ports ], ports => $ports, contents => $contents);
}

# The shard b has got a part of the keys by a finished move, and has copied the beginning of another part.
sub shards
{
	my ($level, $ordered) = @_;
	my %ports = map { $_ => { client_port => stored_port() } } qw(a b);
	my %address = map { $_ => "127.0.0.1:$ports{$_}{client_port}" } keys %ports;
	my @nodes = my ($source, $target) = map {
		my @shard = $ordered ? () : (shards => "a=$address{a} b=$address{b}", shard => $_);
		Kvd::Test->new($_)->init(port => $ports{$_}{client_port}, @shard)
	} qw(a b);
	$_->{client_port} = $ports{ $_->name }{client_port} for @nodes;
	share_secret(@nodes);
	my $links = Kvd::Shards::links(@nodes);
	$_->start for @nodes;
	Kvd::Shards::wait_founded(@nodes) if !$ordered;
	unlink map { $_->dir . '/kvd.slots_unread' } @nodes;    # or 0.4 to 0.7 refuse commands about all keys
	my $writer = writer($level, \@nodes, has_shards => 1, databases => $ordered && $level >= 5);
	$writer->put('first', 'A server that has data keeps its keys in order.');
	$writer->kvctl(qw(shard add s2), $address{b}) if $ordered;
	Kvd::Shards::wait_founded(@nodes);
	$writer->round(1)->administer;
	$writer->kvctl(qw(shard move), $ordered ? qw(s2 r1:h r1:~) : qw(b 5000-8191));
	Kvd::Shards::wait_moves($source);
	if ($ordered && $level >= 6) {
		$writer->kvctl(qw(shard spread page: --force));
		$writer->kvctl(qw(shard pin pinned:));
		$writer->lists([qw(shard spread)], '^page:\t');
		$writer->lists([qw(shard pins)], '^pinned:');
	}
	$writer->round(2);

	# The tag puts these keys into the slot 3300. They fill several pages of the copy, so the link can stop it midway.
	my @bulk = map {"r2:m{b}$_"} 1 .. BULK_KEYS;
	$writer->put($_, Kvd::Fixture::Writer::text($_, BULK_BYTES)) for @bulk;
	checkpoint(\@nodes);
	my $limit = $links->counts('b>a')->{back} + 1.5 * PAGE_BYTES;
	$links->set('b>a', back_limit => $limit);
	$writer->kvctl(qw(shard move), $ordered ? qw(s2 r2: r3:l) : qw(b 0-4999));
	poll_until(sub { $links->counts('b>a')->{back} >= $limit }, 60, 'the first page of the move');
	$writer->kvctl(qw(shard pause));
	$links->set('b>a', back_limit => 0, rate => PAGE_BYTES / 2);
	poll_until(sub { $writer->kvctl(qw(--format table shard moves)) =~ /paused/ }, 60, 'the move to pause');
	$links->set('b>a', rate => 0);

	# These writes change keys that have been copied, and keys that have not.
	$writer->round(3);
	$writer->remove($_) for @bulk[ 0, 8 ];
	$writer->put($_, 'changed during the pause') for @bulk[ 9, 7 ];
	my $contents = confirm($writer, @nodes);
	$_->stop('immediate') for $target, $source;
	return (folders => [qw(a b)], ports => \%ports, contents => $contents);
}

# The last round is in the archive alone.
sub backup
{
	my ($level) = @_;
	my ($node, $folder) = (Kvd::Test->new('source')->init(wal_keep => '64MB')->start, test_dir() . '/backup');
	my $writer = writer($level, [$node])->round(1)->administer;
	checkpoint([$node]);
	$writer->round(2)->kvctl('backup', $folder);
	my $at_backup = dclone(confirm($writer, $node));
	$writer->round(3)->kvctl('archive', $folder, '--once');
	$node->stop;
	my $r = Kvd::Backup->at($folder)->restore;
	die "the release cannot restore its backup: $r->{out}$r->{err}" if $r->{code} != 0;
	my $contents = confirm($writer, $r->{node}->start);
	$r->{node}->stop;
	my ($id) = map {m{([^/]+)\z}} glob "$folder/backups/*";
	return (folders => ['backup'], contents => $contents, at_backup => $at_backup, backup_id => $id);
}

# The dump is of the second round. After SIGKILL, only kvd's log is sure to have the third.
sub launcher
{
	my ($level, $signal, @directives) = @_;
	require Kvd::Launcher;
	my $server = Kvd::Launcher->new(kvd_bin('kvd-redis-server'), dir => test_dir() . '/launcher');
	mkdir $server->{dir} or die "cannot make $server->{dir}: $!\n";
	push @directives, map { ('--user', $_, 'on', ">$_-password", qw(~r1:* +@read +select)) } qw(app former)
		if $level >= 9;
	my $writer = Kvd::Fixture::Writer->new($server->start(@directives), $level, redis_only => 1);
	$writer->revoke_line if $level >= 9;
	$writer->round(1)->round(2)->redis('SAVE');
	my $contents = confirm($writer->round(3), $server);
	$server->stop($signal);
	poll_until(sub { !grep { index(readlink($_) // '', $server->{dir}) == 0 } glob '/proc/[0-9]*/cwd' }, 60,
		'the processes of the launcher to end');
	return (folders => ['launcher'], contents => $contents, directives => \@directives);
}

1;
