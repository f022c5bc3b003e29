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
  (1...100_000).each do |number|
    next say("paused #{number}") if File.exist?(APP['pause'])
    yield number
    say "ok #{number}"
  rescue StandardError => e
    say "error #{e.inspect}"
  ensure
    sleep APP['every'] || 0.3
  end
end

def rails_store(**options)
  require 'active_support'
  require 'active_support/cache'
  require 'active_support/cache/redis_cache_store'
  ActiveSupport::Cache::RedisCacheStore.new(**SERVER, connect_timeout: 60, read_timeout: 60, write_timeout: 60,
                                            **options)
end

def rails_cache
  cache = rails_store(namespace: 'app', error_handler: ->(exception:, **) { raise exception })
  items = ->(number) { (number % APP['stride']...APP['items']).step(APP['stride']).to_a }
  store = lambda do |number|
    cache.write_multi(items[number].to_h { |item| ["views/#{item}", [item, Random.bytes(APP['item_bytes'])]] })
  end
  APP['stride'].times(&store)
  repeat do |number|
    found = cache.read_multi(*items[number].map { |item| "views/#{item}" })
    raise 'wrong values' if found.values.map(&:first) != items[number]
    store[number]
  end
end

def rails
  failure = nil # Rails hides it, and reports a miss
  cache = rails_store(error_handler: ->(exception:, **) { failure = exception })
  repeat do |number|
    failure = nil
    cache.write(NAME, number)
    raise failure || 'a wrong value' if cache.read(NAME) != number
  end
end

def sidekiq = repeat { |number| Job.perform_async(number) }

def sidekiq_worker
  ENV['DYNO'] = ENV['STEADY_HOST'] # Sidekiq prefers this to the machine's name
  exec('sidekiq', '-c', '2', '-q', NAME, '-r', File.expand_path(__FILE__))
end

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
