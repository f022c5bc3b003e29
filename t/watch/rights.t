#!/usr/bin/perl
#
# rights.t - no event reaches a user who may not read it.
#
# Why so: a watch lasts longer than a permission may, and a range event or an expiry can tell a name without a value.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Watch;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1; # it would hide a lost wake-up
$ENV{HOME} = test_dir(); # no ~/.kvpass
my $audit = test_dir() . '/audit.log';
my $node = Kvd::Test->new('main')->init(audit_log => $audit, audit_keys => 'app/')->start;
my $c = $node->client;

sub user
{
	my $r = $node->kvctl('user', @_);
	die "kvctl user @_: $r->{err}" if $r->{code} != 0;
	return $r->{out} =~ s/\n\z//r;
}

my %login = (user => 'app', password => user('add', 'app'));
user('grant', 'app', $_) for 'app/=r', 'app/secret/=', 'log/=w';
sub watch { return Kvd::Watch->start($node->client(%login), @_) }

my $app = $node->client(%login);
is(Kvd::Watch->once($app, @$_, deadline => 1)->failure->{status}, 'DENIED', "$_->[0] $_->[1] is refused")
	for [ prefix => 'app/' ], [ key => 'app/secret/1' ], [ key => 'log/1' ], [ prefix => '' ];

$c->put($_, 1) for 'app/1', 'app/secret/1', 'other';
my ($all, $expanded) = map { watch(prefix => '', allowed => 1, page => 1, @$_) } [ initial => 1 ], [ expand => 1 ];
is($all->text, 'put app/1=1', 'with the flag, the initial keys are those that the user may read');
$c->batch([ map { op(kind => 'put', key => $_, value => 2) } 'app/2', 'app/secret/2', 'other' ]);
$c->put('app/secret/short', 1, ttl => 1);
poll_until(sub { $c->get('app/secret/short')->{status} eq 'NOT_FOUND' }, 30, 'a hidden key to expire');
$c->drop_range('a-hidden-bound', 'z-hidden-bound');
is($all->text(2), 'put app/2=2; range app/..app/secret/, range app/secret0..app0', '... and so are events and bounds');
is($expanded->text(2), 'put app/2=2; delete app/1, delete app/2', '... and expanded deletions');

my $strict = watch(key => 'app/1');
like(slurp($audit), qr/watch/, 'a watch of audited keys is in the audit log');
my $part = watch(prefix => 'app/', allowed => 1);
user('grant', 'app', 'other=r');
$c->put('app/3', 3);
is($part->text, 'put app/3=3', 'with the flag, a watch goes on when the permissions for other keys change');
is($all->failure->{status}, 'DENIED', '... and ends when more of its keys can be read');
$all = watch(key => 'other', allowed => 1);
user('grant', 'app', 'app/=');
$c->put($_, 3) for 'app/1', 'other';
is($strict->failure->{status}, 'DENIED', 'a revoked permission ends a watch');
is(scalar @{ $strict->{changes} }, 0, '... before the next write is delivered');
is($part->failure->{status}, 'DENIED', '... also with the flag');
is($all->text, 'put other=3', 'a watch of other keys goes on');
user('delete', 'app');
like($all->failure->{status}, qr/DENIED|LOGIN_NEEDED/, '... until its user is deleted');

$node->stop;
done_testing;
