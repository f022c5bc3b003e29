"""The programs of Python that keep running: FUNCTION. t/Kvd/Steady.pm describes what they read and print."""
import json
import os
import ssl
import sys
import time
import uuid

APP = json.loads(os.environ['STEADY'])
NAME, URL = APP['name'], APP['url']
HOST = os.environ.get('STEADY_HOST', NAME)
ENCRYPTS = URL.startswith('rediss:')
SENTINELS = [('127.0.0.1', port) for port in APP['sentinels']]
LOGIN = {'username': NAME, 'password': APP['password'], 'ssl': True}


def say(text):
    with open(APP['report'], 'a') as file:
        file.write(f'{text}\n')


def job(number):
    say(f'done {number}')


def repeat(call):
    for number in range(1, 100000):
        try:
            if os.path.exists(APP['pause']):
                say(f'paused {number}')
            else:
                call(number)
                say(f'ok {number}')
        except Exception as error:
            say(f'error {error!r}')
        time.sleep(APP['every'] or 0.3)


def use_items(write, read):
    def store(items):
        write({item: f'{item} {os.urandom(APP["item_bytes"] // 2).hex()}' for item in items})

    def call(number):
        items = list(range(number % APP['stride'], APP['items'], APP['stride']))
        assert [int(value.split()[0]) for value in read(items)] == items
        store(items)
    for first in range(APP['stride']):
        store(range(first, APP['items'], APP['stride']))
    repeat(call)


def celery_task():
    from celery import Celery
    nodes = [URL.replace('rediss:', 'sentinel:').rsplit(':', 1)[0] + f':{port}' for _, port in SENTINELS]
    app = Celery(NAME, broker=';'.join(nodes) or URL)
    app.conf.update(task_default_queue=NAME, broker_use_ssl=ENCRYPTS and {'ssl_cert_reqs': ssl.CERT_REQUIRED},
                    broker_transport_options={'master_name': 'mymaster', 'sentinel_kwargs': LOGIN})
    if APP['results']:
        app.conf.update(result_backend=URL + ('?ssl_cert_reqs=required' if ENCRYPTS else ''))
    return app.task(job, name='job')


def celery():
    task = celery_task()
    repeat(lambda number: task.apply_async([number], countdown=APP['countdown']))


def celery_results():
    app = celery_task().app

    def id_of(item):
        return str(uuid.uuid5(uuid.NAMESPACE_OID, str(item)))
    use_items(lambda values: [app.backend.store_result(id_of(item), values[item], 'STARTED') for item in values],
              lambda items: [app.AsyncResult(id_of(item)).info for item in items])


class TickCallbacks(set):
    """kombu 5.2 changes this set while it iterates over it, if a callback meets a closed connection. That ends the
    worker, with any server. Here the worker handles it like any other closed connection."""

    def __iter__(self):
        from redis import ConnectionError
        try:
            yield from super().__iter__()
        except RuntimeError as error:
            raise ConnectionError('closed during a tick') from error


def celery_worker():
    from kombu.asynchronous import Hub
    init = Hub.__init__

    def init_with_callbacks(hub, *args, **kwargs):
        init(hub, *args, **kwargs)
        hub.on_tick = TickCallbacks()
    Hub.__init__ = init_with_callbacks
    celery_stock_worker()


def celery_stock_worker():
    celery_task().app.worker_main(['--quiet', 'worker', '--concurrency=1', '--without-mingle', '-n', HOST])


def rq_queue():
    from redis import Redis, Sentinel
    from rq import Queue
    if SENTINELS:
        return Queue(NAME, connection=Sentinel(SENTINELS, sentinel_kwargs=LOGIN).master_for('mymaster', **LOGIN))
    return Queue(NAME, connection=Redis.from_url(URL))


def rq():
    queue = rq_queue()
    repeat(lambda number: queue.enqueue('steady.job', number))


def rq_worker():
    from rq import SimpleWorker  # a process for each job would cost most of the suite's time
    queue = rq_queue()
    worker = SimpleWorker([queue], name=HOST, connection=queue.connection)
    worker.max_connection_wait_time = 2
    worker.work(logging_level='WARNING')


def rq_stock_worker():
    from rq import Worker
    queue = rq_queue()
    Worker([queue], connection=queue.connection).work(logging_level='WARNING')


def django():
    from django.conf import settings
    from django.core.cache import cache
    from redis.sentinel import SentinelManagedSSLConnection
    options = {'BACKEND': 'django_redis.cache.RedisCache', 'LOCATION': URL}
    if SENTINELS:
        options['LOCATION'] = URL.replace('rediss:', 'redis:').split('@')[0] + '@mymaster'
        options['OPTIONS'] = {'CLIENT_CLASS': 'django_redis.client.SentinelClient', 'SENTINELS': SENTINELS,
                              'SENTINEL_KWARGS': LOGIN,
                              'CONNECTION_POOL_KWARGS': {'connection_class': SentinelManagedSSLConnection}}
    factory = 'django_redis.pool.' + ('SentinelConnectionFactory' if SENTINELS else 'ConnectionFactory')
    settings.configure(CACHES={'default': options}, DJANGO_REDIS_CONNECTION_FACTORY=factory)

    def call(number):
        cache.set(NAME, number)
        assert cache.get(NAME) == number
    repeat(call)


def django_cache():
    from django.conf import settings
    from django.core.cache import cache
    settings.configure(CACHES={'default': {'BACKEND': 'django_redis.cache.RedisCache', 'LOCATION': URL + '/1',
                                           'TIMEOUT': 9000}})
    use_items(lambda values: cache.set_many({f'page:{item}': values[item] for item in values}),
              lambda items: cache.get_many([f'page:{item}' for item in items]).values())


def channels():
    import asyncio
    from channels_redis.core import RedisChannelLayer
    host = {'sentinels': SENTINELS, 'master_name': 'mymaster', 'sentinel_kwargs': LOGIN, **LOGIN}
    layer, loop = RedisChannelLayer([host if SENTINELS else URL]), asyncio.new_event_loop()

    async def call(number):
        await layer.send(f'{NAME}.{number}', {'number': number})
        assert await layer.receive(f'{NAME}.{number}') == {'number': number}
    repeat(lambda number: loop.run_until_complete(call(number)))


def limits():
    from limits import parse, storage, strategies
    if SENTINELS:
        nodes = ','.join(f'{host}:{port}' for host, port in SENTINELS)
        store = storage.storage_from_string(f'redis+sentinel://{nodes}/mymaster', sentinel_kwargs=LOGIN,
                                            socket_timeout=60, **LOGIN)
    else:
        store = storage.storage_from_string(URL)
    limiter = strategies.MovingWindowRateLimiter(store)
    repeat(lambda number: limiter.hit(parse('100/second'), NAME))


if __name__ == '__main__':
    globals()[sys.argv[1]]()
