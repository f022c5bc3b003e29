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
use Kvd::Terminal;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init->start;
my $client = $node->client;
my $dir = test_dir();

sub stored { return { map { $_->{key} => $_->{value} } @{ $client->scan_all } } }

# Into an empty server.
sub load
{
	my ($text, @options) = @_;
	$client->drop_range('', undef);
	return $node->kvctl({ stdin => $text }, 'load', @options);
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
like(load($page, '--json')->{err}, qr/warning: .*more keys follow/, 'a single page gets a warning');
like(load($all =~ s/.*\n\z//r, '--json')->{err}, qr/warning: .*may be incomplete/, '... as does a cut answer');
like(load($preview, '--json')->{err}, qr/leave out preview=/, 'previews are refused');
is_deeply(stored(), {}, '... and nothing is stored');
like(load($all =~ s/(?<="expires_ms":)\d+/1000/r, '--json')->{err}, qr/1 record has expired/, 'an expired record');
is_deeply([ sort keys %{ stored() } ], [ 'a', "b\xff", 'd' ], '... is left out');

is(load("a\t1\n   \n\t\n \t2\n  \r\n")->{err}, '', 'TSV may have lines of spaces, and empty rows');
is_deeply(stored(), { a => 1, ' ' => 2 }, '... but a space before a tab is a key');

for my $heading ('name,email', 'key,val', 'ID,text') {
	my ($first, $second) = split /,/, $heading;
	like(load("$heading\nada,x\n", '--csv', '-q')->{err}, qr/warning: the first row begins with "$first".*--header/,
		"a script is warned of $heading");
	is_deeply(stored(), { $first => $second, ada => 'x' }, '... which is stored as before');
}
is(load("name,email\nada,x\n", $_)->{err}, '', "$_ decides") for qw(--header --no-header);
is(load("apple,red\npear,green\n", '--csv')->{err}, '', 'other first rows get no warning');
like(load("Key\tValue\na\t1\n")->{err}, qr/warning: the first row begins with "Key".*--csv/, 'a heading in TSV');
is_deeply(stored(), { Key => 'Value', a => 1 }, '... is stored as before');
is(load("Key\tValue\na\t1\n", '--csv')->{out}, "1\n", '... and the advice works');
SKIP: {
	skip 'no pseudo terminal', 4 if !has_terminal();
	spew("$dir/people.csv", "name,email\nada,x\n");
	for my $case ([ 'y', { ada => 'x' } ], [ 'n', { name => 'email', ada => 'x' } ]) {
		$client->drop_range('', undef);
		my $r =
			on_terminal({ answer => "$case->[0]\n" }, kvd_bin('kvctl'), '-p', $node->port, 'load', "$dir/people.csv");
		like($r->{screen}, qr/Is it a heading/, 'a person is asked');
		is_deeply(stored(), $case->[1], "... and the answer $case->[0] counts");
	}
}
$node->stop;

my $port = keep_port();
my $shard = Kvd::Test->new('shard')->init(port => $port, shard => 'a', shards => "a=127.0.0.1:$port")->start;
poll_until(sub { $shard->kvctl('put', 'a', 0)->{code} == 0 }, 60, 'the shard to serve');
is_deeply($shard->kvctl({ stdin => "a\t1\nb\t2\n" }, 'load'), { code => 0, out => "2\n", err => '' },
	'one shard with hashed keys takes a load');
is($shard->kvctl('get', 'a', 'b')->{out}, "a\t1\nb\t2\n", '... and has both records');
$shard->stop;

done_testing();
