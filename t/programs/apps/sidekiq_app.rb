# Sidekiq: ROLE URL. t/Kvd/Programs.pm describes the roles.
require 'sidekiq'
require 'sidekiq/api'
require 'sidekiq/scheduled'

DIR = ENV.fetch('APP_DIR')
ROLE, URL = defined?(Sidekiq::CLI) ? ['worker', ENV.fetch('APP_URL')] : ARGV
Redis.silence_deprecations = true
Sidekiq.redis = { url: URL, network_timeout: 60 }

class Note
  include Sidekiq::Worker
  def perform(file, text) = File.write("#{DIR}/#{file}", "#{text}\n", mode: 'a')
end

class FailsOnce < Note
  def perform
    return super('notes', 'second try') if File.exist?("#{DIR}/tried")
    super('tried', '')
    raise 'first try'
  end
end

class Fails < Note
  sidekiq_options retry: 0
  def perform = raise('fails for good')
end

def await
  6000.times { yield ? return : sleep(0.01) }
  abort "waited in vain at #{caller.first}"
end

def notes = File.exist?("#{DIR}/notes") ? File.readlines("#{DIR}/notes", chomp: true) : []

def demo
  Note.perform_async('notes', 'plain')
  await { notes.size == 1 }
  Note.perform_in(0.2, 'notes', 'later')
  await { Sidekiq::Scheduled::Enq.new.enqueue_jobs && notes.size == 2 } # the worker's own poller takes seconds
  FailsOnce.perform_async
  await { Sidekiq::RetrySet.new.retry_all; notes.size == 3 }
  puts notes.join(', ')
  Fails.perform_async
  await { Sidekiq::DeadSet.new.size == 1 && Sidekiq::ProcessSet.new.size > 0 }
  puts "dead: #{Sidekiq::DeadSet.new.first['error_message']}"
  puts "#{Sidekiq::ProcessSet.new.count} process, #{Sidekiq::Stats.new.enqueued} waiting"
end

def produce
  $stdout.sync = true
  Integer(ENV.fetch('APP_FIRST', 1)).step.take(20_000).each do |number|
    break if File.exist?("#{DIR}/stop")
    begin
      Note.perform_async('done', number)
      puts number
    rescue Redis::BaseError => e
      warn e
    end
    sleep 0.005
  end
end

# One more dead job trims their set to its limit.
def bulk(jobs)
  Sidekiq.options[:dead_max_jobs] = 100
  (1..jobs).each_slice(500) do |numbers|
    batch = { 'class' => Note, 'queue' => 'unserved', 'args' => numbers.map { |n| ['done', n] } }
    Sidekiq::Client.push_bulk(batch)
    Sidekiq::Client.push_bulk(batch.merge('at' => Time.now.to_f + 86_400))
    Sidekiq.redis { |c| c.zadd('dead', numbers.map { |n| [Time.now.to_f, Sidekiq.dump_json('jid' => n)] }) }
  end
  Sidekiq::Client.push_bulk('class' => Note, 'args' => (1..500).map { |n| ['notes', n] })
  await { notes.size > 0 }
  dead, scheduled = Sidekiq::DeadSet.new, Sidekiq::ScheduledSet.new
  dead.kill(Sidekiq.dump_json('jid' => 0))
  [scheduled, Sidekiq::Queue.new('unserved')].each(&:clear)
  await { notes.size == 500 }
  stats = Sidekiq::Stats.new
  puts "#{dead.size} dead, #{scheduled.size} scheduled, #{stats.enqueued} waiting, #{stats.retry_size} retries"
end

case ROLE
when 'bulk' then bulk(Integer(ARGV[2]))
when 'work' then exec({ 'APP_URL' => URL }, 'sidekiq', '-c', '3', '-r', File.expand_path(__FILE__), out: :err)
when 'demo' then demo
when 'produce' then produce
end
