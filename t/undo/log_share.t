#!/usr/bin/perl
#
# log_share.t - small deletions cannot flood the server's log, and a large one is logged even during such a flood.
#
# Why so: a user's share begins anew each minute of the node's clock. So the bound on lines goes by the time that has
# passed, and each large deletion comes behind more small ones than two shares hold. The floods come first: among
# many deleted keys a busy machine may not finish weighing a deletion, and then logs it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Etcd;
use Kvd::Limits;
use Kvd::Proto qw(op);
use Kvd::Rdb qw(must);
use Kvd::Redis;
use Kvd::Test;
use Kvd::Undo;

use constant { SHARE => 30, FLOOD => 150 };

my $node = Kvd::Test->new('main')->init(audit_log => 'audit.log')->start;
wait_for_etcd_api($node);
my ($r, $c, $etcd) = (Kvd::Redis->new($node->port), $node->client, Kvd::Etcd->new($node->port));

sub done { $_[0]{status} eq 'OK' or die "a write has failed: $_[0]{status}\n"; return $_[0] }
sub by_etcd { my $error = $etcd->call('kv/deleterange', { prefix(@_) })->{error}; die $error if $error; return }

sub use_share
{
	must($r, [qw(SELECT 9)], ([qw(SET k v)], ['FLUSHDB']) x (2 * SHARE + 2), [qw(SELECT 0)]);
	return;
}

sub is_bounded
{
	my ($name, $flood) = @_;
	my ($logged, $began) = ($node->log_size, Kvd::Test::now());
	$flood->();
	my $lines = () = $node->log($logged) =~ /to undo it|runs many flushes/g;
	return cmp_ok($lines, '<=', (SHARE + 1) * (2 + int((Kvd::Test::now() - $began) / 60)), $name);
}

say_why('Small deletions have only a share of the log.');
is_bounded('FLUSHALL and SWAPDB', sub { must($r, ([qw(SET k v)], [qw(SWAPDB 0 2)], ['FLUSHALL']) x FLOOD) });
is_bounded('one key by etcd', sub { done($c->put('one:1', 1)), by_etcd('one:') for 1 .. FLOOD });
fill_prefix($r, 'big:', 1, 1000, 1);
my $audited = -s $node->dir . '/audit.log';
is_bounded('a range that was large', sub { done($c->drop_range('big:', 'big;')) for 1 .. FLOOD });
is(scalar(() = slurp($node->dir . '/audit.log', $audited) =~ /"range deletion"/g), FLOOD, 'the audit log has each');
fill_prefix($r, 'big:', 1, 1000 + FLOOD, 1);
is_bounded('small steps', sub { done($c->delete_range(start => 'big:', end => 'big;', step => 1)) for 1 .. FLOOD });
my $session = done($c->session_open)->{session};
my $range = op(kind => 'delete_range', key => 'big:', value => 'big;');
is_bounded('one large deletion that is sent again',
	sub { done($c->batch([$range], stamp => [ $session, 1, 0 ])) for 1 .. FLOOD });
fill_prefix($r, 'big:', 1, 1000, 1);
is_bounded('one that a MULTI repeats', sub { must($r, ['MULTI'], (['FLUSHDB']) x FLOOD, ['EXEC']) });

say_why('A large deletion has its line, beyond the share.');
my %FILL = (
	'many keys' => sub { fill_prefix($r, 'big:', 1, 1000, 1) },
	'a large value' => sub { must($r, [ 'SET', 'big:1', 'v' x (1 << 20) ]) },
	'many elements' => sub { must($r, [ 'SADD', 'big:1', 1 .. 1000 ]) },
	'large elements' => sub { must($r, [ 'RPUSH', 'big:1', ('v' x 200_000) x 20 ]) });
my %DELETE = (
	FLUSHALL => sub { must($r, ['FLUSHALL']) },
	FLUSHDB => sub { must($r, ['FLUSHDB']) },
	'a range' => sub { done($c->drop_range('big:', 'big;')) },
	steps => sub { done($c->delete_range(start => 'big:', end => 'big;')) },
	etcd => sub { by_etcd('big:') });
for my $what (sort keys %FILL) {
	for my $way (sort keys %DELETE) {
		next if $way eq 'etcd' && $what =~ /elements/;
		$FILL{$what}->();
		my $keys = $r->call('DBSIZE');
		use_share();
		my $logged = $node->log_size;
		$DELETE{$way}->();
		my @undo = undo_commands($node, $logged);
		is(scalar @undo, 1, "$way, $what") or next;
		is(run_as_printed($node, $undo[0])->{code} . ' ' . $r->call('DBSIZE'), "0 $keys", '... which is undone');
		must($r, ['FLUSHALL']);
	}
}
like($node->log, qr/runs many flushes or range deletions; for up to a minute only the large/, 'the log tells of gaps');

chomp(my $password = $node->kvctl(qw(user add other other:=rw))->{out});
use_share();
my $logged = $node->log_size;
done($node->client(user => 'other', password => $password)->drop_range('other:', 'other;'));
is(scalar(() = undo_commands($node, $logged)), 1, 'another user has a share of its own');
is($node->stop, 0, 'the node stops');

done_testing;
