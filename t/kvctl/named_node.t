#!/usr/bin/perl
#
# named_node.t - a command about one node goes to the node that the user has named, with options or with \c.
#
# Why so: a follower sends kvctl to its leader for the first key, and the connection then stays there.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Terminal;
use Kvd::Test;

plan skip_all => 'no pseudo terminal' if !has_terminal();
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $cluster = Kvd::Cluster->new(proxy => 0)->start;
my $leader = $cluster->wait_leader;
my ($follower, $other) = $cluster->followers;
my ($leader_port, $port, $other_port) = map { $_->port } $leader, $follower, $other;

sub script { return $follower->kvctl({ stdin => join "\n", 'put a 1', @_, '' }) }

sub nodes_with
{
	my ($setting) = @_;
	return join ' ', map { $_->name } grep { (eval { slurp($_->dir . '/kvd.auto.conf') } // '') =~ /^$setting/m }
		$cluster->nodes;
}

my $r = script('config set idle_timeout 7h', 'config get port');
is(nodes_with('idle_timeout'), $follower->name, 'config set changes the named node');
like($r->{out}, qr/^$port$/m, '... and the script then reads that node');
$r = script('config get port');
like("$r->{code} $r->{out}$r->{err}", qr/\A0 \d+\n$port\n\z/, 'a script that only reads gets the named node, too');
like(script('config set --all idle_timeout 8h', 'config get port')->{out}, qr/^$port$/m,
	'... also after it has changed all nodes');

my $password = $leader->kvctl(qw(user add ada --admin))->{out} =~ s/\n//r;
$cluster->wait_same;
script('del a');
for my $options ("-h 127.0.0.1 -p $port", '-D ' . $follower->dir, "-u kv://ada:$password\@127.0.0.1:$port/?retry=yes") {
	my $printed = $options =~ s/(kv:.*)/'$1'/r =~ s/\Q$password/***/r;
	like(run_command(kvd_bin('kvctl'), split(' ', $options), qw(history a --format table))->{err},
		qr/^  kvctl restore --before \d+ --missing \Q$printed\E$/m, "history's undo names the same server");
}
sub printed { my $r = run_command(kvd_bin('kvctl'), '-p', $port, @_); return $r->{out} . $r->{err} }
like(printed(qw(doctor --format table)),
	qr/^  \$ kvctl -p $port user add NAME --admin && kvctl -p $port auth required/m, "so do the doctor's fixes");
like(printed(qw(doctor --format json)), qr/"kvctl user add NAME --admin && kvctl auth required"/,
	'... only for people');
my $shell = open_shell('-u', "kv://ada:$password\@127.0.0.1:$port/");
like($shell->('put a 2'), qr/:$port> \z/, 'the prompt keeps the named node');
like($shell->('config get port'), qr/\A$port\n/, 'a person reads that node');
like($shell->('info server'), qr/tcp_port:$port/, '... also with INFO');
like($shell->("\\c $_") . $shell->('config get port'), qr/:$other_port> $other_port\n/, '\c goes to another node')
	for "127.0.0.1:$other_port", $other_port;
like($shell->('acl whoami'), qr/\Aada\n/, '... with the same login');
like($shell->('\c 127.0.0.1:x'), qr/stays as it was\n.*:$other_port> \z/, 'after a failure it stays');
like($shell->("\\c kv://127.0.0.1:$port/") . $shell->('acl whoami'), qr/:$port> default\n/, 'a URI has its own login');

$shell->($_) for '\db 1', 'put a 1', 'begin', 'incr a';
$cluster->stop_node($leader);
like($shell->('commit') . $shell->('expire a 1h'), qr/\AOK .*> OK /s, 'commit and expire follow a change of leader');
is($other->kvctl(qw(get a --database 1))->{out}, 2, '... in their database');
$shell->();
done_testing;
