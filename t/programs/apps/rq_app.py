"""RQ: ROLE URL."""
import sys
from datetime import timedelta
from redis import Redis
from rq import Queue, Retry, Worker
import queues


def fail():
    raise ValueError('for good')


def ended(job):
    queues.wait_for(lambda: job.get_status() in ('finished', 'failed'))
    job.refresh()
    return job


def demo(queue):
    job = ended(queue.enqueue('operator.add', 1, 2))
    print(job.return_value(), job.results()[0].return_value)
    print(ended(queue.enqueue_in(timedelta(seconds=0.2), 'builtins.str', 'later')).return_value())
    job = queue.enqueue(queues.fail_once, retry=Retry(max=1))
    print(queues.wait_for(lambda: job.get_status() == 'finished' and job.return_value()))
    job = ended(queue.enqueue('rq_app.fail'))
    print(job.get_status(), job.exc_info.splitlines()[-1] if job in queue.failed_job_registry else 'not registered')
    first = queue.enqueue('time.sleep', 0.1)
    print(ended(queue.enqueue('operator.add', 1, 2, depends_on=first)).get_status(), 'after its dependency')
    print(len(Worker.all(queue=queue)), 'worker')


def bulk(queue, jobs):
    redis, registry = queue.connection, queue.finished_job_registry
    job = ended(queue.enqueue('time.sleep', 0.1))
    copy = """local fields = redis.call('HGETALL', KEYS[1])
    for i = ARGV[1], ARGV[1] + 99 do
        redis.call('HSET', 'rq:job:old' .. i, unpack(fields))
        redis.call('RPUSH', KEYS[2], 'old' .. i)
        redis.call('ZADD', KEYS[3], 4e9, 'gone' .. i)
    end"""
    for first in range(0, jobs, 100):
        redis.eval(copy, 3, job.key, queue.key, registry.key, first)
    queue.empty()
    registry.cleanup(5e9)
    ended(queue.enqueue('operator.add', 1, 2))
    old = redis.exists(f'rq:job:old{jobs - 1}') + redis.zcount(registry.key, 4e9, 4e9)
    print(f'{queue.count} waiting, {old} old, {queue.failed_job_registry.count} failed')


def main(role, url, jobs=0):
    queue = Queue(connection=Redis.from_url(url))
    if role == 'work':
        Worker([queue], connection=queue.connection).work(with_scheduler=True)
    elif role == 'bulk':
        bulk(queue, int(jobs))
    elif role == 'demo':
        demo(queue)
    else:
        queues.produce(lambda number: queue.enqueue(queues.work, number))


if __name__ == '__main__':
    main(*sys.argv[1:])
