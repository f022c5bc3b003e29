# The programs of Ruby that keep running: FUNCTION. t/Kvd/Steady.pm describes what they read and print.
require 'json'
require 'redis'

APP = JSON.parse(ENV.fetch('STEADY'))
NAME = APP['name']
SENTINELS = APP['sentinels'].map { |port| { host: '127.0.0.1', port: port, username: NAME, password: APP['password'] } }
SERVER = SENTINELS.empty? ? { url: APP['url'] } : { url: APP['url'].sub(/@.*/, '@mymaster'), sentinels: SENTINELS }
Redis.silence_deprecations = true

def say(text) = File.write(APP['report'], "#{text}\n", mode: 'a')

def repeat
  (1...10_000).each do |number|
    next say("paused #{number}") if File.exist?(APP['pause'])
    yield number
    say "ok #{number}"
  rescue StandardError => e
    say "error #{e.inspect}"
  ensure
    sleep 0.3
  end
end

def rails
  require 'active_support'
  require 'active_support/cache'
  require 'active_support/cache/redis_cache_store'
  failure = nil # Rails hides it, and reports a miss
  cache = ActiveSupport::Cache::RedisCacheStore.new(**SERVER, connect_timeout: 60, read_timeout: 60, write_timeout: 60,
                                                    error_handler: ->(exception:, **) { failure = exception })
  repeat do |number|
    failure = nil
    cache.write(NAME, number)
    raise failure || 'a wrong value' if cache.read(NAME) != number
  end
end

def sidekiq = repeat { |number| Job.perform_async(number) }
def sidekiq_worker = exec('sidekiq', '-c', '2', '-q', NAME, '-r', File.expand_path(__FILE__))

if defined?(Sidekiq::CLI) || ARGV == ['sidekiq']
  require 'sidekiq'
  Sidekiq.redis = { **SERVER, network_timeout: 60 }
  Sidekiq.logger.level = Logger::WARN

  class Job
    include Sidekiq::Worker
    sidekiq_options queue: NAME
    def perform(number) = say("done #{number}")
  end
end

send(ARGV.first) unless defined?(Sidekiq::CLI)
