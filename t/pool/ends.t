#!/usr/bin/perl
#
# ends.t - a killed pool backend costs its connections and no data (rule 5), and a stop ends them in order.
#
# Why so: the pool backend holds answers whose records are on their way to the disk.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Socket qw(SOL_SOCKET SO_LINGER);
use Kvd::Pool;
use Kvd::Redis;
use Kvd::Test;

plan skip_all => 'finding the pool backend needs Linux' if $^O ne 'linux';
my $delay = $ENV{KVD_TEST_SYNC_DELAY} = test_dir() . '/delay';
my $node = pool_node('main');
my $login = add_user($node, qw(app k=rw --connections 5));

my @members = map { member($node, $login, [ qw(CLIENT SETNAME), "doomed$_" ]) } 0 .. 4;
my $binary = $node->client;
together($node, map { [ $members[$_], [ 'SET', "k$_", "doomed$_" ] ] } 0 .. 4);
is(join('', map { $_->lines(1) } @members), 'OK' x 5, 'pooled writes are acknowledged');

# Returns when the pool backend has put the request's record into the log, whose sync takes two seconds.
sub begin_write
{
	my ($client, @request) = @_;
	my $before = figure($node, 'log.inserted');
	spew($delay, 2000);
	post($client, \@request);
	poll_until(sub { figure($node, 'log.inserted') > $before }, 60, 'the record');
	return;
}

begin_write($members[0], qw(MSET k5 both k6 both));
my $killed = $node->kill9('pool');
unlink $delay;
is(scalar(grep { is_closed($_) } @members), 5, 'a killed pool backend ends its connections');
is($binary->put('b', 1)->{status}, 'OK', '... and no others');
my $watcher = Kvd::Redis->new($node->port);
is(figure($node, 'node.restarts'), 0, '... and the node does not restart');
unlike($watcher->call(qw(CLIENT LIST)), qr/doomed/, 'they have left CLIENT LIST');
is(figure($node, 'pool.connections'), 1, '... and the count');
@members = map { member($node, $login) } 0 .. 4;
isnt(pool_pid($node), $killed, 'another pool backend takes as many connections of that user');
is(join(' ', map { $members[$_]->call('GET', "k$_") } 0 .. 4), join(' ', map {"doomed$_"} 0 .. 4), 'no write is lost');
like(Kvd::Redis::as_line($members[0]->ask([qw(MGET k5 k6)])), qr/\A(both|null) \1\z/, 'none is done in part');

my ($gives_up, $pool) = (member($node), pool_pid($node));
kill STOP => $pool;
poll_until(sub { slurp("/proc/$pool/stat") =~ /\) T /}, 60, 'the pause');
post($gives_up, [qw(SET late v)]);
setsockopt $gives_up->{socket}, SOL_SOCKET, SO_LINGER, pack 'ii', 1, 0 or die "SO_LINGER: $!\n";
close $gives_up->{socket};
kill CONT => $pool;
poll_until(sub { figure($node, 'pool.connections') == @members + 1 }, 60, 'the end of the connection');
is($watcher->call(qw(EXISTS late)), 0, 'a write that was given up during a pause of the pool backend is not done');
$binary->put('large', 'x' x 700_000);
undef $_ for $watcher, $binary;

for my $mode (qw(smart fast)) {
	my ($idle, $writer, $reader) = (member($node), member($node), narrow_member($node));
	begin_write($writer, 'SET', $mode, 'writer');
	post($writer, [qw(WATCH x)]);
	begin_write($reader, qw(GETSET large small)) if $mode eq 'smart'; # it first needs a borrowed backend
	$idle->is_quiet for 1, 2;
	$node->signal($mode eq 'smart' ? 'TERM' : 'INT');
	is($writer->answer, "+OK\r\n", "a $mode stop lets a write that is under way have its answer");
	unlink $delay; # no earlier: the sync may not have begun, and would then race with the stop
	like(eval { $writer->answer } // $@, qr/\A(\+OK\r|the connection has ended)\n/, '... and refuses no later one');
	ok(is_closed($idle), '... and closes an idle connection without a word');
	is(length($reader->answer), 700_011, '... and sends all of a large answer') if $mode eq 'smart';
	is($node->wait_end(60), 0, '... and ends');
	is($node->start->client->get($mode)->{value}, 'writer', '... and the write is there afterwards');
}
is($node->stop, 0, 'the node stops');
done_testing;
