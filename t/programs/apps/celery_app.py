"""Celery: ROLE URL."""
import sys
from celery import Celery, chord
import queues

role, url = sys.argv[1:]
if url.startswith('rediss:'):
    url += '?ssl_cert_reqs=required'
app = Celery('app', broker=url, backend=url)
work = app.task(queues.work, name='work', ignore_result=True)
fail_once = app.task(name='fail_once', autoretry_for=[ValueError], default_retry_delay=0.1)(queues.fail_once)


@app.task(name='add')
def add(numbers):
    return sum(numbers)


@app.task(name='echo')
def echo(text):
    return text


@app.task(name='fail')
def fail():
    raise ValueError('for good')


def demo():
    print(add.delay([1, 2]).get(timeout=60))
    print(echo.apply_async(['later'], countdown=0.2).get(timeout=60))
    print(chord(add.s([i, i]) for i in range(5))(add.s()).get(timeout=60))
    print(fail_once.delay().get(timeout=60))
    print(repr(fail.delay().get(timeout=60, propagate=False)))
    print(len(app.control.ping(timeout=60, limit=1)), 'worker')


if role == 'work':
    app.worker_main(['--quiet', 'worker', '--concurrency=1', '--without-mingle'])
elif role == 'demo':
    demo()
else:
    queues.produce(work.delay)
