"""limits, on which Flask-Limiter is built: URL URL URL."""
import sys
from concurrent.futures import ThreadPoolExecutor
from limits import parse, storage, strategies

stores = [storage.storage_from_string(url) for url in sys.argv[1:]]
limit = parse('25/hour')

for kind in (strategies.FixedWindowRateLimiter, strategies.FixedWindowElasticExpiryRateLimiter,
             strategies.MovingWindowRateLimiter):
    limiters = [kind(store) for store in stores]
    with ThreadPoolExecutor(6) as pool:
        allowed = sum(pool.map(lambda limiter: limiter.hit(limit, 'user'), limiters * 20))
    left = limiters[1].get_window_stats(limit, 'user')[1]
    stores[2].reset()
    print(f'{kind.__name__}: {allowed} of 60, {left} left, then', limiters[0].test(limit, 'user'))
