#!/usr/bin/perl
#
# revocations.t - a start keeps what kvctl has changed in a user of redis.conf, until that user's line changes.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Test;

my $conf = test_dir() . '/redis.conf';
my %line = map { ($_ => ">$_-password ~a:* +\@all -\@admin -\@pubsub") } qw(gone renewed narrowed locked revoked);
$line{$_} .= ' >second-password' for qw(gone renewed);

sub write_conf
{
	my ($password) = @_;
	return spew($conf, join '', $password ? "requirepass $password\n" : (),
		map {"user $_ on $line{$_}\n"} keys %line);
}

write_conf('admin-password');
my $s = Kvd::Launcher->new($LAUNCHER, conf => $conf)->start;

sub kvctl
{
	my $r = run_command(kvd_bin('kvctl'), '-D', "$s->{dir}/kvd-data", @_);
	return $r->{code} == 0 ? $r->{out} =~ s/\s+\z//r : die "kvctl @_: $r->{err}";
}

sub restart { $s->stop; write_conf(@_); return $s->start }

# Returns the first word of the answers to a login and to a write.
sub access
{
	my ($user, $password) = @_;
	return join ' ',
		map { /\A.(\w+)/ } $s->client->ask([ AUTH => $user, $password // "$user-password" ], [qw(SET a:1 v)]);
}

kvctl(qw(user del gone));
kvctl(qw(user set locked --disable));
kvctl(qw(user revoke revoked a:));
kvctl(qw(user set narrowed --grant a:=r));
my %new = map { ($_ => kvctl(qw(user passwd), $_)) } qw(renewed default);
restart('admin-password');
is(access('gone'), 'WRONGPASS NOAUTH', 'a deleted user stays deleted');
is(access('renewed'), 'WRONGPASS NOAUTH', 'an old password stays invalid');
is(access(default => 'admin-password'), 'WRONGPASS NOAUTH', '... also that of requirepass');
is(access($_ => $new{$_}), 'OK OK', "... and the new one of $_ works") for sort keys %new;
is(access('narrowed'), 'OK NOPERM', 'a permission stays revoked');
like($s->log, qr/$_/, "the log says: $_")
	for 'gone, so it stays deleted', 'renewed keeps the password', 'narrowed keeps the permissions';

my $admin = $s->client;
$admin->call(AUTH => $new{default});
$admin->call(qw(CONFIG SET requirepass admin-password));
is(access(default => 'admin-password'), 'OK OK', 'CONFIG SET brings back the password of the line');

$line{$_} =~ s/ >second-password// for qw(gone renewed);
$line{$_} .= ' ~b:*' for keys %line;
$line{narrowed} =~ s/>narrowed-password/>another-password/;
$line{revoked} =~ s/~a:/~a:1/;
restart('admin-password');
is(access('revoked'), 'OK NOPERM', 'a narrower grant brings back no part of a revoked one');
is(access($_), 'WRONGPASS NOAUTH', "other permissions and fewer passwords do not let $_ in")
	for qw(gone renewed locked);
is(access(narrowed => 'another-password'), 'OK NOPERM', 'other edits bring back no permission');
is(($s->client->ask([qw(AUTH narrowed another-password)], [qw(SET b:1 v)]))[1], "+OK\r\n", '... but they apply');

$line{$_} =~ s/>$_-password/>another-password/ for qw(gone renewed);
restart('admin-password');
is(access($_ => 'another-password'), 'OK OK', "a new password of $_ applies") for qw(gone renewed);

kvctl(qw(user del gone));
my $gone = delete $line{gone};
restart();
$line{gone} = $gone;
restart('admin-password');
is(access(@$_), 'OK OK', "a line that was absent at one start applies again: $_->[0]")
	for [qw(gone another-password)], [qw(default admin-password)];
$s->stop;
done_testing;
