# Numbers its writes with Ruby's redis-client, beside a blocked worker. Without that gem it takes the older gem redis.
# t/Kvd/Counters.pm describes what it reads and prints.
require 'json'

APP = JSON.parse(ENV.fetch('COUNTER'))
HAS_REDIS_CLIENT = Gem.find_files('redis_client').any?
require HAS_REDIS_CLIENT ? 'redis_client' : 'redis'

def say(text) = $stdout.syswrite("#{text}\n")

# By default the older gem repeats a call after its own timeout, and redis-client does not.
def connect(url)
  return RedisClient.config(url: url, timeout: 15).new_client if HAS_REDIS_CLIENT

  Redis.new(url: url, timeout: 15, reconnect_attempts: 0)
end

def write_and_read(client, kind, key)
  number, read = client.send(kind) do |batch|
    batch.call('INCR', key)
    batch.call('GET', key)
  end
  read.to_i == number ? number : -1
end

WRITES = [
  ->(client, key) { client.call('INCR', key) },
  ->(client, key) { client.call('EVAL', 'return redis.call("INCR", KEYS[1])', 1, key) },
  ->(client, key) { write_and_read(client, :multi, key) },
  ->(client, key) { write_and_read(client, :pipelined, key) }
].freeze

def count(client, key)
  last = doubts = 0
  10_000_000.times do |call|
    number = WRITES[call % WRITES.size][client, key]
    say "wrong #{key} #{number} after #{last}" if number <= last || number > last + 1 + doubts
    doubts = [0, doubts - (number - last - 1)].max
    last = number
    say "ok #{key} #{number}" if (call % 5).zero?
  rescue StandardError => e
    say "error #{key} #{e.inspect}"
    doubts += 1
  ensure
    sleep APP['every']
  end
end

def work(client, key)
  1_000_000.times do
    client.call('BRPOP', "#{key}:none", 2)
  rescue StandardError => e
    say "error #{key} #{e.inspect}"
    sleep 0.1
  end
end

APP['targets'].flat_map { |key, url| %i[count work].map { |job| Thread.new { send(job, connect(url), key) } } }.each(&:join)
