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


def main(role, url):
    queue = Queue(connection=Redis.from_url(url))
    if role == 'work':
        Worker([queue], connection=queue.connection).work(with_scheduler=True)
    elif role == 'demo':
        demo(queue)
    else:
        queues.produce(lambda number: queue.enqueue(queues.work, number))


if __name__ == '__main__':
    main(*sys.argv[1:])
