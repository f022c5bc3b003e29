#!/usr/bin/perl
#
# connections.t - kvctl with a server that is full, and with none.
#
# Why so: the documents promise the reserved connections to kvctl, so kvctl itself has to be tried. The clients that
# fill the server have each been answered, so their places are certainly taken.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Terminal;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init(max_connections => 4, reserved_connections => 16)->start;
my @clients = map { Kvd::Client->new_patiently(port => $node->port) } 1 .. 4;
my @kvctl = (kvd_bin('kvctl'), '--timeout', '50s');

for my $command (qw(ping stats config cluster checkpoint user shard auth)) {
	my $r = run_command(@kvctl, '-D', $node->dir, $command);
	is($r->{code}, 0, "$command is served by a full server") or diag $r->{err};
}
is($node->kvctl('ping')->{code}, 0, 'ping with a URI');
is($node->kvctl({ stdin => "ping\nstats\n" })->{code}, 0, 'a script of such commands');
for my $command ([qw(get a)], [qw(put a 1)], ['scan'], ['dump'], ['load']) {
	my $r = $node->kvctl({ stdin => "a\t1\n" }, @$command);
	is($r->{code}, 4, "$command->[0] leaves the reserved connections alone");
	like($r->{err}, qr/max_connections/, '... and names the limit');
}
is(run_command(@kvctl, '-u', 'kv://127.0.0.1:' . $node->port . '/?admin=no', 'ping')->{code}, 4, 'admin=no is obeyed');
is(run_command(@kvctl, '-u', 'kv://127.0.0.1:' . $node->port . '/?admin=yes', 'count')->{code}, 0, 'admin=yes, too');
$node->stop;

SKIP: {
	skip 'no pseudo terminal', 4 if !has_terminal();
	my $port = keep_port();
	for my $command (qw(ping scan)) {
		my $r = on_terminal({}, @kvctl, '-p', $port, $command);
		is($r->{code}, 3, "$command without a server");
		like($r->{screen}, qr/\Akvctl: $command: [^\n]*is kvd running[^\n]*\n\z/, '... prints one line and no table');
	}
}

done_testing();
