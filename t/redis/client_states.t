#!/usr/bin/perl
#
# client_states.t - CLIENT INFO, CLIENT LIST and INFO tell the states of connections in the form of Redis 7.4.
#
# Why so: libraries parse these lines strictly. redis-py 4 fails if a number is missing, others if a field is unknown.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;

$ENV{HOME} = test_dir(); # kvctl must not find a ~/.kvpass
my @NEEDED = qw(id age idle db sub psub multi qbuf qbuf-free argv-mem obl oll omem tot-mem);
my @OF_7_0 = (@NEEDED, qw(addr laddr fd name flags ssub multi-mem rbs rbp events cmd user redir resp));
my @OF_7_4 = (@OF_7_0, qw(watch lib-name lib-ver));

my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, steady => 1)->start;
my ($leader, $follower) = ($cluster->wait_leader, $cluster->followers);
wait_for_channels($cluster->nodes);
my $r = Kvd::Redis->new($leader->port);

sub run { my ($c, $line) = @_; return $c->call(split / /, $line) }
sub fields { return { $_[0] =~ /([\w-]+)=(\S*)/g } }
sub lacking { my ($line) = @_; return join ' ', grep { (fields($line)->{$_} // '') !~ /\A-?\d+\z/ } @NEEDED }
sub unknown { my ($line, @known) = @_; my $f = fields($line); delete @$f{@known}; return join ' ', sort keys %$f }
sub census
{
	my %info = run($_[0], 'INFO clients') =~ /^(\w+)_clients:(\d+)/mg;
	return join ' ', map { $info{$_} // 'absent' } qw(pubsub tracking watching);
}

# A card may change just after the answer.
sub becomes
{
	my ($look, $right, $what) = @_;
	my $last;
	eval { poll_until(sub { ($last = $look->()) eq $right }, 60, $what); 1 }
		or die "$what: '$last' is not '$right'\n";
	return is($last, $right, $what);
}

say_why('the lines that libraries parse');
my $line = run($r, 'CLIENT INFO');
is(lacking($line), '', 'CLIENT INFO has the numbers that redis-py needs');
is(unknown($line, @OF_7_4), '', '... and no field that Redis 7.4 lacks');
is(join(' ', @{ fields($line) }{qw(qbuf argv-mem obl)}), '26 10 0', '... and its buffers hold this request');
like(run($r, 'AUTH nobody x'), qr/WRONGPASS/, 'a login fails');
is(lacking({ @{ run($r, 'ACL LOG 1')->[0] } }->{'client-info'}), '', '... and its entry in ACL LOG has those numbers');

say_why('types and ids');
for my $type (qw(master replica slave)) {
	is(run($r, "CLIENT KILL TYPE $type"), 0, "no connection has the type $type");
	unlike(run($r, "CLIENT LIST TYPE $type"), qr/id=|ERR/, '... so its list is empty');
}
like(run($r, 'CLIENT LIST TYPE other'), qr/ERR Unknown client type 'other'/, 'another type is refused');
like(run($r, 'CLIENT LIST ID 1 x'), qr/ERR Invalid client ID/, '... and so is an id that is no number');

say_why('flags and counts');
for my $node ($leader, $follower) {
	my ($c, $observer) = map { Kvd::Redis->new($node->port) } 1, 2;
	my $id = run($c, 'CLIENT ID');
	my $state = sub {
		return join ' ', @{ fields(run($observer, "CLIENT LIST ID $id")) }{qw(flags redir)}, census($observer);
	};
	for my $step (
		[ 'CLIENT NO-TOUCH ON', 'T -1 0 0 0' ],
		[ 'CLIENT NO-TOUCH OFF', 'N -1 0 0 0' ],
		[ 'WATCH a b', 'N -1 0 0 1' ],
		[ 'UNWATCH', 'N -1 0 0 0' ],
		[ 'WATCH a', 'N -1 0 0 1' ],
		[ 'MULTI', 'x -1 0 0 1' ],
		[ 'EXEC', 'N -1 0 0 0' ],
		[ 'CLIENT TRACKING ON BCAST', 'tB 0 0 1 0' ],
		[ 'CLIENT TRACKING OFF', 'N -1 0 0 0' ],
		[ "CLIENT TRACKING ON REDIRECT $id", "t $id 0 1 0" ],
		[ 'SUBSCRIBE c', "Pt $id 1 1 0" ],
		[ 'RESET', 'N -1 0 0 0' ],
		[ 'MONITOR', 'O -1 0 0 0' ])
	{
		run($c, $step->[0]);
		becomes($state, $step->[1], ($node == $leader ? 'leader' : 'follower') . ": $step->[0]");
		is(census($r), '0 0 0', '... which the leader does not count') if $node != $leader && $step->[0] =~ /SUBSCRIBE/;
	}
}

say_why('the answers of Redis 7.0');
is($leader->kvctl(qw(config set redis_version 7.0))->{code}, 0, 'the setting changes');
becomes(sub { unknown(run($r, 'CLIENT INFO'), @OF_7_0) }, '', 'CLIENT INFO has no field that Redis 7.0 lacks');
is(lacking(run($r, 'CLIENT INFO')), '', '... and still the numbers');

done_testing();
