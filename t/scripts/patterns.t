#!/usr/bin/perl
#
# patterns.t - string.find, match, gmatch and gsub give the results and errors that they give in Redis.
#
# Why so: kvd has its own matcher. Random patterns are made of few pieces, so that many match, and many are malformed.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;

plan skip_all => 'kvd was built without Lua' if !has_lua();
my $redis = start_redis() or plan skip_all => 'redis-server is not installed';
my $node = Kvd::Test->new('main')->init(script_timeout => '5min')->start;
my @servers = map { Kvd::Redis->new($_) } $node->port, $redis;
srand seed();

# Each case is five arguments. The answer has one text for each.
my $TRIES = <<'END';
local function text(...)
	local words = {}
	for i = 1, select('#', ...) do words[i] = type((select(i, ...))) .. ' ' .. tostring((select(i, ...))) end
	return table.concat(words, ', ')
end
local lookup = { a = 'A', b = false, [1] = 7, ['1'] = {} }
local function compute(first, ...) return first ~= 'b' and text(first, ...) end
local ways = {
	find = function(s, p, n) return s:find(p, n) end,
	plain = function(s, p, n) return s:find(p, n, true) end,
	match = function(s, p, n) return s:match(p, n) end,
	gmatch = function(s, p)
		local found = {}
		for a, b, c in s:gmatch(p) do found[#found + 1] = text(a, b, c) end
		return unpack(found)
	end,
	template = function(s, p, n, with) return s:gsub(p, with, n) end,
	table = function(s, p, n) return s:gsub(p, lookup, n) end,
	computed = function(s, p, n) return s:gsub(p, compute, n) end,
	numbers = function(s, p, n) return string.gsub(n, n, n) end,
	wrong = function(s, p, n) return string.gsub(s, p, n and true) end,
}
local results = {}
for i = 1, #ARGV, 5 do
	results[#results + 1] = text(pcall(ways[ARGV[i]], ARGV[i + 1], ARGV[i + 2], tonumber(ARGV[i + 3]), ARGV[i + 4]))
end
return results
END

my @WAYS = ((qw(find match gmatch template) x 4), qw(plain table computed) x 2, qw(numbers wrong));
my @BYTES = (qw(a a a b b 1 A ( ) [ ] - ^ $ % .), ' ', "\0", "\xe9");
my @CLASSES = (qw(a a b 1 . . %a %A %d %w %W %s %p %l %u %x %c %z %Z %. %% %g [ab] [^a] [a-b] [%a-] []] [^]a] [%]1]),
	'[a-]', '[a-%d]');
my @OTHERS = (qw{( ( ) ) () (.) (a*) (.-) %1 %2 %0 %b() %baa %b %f[%w] %f[%z] %f ^ $ [ ] % - * ?}, "\0");
my @TEMPLATE = (qw(x %0 %1 %1 %2 %% %x %), "\0");

sub pick { return $_[ rand @_ ] }
sub some { my ($most, $make) = @_; return join '', map { $make->() } 1 .. rand($most + 1) }
sub piece { return rand() < 0.3 ? pick(@OTHERS) : pick(@CLASSES) . pick('', '', qw(* + - ?)) }

sub random_case
{
	my $pattern = pick('', '', '', '^') . some(4, \&piece) . pick('', '', '', '$');
	return [ pick(@WAYS), some(12, sub { pick(@BYTES) }), $pattern, pick(('none') x 3, int(rand 32) - 16),
		some(3, sub { pick(@TEMPLATE) }) ];
}

my (@wrong, %outcomes);
my @edges = map { [ 'match', 'a' x 40, '(a)' x $_, 'none', '' ] } 32, 33;
for my $round (1 .. ($ENV{KVD_SOAK} ? 2000 : 100)) {
	my @cases = (splice(@edges), map { random_case() } 1 .. 500);
	my ($got, $wanted) = map { $_->call(EVAL => $TRIES, 0, map {@$_} @cases) } @servers;
	ref or die "the script has failed: $_\n" for $got, $wanted;
	push @wrong, map { shown(join ' | ', @{ $cases[$_] }, "got $got->[$_]", "wanted $wanted->[$_]") . "\n" }
		grep { $got->[$_] ne $wanted->[$_] } 0 .. $#cases;
	$outcomes{ /\Aboolean false/ ? 'error' : /\Aboolean true(?:, nil nil)?\z/ ? 'nothing' : 'result' }++ for @$wanted;
}
is(scalar @wrong, 0, 'all answers are those of Redis') or diag splice @wrong, 0, 20;
cmp_ok($outcomes{$_}, '>', 1000, "many cases give: $_") for qw(error nothing result);

$node->stop;
done_testing;
