"""Numbers its writes with redis-py, beside a blocked worker. t/Kvd/Counters.pm describes what it reads and prints."""
import json
import os
import runpy
import threading
import time

import redis

APP = json.loads(os.environ['COUNTER'])
OPTIONS = runpy.run_path(APP['options']) if 'options' in APP else {}
TIMEOUTS = OPTIONS.get('timeouts', {'socket_timeout': 15, 'socket_connect_timeout': 15})


def say(text):
    os.write(1, f'{text}\n'.encode())


def connect(target):
    if isinstance(target, str):
        return redis.Redis.from_url(target, **TIMEOUTS)
    login = {'username': target['username'], 'password': target['password'], 'ssl': 'plain' not in target}
    nodes = [(node['host'], node['port']) for node in target['sentinels']]
    asking = TIMEOUTS if 'plain' in target else {**login, **OPTIONS['sentinel_kwargs']}
    return redis.Sentinel(nodes, sentinel_kwargs=asking).master_for(target.get('name', 'mymaster'), **TIMEOUTS, **login)


def write_and_read(pipeline, key):
    number, read = pipeline.incr(key).get(key).execute()
    return number if int(read) == number else -1


WRITES = [
    lambda client, key: client.incr(key),
    lambda client, key: client.eval('return redis.call("INCR", KEYS[1])', 1, key),
    lambda client, key: write_and_read(client.pipeline(), key),
    lambda client, key: write_and_read(client.pipeline(transaction=False), key),
]


def count(client, key):
    last, doubts = APP.get('from', {}).get(key, 0), 0
    for call in range(10 ** 7):
        try:
            number = WRITES[call % len(WRITES)](client, key)
            if not last < number <= last + 1 + doubts:
                say(f'wrong {key} {number} after {last}')
            last, doubts = number, max(0, doubts - (number - last - 1))
            if call % 5 == 0:
                say(f'ok {key} {number}')
        except redis.RedisError as error:
            say(f'error {key} {error!r}')
            doubts += 1
        time.sleep(APP['every'])


def work(client, key):
    for _ in range(10 ** 6):
        try:
            client.brpop(f'{key}:none', 2)
        except redis.RedisError as error:
            say(f'error {key} {error!r}')
            time.sleep(0.1)


for name, address in APP['targets'].items():
    for function in count, work:
        threading.Thread(target=function, args=(connect(address), name)).start()
