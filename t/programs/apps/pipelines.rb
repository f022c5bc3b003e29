# Sends pipelines with Ruby's redis-client: PORT NAME GO SIZE... Without that gem it takes the older gem redis.
# t/programs/repeated_pipelines.t describes the arguments.
HAS_REDIS_CLIENT = Gem.find_files('redis_client').any?
require HAS_REDIS_CLIENT ? 'redis_client' : 'redis'

port, name, go, *sizes = ARGV
options = { host: '127.0.0.1', port: port.to_i, timeout: 3600, reconnect_attempts: 1 }
clients = sizes.to_h { |size| [size, HAS_REDIS_CLIENT ? RedisClient.new(**options) : Redis.new(**options)] }
clients.each_value { |client| client.call('PING') }
$stdout.syswrite("connected\n")
sleep 0.05 until File.exist?(go)
threads = clients.map do |size, client|
  Thread.new do
    client.pipelined do |batch|
      batch.call('GET', ENV['READ_FIRST']) if ENV['READ_FIRST']
      size.to_i.times { batch.call('INCR', "#{name}:#{size}") }
    end
  rescue StandardError => e
    warn e.inspect
  end
end
threads.each(&:join)
