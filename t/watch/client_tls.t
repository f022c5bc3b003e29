#!/usr/bin/perl
#
# client_tls.t - libkv's watch encrypts and logs in as its handle does, each time it connects.
#
# Why so: the watch has connections of its own. The server takes this user only with TLS, so a watch that lost an option
# would be refused. Large values leave bytes inside the TLS library, which poll() does not see.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Tls;
use Kvd::Watcher;

my $missing = tls_missing();
plan skip_all => $missing if defined $missing;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $dir = test_dir();
Kvd::Tls->new('ca')->issue('n1');
my $node = Kvd::Test->new('main')->init(port => keep_port(), tls_settings('n1'))->start;

sub admin
{
	my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, '--timeout', '50s', @_);
	die "kvctl @_: $r->{err}" if $r->{code} != 0;
	return;
}

spew("$dir/password", "secret-enough\n");
spew("$dir/large", 'x' x 700_000);
admin('user', 'add', 'root', '--admin', '--password-file', "$dir/password");
admin('user', 'add', 'ann', 'a:=r', '--tls-only', '--password-file', "$dir/password");
admin('auth', 'required');

my $uri = 'kvs://ann:secret-enough@localhost:' . $node->port . "/?sslrootcert=$dir/ca.pem&timeout=50s";
my $watcher = Kvd::Watcher->start('w', $uri, '--prefix', 'a:');
admin('put', "a:$_", '--file', "$dir/large") for 1, 2, 1;
$watcher->check('large values');
$node->restart;
admin('put', 'a:1', 'small');
$watcher->check('after a restart');
is(scalar $watcher->events, 4, 'each event has come once');

admin('user', 'revoke', 'ann', 'a:');
admin('put', 'a:1', 'hidden');
is(Kvd::Test::wait_for($watcher->{pid}, 60), 4, 'a revoked permission ends the watch');
is(scalar $watcher->events, 4, '... before the next event');

is($node->stop, 0, 'stop');
done_testing;
