#!/usr/bin/perl
#
# redis_passwords.t - programs keep their passwords from Redis, but Redis' hash of one logs nobody in.
#
# Why so: that hash is in ACL files and in the answer of ACL LIST. So the suite offers it by each way of logging in,
# together with all that can be computed from it and a backup. It also reads ACL files as people save them.
#
use strict;
use warnings;
use Test::More;
use Digest::SHA qw(hmac_sha256 sha256 sha256_hex);
use Encode qw(encode);
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::Gateway;
use Kvd::GatewayLink;
use Kvd::Redis;
use Kvd::StoredKeys;
use Kvd::Test;

$ENV{HOME} = test_dir();    # no ~/.kvpass
my ($secret, $file) = map { test_dir() . "/$_" } qw(secret users.acl);
run_command(kvd_bin('kvd'), '--make-secret', $secret);
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, settings => { peer_secret_file => $secret })->start;
my ($leader, $follower) = ($cluster->wait_leader, $cluster->followers);
my $gateway = Kvd::Gateway->new('gw', $cluster)->start->wait_ready;

sub administer { return run_command(kvd_bin('kvctl'), '-D', $leader->dir, @_) }
sub import_text { my ($text, @words) = @_; spew($file, $text); return administer(qw(user import), $file, @words) }

sub logs_in
{
	my ($server, $user, $password) = @_;
	return join('', Kvd::Redis->new($server->port)->ask([ AUTH => $user, $password ], [qw(GET k)])) eq
		"+OK\r\n\$-1\r\n";
}

sub by_scram { my ($user, $password) = @_; return eval { $leader->client->log_in($user, $password); 1 } }

sub by_kvctl
{
	my ($user, $password) = @_;
	local @ENV{qw(KVD_USER KVD_PASSWORD)} = ($user, $password);
	return $leader->kvctl('ping')->{code} == 0;
}

my $PASSWORD = 'known only to the program';
my ($hash, $RULES) = (sha256($PASSWORD), '~* &* +@all -@admin');
my $r = import_text(<<"END");
user default off
user hashed on #${\ sha256_hex($PASSWORD)} $RULES
user both on >plain-password #${\ sha256_hex($PASSWORD)} $RULES
user short on >pw $RULES
user strong on >a"long'pass\\word $RULES
user resting off >sleeping-password $RULES
END
is($r->{code}, 0, 'an ACL file is imported') or diag $r->{err};
like($r->{err}, qr/run kvctl auth required/, '... with a warning that kvd still serves clients without a login');
$cluster->wait_for(sub { logs_in($follower, strong => q(a"long'pass\\word)) }, 60, 'the users to arrive');

for my $server ([ leader => $leader ], [ follower => $follower ], [ gateway => $gateway ]) {
	my ($name, $s) = @$server;
	ok(logs_in($s, hashed => $PASSWORD), "the password of a hash logs in at the $name");
	ok(logs_in($s, short => 'pw'), '... and so does a short one');
}
ok(logs_in($leader, both => $_), "a user with a password and a hash keeps '$_'") for 'plain-password', $PASSWORD;
ok(by_kvctl(short => 'pw'), 'kvctl logs in with a short password');
like(administer(qw(user show resting))->{out}, qr/\tdisabled\t/, 'a user that is off is disabled');
my $token = Kvd::Etcd->new($follower->port)->must('auth/authenticate',
	{ name => 'hashed', password => $PASSWORD })->{token};
is(by_token($leader, $token), 'OK', "etcd's token from one node works at another");

ok(!logs_in($leader, hashed => $hash), "Redis' hash is no password");
ok(!logs_in($leader, hashed => unpack 'H*', $hash), '... nor is its text');

my $backup = test_dir() . '/backup';
administer('backup', $backup);
my $bytes = bytes_below($backup);
ok(index($bytes, $_) < 0, 'a backup has neither the password nor its hash') for $PASSWORD, $hash, unpack 'H*', $hash;
my ($keys, $salted) = stored_keys($backup, 'hashed', $hash, 15_000);
my ($bare, $client_key) = (bare_signature($keys, 'hashed'), hmac_sha256('Client Key', $salted));
is(by_signature(Kvd::GatewayLink->new($leader->port), 'hashed', $bare ^ $client_key), 'closes',
	'the hash and a backup make no signature');
is(by_token($leader, token_of('hashed', $bare)), 'refused', '... and no token');
ok(!by_scram(hashed => $hash), 'the hash makes no proof for SCRAM');
ok(by_scram(short => 'pw'), '... as a password does');

my $doctor = administer('doctor')->{out};
like($doctor, qr/a short password: short\b/, 'the doctor names the user with a short password');
like($doctor, qr/Redis' unsalted hash.*: both hashed\b/, '... and those with a hash');

my $second = administer(qw(user passwd hashed --add))->{out} =~ s/\n//r;
ok(logs_in($leader, hashed => $_), 'both passwords work during a rotation') for $second, $PASSWORD;
spew($file, "$PASSWORD\n");
administer(qw(user passwd), $_, '--password-file', $file) for qw(hashed both short);
ok(by_kvctl(hashed => $PASSWORD), 'kvctl logs in once the password itself is set');
unlike(administer('doctor')->{out}, qr/these users have/, '... and the doctor is content');

my $long = 'more-than-one-block-of-HMAC' x 3;
import_text("user long on >$long $RULES\n");
ok(logs_in($leader, long => $long), 'a long password logs in');
ok(!logs_in($leader, long => sha256($long)), '... and its hash does not');
administer(qw(user grant long --backup));
like(import_text("user long on >$long $RULES\n")->{err}, qr/long: left out: .*other permissions/,
	'a user that may make backups is not the user of its line');
administer(qw(user add boss --admin));
like(import_text("user boss on #${\ sha256_hex($PASSWORD)} ~* &* +\@all\n")->{err}, qr/boss: left out: .*password/,
	"a user of kvd's own does not pass for the one of Redis");
like(import_text("user staging on >password ~* &* db=1 +\@all -\@admin\n")->{err}, qr/staging: more .*all databases/,
	"a user with one of Valkey's databases needs the word");

my $alone = Kvd::Test->new('alone')->init->start;
spew($file, "user hashed on #${\ sha256_hex($PASSWORD)} $RULES\n");
$alone->kvctl(qw(user import), $file);
ok(logs_in(Kvd::Gateway->new('gw2', $alone)->start->wait_ready, hashed => $PASSWORD),
	'a server without a secret takes such a password through a gateway, too');

my $n = 0;
my %SAVED = (
	'CR LF, a mark and comments' => sub {"\xef\xbb\xbf# users\r\n\r\n  user $_[0]\ton >password $RULES \r\n"},
	'UTF-16' => sub { "\xff\xfe" . encode('UTF-16LE', "user $_[0] on >password $RULES\r\n") },
	'no last newline' => sub {"user $_[0] ON >password ALLKEYS +\@ALL -\@Admin"},
	"redis-cli's numbers and quotes" => sub {qq[ 9) "user default off"\n10) "user $_[0] on >pass\\x77ord $RULES"\n]});
for my $form (sort keys %SAVED) {
	my $name = 'saved' . ++$n;
	ok(import_text($SAVED{$form}->($name))->{code} == 0 && logs_in($leader, $name, 'password'), "a file with $form");
}
for (
	[ "user new on >secret $RULES\nrequirepass secret\n", 2,
		qr/users.acl:2: each line has to begin with the word user/ ],
	[ "user new on >secret $RULES\nuser new off\n", 2, qr/users.acl:2: an earlier line has the same user/ ],
	[ '', 2, qr/has no users/ ],
	[ "user new on secret $RULES\n", 4, qr/no rule of Redis/ ],
	[ "user new on #secret $RULES\n", 4, qr/64 hexadecimal digits/ ],
	[ "user new on >secret $RULES -\@dangerus\n", 4, qr/no category \@dangerus/ ],
	[ "user new on >secret $RULES -flushal\n", 4, qr/would deny nothing: -flushal/ ],
	[ "user new on >a >b >secret $RULES\n", 4, qr/at most two passwords/ ],
	[ "user new:1 on >secret $RULES\n", 4, qr/63 letters/ ])
{
	my ($text, $code, $why) = @$_;
	$r = import_text($text);
	like("$r->{code} $r->{err}", qr/\A$code (?!.*secret).*$why/s, "refused: $why");
}
is(administer(qw(user show new))->{code}, 1, 'none of these files has made a user');
like(import_text("user new off\n", qw(--accept-more old))->{err}, qr/has no such user/, '--accept-more needs a user');
done_testing;
