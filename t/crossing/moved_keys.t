#!/usr/bin/perl
#
# moved_keys.t - a request for a key that moves, or has moved, gets one answer, and a final refusal is not retried.
#
# Why so: the crossing test meets these cases only with some seeds. A read that meets the end of a move is repeated
# here, and must then not be forwarded as well.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;
use Kvd::Crossing::Data;
use Kvd::Crossing::Http;
use Kvd::Crossing::Identities;
use Kvd::Crossing::Rules;
use Kvd::Crossing::Setup;
use Kvd::Crossing::Visit;
use Kvd::Crossing::Ways;

$ENV{HOME} = test_dir(); # kvctl must not find a ~/.kvpass
my $site = Kvd::Crossing::Setup::ordered(Kvd::Crossing::Setup::common_settings());
my $admin = Kvd::Crossing::Identities::named('administrator');
my ($way) = grep { $_->{name} eq 'during a move (ordered)' } @Kvd::Crossing::Ways::ALL;
my $http = Kvd::Crossing::Http->new;

for my $move (1 .. 8) {
	my $step = { protocol => $http, way => $way, identity => $admin, wrapping => {}, choice => $move >> 1,
		requests => [ ($http->get(OWN . 1)) x 10 ] };
	my $wire = Kvd::Crossing::Visit::crossed($site, $step)->{wire};
	is_deeply([ map { $_->{text} =~ s/ .* / /r } @{ $wire->{answers} }[ 0 .. $#{ $wire->{answers} } - 1 ] ],
		[ ('200 one') x $#{ $wire->{sent} } ], "HTTP, move $move: each GET is answered once");
}

my $client = Kvd::Redis->new($site->leader($site->other)->port);
$client->call('AUTH', @{ $site->login_of($admin) }{qw(user password)});
my $since = Kvd::Test::now();
like($client->call('KVD', 'VERSIONS', "\1" . OWN . 1), qr/\AMOVED /, 'KVD VERSIONS of a key of another shard');
cmp_ok(Kvd::Test::now() - $since, '<', Kvd::Crossing::Rules::RETRIED_S, '... is not retried until patience ends');
is($_->stop, 0, $_->name . ' stops') for $site->nodes;
done_testing;
