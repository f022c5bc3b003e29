#!/usr/bin/perl
#
# revocations.t - a start keeps what kvctl has changed in a user of redis.conf, also through edits of its line.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Digest::SHA qw(sha256_hex);
use Kvd::Launcher;
use Kvd::Release;
use Kvd::Test;

my $conf = test_dir() . '/redis.conf';
my %line = map { ($_ => ">$_-password ~a:* +\@all -\@admin -\@pubsub") } qw(gone renewed narrowed locked revoked);
$line{$_} .= ' >second-password' for qw(gone renewed);
my %is_off;

sub write_conf
{
	my ($password) = @_;
	return spew($conf, join '', $password ? "requirepass $password\n" : (),
		map { "user $_ " . ($is_off{$_} ? 'off' : 'on') . " $line{$_}\n" } keys %line);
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
	for 'gone, so it stays deleted', 'give the user renewed, so it stays invalid', 'narrowed keeps the permissions';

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

# Returns the letters of what the user may do with this key, and "p" if it may publish on the channel of that name.
sub may
{
	my ($user, $name) = @_;
	my (undef, @got) = $s->client->ask([ AUTH => $user, "$user-password" ], [ GET => $name ], [ SET => $name, 1 ],
		[ PUBLISH => $name, 1 ]);
	return join '', map { $got[$_] =~ /\A-/ ? () : (qw(r w p))[$_] } 0 .. 2;
}

sub start_with
{
	my (%rules) = @_;
	%line = map { ($_ => ">$_-password $rules{$_}") } keys %rules;
	return restart('admin-password');
}

my $USUAL = '+@all -@admin';

subtest 'an edit changes only the permissions in which the two lines differ' => sub {
	start_with((map { ($_ => "~a:* $USUAL") } qw(carved reader widened)), talker => "~a:* &* $USUAL",
		demoted => '~* &* +@all', promoted => "~a:* $USUAL");
	kvctl(qw(user grant), @$_) for [qw(carved a:secret:=)], [qw(reader a:=r)], [qw(widened b:=rw)],
		[qw(talker &a:secret=)], [qw(demoted a:=r)], [qw(promoted --admin)];
	kvctl(qw(user revoke demoted --admin));
	start_with(carved => "~a:open:* ~a:secret:* $USUAL", reader => "~a:1* $USUAL", widened => "~a:1* ~c:* $USUAL",
		talker => "~a:* &a:secret* &a:open* $USUAL", demoted => "~* &* $USUAL", promoted => "~b:* $USUAL");
	is(may(@$_[ 0, 1 ]), $_->[2], "$_->[0] has '$_->[2]' on $_->[1]")
		for [ carved => 'a:secret:1', '' ], [ carved => 'a:open:1', 'rw' ], [ carved => 'a:1', '' ],
		[ reader => 'a:1', 'r' ], [ reader => 'a:2', '' ], [ widened => 'a:2', '' ], [ widened => 'b:1', 'rw' ],
		[ widened => 'c:1', 'rw' ], [ talker => 'a:secret', 'rw' ], [ talker => 'a:open', 'rwp' ],
		[ talker => 'a:1', 'rw' ], [ demoted => 'a:1', 'r' ], [ demoted => 'z:1', '' ], [ promoted => 'z:1', 'rwp' ];
};

subtest 'a revoked password stays invalid, however the line has it' => sub {
	start_with((map { ($_ => "~a:* $USUAL") } qw(hashed deleted joined)),
		map { ($_ => ">second-password ~a:* $USUAL") } qw(rotated undone));
	my $own = kvctl(qw(user passwd hashed));
	kvctl(qw(user), @$_) for [qw(del deleted)], [qw(passwd joined)],
		map { [ 'passwd', $_, '--drop-old' ] } qw(rotated undone);
	$line{$_} =~ s/>(\S+)/'#' . sha256_hex($1)/e for qw(hashed deleted);
	$line{joined} .= ' >second-password';
	$line{rotated} =~ s/>rotated-password //;
	$line{undone} =~ s/>second-password //;
	restart('admin-password') for 1, 2;
	is(access($_), 'WRONGPASS NOAUTH', "the first password of $_") for sort keys %line;
	is(access(hashed => $own), 'OK OK', "the one from kvctl stays");
	is(access($_ => 'second-password'), 'OK OK', "the second one of $_ works") for qw(joined rotated);
	is(access(undone => 'second-password'), 'WRONGPASS NOAUTH', '... but not after it has left the line');

	$s->client->ask([ AUTH => kvctl(qw(user passwd default)) ], [qw(CONFIG SET requirepass third-password)]);
	restart('admin-password');
	is(access(default => 'admin-password'), 'WRONGPASS NOAUTH', 'CONFIG SET does not end a revocation of another');
	is(access(default => 'third-password'), 'OK OK', '... and its password stays instead');
};

subtest 'CONFIG SET requirepass forgets no revocation' => sub {
	%line = ();
	for my $case ([ 'nothing else', 'OK OK' ], [ 'kvctl user del', 'WRONGPASS NOAUTH', qw(del default) ],
		[ 'kvctl user passwd', 'WRONGPASS NOAUTH', qw(passwd default) ]) {
		my ($what, $wanted, @words) = @$case;
		restart();
		restart('admin-password');
		kvctl(qw(user add other --admin));
		$s->client->ask([qw(AUTH admin-password)],
			map { [ qw(CONFIG SET requirepass), "$_-password" ] } qw(second third));
		kvctl(user => @words) if @words;
		restart('admin-password');
		is(access(default => 'admin-password'), $wanted, "the line's password after $what");
		restart();
		kvctl(qw(user del other));
	}
	restart('admin-password');
	$s->client->ask([ AUTH => kvctl(qw(user passwd default)) ], [ qw(CONFIG SET requirepass), '' ]);
	restart('admin-password');
	is(access(default => 'admin-password'), 'WRONGPASS NOAUTH', '... and after its removal');
	restart();
};

subtest 'off only disables a user' => sub {
	start_with(map { ($_ => "~a:* $USUAL") } qw(plain dropped changed limited suspended));
	kvctl('user', @$_) for [qw(del dropped)], [qw(passwd changed)], [qw(grant limited a:=r)],
		[qw(set suspended --disable)];
	my $own = kvctl(qw(user add own a:=rw));
	$line{own} = ">own-password ~a:* $USUAL";
	%is_off = map { ($_ => 1) } grep { $_ ne 'limited' } keys %line;
	$line{limited} .= ' resetpass';
	restart('admin-password');
	is(access(own => $own), 'WRONGPASS NOAUTH', 'also one that kvctl has made');
	is(access('limited'), 'WRONGPASS NOAUTH', 'so does a line without a password');
	$line{limited} =~ s/ resetpass//;
	is(access('plain'), 'WRONGPASS NOAUTH', 'it cannot log in');
	%is_off = ();
	restart('admin-password');
	is(access('plain'), 'OK OK', '... until it is on again');
	is(access('limited'), 'OK NOPERM', 'a permission stays revoked');
	is(access($_), 'WRONGPASS NOAUTH', "$_ stays locked out") for qw(dropped changed suspended);
};

subtest 'a restored backup knows what kvctl had revoked, and what the lines were' => sub {
	start_with(map { ($_ => "~a:* $USUAL") } qw(erased replaced reduced edited removed));
	kvctl('user', @$_) for [qw(del erased)], [qw(passwd replaced)], [qw(grant reduced a:=r)];
	my $own = kvctl(qw(user passwd default));
	kvctl(backup => test_dir() . '/backups');
	delete $line{removed};
	$line{edited} =~ s/>edited-password/>later-password/;
	restart('admin-password')->stop;
	rename "$s->{dir}/$_", test_dir() . "/lost-$_" or die $! for qw(kvd-data dump.rdb);
	my $r = run_command(kvd_bin('kvd'), '-D', "$s->{dir}/kvd-data", '--restore', test_dir() . '/backups');
	is($r->{code}, 0, 'the restore') or diag($r->{err});
	$s->start;
	is(access($_), 'WRONGPASS NOAUTH', "$_ stays locked out after the restore") for qw(erased replaced removed);
	is(access(default => 'admin-password'), 'WRONGPASS NOAUTH', '... and so does requirepass');
	is(access(default => $own), 'OK OK', 'the password from kvctl works');
	is(access('reduced'), 'OK NOPERM', 'a permission stays revoked');
	is(access(edited => 'later-password'), 'OK OK', 'an edit since the backup applies');
	is(access('edited'), 'WRONGPASS NOAUTH', '... and ends the former password');
};

subtest 'the line of the last administrator goes' => sub {
	%line = (default => '', map { ($_ => ">$_-password ~* &* +\@all") } qw(first second));
	$is_off{default} = 1;
	restart();
	kvctl(qw(user del first));
	delete $line{second};
	restart();
	like(kvctl(qw(user list)), qr/^kvd-redis-server\b/m, 'the launcher adds its own');
	is(access($_), 'WRONGPASS NOAUTH', "$_ is gone") for qw(first second);
};
$s->stop;
%is_off = ();

subtest 'a dump does not replace a server without keys that has a revocation' => sub {
	%line = map { ($_ => ">$_-password ~a:* $USUAL") } 'app';
	write_conf('admin-password');
	my $source = Kvd::Launcher->new($LAUNCHER)->start;
	$source->ask([qw(SET k v)], ['SAVE']);
	$source->stop;
	for my $words ([qw(passwd app)], [qw(grant app a:=r)], [qw(set app --disable)], [qw(set app --from 10.0.0.0/8)],
		[qw(set app --confined)], ['list']) {
		$s = Kvd::Launcher->new($LAUNCHER, conf => $conf)->start;
		kvctl(user => @$words);
		$s->stop;
		spew("$s->{dir}/dump.rdb", slurp("$source->{dir}/dump.rdb"));
		my $is_refused = !eval { $s->start->stop; 1 } && $s->log =~ /move kvd-data away/;
		is($is_refused ? 'refused' : 'imported', $words->[0] eq 'list' ? 'imported' : 'refused', "after user @$words");
	}
};

subtest 'the last administrator loses its line while an operator requires logins' => sub {
	%line = (boss => '>boss-password ~* &* +@all');
	write_conf();
	$s = Kvd::Launcher->new($LAUNCHER, conf => $conf)->start;
	kvctl(qw(auth required));
	%line = (app => ">app-password ~a:* $USUAL");
	restart() for 1, 2;
	is(access('boss'), 'WRONGPASS NOAUTH', 'it is removed, and logins stay required');
	is(access('app'), 'OK OK', 'another user is served');
	$s->stop;
};

subtest 'revocations last while the feature level is held, and when it rises' => sub {
	my ($old, $why) = release_programs(Kvd::Release::LAST);
	plan skip_all => $why if !defined $old;
	%line = ();
	write_conf('admin-password');
	$s = Kvd::Launcher->new("$old/kvd-redis-server", conf => $conf)->start;
	$s->stop;
	$s->shell('touch kvd-data/kvd.hold')->{program} = $LAUNCHER;
	%line = map { ($_ => ">$_-password ~a:* &a:* $USUAL") } qw(early late);
	write_conf('admin-password');
	$s->start;
	kvctl(qw(user passwd early));
	restart('admin-password');
	kvctl(@$_) for [qw(cluster upgrade)], [qw(user passwd late)];
	restart('admin-password') for 1, 2;
	is(access($_), 'WRONGPASS NOAUTH', "the $_ revocation") for qw(early late);
	is_deeply([ glob "$s->{dir}/kvd-data/redis-server.permissions.*" ], [], 'the records have moved into the data');
	$s->stop;
};
done_testing;
