#!/usr/bin/perl
#
# failover.t - a backup copies no table again when the node of the previous one is down, or says why it does.
#
# Why so: each node has tables of its own, but all have the same log.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Backup;
use Kvd::Cluster;
use Kvd::Test;
use Digest::SHA qw(sha512);

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1, election => 1000)->start;
my $backups = Kvd::Backup->new('repo');

sub back_up { return run_command(kvd_bin('kvctl'), '-u', $cluster->uri, qw(--timeout 30s backup), $backups->dir, @_) }
sub files { return [ glob $backups->dir . '/files/*' ] }

sub put_into_tables
{
	my ($key, $value) = @_;
	is($cluster->by_leader(sub { $_[0]->put($key, $value) })->{status}, 'OK', "$key is written");
	$cluster->wait_settled;
	$_->client->checkpoint for $cluster->running;
	return;
}

sub restored_keys
{
	my $node = $backups->restore->{node}->start;
	my $keys = $node->kvctl('count')->{out};
	$node->stop;
	return $keys + 0;
}

$cluster->wait_voters(qw(n1 n2 n3));
put_into_tables('random', join '', map { sha512($_) } 1 .. 2000);
my $leader = $cluster->wait_leader;
is(back_up('--node', $leader->name)->{code}, 0, 'a backup of the leader');
my $files = files();
$cluster->kill9($leader);
$cluster->wait_leader(not => [$leader]);
for my $round (1, 2) {
	put_into_tables("small-$round", 'value');
	is($cluster->kvctl('archive', $backups->dir, '--once')->{code}, 0, 'the archive has that log') if $round == 2;
	is(back_up()->{err}, '', 'a backup without it');
	is_deeply(files(), $files, '... copies no table');
}
is(back_up(qw(--expire 1ms))->{code}, 0, 'the earlier backups expire');
is(back_up('--verify')->{code}, 0, '... the last one is whole');
is(restored_keys(), 3, '... and has all keys');
is(back_up('--drill', test_dir() . '/drill')->{code}, 0, 'a drill passes');

unlink $files->[0] or die "unlink: $!\n";
like(back_up()->{err}, qr/all tables were copied from .* is damaged/, 'kvctl says why it copies everything');
is(restored_keys(), 3, '... and that backup has all keys');
$cluster->stop_node($_) for $cluster->running;
done_testing;
