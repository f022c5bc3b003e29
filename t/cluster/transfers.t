#!/usr/bin/perl
#
# transfers.t - money moves between accounts through every door at once, and none is made or lost.
#
# Why so: a transaction that misses what another door did shows in the sum, whoever of the two is at fault. Each door
# has a client that moves money and one that adds all accounts up in one transaction, while leaders are killed: a
# transfer in doubt may be done or not, but not by half. libkv leaves none in doubt: it counts its own.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Socket::INET;
use POSIX ();
use Time::HiRes qw(sleep time);
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;

use constant { ACCOUNTS => 5, EACH => 100, KILLS => $ENV{KVD_SOAK} ? 30 : 2, STEPS => 8 };

seed();
my $cluster = Kvd::Cluster->new(nodes => 3, election => 400, proxy => 0)->start;
my @accounts = map {"account:$_"} 1 .. ACCOUNTS;
my @ports = map { $_->{client_port} } $cluster->nodes;
my $uri = 'kv://' . join(',', map {"127.0.0.1:$_"} @ports) . '/?timeout=60s';

$cluster->by_leader(sub {
	my ($c) = @_;
	my ($last) = map { $c->put($_, EACH) } @accounts;
	return $last;
});

# Two accounts and how much goes from the first to the second.
sub transfer
{
	my $from = int rand ACCOUNTS;
	my $to = ($from + 1 + int rand ACCOUNTS - 1) % ACCOUNTS;
	return (@accounts[ $from, $to ], 1 + int rand 9);
}

# --- the doors: each gives functions that do one thing. They die when the connection breaks, and are made again. ------

# With the leader's port.
sub redis
{
	my ($port) = @_;
	my $c = Kvd::Redis->new($port);
	my $read = sub {
		my @values = map { value_of($_) } $c->ask(map { [ 'GET', $_ ] } @_);
		die "not served here\n" if grep { !defined || !/\A-?\d+\z/ } @values;
		return @values;
	};
	return {
		move => sub {
			my ($from, $to, $sum) = @_;
			$c->ask([ 'WATCH', $from, $to ]);
			my ($a, $b) = $read->($from, $to);
			my @answers = $c->ask(['MULTI'], [ 'SET', $from, $a - $sum ], [ 'SET', $to, $b + $sum ], ['EXEC']);
			die "not served here\n" if $answers[-1] =~ /\A-/;
			return $answers[-1] =~ /\A\*2/; # else somebody was faster
		},
		sum => sub {
			my @answers = $c->ask(['MULTI'], (map { [ 'GET', $_ ] } @accounts), ['EXEC']);
			my $values = value_of($answers[-1]);
			return ref $values ? @$values : die "not served here\n";
		},
	};
}

sub http
{
	my ($port) = @_;
	my $s = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $port, Timeout => 20) or die "no connection\n";
	$s->autoflush(1);
	my $txn = sub {
		my ($body) = @_;
		print $s "POST /v1/txn HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: ",
			length $body, "\r\n\r\n$body";
		my ($code) = (readline($s) || '') =~ m{\AHTTP/1\.1 (200|412)} or die "not served here\n";
		my $length = 0;
		while (defined(my $line = readline $s)) {
			last if $line eq "\r\n";
			$length = $1 if $line =~ /\AContent-Length: (\d+)/;
		}
		my $answer;
		(read($s, $answer, $length) || 0) == $length or die "half an answer\n";
		return ($code, $answer =~ /"value":"(-?\d+)"/g);
	};
	return {
		move => sub {
			my ($from, $to, $sum) = @_;
			my ($code) = $txn->(qq({"then":[{"incr":"$from","by":-$sum},{"incr":"$to","by":$sum}]}));
			return $code == 200;
		},
		sum => sub {
			my (undef, @values) = $txn->('{"then":[' . join(',', map {qq({"get":"$_"})} @accounts) . ']}');
			return @values;
		},
	};
}

# libkv, which finds the leader by itself.
sub shell
{
	my $run = sub {
		my $r = run_command({ stdin => join("\n", 'begin', @_, 'commit', ''), timeout => 120 }, kvd_bin('kvctl'),
			'-u', $uri);
		die "kvctl: $r->{err}" if $r->{code} > 1;
		return $r;
	};
	return {
		move => sub {
			my ($from, $to, $sum) = @_;
			return $run->("incr $from -$sum", "incr $to $sum", 'incr moves')->{code} == 0;
		},
		sum => sub { return map { (split /\t/)[1] } grep {/^account/} split /\n/, $run->("get @accounts")->{out} },
	};
}

my %doors = (redis => \&redis, http => \&http, kvctl => \&shell);

# --- the clients ------------------------------------------------------------------------------------------------------

# Until the test closes its end: do what `what` says, and write a line for each time it was done.
sub work
{
	my ($door, $what, $out) = @_;
	my $use;
	while (1) {
		for my $port ($door eq 'kvctl' ? 0 : @ports) {
			$use = eval { $doors{$door}->($port) } or next;
			while (1) {
				my @values;
				my $done = eval {
					local $SIG{ALRM} = sub { die "no answer\n" };
					alarm scaled_timeout(90);
					@values = $use->{$what}->($what eq 'move' ? transfer() : ());
					alarm 0;
					1;
				};
				alarm 0;
				last if !$done;
				my $line = $what eq 'sum' ? join ' ', @values : $values[0] ? 'moved' : 'late';
				syswrite $out, "$line\n" or POSIX::_exit(0);
				# Who reads and writes in requests of its own is late as long as others write all the time.
				sleep 0.01 if $what eq 'move' && $door ne 'kvctl';
			}
		}
		sleep 0.02;
	}
}

my %clients;
for my $door (sort keys %doors) {
	for my $what ('move', 'sum') {
		pipe my $from, my $to or die "pipe: $!\n";
		my ($seed, $parent) = (int rand 2**31, $$);
		my $pid = fork;
		die "cannot fork: $!\n" if !defined $pid;
		if ($pid == 0) {
			Kvd::Test::die_with_parent($parent);
			srand $seed;
			close $from;
			$SIG{PIPE} = 'IGNORE';
			work($door, $what, $to);
		}
		close $to;
		$from->blocking(0);
		$clients{"$door $what"} = { pid => $pid, from => $from, lines => [], rest => '' };
	}
}

sub hear
{
	for my $c (values %clients) {
		while (sysread $c->{from}, my $more, 65536) { $c->{rest} .= $more }
		push @{ $c->{lines} }, $1 while $c->{rest} =~ s/\A(.*)\n//;
	}
	return;
}

# Until each client has done something so many times more.
sub wait_steps
{
	my ($n, $when) = @_;
	hear();
	my %from = map { ($_ => scalar @{ $clients{$_}{lines} }) } keys %clients;
	$cluster->wait_for(sub {
		hear();
		return !grep { @{ $clients{$_}{lines} } < $from{$_} + $n } keys %clients;
	}, 120, sub {
		return "all clients to go on $when: " . join ', ', map { "$_ " . @{ $clients{$_}{lines} } } sort keys %clients;
	});

	return;
}

wait_steps(STEPS, 'at the beginning');
for my $i (1 .. KILLS) {
	my $leader = $cluster->wait_leader;
	$cluster->kill9($leader);
	wait_steps(STEPS, 'after ' . $leader->name . ' was killed');
	$cluster->start_node($leader);
}
wait_steps(1, 'at the end');
$cluster->wait_for(sub {
	hear();
	return 3 == grep { /move/ && grep { $_ eq 'moved' } @{ $clients{$_}{lines} } } keys %clients;
}, 120, 'a transfer through each door');
for my $c (values %clients) {
	kill 'KILL', $c->{pid};
	waitpid $c->{pid}, 0;
}
hear();

for my $name (sort keys %clients) {
	my @lines = @{ $clients{$name}{lines} };
	if ($name =~ /sum/) {
		my @wrong = grep {
			my $sum = 0;
			$sum += $_ for split / /;
			$sum != ACCOUNTS * EACH || split(/ /) != ACCOUNTS
		} @lines;
		is(scalar @wrong, 0, "$name: the sum was right all of " . @lines . ' times') or diag($wrong[0]);
	} else {
		my $moved = grep { $_ eq 'moved' } @lines;
		cmp_ok($moved, '>', 0, "$name: $moved of " . @lines . ' transfers came through');
	}
}
my $moved = grep { $_ eq 'moved' } @{ $clients{'kvctl move'}{lines} };
my $counted = $cluster->by_leader(sub { return $_[0]->get('moves') })->{value};
ok($counted == $moved || $counted == $moved + 1, "kvctl's $moved transfers are done once each, and the last perhaps")
	or diag("counted: $counted");
$cluster->wait_same;
done_testing;
