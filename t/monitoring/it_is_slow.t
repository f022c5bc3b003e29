#!/usr/bin/perl
#
# it_is_slow.t - the section "It is slow" of doc/troubleshooting.md leads to each of its five causes.
#
# Why so: the commands are taken from the page, and each of them has to be run. The test makes each situation, and
# looks for its culprit in what a person sees: tables for the terminal, and the console.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Digest::SHA qw(sha1_hex);
use Kvd::Browser;
use Kvd::Pool qw(post);
use Kvd::Redis;
use Kvd::Test;

my $delay = $ENV{KVD_TEST_SYNC_DELAY} = test_dir() . '/delay';
my $node = Kvd::Test->new('main')->init(script_timeout => '120s', slow_log_length => 1024)->start;
my $r = Kvd::Redis->new($node->port);

my ($section) = slurp("$FindBin::Bin/../../doc/troubleshooting.md") =~ /^## It is slow\n(.*?)^## /ms;
my %runs = map { (s/\s+#.*//r => 0) } $section =~ /^    (\S.*)$/mg;

# Run a line of the page, with these words in place of its placeholders.
sub follow
{
	my ($line, %for) = @_;
	exists $runs{$line} or die "the page does not have \"$line\"\n";
	$runs{$line}++;
	my ($program, @words) = map { $for{$_} // $_ } split ' ', $line =~ s/7400/$node->port/er;
	return ($program eq 'kvctl' ? $node->kvctl(qw(--format table), @words) : run_command($program, @words))->{out};
}
sub address_of { my ($client) = @_; return '127.0.0.1:' . $client->socket->sockport }

say_why('a hot key');
$r->ask(map { ([qw(INCR visits)], $_ % 20 ? () : [ 'GET', "cold:$_" ]) } 1 .. 4000);
like(follow('kvctl hotkeys'), qr/\A(?:(?!cold:).)*\bvisits\b/s, 'it comes first');
like(follow('kvctl top'), qr/\A(?:(?!cold:).)*\bvisits\b/s, '... also in top');

say_why('a client that floods');
my $flood = Kvd::Redis->new($node->port);
my $address = address_of($flood);
my $pid = fork // die "fork: $!\n";
if ($pid == 0) {
	eval { $flood->ask(([qw(GET flood)]) x 100) and select undef, undef, undef, 0.005 for 1 .. 12_000 };
	kill 'KILL', $$; # the node is the parent's
}
my $id = poll_until(sub { follow('kvctl top') =~ /^\s*ID .*\n\s*(\d+) .*\Q$address\E .* get\b/m && $1 }, 60,
	'top to show it first');
follow('kvctl clients kill ID', ID => $id);
waitpid $pid, 0;
ok(poll_until(sub { $r->call(qw(CLIENT LIST)) !~ /\Q$address\E / }), 'top names it, and its ID ends it');

say_why('a large key');
$r->call('HSET', 'carts', map { ($_, 'v' x 100) } $_ * 10_000 .. $_ * 10_000 + 9_999) for 1 .. 6;
$r->call(qw(SLOWLOG RESET));
poll_until(sub {
	$r->ask([qw(HGETALL carts)]);
	follow('kvctl slow') =~ /(?:cpu|disk) \d+% .*HGETALL\W+carts/;
}, 60, 'slow to name the large key');
cmp_ok((follow('kvctl redis MEMORY USAGE KEY', KEY => 'carts') =~ /(\d+)/)[0], '>', 5e6,
	'slow names it, and it is large');
SKIP: {
	my $line = 'redis-cli -p 7400 --memkeys';
	$runs{$line}++, skip 'redis-cli is not installed', 1 if !grep { -x "$_/redis-cli" } split /:/, $ENV{PATH};
	like(follow($line), qr/Biggest\s+hash found '?"carts"/, 'a search finds it, too');
}

say_why('a slow script');
SKIP: {
	$runs{'kvctl redis SCRIPT KILL'}++, skip 'kvd is built without Lua', 1 if !has_lua();
	my ($script, $runner) = ('while true do end', Kvd::Redis->new($node->port));
	my $from = address_of($runner);
	post($runner, [ 'EVAL', $script, 1, 'report:7' ]);
	poll_until(sub { follow('kvctl top') =~ /^\s*ID .*\n.*\Q$from\E .* eval\b/m }, 60, 'top to show the script');
	poll_until(sub { follow('kvctl redis SCRIPT KILL') =~ /OK/ }, 60, 'SCRIPT KILL to find it');
	$runner->answer;
	like(follow('kvctl slow'), qr/cpu \d+% .*\Q$from\E\W+EVAL ${\ substr sha1_hex($script), 0, 8 }.*report:7/,
		'slow names client, digest and key');
}

say_why('a slow disk');
$r->call(qw(SLOWLOG RESET));
open my $out, '>', $delay or die "$delay: $!\n";
print $out 200;
close $out;
$r->call('SET', $_, 'v') for 'order:1', "<b>order</b>\n";
unlink $delay;
like(follow('kvctl slow'), qr/sync \d+% .*SET\W+order:1/, 'writes wait for the sync');
cmp_ok((follow('kvctl stats latency.log_sync') =~ /log_sync_ns_max\D+(\d+)/)[0], '>=', 2e8, '... and the disk is why');
is_deeply([ grep { !$runs{$_} } sort keys %runs ], [], 'each command of the page was run');

SKIP: {
	my $why = Kvd::Browser->missing;
	skip $why, 3 if $why;
	$node->kvctl(qw(config set slow_request_us 86400000000)); # the page's own requests stay out
	my $page = Kvd::Browser->new->visit('http://localhost:' . $node->port . '/#/slow');
	$page->wait_for('document.querySelector("#slow-list tr")', 'the slow requests');
	like($page->text('#slow-note'), qr/a disk is slow/, 'the console names the cause');
	like($page->text('#slow-list'), qr{SET\s+<b>order</b>\\n}, '... and shows keys as text');
	is_deeply([ $page->complaints ], [], '... without an error');
	$page->quit;
}
$node->stop;
done_testing();
