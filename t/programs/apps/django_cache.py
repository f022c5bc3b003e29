"""django-redis: URL URL URL."""
import sys
from concurrent.futures import ThreadPoolExecutor
from django.conf import settings
from django.core.cache import caches

names = [f'node{i}' for i in range(3)]
settings.configure(CACHES={name: {'BACKEND': 'django_redis.cache.RedisCache', 'LOCATION': url}
                           for name, url in zip(names, sys.argv[1:])})
first, second, third = (caches[name] for name in names)

first.set('hits', 0, timeout=1000)
with ThreadPoolExecutor(6) as pool:
    list(pool.map(lambda name: caches[name].incr('hits'), names * 50))
second.set_many({'a': [1], 'b': 2})
print(third.get('hits'), dict(third.get_many(['a', 'b', 'c'])), first.add('a', 0), second.ttl('hits') > 0,
      third.delete_pattern('?'))
with first.lock('lock', timeout=100):
    print('locked twice' if second.lock('lock').acquire(blocking=False) else 'locked once')
