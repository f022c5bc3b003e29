package Kvd::Failovers::Clients;

=head1 NAME

Kvd::Failovers::Clients - clients that number their writes, and know the exact answer to each request

=head1 SYNOPSIS

  my $clients = Kvd::Failovers::Clients->start($site);    # a Kvd::Failovers
  $clients->wait_progress;
  is(join("\n", $clients->new_failures), '');
  $clients->stop;

=head1 DESCRIPTION

Each client has a process and keys of its own, and repeats one I<step> with the numbers 1, 2, 3 and so on. A write
that is lost or done twice changes an answer of this step or of the next one. The client then records the failure, and
begins again with new keys. To add a client, add a row to C<@CLIENTS>.

=cut

use strict;
use warnings;
use Digest::SHA qw(sha1_hex);
use JSON::PP qw(encode_json);
use List::Util qw(pairkeys pairs pairvalues);
use POSIX ();
use Time::HiRes qw(sleep);
use Kvd::Http;
use Kvd::Redis;
use Kvd::Test;

use constant { PATIENCE_S => 120, LARGE_BYTES => 60_000, KVCTL_ROUNDS => 5, OK => "+OK\r\n", NIL => "\$-1\r\n" };

# --- requests and their answers ---------------------------------------------------------------------

sub number { my ($n) = @_; return ":$n\r\n" }
sub string { my ($text) = @_; return '$' . length($text) . "\r\n$text\r\n" }
sub array { my (@answers) = @_; return join '', '*' . @answers . "\r\n", @answers }
sub previous { my ($n) = @_; return $n > 1 ? string($n - 1) : NIL }
sub brief { my ($text) = @_; return shown(substr $text, 0, 200) . (length $text > 200 ? '...' : '') }

sub compare
{
	my ($request, $answer, $wanted) = @_;
	return if ref $wanted ? $answer =~ $wanted : $answer eq $wanted;
	die sprintf "%s got '%s', not '%s'\n", map { brief($_) } $request, $answer, $wanted;
}

sub redis { my ($c) = @_; return $c->{open}{redis} ||= Kvd::Redis->new($c->{site}->entry->port) }

# Takes pairs of a request and its answer, and sends all requests at once. Returns the last answer.
sub pipeline
{
	my ($c, @pairs) = @_;
	my @requests = map { ref ? $_ : [split] } pairkeys @pairs;
	my @answers = eval { redis($c)->ask(@requests) } or die brief("@{ $requests[0] }") . " got no answer: $@";
	compare((@requests > 1 ? 'request ' . ($_ + 1) . ' of ' . @requests . ', ' : '') . "@{ $requests[$_] }",
		$answers[$_], $pairs[ 2 * $_ + 1 ]) for 0 .. $#requests;
	return $answers[-1];
}

sub one_by_one { my ($c, @pairs) = @_; pipeline($c, @$_) for pairs @pairs; return }
sub queued { my (@requests) = @_; return (MULTI => OK, map { ($_ => "+QUEUED\r\n") } @requests) }
sub multi { my (@pairs) = @_; return (queued(pairkeys @pairs), EXEC => array(pairvalues @pairs)) }

# --- steps: each gets the client, the prefix of its keys, and its number ----------------------------

sub counter { my ($c, $k, $n) = @_; return pipeline($c, "INCR $k" => number($n)) }

sub plain
{
	my ($c, $k, $n) = @_;
	return one_by_one($c, "SET $k $n NX" => OK, "SET $k 0 NX" => NIL, "INCR $k" => number($n + 1),
		"SET $k -$n" => OK, "INCR $k" => number(1 - $n), "DEL $k" => number(1), "DEL $k" => number(0));
}

sub collections
{
	my ($c, $k, $n) = @_;
	return one_by_one($c, "LPUSH $k.list $n" => number(1), "HINCRBY $k.hash field 1" => number($n),
		"SADD $k.set $n" => number(1), "ZINCRBY $k.zset 1 member" => string($n), "SPOP $k.set" => string($n),
		"XADD $k.stream MAXLEN 5 1-* n $n" => string('1-' . ($n - 1)), "RPOP $k.list" => string($n));
}

my $SCRIPT = "return {redis.call('hincrby', KEYS[1], 'n', 1), ARGV[1]}";

sub by_eval { my ($c, $k, $n) = @_; return pipeline($c, [ EVAL => $SCRIPT, 1, $k, $n ], array(number($n), string($n))) }

sub by_digest
{
	my ($c, $k, $n) = @_;
	my $script = "$SCRIPT -- which no EVAL sends";
	pipeline($c, [ qw(SCRIPT LOAD), $script ] => string(sha1_hex($script))) if $n == 1;
	return pipeline($c, [ EVALSHA => sha1_hex($script), 1, $k, $n ] => array(number($n), string($n)));
}

sub transaction
{
	my ($c, $k, $n) = @_;
	my @pairs = multi("GET $k" => previous($n), "INCR $k" => number($n), "HINCRBY $k.hash n 1" => number($n));
	return $n % 2 ? pipeline($c, @pairs) : one_by_one($c, @pairs);
}

# EXEC may answer nil, but then it must have done nothing.
sub watched
{
	my ($c, $k, $n) = @_;
	my $done = array(number($n));
	for (1 .. 20) {
		pipeline($c, "WATCH $k" => OK);
		return if pipeline($c, queued("INCR $k"), EXEC => qr/\A(?:\Q$done\E|\*-1\r\n)\z/) eq $done;
	}
	die "EXEC got nil 20 times, although nobody else writes $k\n";
}

sub blocking
{
	my ($c, $k, $n) = @_;
	return one_by_one($c, "RPUSH $k a$n b$n c$n" => number(3), "BLPOP $k 0" => array(string($k), string("a$n")),
		"BLMOVE $k $k.taken LEFT LEFT 0" => string("b$n"), "BRPOP $k 0" => array(string($k), string("c$n")),
		"BLMPOP 0 1 $k.taken LEFT COUNT 9" => array(string("$k.taken"), array(string("b$n"))));
}

# The pop is sent first, so it mostly waits for its element.
sub waiting
{
	my ($c, $k, $n) = @_;
	my $waiter = $c->{open}{waiter} ||= Kvd::Redis->new($c->{site}->entry->port);
	$waiter->send_bytes(Kvd::Redis::encoded(BLPOP => $k, 0));
	pipeline($c, "RPUSH $k a$n b$n" => number(2));
	compare("BLPOP $k 0", eval { $waiter->answer } // $@, array(string($k), string("a$n")));
	return pipeline($c, "LPOP $k" => string("b$n"));
}

# Each read, and each write that changes nothing, would get another answer after the write that follows it.
sub mixed_round
{
	my ($k, $n) = @_;
	return ("GET $k" => previous($n), "INCR $k" => number($n), "LPOP $k.list" => NIL, "LLEN $k.list" => number(0),
		"RPUSH $k.list $n" => number(1), "DEL $k.flag" => number(0), "SET $k.flag $n NX" => OK,
		"SET $k.flag 0 NX" => NIL, "LPUSH $k.flag x" => qr/\A-WRONGTYPE/, "GET $k.flag" => string($n),
		"DEL $k.flag" => number(1), multi("LPOP $k.list" => string($n)), "GET $k" => string($n));
}

sub mixed { my ($c, $k, $n) = @_; return pipeline($c, map { mixed_round($k, $_) } 3 * $n - 2 .. 3 * $n) }

sub plain_pipeline
{
	my ($c, $k, $n) = @_;
	return pipeline($c, map { ("INCR $k.n" => number($_), "GET $k" => previous($_), "SET $k $_" => OK) }
		10 * $n - 9 .. 10 * $n);
}

sub large
{
	my ($c, $k, $n) = @_;
	my $old = $c->{open}{value};
	my $new = $c->{open}{value} = pack 'N*', map { rand 2**32 } 1 .. LARGE_BYTES / 4;
	return pipeline($c, [ GETSET => $k, $new ] => $n > 1 ? string($old) : NIL);
}

# The connection stays in database 1, except within the pipeline.
sub databases
{
	my ($c, $k, $n) = @_;
	pipeline($c, 'SELECT 1' => OK) if $n == 1;
	pipeline($c, "INCR $k" => number(3 * $n - 2));
	return pipeline($c, "INCR $k" => number(3 * $n - 1), 'SELECT 0' => OK, "DECR $k" => number(-$n),
		'SELECT 1' => OK, "INCR $k" => number(3 * $n));
}

# The count of subscribers is not exact after an election.
sub publish
{
	my ($c, $k, $n) = @_;
	my $request = [ PUBLISH => 'numbers', ++$c->{published} ];
	return pipeline($c, $request => qr/\A:\d\r\n\z/) if $n % 2;
	my $count = $n / 2;
	return pipeline($c, MULTI => "+OK\r\n", "INCR $k" => "+QUEUED\r\n", $request => "+QUEUED\r\n",
		EXEC => qr/\A\*2\r\n:$count\r\n:\d\r\n\z/);
}

# A node closes its subscribers after three election timeouts without a leader. Only then may messages be missed.
sub subscribe
{
	my ($c) = @_;
	my $is_new = !$c->{open}{redis};
	my $redis = $c->{open}{redis} ||= Kvd::Redis->new($c->{site}->survivor->port);
	my $answer = eval {
		my ($confirmation) = $is_new ? $redis->ask([qw(SUBSCRIBE numbers)]) : '';
		$confirmation =~ /\A-/ ? $confirmation : $redis->answer;
	} // $@;
	return delete $c->{open} if $answer =~ /\A(?:-MASTERDOWN|the connection has ended)/;
	my $next = ($c->{heard} // 0) + 1;
	($c->{heard}) = $answer =~ /(\d+)\r\n\z/;
	$next = $c->{heard} if $is_new && ($c->{heard} // 0) > $next;
	return compare('SUBSCRIBE numbers', $answer, array(map { string($_) } qw(message numbers), $next));
}

sub http
{
	my ($c, $method, $target, $wanted, %o) = @_;
	my $http = $c->{open}{http} ||= Kvd::Http->new($c->{site}->entry->port);
	my $r = $http->ask($method, $target =~ s/([{}])/sprintf '%%%02X', ord $1/ger, %o);
	delete $c->{open}{http} if $http->{closed};
	return compare(join(' ', $method, $target, $o{body} // ()), $r ? "$r->{code} $r->{body}" : 'no answer', $wanted);
}

sub json { my ($value) = @_; return (fields => ['Content-Type: application/json'], body => encode_json($value)) }

sub http_keys
{
	my ($c, $k, $n) = @_;
	http($c, POST => "/v1/kv/$k?forward&incr=1", qr/\A200 $n$/);
	http($c, PUT => "/v1/kv/$k.flag?forward", '201 ', fields => ['If-None-Match: *'], body => $n);
	return http($c, DELETE => "/v1/kv/$k.flag?forward", '204 ', fields => ['If-Match: *']);
}

sub http_transaction
{
	my ($c, $k, $n) = @_;
	return http($c, POST => '/v1/txn?forward', qr/\A200 .*"value":"$n"/, json({ then => [ { incr => $k } ] }));
}

sub http_call
{
	my ($c, $k, $n) = @_;
	return http($c, POST => '/v1/call?forward', qr/\A200 \{"result":$n\}$/, json([ HINCRBY => $k, 'n', 1 ]));
}

# The commands of a script share one handle of libkv, which knows all three nodes.
sub kvctl
{
	my ($c, $k, $n) = @_;
	my $cluster = $c->{site}->cluster;
	my @pairs = map { ("HINCRBY $k n 1" => $_, "RPUSH $k.list $_" => 1, "HGET $k n" => $_, "LPOP $k.list" => $_) }
		KVCTL_ROUNDS * ($n - 1) + 1 .. KVCTL_ROUNDS * $n;
	my $r = run_command({ stdin => join '', map {"redis $_\n"} pairkeys @pairs }, $cluster->under,
		qw(KVD_SSLMODE=verify-full KVD_USER=app), 'KVD_PASSWORD_FILE=' . $cluster->file_of(qw(app password)),
		kvd_bin('kvctl'), '-u', $cluster->uri, qw(--timeout 30s));
	my @lines = split /\n/, $r->{out};
	compare("redis $_->[0]", shift(@lines) // $r->{err}, $_->[1]) for pairs @pairs;
	return compare('the script', "exit code $r->{code} $r->{err}", qr/\Aexit code 0 /);
}

# `pause` is the longest time between two steps. A `direct` client does not use the entry.
my @CLIENTS = (
	{ name => 'counter', step => \&counter },
	{ name => 'plain', step => \&plain },
	{ name => 'collections', step => \&collections },
	{ name => 'eval', step => \&by_eval, lua => 1 },
	{ name => 'evalsha', step => \&by_digest, lua => 1 },
	{ name => 'multi', step => \&transaction },
	{ name => 'watch', step => \&watched },
	{ name => 'blocking', step => \&blocking },
	{ name => 'waiting', step => \&waiting },
	{ name => 'mixed-pipeline', step => \&mixed },
	{ name => 'plain-pipeline', step => \&plain_pipeline },
	{ name => 'large', step => \&large, pause => 0.1 },
	{ name => 'databases', step => \&databases },
	{ name => 'publisher', step => \&publish },
	{ name => 'subscriber', step => \&subscribe, pause => 0 },
	{ name => 'http-keys', step => \&http_keys },
	{ name => 'http-txn', step => \&http_transaction },
	{ name => 'http-call', step => \&http_call },
	{ name => 'kvctl', step => \&kvctl, direct => 1 },
);

# --- processes --------------------------------------------------------------------------------------

sub append
{
	my ($path, $text) = @_;
	open my $out, '>>', $path or die "cannot open $path: $!\n";
	syswrite $out, $text or die "cannot write $path: $!\n";
	return;
}

# A byte in the file `steps` stands for a step, also for one that has failed.
sub run_client
{
	my ($c, $parent) = @_;
	my ($series, $n) = (1, 0);
	while (getppid == $parent) {
		if (!eval { $c->{step}->($c, "{$c->{name}$series}", ++$n); 1 }) {
			append("$c->{path}.failures", "$c->{name}, step $n: $@");
			($series, $n, $c->{open}) = ($series + 1, 0, undef);
			sleep 0.1;
		}
		append("$c->{path}.steps", '.');
		sleep rand() * ($c->{pause} // 0.01);
	}
	return;
}

sub fork_client
{
	my ($c) = @_;
	my ($parent, $seed) = ($$, int rand 2**31);
	spew("$c->{path}.$_", '') for qw(steps failures);
	$c->{pid} = fork // die "cannot fork: $!\n";
	return $c if $c->{pid};
	Kvd::Test::die_with_parent($parent);
	srand $seed;
	eval { run_client($c, $parent); 1 } or print STDERR "$c->{name}: $@";
	POSIX::_exit(1);
}

# Starts the clients whose names match the pattern.
sub start
{
	my ($class, $site, $pattern) = @_;
	my @rows = grep { $_->{name} =~ ($pattern // '.') && (!$_->{lua} || has_lua()) } @CLIENTS;
	die "no client matches $pattern\n" if !@rows;
	return bless [ map { fork_client({ %$_, site => $site, path => test_dir() . "/client.$_->{name}" }) } @rows ],
		$class;
}

sub steps_of { my ($c) = @_; return -s "$c->{path}.steps" || 0 }
sub summary { my ($self) = @_; return join ', ', map { "$_->{name} " . steps_of($_) } @$self }
sub at_entry { my ($self) = @_; return bless [ grep { !$_->{direct} } @$self ], ref $self }

# Until each client has made a whole step that began after this call. A direct one only completes its long step.
sub wait_progress
{
	my ($self) = @_;
	my @slow = map { [ $_, steps_of($_) + ($_->{direct} ? 1 : 2) ] } @$self;
	poll_until(sub { !(@slow = grep { steps_of($_->[0]) < $_->[1] } @slow) }, PATIENCE_S,
		sub { join "\n", 'progress of ' . join(', ', map { $_->[0]{name} } @slow), $self->new_failures });
	return;
}

# The failures since the last call, a line for each.
sub new_failures
{
	my ($self) = @_;
	return map {
		my $text = slurp("$_->{path}.failures", $_->{reported});
		$_->{reported} += length $text;
		split /\n/, $text;
	} @$self;
}

sub stop
{
	my ($self) = @_;
	kill 'KILL', map { $_->{pid} } @$self;
	waitpid $_->{pid}, 0 for @$self;
	return;
}

1;
