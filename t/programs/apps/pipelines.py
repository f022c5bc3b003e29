"""Sends pipelines with redis-py: PORT NAME GO SIZE... t/programs/repeated_pipelines.t describes the arguments."""
import contextlib
import os
import sys
import threading
import time

import redis

port, name, go, *sizes = sys.argv[1:]


def send(client, size):
    pipeline = client.pipeline(transaction=False)
    if 'READ_FIRST' in os.environ:
        pipeline.get(os.environ['READ_FIRST'])
    for _ in range(int(size)):
        pipeline.incr(f'{name}:{size}')
    with contextlib.suppress(redis.RedisError):
        pipeline.execute()


clients = {size: redis.Redis(host='127.0.0.1', port=int(port), socket_timeout=None) for size in sizes}
for each in clients.values():
    each.ping()
print('connected', flush=True)
while not os.path.exists(go):
    time.sleep(0.05)
for arguments in zip(clients.values(), clients):
    threading.Thread(target=send, args=arguments).start()
