#!/usr/bin/perl
#
# advice.t - the commands that the log and the doctor print for kvd-redis-server work as they are printed.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Test;
use Kvd::Tls;

my $s = Kvd::Launcher->new($LAUNCHER)->start('--save', '', qw(--appendfsync everysec));

# A command without -D would go to a default port.
sub follow
{
	my ($line) = @_;
	$line =~ s/\Akvctl (?=-D )/kvctl --timeout 2min / or die "this does not name the server: $line\n";
	return $s->shell($line);
}

sub fix_for { my ($about) = @_; return ($s->kvctl('doctor')->{out} =~ /$about.*\t(.*)/)[0] }

for my $mistake ('FLUSHALL', 'SWAPDB 0 1') {
	$s->ask('SET k v', $mistake);
	follow(poll_until(sub { ($s->log =~ /has run ${\ substr $mistake, 0, 4}\w+; to undo it: (.*)\n/)[0] }));
	is($s->ask('GET k'), "\$1\r\nv\r\n", "the log's command undoes $mistake");
}

$s->shell('kvctl -D kvd-data config set disk_reserve 0');
for my $about ('nobody has to log in', 'no backup', 'before their sync', 'disk_reserve is 0') {
	follow(poll_until(sub { fix_for($about) }, 60));
	ok(poll_until(sub { !defined fix_for($about) }, 60), "the doctor's command mends: $about");
}
like($s->ask('GET k', 'AUTH PASSWORD', 'CONFIG GET appendfsync'), qr/NOAUTH.*\+OK.*always/s, 'clients see the effect');
unlike($s->kvctl('doctor')->{out}, qr{kvctl setup|/var/lib/kvd|systemctl \w+ kvd}, "no fix is for kvd's own service");

SKIP: {
	skip tls_missing(), 2 if defined tls_missing();
	Kvd::Tls->new('ca')->issue('n1');
	my @tls = ('--tls-port', keep_port(), qw(--tls-auth-clients no), '--tls-cert-file', test_dir() . '/n1.pem',
		'--tls-key-file', test_dir() . '/n1.key');
	like($s->restart(@tls)->kvctl('doctor')->{out}, qr/without TLS\t.*port 0/, 'a plain port is a finding');
	like($s->restart(@tls, qw(--port 0))->kvctl('doctor')->{out}, qr/\A(?!.*\ttls\t).*voters/s, '... until it closes');
}
$s->stop;
done_testing;
