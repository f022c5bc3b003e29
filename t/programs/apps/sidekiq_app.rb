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

case ROLE
when 'work' then exec({ 'APP_URL' => URL }, 'sidekiq', '-c', '3', '-r', File.expand_path(__FILE__), out: :err)
when 'demo' then demo
when 'produce' then produce
end
