#!/usr/bin/perl
#
# large_writes_users.t - a large write makes no writer wait whose keys its own user may not use.
#
# Why so: such a write locks whole prefixes, and a prefix may enclose another team's. No time is judged: the script runs
# until the test ends it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use IO::Select;
use lib "$FindBin::Bin/..";
use Kvd::Large;
use Kvd::Redis;
use Kvd::Test;

plan skip_all => 'kvd was built without Lua' if !has_lua();

my $node = Kvd::Test->new->init(script_timeout => '5min')->start;
wait_for_channels($node);
my %grants = (outer => [qw(=rw big:155inner:=)], inner => ['big:155inner:=rw']);
my %password =
	map { $_ => $node->kvctl(qw(user add), $_, @{ $grants{$_} }, '--script')->{out} =~ /(\S+)/ } keys %grants;

sub send_as
{
	my ($user, @words) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->call('AUTH', $user, $password{$user}) eq 'OK' or die "$user cannot log in\n";
	$c->send_bytes(Kvd::Redis::encoded(@words));
	return $c;
}

sub has_answer { my ($c, $seconds) = @_; return scalar IO::Select->new($c->socket)->can_read($seconds) }

send_as(outer => large_write())->answer; # only stored keys are locked before a conflict
my $text = (large_write())[1] =~ s/return n/for i = 1, 2e7 do end redis.log(3, 'it spins') while true do end/r;
# These keys leave more wide gaps than a lock has ranges.
my $script = send_as(outer => EVAL => "for c = 48, 90 do redis.call('INCR', string.char(c)) end $text", 0);
poll_until(sub { $node->log =~ /it spins/ }, 60, 'the script');
my $rival = send_as(outer => qw(SET big:7 1));
is(send_as(inner => qw(SET big:155inner:k 1))->answer, "+OK\r\n", 'another team writes within the prefix');
ok(!has_answer($script, 0), '... while the large write runs');
ok(!has_answer($rival, 0.3), '... and writers of its own keys wait');
is(send_as(outer => qw(SCRIPT KILL))->answer, "+OK\r\n", 'the script is ended');
is($rival->answer, "+OK\r\n", '... and then they write');

$node->stop;
done_testing;
