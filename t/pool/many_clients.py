"""many_clients.py PORT CA PASSWORD N - N clients with TLS: a third idle, a third in BRPOP, a third subscribed.

All connect at once. It prints "ready" when all have logged in and sent their requests. After a line of input, the idle
ones write and read. Then it prints how many clients of each kind got the right answers.
"""

import collections
import resource
import selectors
import socket
import ssl
import sys
import time

PORT, CA, PASSWORD, N = int(sys.argv[1]), sys.argv[2], sys.argv[3], int(sys.argv[4])
PATIENCE_S = 600
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
context = ssl.create_default_context(cafile=CA)
context.set_ecdh_curve("prime256v1")  # some systems prefer P-384, which takes ten times as long


def encoded(*words):
    return (f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)).encode()


def call(function, *arguments):
    """A step of a client: it yields the event that it has to wait for."""
    while True:
        try:
            return function(*arguments)
        except ssl.SSLWantReadError:
            yield selectors.EVENT_READ
        except ssl.SSLWantWriteError:
            yield selectors.EVENT_WRITE


def read(connection, length):
    came = b""
    while len(came) < length and not came.startswith(b"-"):
        more = yield from call(connection.recv, 4096)
        if not more:
            raise EOFError("closed")
        came += more
    return came


def expect(connection, request, answer):
    if request:
        yield from call(connection.send, request)
    came = yield from read(connection, len(answer))
    if came != answer:
        raise ValueError(came)


def begin(connection, i):
    yield from call(connection.do_handshake)
    yield from expect(connection, encoded("AUTH", "app", PASSWORD) + encoded("GET", "absent"), b"+OK\r\n$-1\r\n")
    if i % 3 == 1:
        yield from call(connection.send, encoded("BRPOP", "jobs", "0"))
    elif i % 3 == 2:
        yield from expect(connection, encoded("SUBSCRIBE", "news"), b"*3" + encoded("subscribe", "news")[2:] + b":1\r\n")
    return "ready"


def end(connection, i):
    if i % 3 == 1:
        jobs.add((yield from read(connection, len(encoded("jobs", "10000")))))
        return "worker"
    if i % 3 == 2:
        yield from expect(connection, None, encoded("message", "news", "hello"))
        return "subscriber"
    request = encoded("SET", f"k{i}", f"c{i}") + encoded("GET", f"k{i}")
    yield from expect(connection, request, b"+OK\r\n" + encoded(f"c{i}")[4:])
    return "idle"


def run_all(part, connection_of):
    """Runs a part of each client, and counts how they have ended."""
    selector, ends, until = selectors.DefaultSelector(), collections.Counter(), time.monotonic() + PATIENCE_S
    started = 0
    while (started < N or selector.get_map()) and time.monotonic() < until:
        for i in range(started, min(N, started + 1000)):
            connection = connection_of(i)
            selector.register(connection, selectors.EVENT_WRITE, part(connection, i))
            started += 1
        for key, _ in selector.select(1):
            try:
                selector.modify(key.fileobj, next(key.data), key.data)
            except (StopIteration, OSError, EOFError, ValueError) as outcome:
                ends[str(outcome)] += 1
                selector.unregister(key.fileobj)
    return ", ".join(f"{count} {how}" for how, count in sorted(ends.items()))


def connect(_):
    plain = socket.create_connection(("127.0.0.1", PORT))
    plain.setblocking(False)
    clients.append(context.wrap_socket(plain, server_hostname="127.0.0.1", do_handshake_on_connect=False))
    return clients[-1]


clients, jobs = [], set()
print(run_all(begin, connect), flush=True)
sys.stdin.readline()
print(run_all(end, clients.__getitem__), f"with {len(jobs)} jobs", flush=True)
