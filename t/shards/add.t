#!/usr/bin/perl
#
# add.t - servers that were alone become shards of one set, and leave it again.
#
# Why so: people begin with one server. What it has must stay as it is, and nothing of another server may disappear
# because somebody added it. All nodes have to hear of it without being asked.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Redis;

sub server { return Kvd::Test->new($_[0])->init(port => keep_port())->start }
sub at { return '127.0.0.1:' . $_[0]->port }

sub says
{
	my ($what, $code, $like, $node, @command) = @_;
	my $r = $node->kvctl('shard', @command);
	is($r->{code}, $code, "shard @command") or diag "$r->{out}$r->{err}";
	like($r->{ $code == 0 ? 'out' : 'err' }, $like, "... $what");
	return;
}

# Rows of the table of shards that a node gives, without what changes by itself.
sub shards
{
	my ($node) = @_;
	my $out = $node->kvctl('shard', '--format', 'tsv')->{out};
	return join ' ', map { join ':', (split /\t/)[ 0, 1, 4 ] } split /\n/, $out;
}

sub wait_shards
{
	my ($node, $want) = @_;
	poll_until(sub { shards($node) eq $want }, 60, $node->name . " to know $want");
	pass($node->name . " knows $want");
	return;
}

# --- an empty server and others --------------------------------------------------------------------

my ($n1, $n2, $n3, $full) = map { server($_) } qw(n1 n2 n3 full);
is($full->kvctl('put', 'k', 'v')->{code}, 0, 'one of them has a key');

says('who is alone has nothing to change', 4, qr/there is one shard/, $n1, 'rebalance');
says('a name is needed', 2, qr/shard add takes a NAME/, $n1, 'add', 's2');
says('what has keys is refused', 4, qr/it has keys of its own/, $n1, 'add', 's2', at($full));
says('nobody is there', 4, qr/the new shard cannot be reached/, $n1, 'add', 's2', '127.0.0.1:1');
says('itself', 4, qr/belongs to shard s1 already/, $n1, 'add', 's2', at($n1));
says('only a question', 0, qr/s2 would be a shard/, $n1, 'add', 's2', at($n2), '--dry-run');
like($n1->kvctl('shard')->{out}, qr/\A1\n/, 'nothing of this has changed anything');

says('it is done', 0, qr/s2 is a shard now/, $n1, 'add', 's2', at($n2));
wait_shards($_, 's1:1:16384 s2:1:0') for $n1, $n2;
says('any node is asked', 0, qr/s3 is a shard now/, $n2, 'add', 's3', at($n3), '--weight', 50);
wait_shards($_, 's1:1:16384 s2:1:0 s3:1:0') for $n1, $n2, $n3;
says('it is there already', 4, qr/there is a shard s2 already/, $n3, 'add', 's2', at($full));

# --- keys go where they belong, through any of them ---------------------------------------------------

is($n3->kvctl('put', "k$_", "v$_")->{code}, 0, "put k$_ through s3") for 1, 2;
is($n2->kvctl('get', 'k1')->{out}, 'v1', 'get through s2');
is($n1->client(forwarded => 1)->get('k2')->{value}, 'v2', 's1 has it');
is($n2->client(forwarded => 1)->get('k2')->{status}, 'WRONG_SHARD', 's2 has not');

# --- a plan ----------------------------------------------------------------------------------------

my $r = $n2->kvctl('shard', 'rebalance', '--dry-run', '--format', 'tsv');
my @moves = map { [ split /\t/ ] } split /\n/, $r->{out};
is_deeply([ sort map {"@$_[1 .. 3]"} @moves ], [ 'waiting s1 s2', 'waiting s1 s3' ], 'rebalance would move to both')
	or diag $r->{out}, $r->{err};
my %slots = map { $_->[3] => do { my ($a, $b) = split /-/, $_->[4]; $b - $a + 1 } } @moves;
ok($slots{s2} > 6300 && $slots{s2} < 6800 && $slots{s3} > 3100 && $slots{s3} < 3400, '... by weight')
	or diag explain \%slots;
is($n2->kvctl('shard', 'moves')->{out}, '', '... and has not');
says('a slot that is none', 4, qr/"99999" is not a slot/, $n1, 'move', 's2', '99999');
says('to nobody', 4, qr/there is no shard s9/, $n1, 'move', 's9', '5');

# --- one leaves ------------------------------------------------------------------------------------

says('it had nothing', 0, qr/s3 is no longer a shard/, $n1, 'remove', 's3');
wait_shards($_, 's1:1:16384 s2:1:0') for $n1, $n2, $n3;
like(join('', Kvd::Redis->new($n3->port)->ask([qw(CLUSTER MYID)])), qr/shard was removed/, 'its node says so');
is($n3->kvctl('get', 'k1')->{out}, 'v1', '... and passes requests on until it is stopped');
unlike($n3->log, qr/restarting the node/, '... all the while');

# --- all of it is stored ---------------------------------------------------------------------------

$n1->kill9('walwriter');
$n1->wait_restart(1);
is($n1->stop, 0, 'stop');
$n1->start;
wait_shards($n1, 's1:1:16384 s2:1:0');

# --- bad input -------------------------------------------------------------------------------------

my $c = $n1->client(forwarded => 1);
is($c->call($NODE_CMD{SHARD_MAP}, $_)->{status}, 'BAD_REQUEST', 'refused: ' . unpack 'H*', $_)
	for '', "\0" x 7, "\1" . "\0" x 7, "\x63" . "\0" x 7, "\x10" . "\0" x 7, "\x11" . "\0" x 40, "\3\2" . "\0" x 12;
is($c->ping('x')->{payload}, 'x', 'the server goes on');

# --- a server with keys becomes the first shard as it is ----------------------------------------------

my $n4 = server('n4');
says('it is done', 0, qr/s2 is a shard now/, $full, 'add', 's2', at($n4));
is($n4->kvctl('get', 'k')->{out}, 'v', 'its keys are there, through the new one, too');
is($full->client(forwarded => 1)->get('k')->{value}, 'v', '... and where they were');
like($n4->kvctl('shard', '--format', 'json')->{out}, qr/"shard":"s1","nodes":1,"up":1/, 'kvctl shard shows them');

says('a range of keys has an end', 2, qr/keys are in order here/, $n4, 'move', 's2', '0-99');
says('nothing is to begin', 0, qr/moves are paused/, $n4, 'pause');
says('it waits', 0, qr/s2 gets the range/, $full, 'move', 's2', 'x', '');
says('another shard tells it at once', 0, qr/waiting\ts1\ts2\t"x" to the end/, $n4, 'moves');
says('it is forgotten', 0, qr/no moves are left/, $n4, 'cancel');

# --- an empty server is started at a shard's address: it must not answer for it ------------------------

like(join('', Kvd::Redis->new($full->port)->ask([ qw(KVD SHARD), $_->[0] ])), $_->[1], "is it shard $_->[0]?")
	for [ 1, qr/\A\+OK/ ], [ 2, qr/\A-ERR this is another shard/ ];
is($full->stop, 0, 'the shard with the key stops');
my $stranger = Kvd::Test->new('stranger')->init(port => $full->port)->start;
$r = $n4->kvctl('put', 'k', 'lost');
is($r->{code}, 3, 'its key cannot be written') or diag $r->{out};
like($r->{err}, qr/is not the shard that belongs there/, '... and why');
is($stranger->kvctl('count')->{out}, "0\n", 'the stranger has got nothing');
done_testing;
