#!/usr/bin/perl
#
# user_commands.t - kvctl user and token: likely mistakes, leaked tokens, and lists of any length.
#
# Why so: a grant with a star and a validity without a unit are accepted, and do not do what was meant. Scripts that
# use them have to keep working, so they get a warning, and only a person is asked.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Http;
use Kvd::Proto qw(:all);
use Kvd::Terminal;

use constant { LIST => 0, ADD => 2, LARGE_USERS => 135 };

$ENV{HOME} = test_dir(); # no ~/.kvpass
my $node = Kvd::Test->new('main')->init->start;
sub rights_of { return (split /\t/, $node->kvctl('user', 'show', $_[0])->{out})[1] }

# --- a star, and a time without a unit --------------------------------------------------------------------------------
my $r = $node->kvctl(qw(user add app app:=rw app:secret:*=));
like("$r->{code} $r->{err}", qr/\A2 .*the star in "app:secret:\*=" is not a wildcard.* write "app:secret:="/,
	'a script may not grant a prefix with a star');
like($node->kvctl(qw(user grant app --grant *=r))->{err}, qr/ write "=r"/, '... also with --grant');
is($node->kvctl(qw(user add app app:=rw app:secret:*= --yes))->{code}, 0, '... unless --yes says that it is meant');
$node->kvctl(qw(user grant app *=r --yes));
is_deeply([ @{ $node->kvctl(qw(user revoke app * app:secret:*)) }{qw(code err)} ], [ 0, '' ], 'revoking it is silent');
is($node->kvctl(qw(user grant app b=r --valid 0))->{err}, '', '... and so are a plain prefix and --valid 0');
is($node->kvctl(qw(user add brief --valid 90d))->{err}, '', '... and a time with a unit');
for my $command ([qw(user set brief)], [qw(token add brief)]) {
	$r = $node->kvctl(@$command, qw(--valid 90));
	like("$r->{code} $r->{err}", qr/\A2 .*--valid: 90 needs a unit/, "@$command --valid 90 is refused");
}
is($node->kvctl(qw(user set app --valid 6m))->{code}, 2, '6m is refused: it may mean months');
SKIP: {
	skip 'no pseudo terminals', 4 if !has_terminal();
	my @kvctl = (kvd_bin('kvctl'), '-p', $node->port);
	like(on_terminal({ answer => "n\n" }, @kvctl, qw(user grant app c*=rw))->{screen}, qr/Go on\?/,
		'a person is asked');
	is(rights_of('app'), 'app:=rw b=r', '... and "no" changes nothing');
	is(on_terminal({ answer => "y\n" }, @kvctl, qw(user grant app c*=rw))->{code}, 0, '"yes" goes on');
	is(rights_of('app'), 'app:=rw b=r c*=rw', '... with the prefix as it was typed');
}

spew(test_dir() . '/marked', "\xef\xbb\xbf" . 'p' x 128 . "\r\n");
is($node->kvctl(qw(user passwd app --password-file), test_dir() . '/marked')->{code}, 0,
	'a byte-order mark is skipped');
ok(eval { $node->client(user => 'app', password => 'p' x 128) }, '... and the password after it logs in');

# --- tokens -----------------------------------------------------------------------------------------------------------
my (@token, @id);
for (0 .. 3) {
	$r = $node->kvctl(qw(token add app));
	push @token, $r->{out} =~ /\A(kvd_\w{64})\n\z/;
	push @id, $r->{err} =~ /ID of this token is (\w{16})$/;
}
is_deeply([ sort $node->kvctl(qw(token list))->{out} =~ /^(\w+)\tapp\t/mg ], [ sort @id ],
	'token add tells the ID that token list shows');
is($node->kvctl(qw(token del app), $token[0])->{code}, 0, 'token del takes the token');
is($node->kvctl(qw(token del), $token[1])->{out}, "app\n", '... also without the user');
is($node->kvctl(qw(token del app), $id[2])->{code}, 0, '... and the ID');
is($node->kvctl(qw(token del), $token[1])->{code}, 1, 'a token that is gone is not found');
is($node->kvctl(qw(token del brief), $token[3])->{code}, 1, '... nor is one of another user');
isnt($node->kvctl(qw(token del app), '')->{code}, 0, 'an empty ID does not mean all tokens');
my $http = Kvd::Http->new($node->port);
is_deeply([ map { $http->ask(GET => '/v1/kv/app:1', fields => ["Authorization: Bearer $_"])->{code} } @token[ 3, 0 ] ],
	[ 404, 401 ], 'the last token still logs in, and a deleted one does not');

# --- a list that is larger than one answer ----------------------------------------------------------------------------
my $c = $node->client;
sub user_call { my ($action, @texts) = @_; return $c->call($CMD{USER}, pack 'Cx3V(v/a*)*', $action, 0, @texts) }
like(user_call(LIST, '')->{payload}, qr/\Aapp\t.*^brief\tuntil\t\d+\n\z/ms, 'a client without pages gets the list');
is(user_call(LIST, '', 'page=xyz')->{status}, 'BAD_REQUEST', 'a page that was never named is refused');
my @grants = map { sprintf 'grant=%01020d=r', $_ } 1 .. 128;
my @names = map { sprintf 'large%03d', $_ } 1 .. LARGE_USERS;
is(scalar(grep { user_call(ADD, $_, @grants)->{status} eq 'OK' } @names), LARGE_USERS, 'users with 17 MB of grants');
$r = $node->kvctl(qw(user list));
is($r->{code}, 0, 'kvctl lists them') or diag $r->{err};
my @rows = map { [ split /\t/ ] } split /\n/, $r->{out};
is_deeply([ map { $_->[0] } @rows ], [ 'app', 'brief', @names ], '... each once');
is(scalar(grep { (() = $_->[1] =~ /=r/g) == 128 } @rows), LARGE_USERS, '... with all its grants');
is(user_call(LIST, '')->{status}, 'BATCH_TOO_LARGE', 'a client that knows no pages is told that the list is too long');
is($c->ping('x')->{status}, 'OK', '... and keeps its connection');
$node->stop;
done_testing();
