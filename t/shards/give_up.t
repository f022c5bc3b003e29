#!/usr/bin/perl
#
# give_up.t - kvctl shard remove --force lets the set continue without shards that are lost.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::StopPoint;
use Kvd::Terminal;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

sub new_node { return Kvd::Test->new($_[0])->init(port => $_[1] // keep_port())->start }

sub run
{
	my ($node, @arguments) = @_;
	my $r = $node->kvctl(@arguments);
	$r->{code} == 0 or die "@arguments: $r->{err}";
	return $r->{out};
}

sub refused
{
	my ($node, $names, $like, $name) = @_;
	my $r = $node->kvctl(qw(shard remove --force --yes), @$names);
	return like($r->{code} != 0 ? $r->{err} : "done: $r->{out}", $like, $name);
}

sub redis
{
	my ($node, $database, @request) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->call('SELECT', $database) if $database;
	return $c->call(@request);
}

sub empty_directory
{
	my ($node) = @_;
	my $settings = slurp($node->dir . '/kvd.conf');
	run_command('rm', '-rf', $node->dir);
	mkdir $node->dir, 0700;
	return spew($node->dir . '/kvd.conf', $settings);
}

sub move { my ($node, @arguments) = @_; run($node, qw(shard move), @arguments); return Kvd::Shards::wait_moves($node) }
sub names { return join ' ', run($_[0], 'shard') =~ /^(\w+)\t/mg }

subtest 'added shards, with a divided database' => sub {
	my ($one, $two, $three) = map { new_node($_) } qw(s1 s2 s3);
	my @keys = qw(a m1 m2 p x);
	redis($one, $_, 'MSET', map { ($_, 'old') } @keys) for 0, 1;
	run($one, qw(shard add), $_->name, '127.0.0.1:' . $_->port) for $two, $three;
	move($one, qw(s2 m n));
	move($one, qw(s2 p q --database 1));
	move($one, qw(s3 x y));
	refused($one, ['s2'], qr/s2 runs at .* and has its data/, 'a shard that runs is not given up');
	refused($one, ['s1'], qr/s1 is the coordinator shard, and it runs/, '... nor is the coordinator');

	Kvd::Shards::wait_same_map($one, $two, $three);
	my $mover = Kvd::Shards::hold($three, 'mover');
	run($one, qw(shard move s3 m2 m3));
	poll_until(sub { run($one, qw(shard moves)) =~ /\tmoving\t/ }, 60, 'a move from s2');
	$two->stop;
	kill 'CONT', $mover;
	run($one, qw(shard move s2 x y));
	poll_until(sub { $three->log =~ /from shard 2/ }, 60, 's3 to begin the move');

	$three->stop;
	refused($one, ['s2'], qr/shard s3 has to tell .* name both/, 'the other shards have to answer');
	my $logged = $three->log_size;
	$three->start;
	poll_until(sub { $three->log($logged) =~ /makes no progress/ }, 60, 's3 to wait for s2');
	my $ranges = qr/are lost: "m" to "n", "p" in database 1 to "q" in database 1\. Shard s1/;
	like(run($three, qw(shard remove s2 --force --dry-run)), $ranges, 'a dry run names the ranges');
	if (Kvd::Terminal::has_terminal()) {
		my $asked = Kvd::Terminal::on_terminal({ answer => "n\n" }, kvd_bin('kvctl'), '-p', $one->port,
			qw(shard remove s2 --force));
		like($asked->{screen}, qr/$ranges.*nothing was done/s, 'a person is asked');
	}
	my $r = $three->kvctl(qw(shard remove s2 --force));
	like("$r->{code} $r->{err}", qr/\A2 .*$ranges.*add --yes/s, 'a script is refused');
	is(names($one), 's1 s2 s3', 'nothing has changed');
	like(run($three, qw(shard remove s2 --force --yes)), $ranges, 'the shard is given up');
	is(names($one) . run($one, qw(shard moves)), 's1 s3', '... and its moves have ended');
	for my $node ($one, $three) {
		is_deeply([ map { redis($node, $_, 'MGET', @keys) } 0, 1 ],
			[ [ 'old', undef, undef, 'old', 'old' ], [ ('old') x 3, undef, 'old' ] ], 'only its keys are missing');
	}
	is(redis($three, 0, qw(SET m2 new)), 'OK', 'its ranges take writes');
	move($one, qw(s3 m2 m3));
	is(redis($one, 0, qw(GET m2)), 'new', '... and move, also to the shard that had waited');
	is($one->kvctl('backup', test_dir() . '/repo')->{code}, 0, 'a backup succeeds');

	$two->start;
	poll_until(sub { -e $two->dir . '/kvd.copy' }, 60, 'the old shard to find that it is not listed');
	unlike(redis($two, 0, 'GET', $_) // '', qr/\Aold\z/, 'the old shard does not serve its keys') for qw(m1 m2);
	is_deeply(redis($one, 0, qw(MGET m1 m2)), [ undef, 'new' ], '... and changes nothing');

	$_->stop for $one, $two;
	refused($three, ['s1'], qr/coordinator shard, which cannot be given up.*shard rejoin/, 'a lost coordinator');
	$three->stop;
};

subtest 'an empty server in the place of an added shard' => sub {
	my ($one, $two) = map { new_node($_) } qw(first second);
	run($one, qw(shard add s2), '127.0.0.1:' . $two->port);
	move($one, qw(s2 0-16383));
	my $port = $two->port;
	$two->stop;
	my $empty = new_node('empty', $port);
	like(run($one, qw(shard remove s2)), qr/Nothing moves yet .* --force/, 'a plain removal names the cure');
	like(run($one, qw(shard remove s2 --force --yes)), qr/slots are lost: 0-16383\./, 'it is given up');
	is($one->kvctl(qw(shard add s2), "127.0.0.1:$port")->{code}, 0, 'the empty server becomes a new shard');
	$_->stop for $one, $empty;
};

subtest 'a restored coordinator that waits for the lost shard' => sub {
	my ($one, $two) = map { new_node($_) } qw(restored lost);
	my $folder = test_dir() . '/sets';
	run($one, qw(put a old));
	run($one, qw(shard add s2), '127.0.0.1:' . $two->port);
	move($one, qw(s2 m n));
	run($one, 'backup', $folder);
	$_->stop for $one, $two;
	empty_directory($one);
	is(run_command(kvd_bin('kvd'), '-D', $one->dir, '--restore', "$folder/s1")->{code}, 0, 'it is restored');
	$one->start;
	like(run($one, qw(shard remove s2 --force --yes)), qr/are lost: "m" to "n"/, 'the other shard is given up');
	is($one->kvctl('put', $_, 'new')->{code}, 0, 'writes are taken') for qw(a m);
	$one->stop;
};

subtest 'listed shards with hashed keys, two at once' => sub {
	my $shards = Kvd::Shards->new(3)->start;
	my ($one, $two, $three) = $shards->nodes;
	my ($stays, $leaves, @lost) = map { $shards->key_of($_) } qw(a a b c);
	my $slot = Kvd::Shards::slot($leaves);
	run($one, 'put', $_, 'old') for $stays, $leaves, @lost;

	my $point = Kvd::StopPoint->new(handover => $two->children->{mover}[0]);
	run($one, qw(shard move b), $slot);
	$point->wait_held;
	$two->stop('immediate');
	$three->stop;
	empty_directory($three);
	$three->start;
	poll_until(sub { $three->client->get($lost[1], read => 'local') && -e $three->dir . '/kvd.copy' },
		60, 'c to know of its loss');

	like(run($one, qw(shard remove b c --force --yes)), qr/slots are lost: 5461-10921, 10922-16383\./,
		'both are given up');
	is_deeply([ map { $one->kvctl('get', $_)->{out} =~ s/\n//r } $stays, $leaves, @lost ], [ 'old', 'old', '', '' ],
		'a slot that had not been handed over keeps its keys');
	is($one->kvctl('put', $_, 'new')->{code}, 0, 'a write') for $leaves, @lost;
	$_->stop for $one, $three;
	run_command('rm', '-rf', map { $_->dir } $shards->nodes);
};

subtest 'three nodes that were given up are started again' => sub {
	my ($links, %shard) = Kvd::Shards::clusters({ proxy => 0, settings => { redis_clients => 'plain' } },
		a => 1, b => 3);
	my ($one, $lost) = ($shard{a}->wait_leader, $shard{b});
	poll_until(sub { $one->kvctl(qw(put {a} old))->{code} == 0 }, 60, 'a write to b');
	$_->stop('immediate') for $lost->nodes;
	run($one, qw(shard remove b --force --yes));
	$lost->start_node($_, no_wait => 1) for $lost->nodes;
	$_->wait_ready for $lost->nodes;
	poll_until(sub { grep { -e $_->dir . '/kvd.copy' } $lost->nodes }, 60, 'the leader to learn of it');
	$lost->wait_settled;
	isnt(redis($_, 0, qw(GET {a})), 'old', $_->name . ' does not serve its key') for ($lost->nodes) x 3;
	$_->stop('immediate') for $one, $lost->nodes;
	run_command('rm', '-rf', map { $_->dir } $one, $lost->nodes);
};

subtest 'a shard that was given up restarts while it reaches no other' => sub {
	my ($links, %shard) = Kvd::Shards::clusters({ proxy => 0 }, a => 1, b => 3);
	my ($one, $lost) = ($shard{a}->wait_leader, $shard{b});
	my $waits = qr/shard b has restarted.*write_before_rejoin/;
	my $local_read = sub { my $r = $_[0]->client->get('{a}', read => 'local'); $r->{value} // $r->{text} // '' };
	is(redis($one, 0, qw(SET {a} old)), 'OK', 'a write to b');

	$shard{a}->stop_node($one);
	for my $node ($lost->followers) {
		$lost->stop_node($node);
		$lost->start_node($node);
		ok(poll_until(sub { $local_read->($node) eq 'old' }, 60, 'a local read'), 'its own leader confirms a follower');
	}
	is(redis($lost->wait_leader, 0, qw(GET {a})), 'old', '... so the shard serves while the other one is down');
	$shard{a}->start_node($one);

	$_->stop('immediate') for $lost->nodes;
	run($one, qw(shard remove b --force --yes));
	$shard{a}->stop_node($one);
	$lost->start;
	for my $round (1, 2) {
		my $leader = $lost->wait_leader;
		like(redis($leader, 0, qw(SET {a} lost)), $waits, 'it acknowledges no write');
		like(redis($leader, 0, qw(GET {a})), $waits, '... and serves no old value');
		like($local_read->($_), $waits, '... nor does ' . $_->name) for $lost->followers;
		run($leader, qw(cluster transfer), ($lost->followers)[0]->name) if $round == 1;
	}
	my $leader = $lost->wait_leader;
	is($leader->client->stats('shard.')->{'shard.out_of_service'}, 1, 'a metric shows the wait');
	run($leader, qw(config set write_before_rejoin on));
	ok(poll_until(sub { $local_read->($leader) eq 'old' }, 60, 'the setting'), 'write_before_rejoin lifts it');
	run($leader, qw(config reset write_before_rejoin));

	$shard{a}->start_node($one);
	ok(poll_until(sub { grep { -e $_->dir . '/kvd.copy' } $lost->nodes }, 60, 'kvd.copy'), 'it learns of its removal');
	is(redis($one, 0, qw(SET {a} new)), 'OK', 'the shard that is left alone waits for nobody');
	$_->stop('immediate') for $one, $lost->nodes;
	run_command('rm', '-rf', map { $_->dir } $one, $lost->nodes);
};

subtest 'a coordinator that restarts after the other shard is lost' => sub {
	my $shards = Kvd::Shards->new(2)->start;
	my ($one, $two) = $shards->nodes;
	my $key = $shards->key_of('a');
	$_->stop for $one, $two;
	like(redis($one->start, 0, 'SET', $key, 1), qr/shard a has restarted/, 'it waits');
	run($one, qw(shard remove b --force --yes));
	is(redis($one, 0, 'SET', $key, 1), 'OK', '... until that shard is given up');
	$one->stop;
};

subtest 'three nodes, with TLS and logins' => sub {
	Kvd::Production->or_skip;
	my $cluster = Kvd::Production->new(proxy => 0)->start;
	my ($follower) = $cluster->followers;
	my @added = map { my $port = keep_port(); Kvd::Test->new($_)->init(port => $port, $cluster->admit($port))->start }
		qw(secure2 secure3);
	my $run = sub { run($cluster, qw(--timeout 60s), @_) };
	$run->(qw(put m old));
	$run->(qw(shard add), "s$_", '127.0.0.1:' . $added[ $_ - 2 ]->port) for 2, 3;
	$run->(qw(shard move s2 --prefix m));
	$added[0]->stop;
	like($run->(qw(shard remove s2 --force --yes)), qr/are lost: "m" to "n"/, 'it is given up');
	is(Kvd::Redis->new($follower->port)->call(qw(SETNX m new)), 1, 'its range is empty, and takes writes');
	$added[1]->stop;
	$cluster->kill9($_) for $cluster->nodes;
};

done_testing();
