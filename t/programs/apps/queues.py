"""What the queues of Python share. t/Kvd/Programs.pm describes the roles."""
import os
import sys
import time


def path(name):
    return os.path.join(os.environ['APP_DIR'], name)


def note(name, text):
    with open(path(name), 'a') as file:
        file.write(f'{text}\n')


def fail_once():
    if os.path.exists(path('tried')):
        return 'second try'
    note('tried', '')
    raise ValueError('first try')


def wait_for(condition):
    for _ in range(6000):
        if result := condition():
            return result
        time.sleep(0.01)
    raise TimeoutError()


def work(number):
    if os.path.exists(path('hold')):
        note('held', number)
        wait_for(lambda: not os.path.exists(path('hold')))
    note('done', number)


def produce(add):
    for number in range(1, 20000):
        if os.path.exists(path('stop')):
            return
        try:
            add(number)
            print(number, flush=True)
        except Exception as error:
            print(error, file=sys.stderr)
        time.sleep(0.005)
