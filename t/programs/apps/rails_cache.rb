# The cache of Rails, and Rack::Attack on it: URL URL URL.
require 'active_support'
require 'active_support/cache'
require 'active_support/cache/redis_cache_store'
require 'rack'
require 'rack/attack'

Redis.silence_deprecations = true
caches = ARGV.map do |url|
  ActiveSupport::Cache::RedisCacheStore.new(url: url, read_timeout: 60, write_timeout: 60,
                                            error_handler: ->(exception:, **) { raise exception })
end

caches[0].write_multi('a' => 1, 'b' => 2)
fetched = caches.zip(%w[once twice again]).map { |cache, n| cache.fetch('page', expires_in: 100) { "computed #{n}" } }
(caches * 2).map { |cache| Thread.new { 10.times { cache.increment('hits', 1, expires_in: 100) } } }.each(&:join)
values = caches[1].read_multi('a', 'b').values
caches[2].delete_matched('a*')
puts [values.inspect, fetched.last, caches[0].read('hits', raw: true), caches[1].read('a').inspect].join(' ')

# The period is so long that the requests fall into one.
Rack::Attack.throttle('all', limit: 5, period: Time.now.to_i * 2, &:ip)
site = Rack::MockRequest.new(Rack::Attack.new(->(_) { [200, {}, ['page']] }))
statuses = caches.cycle.first(7).map do |cache|
  Rack::Attack.cache.store = cache
  site.get('/', 'REMOTE_ADDR' => '127.0.0.1').status
end
puts statuses.join(' ')
