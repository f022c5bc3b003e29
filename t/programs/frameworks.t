#!/usr/bin/perl
#
# frameworks.t - the settings of doc/connecting.md work as printed, also after a node has died or fallen silent.
#
# Only the port is replaced. Each application notes the words that its jobs have got, or that its cache returns.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX qw(WNOHANG);
use Kvd::Gateway;
use Kvd::HAProxy;
use Kvd::Production;
use Kvd::Programs ();
use Kvd::Redis;
use Kvd::Test;

use constant PATIENCE_S => 180;

Kvd::HAProxy->or_skip;
plan skip_all => 'this suite operates nodes of kvd' if $ENV{KVD_ON_REDIS};
plan skip_all => 'kvd was built without Lua' if !has_lua();
my $python = python_with('celery, rq, django_redis');
my @node = node_with(qw(bullmq ioredis));
plan skip_all => 'the frameworks are not installed: make test-deps'
	if !$python || !@node || !Kvd::Programs::ruby_with(qw(sidekiq active_support));

my $dir = test_dir();
my $page = slurp("$FindBin::Bin/../../doc/connecting.md") =~ s/.*^## Frameworks\n//msr;
sub printed { my ($start) = @_; return $page =~ /^    (\Q$start\E.*)/m ? $1 : die "the page lacks $start\n" }
spew("$dir/$1", $2) while $page =~ m{^```\w+\n(?:#|//) (?:\S+/)?(\S+)\n(.*?)^```}msg;

spew("$dir/notes.py", <<'END');
def note(word):
    with open('notes', 'a') as notes:
        notes.write(word + '\n')
END
spew("$dir/tasks.py", <<'END');
import celery, notes
app = celery.Celery()
app.config_from_object('celeryconfig')
note = app.task(notes.note)
END
spew("$dir/django_app.py", <<'END');
import time, notes
from django.core.cache import cache
for _ in range(3000):
    notes.note(cache.get('word', ''))
    time.sleep(0.2)
END
spew("$dir/jobs.rb", <<'END');
require 'sidekiq'
require_relative 'sidekiq'
class Note
  include Sidekiq::Worker
  def perform(word) = File.write('notes', "#{word}\n", mode: 'a')
end
END
spew("$dir/rails_app.rb", <<'END');
require 'active_support'
require 'active_support/cache'
config = Struct.new(:cache_store).new
eval File.read('production.rb')
CACHE = ActiveSupport::Cache.lookup_store(config.cache_store)
exit((1..100).any? { CACHE.write('word', ARGV[0]) }) if ARGV[0]
3000.times { File.write('notes', "#{CACHE.read('word')}\n", mode: 'a'); sleep 0.2 }
END
spew("$dir/jobs.js", <<'END');
const { Queue, Worker } = require('bullmq'), connection = require('./connection'), word = process.argv[2];
if (word)
	new Queue('jobs', { connection }).add(word, {}).then(() => process.exit(0));
else
	new Worker('jobs', async job => require('fs').appendFileSync('notes', `${job.name}\n`), { connection })
		.on('error', console.error);
END

# The command that keeps running, and the one that sends it WORD.
my %frameworks = (
	Sidekiq => [ 'sidekiq -c 1 -r ./jobs.rb', q{ruby -r ./jobs -e 'Note.perform_async("WORD")'} ],
	Celery => [ "$python -m " . printed('celery') . ' --concurrency 1',
		qq{$python -c 'import tasks; tasks.note.delay("WORD").get(timeout=170)'} ],
	RQ => [ printed('rq'), qq{$python -c 'import queues; queues.queue.enqueue("notes.note", "WORD")'} ],
	BullMQ => [ "@node jobs.js", "@node jobs.js WORD" ],
	Django => [ "$python django_app.py", qq{$python -c 'import django.core.cache as c; c.cache.set("word", "WORD")'} ],
	Rails => [ 'ruby rails_app.rb', 'ruby rails_app.rb WORD' ],
);
$_ = "env DJANGO_SETTINGS_MODULE=settings $_" for @{ $frameworks{Django} };

my $cluster = Kvd::Production->new(proxy => 0, steady => 1, election => 3000)->start;
wait_for_channels($cluster->nodes);
$cluster->administer(split ' ', printed('kvctl limit') =~ s/kvctl //r);
spew("$dir/app.password", $cluster->password('app'));
spew("$dir/ca.pem", slurp($cluster->ca_file));
my $balancer = Kvd::HAProxy->start(ports => [ map { $_->port } $cluster->nodes ]);
my $gateway = Kvd::Gateway->new('gateway', $cluster)->start->wait_ready;
my ($environment, $without_gateway) = $page =~ /^```sh\n(.*?)^```/msg;
$environment =~ s/localhost:\K6379/$gateway->port/e or die "the page has no port\n";
$without_gateway =~ s/localhost:\K6379/$balancer->port/e or die "the page has no second port\n";

sub in_environment { my ($command) = @_; return ('sh', '-ec', "cd '$dir'\n${environment}exec $command") }

my %pid;

# The page asks for a supervisor.
sub supervise
{
	for my $name (grep { !$pid{$_} || waitpid($pid{$_}, WNOHANG) > 0 } sort keys %frameworks) {
		note "$name starts";
		my $log = "$dir/$name.log";
		$pid{$name} = start_command({ out => $log, err => $log }, in_environment($frameworks{$name}[0]));
	}
	return 1;
}

sub send_words
{
	my ($when, $what) = (@_, 'the failure');
	$cluster->wait_leader;
	$balancer->wait_up(map { $_->port } $cluster->running);
	for my $name (sort keys %frameworks) {
		my $log = "$dir/$name.$when.log";
		my $sender = start_command({ out => $log, err => $log },
			in_environment($frameworks{$name}[1] =~ s/WORD/$name-$when/r));
		ok(poll_until(sub { supervise() && slurp("$dir/notes") =~ /^$name-$when$/m }, PATIENCE_S,
			sub { "$name: " . slurp($log) . slurp("$dir/$name.log") }), "$name works $when $what");
		is(Kvd::Test::wait_for($sender, PATIENCE_S), 0, '... and its client gets no error') or diag slurp($log);
	}
	return;
}

sub lead_at_used_node
{
	my ($port) = $balancer->stats =~ /^kvd,at(\d+),\d+,\d+,[1-9]/m;
	my ($used) = grep { $_->port == $port } $cluster->nodes;
	$cluster->administer(qr/already/, qw(cluster transfer), $used->name);
	return $used;
}

sub stop_frameworks
{
	kill 'TERM', values %pid;
	Kvd::Test::wait_for($_, PATIENCE_S) for values %pid;
	%pid = ();
	return;
}

spew("$dir/notes", '');
send_words('behind', 'a gateway');
stop_frameworks();
$gateway->stop;

$environment = $without_gateway;
send_words('before');
my $killed = lead_at_used_node();
$cluster->kill9($killed);
send_words('after');
$cluster->start_node($killed);
$cluster->wait_settled;
my $silent = lead_at_used_node();
$cluster->stop($silent);
send_words('despite', 'a silent machine');
$cluster->kill9($silent);

stop_frameworks();
$balancer->stop;
$cluster->stop_node($_) for $cluster->running;
done_testing;
