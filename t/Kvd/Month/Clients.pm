package Kvd::Month::Clients;

=head1 NAME

Kvd::Month::Clients - the clients of F<t/soak/month.t>, which stay connected while time passes

=head1 DESCRIPTION

Each row of C<@CLIENTS> is a client. Its functions get the client's own hash, which has the C<site>, and they die if the
client has noticed anything. A site has C<name>, C<nodes>, C<clocks>, and C<stride>, a function that lets some
seconds pass. C<node> is the one of its nodes that this client uses.

C<start> connects. C<try> makes something happen for the client, with a new mark, and waits until it knows. C<resume> is
what the client's library does after an outage, and C<wake> comes on top after a pause.
C<finish> is the last check. C<missing> says why a client cannot run. With C<cluster> it does not use the single node.
C<user> is set for a client that needs more permissions than a program has.

=cut

use strict;
use warnings;
use File::Basename qw(dirname);
use List::Util qw(sum);
use Kvd::Access;
use Kvd::Backup;
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Limits;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Test;

use constant { PATIENCE_S => 60, CENTURY_S => 100 * 365 * 86400, FIELDS_A_ROUND => 4 };
use constant ADMINISTRATOR => Kvd::Access::ADMINISTRATOR;

sub redis { my ($node, @command) = @_; return Kvd::Redis->new($node->port)->call(@command) }

sub write_at
{
	my ($c, @command) = @_;
	my $nodes = $c->{site}{nodes};
	my ($answer) = Kvd::Redis->new($nodes->[ rand @$nodes ]->port)->ask(\@command);
	die "@command: $answer" if $answer =~ /\A-/;
	return;
}

# ---- programs

sub addresses { my ($c) = @_; return join ',', map { '127.0.0.1:' . $_->port } @{ $c->{site}{nodes} } }

sub etcdctl_at
{
	my ($nodes, @words) = @_;
	return ('etcdctl', '--endpoints', join(',', map { 'https://127.0.0.1:' . $_->port } @$nodes), '--dial-timeout=60s',
		'--cacert', Kvd::Production::ca_file(), '--user', join(':', Kvd::Access::login_for($nodes->[0]->port)), @words);
}

sub kvctl
{
	my ($c, @words) = @_;
	return ($c->{site}{clocks}->under, Kvd::Access::under($c->{node}->port), kvd_bin('kvctl'),
		'-u', 'kv://' . addresses($c), @words);
}

sub run
{
	my ($c, $role, @command) = @_;
	my $path = test_dir() . "/$c->{site}{name}.$c->{key}.$role";
	spew($path, '');
	return $c->{$role} = { path => $path, pid => start_command({ out => $path, err => $path }, @command) };
}

sub check_alive
{
	my ($program) = @_;
	$program->{code} //= Kvd::Test::wait_for($program->{pid}, 0);
	die "it has ended with code $program->{code}: " . substr(slurp($program->{path}), -300) if defined $program->{code};
	return;
}

# CODE runs until it is true, while the program lives.
sub await
{
	my ($program, $code, $what) = @_;
	return poll_until(sub { $code->() or do { check_alive($program); $code->() } }, PATIENCE_S, $what);
}

sub await_line
{
	my ($program, $pattern) = @_;
	return await($program, sub { slurp($program->{path}) =~ $pattern }, "$pattern in $program->{path}");
}

sub end_programs
{
	my ($c) = @_;
	for my $program (grep { $_ && !defined $_->{code} } @$c{qw(waiter holder main source)}) {
		kill 'KILL', $program->{pid};
		$program->{code} = Kvd::Test::wait_for($program->{pid}, PATIENCE_S);
	}
	return;
}

# ---- watchers

sub start_watcher
{
	my ($c, @command) = @_;
	my $watchers = sub { sum map { $_->client->stats('watch')->{'watch.watchers'} } @{ $c->{site}{nodes} } };
	my $before = $watchers->();
	await(run($c, main => @command), sub { $watchers->() > $before }, 'the watch to begin');
	return;
}

sub try_watcher
{
	my ($c, $mark) = @_;
	write_at($c, 'SET', $c->{key}, $mark);
	push @{ $c->{marks} }, $mark;
	await_line($c->{main}, qr/$mark/);
	my @seen = slurp($c->{main}{path}) =~ /(mark\d+\.)/g;
	die "it has printed @seen" if "@seen" ne "@{ $c->{marks} }";
	return;
}

# etcdctl asks for its watch to end when the node has no leader for long, as in a pause. A script then starts it again.
sub start_etcdctl_watch
{
	my ($c) = @_;
	my @command = etcdctl_at([ $c->{node} ], 'watch', $c->{key});
	return start_watcher($c, @command) if !$c->{main};
	end_programs($c);
	my $last = Kvd::Etcd->new($c->{node}->port)->call('kv/range', { key => $c->{key} })->{kvs}[0]{mod_revision};
	$c->{marks} = [];
	run($c, main => @command, '--rev', $last + 1);
	return;
}

sub next_change
{
	my ($c) = @_;
	my $line = Kvd::Http::patiently(sub { readline $c->{http}->socket });
	if (!defined $line || $line eq "0\r\n") {
		die "the stream has ended\n" if !delete $c->{may_end};
		start_http_watch($c);
		return '';
	}
	$c->{cursor} = $1 if $line =~ /"next":"(\d+)"/;
	return $line;
}

sub start_http_watch
{
	my ($c) = @_;
	my $from = defined $c->{cursor} ? "&from=$c->{cursor}" : '';
	$c->{http} = Kvd::Http->new($c->{node}->port)->send_request(GET => "/v1/watch?key=$c->{key}$from");
	my $code = $c->{http}->head->{code};
	die "the watch is refused with $code" if $code != 200;
	next_change($c) until defined $c->{cursor};
	return;
}

sub try_http_watch
{
	my ($c, $mark) = @_;
	my $seen;
	write_at($c, 'SET', $c->{key}, $mark);
	($seen) = next_change($c) =~ /(mark\d+\.)/ until defined $seen;
	delete $c->{may_end};
	die "it got $seen instead of $mark" if $seen ne $mark;
	return;
}

# ---- Redis clients

sub send_redis
{
	my ($c, @command) = @_;
	$c->{redis} = Kvd::Redis->new($c->{node}->port);
	$c->{redis}->send_bytes(Kvd::Redis::encoded(@command));
	return;
}

sub expect_mark
{
	my ($c, $mark) = @_;
	my $answer = $c->{redis}->answer;
	die "it got $answer" if index($answer, $mark) < 0;
	return;
}

sub subscribe { my ($c) = @_; send_redis($c, 'SUBSCRIBE', $c->{key}); return expect_mark($c, 'subscribe') }
sub wait_for_job { my ($c) = @_; return send_redis($c, 'BLPOP', $c->{key}, 0) }

sub connect_counter
{
	my ($c) = @_;
	$c->{redis} = Kvd::Redis->new($c->{node}->port);
	$c->{redis}->ask([qw(CLIENT SETNAME counter)], [qw(SELECT 1)]);
	return;
}

sub try_counter
{
	my ($c) = @_;
	my $got = join ' ', map { $c->{redis}->call(@$_) } [ 'INCR', $c->{key} ], [qw(CLIENT GETNAME)];
	die "it got $got\n" if $got ne ++$c->{count} . ' counter';
	return;
}

# The mark goes through each conditional write. A lock that was taken for a century outlasts every leap of the clocks.
sub try_conditions
{
	my ($c, $mark) = @_;
	my ($lock, $other, $hash) = map {"$c->{key}$_"} 1 .. 3;
	my @answers = map { redis($c->{node}, @$_) } [ 'SET', $lock, $mark, 'IFEQ', $c->{held_by}, 'KEEPTTL' ],
		[ 'DELIFEQ', $lock, $mark ], [ 'DELEX', $other, 'IFEQ', $c->{held_by} ], [ 'HSET', $hash, $mark, 1 ],
		[ 'HGETDEL', $hash, 'FIELDS', 1, $mark ];
	my $got = join ' ', map { (ref $_ ? $_->[0] : $_) // 'nil' } @answers;
	die "it got $got\n" if $got ne 'OK 1 1 1 1';
	return take_both($c, $mark);
}

sub take_both
{
	my ($c, $holder) = @_;
	$c->{held_by} = $holder;
	my $got = redis($c->{node}, 'MSETEX', 2, "$c->{key}1", $holder, "$c->{key}2", $holder, 'NX', 'EX', CENTURY_S);
	die "MSETEX got $got\n" if $got ne '1';
	return;
}

# Each mark is a field for a minute. A field that was seen gone takes no new TTL. The field "stays" outlasts every leap.
sub try_fields
{
	my ($c, $mark) = @_;
	my $answer = sub { redis($c->{node}, $_[0], $c->{key}, @_[ 1 .. $#_ - 1 ], qw(FIELDS 1), $_[-1])->[0] // 'nil' };
	for my $field (sort keys %{ $c->{is_gone} }) {
		die "$field is back\n" if $c->{is_gone}{$field} && $answer->('HEXPIRE', 60, $field) != -2;
		$c->{is_gone}{$field} = $answer->('HTTL', $field) == -2;
	}
	die "the lasting field is gone\n" if $answer->(qw(HGETEX EX), CENTURY_S, 'stays') ne '1';
	my $far_s = 2**35;
	my $got = join ' ', map { $answer->(@$_, 'stays') } ['HPERSIST'], ['HPTTL'], [ HEXPIREAT => $far_s ],
		['HEXPIRETIME'], [ HPEXPIREAT => 2000 * $far_s ], ['HPEXPIRETIME'], [ HPEXPIRE => 1000 * CENTURY_S ];
	die "the lasting field got $got\n" if $got ne "1 -1 1 $far_s 1 " . 2000 * $far_s . ' 1';
	write_at($c, 'HSETEX', $c->{key}, qw(EX 60 FIELDS 1), $mark, 1);
	$c->{is_gone}{$mark} = 0;
	return;
}

sub finish_fields
{
	my ($c) = @_;
	my @left = grep { $_ ne 'stays' } @{ redis($c->{node}, 'HKEYS', $c->{key}) };
	die "these fields have not expired: @left\n" if @left > FIELDS_A_ROUND;
	return;
}

sub subscribe_to_fields
{
	my ($c) = @_;
	redis($c->{node}, qw(CONFIG SET notify-keyspace-events Eh));
	send_redis($c, qw(SUBSCRIBE __keyevent@0__:hexpired));
	return expect_mark($c, 'subscribe');
}

# Only the end of the TTL can wake the subscriber, because the other clients rest. Their fields may come first.
sub try_field_event
{
	my ($c, $mark) = @_;
	write_at($c, 'HSETEX', $mark, qw(PX 1 FIELDS 1 field 1));
	1 until index($c->{redis}->answer, $mark) >= 0;
	return;
}

# A pause must end, and a key that was just written must not seem idle for as long as the clocks have leapt.
sub try_inspection
{
	my ($c, $mark) = @_;
	redis($c->{node}, @$_) for [qw(CLIENT PAUSE 20 WRITE)], [ 'SET', $c->{key}, $mark ];
	my $got = join ' ', map { redis($c->{node}, 'OBJECT', $_, $c->{key}) // 'nil' } qw(REFCOUNT FREQ IDLETIME);
	die "OBJECT tells $got\n" if $got !~ /\A1 \d+ (\d+)\z/ || $1 >= 86400;
	die "ACL USERS is empty\n" if !@{ redis($c->{node}, qw(ACL USERS)) };
	return;
}

sub start_cache
{
	my ($c) = @_;
	write_at($c, qw(KVD LIMIT 0), $c->{key}, qw(CACHE 65536 NOSYNC));
	write_at($c, qw(KVD LIMIT 0), "$c->{key}kept", qw(QUOTA 65536));
	return write_at($c, 'SET', "$c->{key}kept", 'v' x 60_000);
}

# Each mark fills the cache anew, partly with keys that expire. The quota inside of it stays full.
sub try_cache
{
	my ($c, $mark) = @_;
	my $r = Kvd::Redis->new($c->{node}->port);
	fill_prefix($r, "$c->{key}$mark$_", 1, 50, 1000, $_ ? (EX => $_) : ()) for 60, 10 * 86400, 0;
	my $size = settled_limit($r, $c->{key})->{size};
	my ($live) = split / /, live_size($c->{key}, $c->{node});
	$live -= length("$c->{key}kept") + 60_000;
	die "the cache has $live bytes, and tells $size\n" if $live > 65536 || $live < 45_000 || $size < 45_000;
	die "the quota takes more\n" if ($r->ask([ 'APPEND', "$c->{key}kept", 'v' x 10_000 ]))[0] !~ /\A-OOM/;
	return;
}

sub wait_for_entry
{
	my ($c) = @_;
	redis($c->{node}, qw(XGROUP CREATE), $c->{key}, qw(workers 0 MKSTREAM)) if !$c->{has_group}++;
	return send_redis($c, qw(XREADGROUP GROUP workers me BLOCK 0 STREAMS), $c->{key}, '>');
}

# A worker that reconnects leaves its old connection first. It must be gone before the next job comes.
sub leave
{
	my ($c) = @_;
	shutdown $c->{redis}->socket, 1;
	Kvd::Http::patiently(sub { 1 while sysread $c->{redis}->socket, my $bytes, 4096 });
	return;
}

# ---- locks

sub start_lock
{
	my ($c, $prefix, @command) = @_;
	for my $place ([ holder => 1 ], [ waiter => 2 ]) {
		my ($role, $keys) = @$place;
		await(run($c, $role, @command), sub { @{ redis($c->{node}, 'KEYS', "$prefix*") } == $keys }, "the $role");
	}
	return;
}

# A program in Go renews its lease by the real clock. So that lease has to outlast the suite.
sub start_etcdctl_lock
{
	my ($c) = @_;
	return start_lock($c, "$c->{key}/", etcdctl_at($c->{site}{nodes}, 'lock', '--ttl', CENTURY_S, $c->{key}));
}

sub start_kvctl_lock
{
	my ($c) = @_;
	my $hold = '$| = 1; print "@ARGV\n"; $parent = getppid; sleep 1 while $parent == getppid';
	return start_lock($c, "lock:{$c->{key}}/", kvctl($c, 'lock', $c->{key}, qw(--ttl 60d perl -e), $hold, $c->{key}));
}

sub try_lock
{
	my ($c) = @_;
	check_alive($_) for @$c{qw(holder waiter)};
	die 'the waiter has the lock, too' if slurp($c->{waiter}{path}) =~ /^$c->{key}/m;
	return;
}

sub finish_lock
{
	my ($c) = @_;
	kill 'TERM', $c->{holder}{pid};
	return await_line($c->{waiter}, qr/^$c->{key}/m);
}

# ---- a login

sub start_login
{
	my ($c) = @_;
	my $r = run_command({ stdin => "a long password\n" }, kvctl($c, qw(user add python =rw --password-file -)));
	die "user add: $r->{err}" if $r->{code} != 0;
	poll_until(sub { $c->{node}->kvctl(qw(user show python))->{code} == 0 }, PATIENCE_S, 'the user');
	spew($c->{marks_file} = test_dir() . '/login.marks', '');
	run($c, main => Kvd::Etcd::PYTHON, dirname(__FILE__) . '/logged_in.py', $c->{node}->port,
		Kvd::Production::ca_file(), $c->{marks_file});
	return await_line($c->{main}, qr/^logged in/m);
}

sub try_login
{
	my ($c, $mark) = @_;
	spew($c->{marks_file}, "$mark\n");
	return await_line($c->{main}, qr/^put $mark/m);
}

# ---- tools

sub archived_ms { my ($c) = @_; return $c->{node}->client->stats('backup')->{'backup.archived_ms'} }

sub start_archive
{
	my ($c) = @_;
	$c->{backups} = Kvd::Backup->new("$c->{site}{name}.backups");
	run($c, main => kvctl($c, 'archive', $c->{backups}->dir, qw(--backup-every 20d)));
	await($c->{main}, sub { archived_ms($c) }, 'the first backup');
	return try_archive($c, 'first');
}

sub try_archive
{
	my ($c, $mark) = @_;
	write_at($c, 'SET', $c->{key}, $c->{mark} = $mark);
	my $written = 1000 * $c->{site}{clocks}->now;
	my $strides = 0;
	return await($c->{main}, sub {
		# Each stride ends a handshake that is under way. So they become rarer, until one fits between two.
		select undef, undef, undef, 0.02 * 1.25**$strides++;
		$c->{site}{stride}->();
		archived_ms($c) > $written;
	}, 'the archive to follow');
}

sub finish_archive
{
	my ($c) = @_;
	die 'the archive has a gap' if slurp($c->{main}{path}) =~ /has a gap/;
	my ($restored, @command) = $c->{backups}->command;
	my $r = run_command($c->{site}{clocks}->under, @command);
	die "the restore fails: $r->{err}" if $r->{code} != 0;
	$restored->start(under => [ $c->{site}{clocks}->under ]);
	my $mark = run_command(kvd_bin('kvctl'), '-D', $restored->dir, 'get', $c->{key})->{out} =~ s/\n\z//r || 'nothing';
	$restored->stop;
	die "the restored server has $mark" if $mark ne $c->{mark};
	return;
}

sub start_import
{
	my ($c) = @_;
	my $port = $c->{source_port} = keep_port();
	run($c, source => $c->{site}{clocks}->under, 'redis-server', '--port', $port, '--dir', test_dir(),
		'--save', '', qw(--bind 127.0.0.1 --protected-mode no --repl-diskless-sync-delay 0 --repl-backlog-ttl 0));
	await($c->{source}, sub { eval { Kvd::Redis->new($port) } }, 'redis-server');
	run($c, main => kvctl($c, 'import', "redis://127.0.0.1:$port", '--follow'));
	return try_import($c, 'first');
}

sub try_import
{
	my ($c, $mark) = @_;
	my $count = Kvd::Redis->new($c->{source_port})->call('RPUSH', $c->{key}, $mark);
	await($c->{main}, sub { (redis($c->{node}, 'LINDEX', $c->{key}, -1) // '') eq $mark }, "$mark to be imported");
	die 'the imported list has another length' if redis($c->{node}, 'LLEN', $c->{key}) != $count;
	return;
}

sub no_program
{
	my ($name) = @_;
	return sub { Kvd::Etcd::program_path($name) ? undef : "$name is not installed" };
}

our @CLIENTS = (
	{ name => 'etcdctl watch', key => 'etcd_watch', cluster => 1, missing => no_program('etcdctl'),
		try => \&try_watcher,
		start => \&start_etcdctl_watch, wake => \&start_etcdctl_watch },
	{ name => 'kvctl watch', key => 'kvctl_watch', try => \&try_watcher,
		start => sub { start_watcher($_[0], kvctl($_[0], 'watch', $_[0]{key})) } },
	{ name => 'a watch by HTTP', key => 'http_watch', start => \&start_http_watch, try => \&try_http_watch,
		resume => sub { $_[0]{may_end} = 1 } },
	{ name => 'a subscriber', key => 'channel', start => \&subscribe, resume => \&subscribe,
		try => sub { write_at($_[0], 'PUBLISH', $_[0]{key}, $_[1]); expect_mark(@_) } },
	{ name => 'an idle Redis connection', key => 'counter', start => \&connect_counter, try => \&try_counter,
		resume => sub { connect_counter(@_) if !eval { $_[0]{redis}->is_quiet } } },
	{ name => 'conditional writes', key => 'held', start => sub { take_both($_[0], 'first') },
		try => \&try_conditions },
	{ name => 'OBJECT, ACL and CLIENT PAUSE', key => 'inspected', try => \&try_inspection, user => ADMINISTRATOR },
	{ name => 'fields with TTLs', key => 'fields', try => \&try_fields, finish => \&finish_fields,
		start => sub { write_at($_[0], 'HSETEX', $_[0]{key}, 'EX', CENTURY_S, qw(FIELDS 1 stays 1)) } },
	{ name => 'a subscriber of expired fields', key => 'field_events', start => \&subscribe_to_fields,
		resume => \&subscribe_to_fields, try => \&try_field_event, user => ADMINISTRATOR },
	{ name => 'a cache and a quota', key => 'cache:', start => \&start_cache, try => \&try_cache,
		user => ADMINISTRATOR },
	{ name => 'a worker on a list', key => 'jobs', start => \&wait_for_job,
		resume => sub { leave(@_); wait_for_job(@_) },
		try => sub { write_at($_[0], 'RPUSH', $_[0]{key}, $_[1]); expect_mark(@_); wait_for_job($_[0]) } },
	{ name => 'a worker on a stream', key => 'entries', start => \&wait_for_entry,
		resume => sub { leave(@_); wait_for_entry(@_) },
		try => sub { write_at($_[0], 'XADD', $_[0]{key}, '*', job => $_[1]); expect_mark(@_); wait_for_entry($_[0]) } },
	{ name => 'etcdctl lock', key => 'etcd_lock', cluster => 1, missing => no_program('etcdctl'),
		start => \&start_etcdctl_lock, try => \&try_lock, finish => \&finish_lock },
	{ name => 'kvctl lock', key => 'kvctl_lock', start => \&start_kvctl_lock, try => \&try_lock,
		finish => \&finish_lock },
	{ name => 'python3-etcd3 with a password', key => 'login', cluster => 1,
		start => \&start_login, try => \&try_login,
		missing => sub { Kvd::Etcd::has_grpc() ? undef : 'python3-etcd3 is not installed' } },
	{ name => 'kvctl import --follow', key => 'imported', cluster => 1, missing => no_program('redis-server'),
		start => \&start_import, try => \&try_import },
	{ name => 'kvctl archive', key => 'archived', start => \&start_archive, try => \&try_archive,
		finish => \&finish_archive },
);

1;
