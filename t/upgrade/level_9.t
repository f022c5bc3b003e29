#!/usr/bin/perl
#
# level_9.t - the signatures of 0.7 work until all shards are at feature level 9, and the cluster's settings from then
# on.
#
# Why so: each shard rises by itself. A gateway's login is made by one shard and shown to the others, so a shard that
# has risen has to take the old form while another one still makes it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Damage qw(damage_text);
use Kvd::Fixture;
use Kvd::Gateway;
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Release;
use Kvd::Shards;
use Kvd::StoredKeys;
use Kvd::Test;

my ($old, $why) = release_programs(Kvd::Release::LAST);
plan skip_all => $why if !defined $old;

my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret);

sub with_old { my ($code) = @_; local $ENV{KVD_BIN} = $old; return $code->() }
sub new_node { return Kvd::Test->new($_[0])->init(port => keep_port(), peer_secret_file => $secret)->start }
sub administer { my ($node, @words) = @_; return run_command(kvd_bin('kvctl'), '-D', $node->dir, @words) }
sub call { my ($node, @words) = @_; return scalar Kvd::Redis->new($node->port)->call(@words) }
sub source_of { my ($node, $name) = @_; return (split /\t/, $node->kvctl(qw(config list), $name)->{out})[3] }

sub must
{
	my ($node, @words) = @_;
	my $r;
	poll_until(sub { ($r = administer($node, @words))->{code} == 0 }, 60, sub {"kvctl @words: $r->{err}"});
	return $r->{out} =~ s/\n\z//r;
}

sub upgrade
{
	my ($node, %o) = @_;
	$node->stop;
	spew($node->dir . '/kvd.hold', '') if $o{hold};
	return $node->start;
}

sub signature_at
{
	my ($node, $password) = @_;
	return substr Kvd::GatewayLink->new($node->port)->log_in(boss => $password), 1, 32;
}

subtest 'the tables of a held node' => sub {
	my $node = upgrade(with_old(sub { new_node('tables') }), hold => 1);
	is(call($node, qw(HSET h), map { ("field$_", 'v' x 35) } 1 .. 60), 60, 'a hash has its head in a value file');
	$node->client->checkpoint;
	is_deeply(call($node, qw(SCAN 0 TYPE hash)), [ 0, ['h'] ], 'SCAN finds its type there');
	$node->stop;
	is(eval { call(with_old(sub { $node->start }), qw(HLEN h)) }, 60, '0.7 reads it') or return;
	$node->stop;
};

subtest 'a held node' => sub {
	my $node = with_old(sub { new_node('held') });
	my $password = must($node, qw(user add boss --admin));
	my $of_old = signature_at($node, $password);
	upgrade($node, hold => 1);
	is(signature_at($node, $password), $of_old, 'makes the signature of 0.7');
	my $link = Kvd::GatewayLink->new($node->port);
	is(by_signature($link, 'boss', $of_old), 'complete', '... and takes it');
	must($node, qw(config set --all script_timeout 7s));
	is(source_of($node, 'script_timeout'), 'kvd.auto.conf', 'config set --all changes each node by itself');
	is(call($node, qw(CONFIG SET slowlog-max-len 9)), 'OK', 'CONFIG SET works');
	is(source_of($node, 'slow_log_length'), 'kvd.auto.conf', '... for the node');
	like(administer($node, qw(user add app), @$_)->{err}, qr/need feature level 9/, "a user cannot have @$_")
		for ['&news:=r'], [qw(--deny keys)];

	must($node, qw(cluster upgrade));
	is(administer($node, qw(user add app &news:=r))->{code}, 0, 'after the rise, a user has grants for channels');
	is(by_signature($link, 'boss', $of_old), 'closes',
		'after the rise, a link that has shown the signature loses its login');
	is(by_token($node, token_of('boss', $of_old)), 'refused', "... and so does etcd's token");
	is(by_signature($link, 'boss', signature_at($node, $password)), 'complete', 'a new login works');
	is(by_token($node->restart, token_of('boss', $of_old)), 'refused', 'a restart does not bring the old one back');
	$node->stop;
};

subtest 'a held kvd-redis-server' => sub {
	my $conf = test_dir() . '/redis.conf';
	spew($conf, "user app on >pw ~app:* &app:* +\@all\n");
	my $s = Kvd::Launcher->new("$old/kvd-redis-server", conf => $conf);
	my $works = sub { return $s->start->ask('AUTH app pw', 'PUBLISH app:1 m', 'PUBLISH other m') };
	$s->start->stop;
	$s->shell('touch kvd-data/kvd.hold')->{program} = $LAUNCHER;
	like($works->(), qr/\A\+OK\r\n:0\r\n-NOPERM/, 'takes the user lines of 0.7');
	$s->stop;
	$s->{program} = "$old/kvd-redis-server";
	like($works->(), qr/\A\+OK\r\n:0\r\n-NOPERM/, '... and 0.7 still reads that user');
	$s->stop;
	$s->shell('rm -f kvd-data/kvd.hold')->{program} = $LAUNCHER;
	spew($conf, "user app on >pw ~app:* &* +\@all\n");
	is($works->(), "+OK\r\n:0\r\n:0\r\n", 'without the hold, its first start stores grants for channels');
	$s->stop;
};

for my $first (qw(coordinator other)) {
	subtest "shards, of which the $first rises first" => sub {
		my @nodes = my ($coordinator, $other) = with_old(sub { map { new_node("$first-$_") } 1, 2 });
		my $password = must($coordinator, qw(user add boss --admin));
		must($coordinator, split) for 'put a 1', 'shard add s2 127.0.0.1:' . $other->port,
			'shard move s2 --prefix z --force';
		Kvd::Shards::wait_moves($coordinator);
		my $of_old = signature_at($coordinator, $password);
		my $gateway = Kvd::Gateway->new("gateway-$first", $coordinator)->start->wait_ready;
		my $works = sub {
			my $redis = $gateway->redis(undef);
			my $answers = eval { join '', $redis->ask([ AUTH => boss => $password ], [qw(SET a 1)], [qw(SET z 1)]) };
			return ($answers // '') eq "+OK\r\n" x 3;
		};
		my ($early, $late) = $first eq 'coordinator' ? @nodes : reverse @nodes;

		upgrade($early);
		poll_until(sub { Kvd::Fixture::level_of($early) == 9 }, 60, 'the shard to rise');
		ok(eval { poll_until($works, 60, 'both shards to serve') }, 'a login at a gateway reaches both shards');
		is(signature_at($coordinator, $password), $of_old, '... with the old signature');
		must($coordinator, qw(config set --all idle_timeout 7h));
		is(source_of($_, 'idle_timeout'), 'kvd.auto.conf', 'config set --all changes ' . $_->name) for @nodes;
		must($coordinator, qw(user add later =r));
		ok(poll_until(sub { administer($other, qw(user list))->{out} =~ /^later/m }, 60, 'the user'),
			'users are copied');

		upgrade($late);
		ok(poll_until(sub { by_token($_, token_of('boss', $of_old)) eq 'refused' }, 60, 'the old signature to end'),
			'once both have risen, the old signature ends at ' . $_->name)
			for @nodes;
		ok(poll_until($works, 60, 'both shards to serve'), '... and a new login reaches both');
		must($other, qw(config set --all script_timeout 7s));
		is(source_of($_, 'script_timeout'), 'cluster', 'the settings reach ' . $_->name) for @nodes;

		my $older = with_old(sub { new_node("$first-older") });
		like(administer($coordinator, qw(shard add s3), '127.0.0.1:' . $older->port)->{err}, qr/runs 0\.7.*upgrade it/,
			'a server of 0.7 can no longer become a shard');
		$_->stop for $gateway, $older, @nodes;
	};
}

subtest 'a store that damage has locked in 0.7' => sub {
	my $node = with_old(sub { new_node('locked') });
	$node->kvctl({ stdin => join '', map { "k$_\tvalue number $_\n" } 1000 .. 3999 }, 'load');
	$node->kvctl(qw(checkpoint --compact));
	$node->stop;
	damage_text($node, 'value number 2500');
	with_old(sub {
		$node->start;
		call($node, qw(SET newest 1));
		eval { call($node, qw(DEL k2500)) };
		$node->stop;
		like($node->start(fails => 1)->{out}, qr/cannot apply log record/, '0.7 does not start');
	});
	like($node->start->log, qr/not applied: the deletion of the key "k2500" \(database 0\)/,
		'this release names the write');
	is_deeply(call($node, qw(MGET newest k1000)), [ 1, 'value number 1000' ], '... and serves the other keys');
	$node->stop;
};
done_testing;
