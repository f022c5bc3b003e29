#!/usr/bin/perl
#
# load.t - load takes what the other parts of kvd print, and says where a file may not be what it seems.
#
# Why so: the answers of /v1/scan come from a real server, so the test fails if either side changes its form. Each case
# compares what is stored afterwards, because an exit code of 0 does not show that.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use HTTP::Tiny;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init->start;
my $client = $node->client;
my $dir = test_dir();

sub stored { return { map { $_->{key} => $_->{value} } @{ $client->scan_all } } }

# From a pipe into an empty server.
sub load
{
	my ($text, @options) = @_;
	$client->drop_range('', undef);
	spew("$dir/piped", $text);
	return run_command('sh', '-c', 'cat "$0" | "$@"', "$dir/piped", kvd_bin('kvctl'), '-u',
		'kv://127.0.0.1:' . $node->port . "/$Kvd::Test::KVCTL_OPTIONS", 'load', @options);
}

sub http_scan
{
	my ($query) = @_;
	my $http = HTTP::Tiny->new(proxy => undef, http_proxy => undef);
	return $http->get('http://127.0.0.1:' . $node->port . "/v1/scan$query")->{content};
}

my %data = (a => 'text', "b\xff" => "\x00\xfe", c => 'expires', d => '');
$client->put($_, $data{$_}, $_ eq 'c' ? (ttl => 3_600_000) : ()) for keys %data;
my ($all, $page, $preview) = map { http_scan($_) } '', '?limit=2', '?preview=2';
my $pages = $page . http_scan('?cursor=' . ($page =~ /"next":"(.*)"/)[0]);

is_deeply(load($all, '--json'), { code => 0, out => "4\n", err => '' }, 'an answer of /v1/scan is loaded');
is_deeply(stored(), \%data, '... byte for byte');
my $ttl = $client->get('c')->{ttl};
ok($ttl > 3_000_000 && $ttl < 3_700_000 && $client->get('a')->{ttl} == 0, '... with its TTL');
is_deeply(load($pages, '--json', '--skip', 3), { code => 0, out => "1\n", err => '' }, 'pages, one after the other');
is_deeply(stored(), { d => '' }, '... where --skip counts only records');
for my $part ([ $page, 'more keys follow', 2 ], [ $all =~ s/.*\n\z//r, 'may be incomplete', 4 ]) {
	my $r = load($part->[0], '--json');
	like("$r->{code} $r->{err}", qr/\A2 .*$part->[1].*--yes/, "an answer is refused: $part->[1]");
	is_deeply(stored(), {}, '... before a key is stored');
	is(load($part->[0], qw(--json --yes))->{out}, "$part->[2]\n", '... unless it has --yes');
}
like(load($preview, '--json')->{err}, qr/leave out preview=/, 'previews are refused');
is_deeply(stored(), {}, '... and nothing is stored');
like(load($all =~ s/(?<="expires_ms":)\d+/1000/r, '--json')->{err}, qr/1 record has expired/, 'an expired record');
is_deeply([ sort keys %{ stored() } ], [ 'a', "b\xff", 'd' ], '... is left out');

is(load("a\t1\n   \n\t\n \t2\n  \r\n")->{err}, '', 'TSV may have lines of spaces, and empty rows');
is_deeply(stored(), { a => 1, ' ' => 2 }, '... but a space before a tab is a key');

for my $heading ('name,email', 'sku,name', '1,2') {
	my $r = load("$heading\nada,x\n", '--csv');
	like("$r->{code} $r->{err}", qr/\A2 .*--header.*--no-header/, "$heading may be a heading or a record");
	is_deeply(stored(), {}, '... so nothing is stored');
}
is(load("name,email\nada,x\n", $_->[0])->{out}, "$_->[1]\n", "$_->[0] decides")
	for [ '--header', 1 ], [ '--no-header', 2 ];
like(load("Key\tValue\na\t1\n")->{err}, qr/:1: is this line a heading\? Use --header .* --tsv/, 'a heading in TSV');
is(load("Key\tValue\na\t1\n", $_->[0])->{out}, "$_->[1]\n", "$_->[0] decides") for [ '--header', 1 ], [ '--tsv', 2 ];
is(load($node->kvctl('dump')->{out})->{out}, "2\n", 'a dump that begins with that record needs no option');
$node->stop;

my $port = keep_port();
my $shard = Kvd::Test->new('shard')->init(port => $port, shard => 'a', shards => "a=127.0.0.1:$port")->start;
poll_until(sub { $shard->kvctl('put', 'a', 0)->{code} == 0 }, 60, 'the shard to serve');
is_deeply($shard->kvctl({ stdin => "a\t1\nb\t2\n" }, 'load'), { code => 0, out => "2\n", err => '' },
	'one shard with hashed keys takes a load');
is($shard->kvctl('get', 'a', 'b')->{out}, "a\t1\nb\t2\n", '... and has both records');
$shard->stop;

done_testing();
