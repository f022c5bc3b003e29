#!/usr/bin/perl
#
# large_reads.t - many clients that read one large value at once keep a small container within its memory.
#
# Why so: at first buffers can move to temporary files. Then the disk counts as so full that none can.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use Kvd::Container;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Test;

use constant { LIMIT_MB => 256, CLIENTS => 32, BYTES => 8_000_000 };

plan skip_all => 'sanitizers take memory of their own' if ($ENV{KVD_BUILD} // '') =~ /address|thread/;

my $container = Kvd::Container->new(LIMIT_MB);
my $node = Kvd::Test->new('main')->init(user_memory => '1GB')->start(under => [ $container->under ]);
my $value = 'v' x BYTES;
my $whole = '$' . BYTES . "\r\n$value\r\n";
my $r = Kvd::Redis->new($node->port);
$r->call(SET => 'in a file', $value);
$r->call(HSET => 'hash', field => $value);
$node->client->checkpoint;

# Returns how many clients get the value, and how many neither that nor the reason. They read once `$begun` answers do.
sub read_at_once
{
	my ($begun, $request) = @_;
	my $kind = ref $request ? 'Kvd::Redis' : 'Kvd::Http';
	my %client = map { ($_->socket => $_) } map { $kind->new($node->port) } 1 .. CLIENTS;
	my $select = IO::Select->new(map { $_->socket } values %client);
	my @answers;
	ref $request ? $_->send_bytes(Kvd::Redis::encoded(@$request)) : $_->send_request(GET => $request)
		for values %client;
	poll_until(sub { $container->sample($node); $begun <= (() = $select->can_read(0)) }, 120, 'answers to begin');
	while (my ($socket) = $select->count ? $select->can_read(120) : ()) {
		$container->sample($node);
		push @answers, eval { $client{$socket}->answer } // 'closed';
		$select->remove($socket);
	}
	$_ = $_->{body} for grep {ref} @answers;
	my $right = grep { index($_, $value) >= 0 } @answers;
	return ($right, CLIENTS - $right - grep { length() < BYTES && /run fewer large ones|max_backends/ } @answers);
}

for ([ 'do not read', CLIENTS, 0 ], [ 'read at once from a full disk', 1, 1 ], [ 'do not read there', CLIENTS, 1 ],
	[ 'ask for a hash', CLIENTS, 1, [qw(HGETALL hash)] ], [ 'scan by HTTP', CLIENTS, 1, '/v1/scan?prefix=in' ]) {
	my ($what, $begun, $is_full, $request) = @$_;
	$node->kvctl(qw(config set disk_reserve 1000TB)) if $is_full;
	poll_until(sub { $node->client->stats->{'space.full'} == $is_full }, 60, 'the disk to be full');
	my ($right, $wrong) = read_at_once($begun, $request // [ GET => 'in a file' ]);
	ok($container->peak_mb < LIMIT_MB && $node->log !~ /ended by signal/,
		"the node stays within its limit with clients that $what") or diag $container->peak_mb, ' MB';
	cmp_ok($right, '>', 0, '... of which some get the value');
	is($wrong, 0, '... and the others a reason');
	note "$right got the value; the peak is ", $container->peak_mb, ' MB';
}
ok(($r->ask([ GET => 'in a file' ]))[0] eq $whole, 'a single read works afterwards');
is($node->stop, 0, 'the node stops');
done_testing;
