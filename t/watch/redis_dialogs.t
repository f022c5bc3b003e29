#!/usr/bin/perl
#
# redis_dialogs.t - pub/sub, keyspace notifications and tracking send what Redis 7.0 sends, byte by byte.
#
# Why so: libraries were written against Redis, and these features need several connections. So t/data/dialogs_*.txt
# hold what redis-server 7.0.15 sent to each of three clients after each step. With KVD_RECORD=1 they are made anew. All
# steps run on a single node, and with all clients on a follower.
#
#   > a GET k ; GET l      client a sends these requests at once. $b stands for the id of client b
#   < a +OK\r\n            what client a gets, in both versions of the protocol
#   2 b ...   3 b ...      what client b gets in RESP2, and in RESP3
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Paths;
use Kvd::Redis;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1;

my @CLIENTS = qw(a b c);
# Redis sends some of these before the answer to the command that has caused them, and kvd after it.
my $UNASKED = qr/\A[*>]\d\r\n\$\d+\r\n(?:[ps]?message|invalidate)\r\n/;

# { line, text, 2 => { client => bytes }, 3 => ... } for each step.
sub read_steps
{
	my ($path) = @_;
	my ($line, @steps);
	for (split /\n/, slurp($path)) {
		$line++;
		push @steps, { line => $line, text => $1, 2 => {}, 3 => {} } if /\A> (.*)/;
		my ($version, $client, $bytes) = /\A([<23]) (\w) (.*)/ or next;
		$steps[-1]{$_}{$client} = $bytes for $version eq '<' ? (2, 3) : $version;
	}
	return @steps;
}

# What the clients get in each step. $settle waits until their node has applied all writes.
sub play
{
	my ($port, $version, $settle, @steps) = @_;
	my %client = map { ($_ => Kvd::Redis->new($port)) } @CLIENTS;
	my %id = map { ('$' . $_ => $client{$_}->call(qw(CLIENT ID))) } @CLIENTS;
	$_->call('HELLO', $version) for values %client;
	$client{b}->call('FLUSHALL');
	$settle->();
	my @results;
	for my $step (@steps) {
		my ($name, $text) = split / /, $step->{text}, 2;
		my @requests = map { [ map { $id{$_} // $_ } Kvd::Redis::words($_) ] } split / ; /, $text;
		$client{$name}->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } @requests);
		my %came = ($name => [ $client{$name}->pending ]);
		$settle->();
		push @{ $came{$_} }, $client{$_}->pending for @CLIENTS; # c is last: a may redirect to it
		my %bytes = map { ($_ => join '', grep({ !/$UNASKED/ } @{ $came{$_} }), grep {/$UNASKED/} @{ $came{$_} }) }
			grep { @{ $came{$_} } } @CLIENTS;
		push @results, { map { ($_ => shown($bytes{$_})) } keys %bytes };
	}
	my $watcher = $client{b};
	%client = ();
	$watcher->call('RESET');
	poll_until(sub { !@{ $watcher->call(qw(PUBSUB CHANNELS)) } && !$watcher->call(qw(PUBSUB NUMPAT)) }, 60,
		'the subscribers to leave');
	return @results;
}

sub record
{
	my ($path, $port) = @_;
	my %results = map { ($_ => [ play($port, $_, sub { }, read_steps($path)) ]) } 2, 3;
	my $text = '';
	for my $line (grep { !/\A[<23] / } split /^/, slurp($path)) {
		$text .= $line;
		next if $line !~ /\A> /;
		my ($two, $three) = map { shift @{ $results{$_} } } 2, 3;
		for my $client (@CLIENTS) {
			my %of = (2 => $two->{$client} // '', 3 => $three->{$client} // '');
			%of = ('<' => $of{2}) if $of{2} eq $of{3};
			$text .= "$_ $client $of{$_}\n" for grep { $of{$_} ne '' } sort keys %of;
		}
	}
	spew($path, $text);
	return;
}

sub compare
{
	my ($where, $path, $port, $version, $settle) = @_;
	my ($list) = $path =~ /dialogs_(\w+)/;
	my @steps = read_steps($path);
	my @results = play($port, $version, $settle, @steps);
	my @wrong;
	for my $step (@steps) {
		my $result = shift @results;
		for my $client (@CLIENTS) {
			my ($got, $wanted) = map { $_->{$client} // '' } $result, $step->{$version};
			push @wrong, "$list:$step->{line}: $step->{text}\n  $client wanted $wanted\n  $client got    $got\n"
				if $got ne $wanted;
		}
	}
	ok(!@wrong, "$list in RESP$version, $where") or diag(@wrong);
	return;
}

my @lists = glob "$FindBin::Bin/../data/dialogs_*.txt";
if ($ENV{KVD_RECORD}) {
	my $port = start_redis() or die "redis-server 7.0 is needed to record\n";
	record($_, $port) for @lists;
}

my $node = Kvd::Test->new('main')->init->start;
wait_for_channels($node);
for my $path (@lists) {
	compare('on a single node', $path, $node->port, $_, sub { }) for 2, 3;
}
is($node->stop, 0, 'stop');

$ENV{KVD_TEST_TYPE_LIMITS} = Kvd::Paths::tiny_strings();
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0)->start;
my ($follower) = $cluster->followers;
my $leader = $cluster->leader;
wait_for_channels($follower);

sub settle
{
	my $wanted = $cluster->stats($leader, 'log.')->{'log.applied'};
	poll_until(sub { $cluster->stats($follower, 'log.')->{'log.applied'} >= $wanted }, 60, 'the follower');
	return;
}
compare('on a follower', $_, $follower->port, 3, \&settle) for @lists;
$cluster->stop_node($_) for $cluster->running;
done_testing;
