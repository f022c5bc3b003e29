"""Clients that send GET, and try once more when their connection closes: PORT PASSWORD CLIENTS END_FILE.

Each prints "connected", and later "retried" or "failed: WHY". They use no library, since that might try more often.
"""
import os
import socket
import ssl
import sys
import threading
import time

PORT, PASSWORD, CLIENTS, END_FILE = sys.argv[1:]
TLS = ssl.create_default_context()


def say(text):
    os.write(1, f'{text}\n'.encode())


def ask(connection, request, expected):
    connection.sendall(f'{request}\r\n'.encode())
    answer = connection.recv(1000)
    if not answer:
        raise ConnectionError('closed')
    if answer != expected:
        raise ValueError(answer)


def get(connection):
    ask(connection, 'GET absent', b'$-1\r\n')


def connect():
    connection = TLS.wrap_socket(socket.create_connection(('127.0.0.1', int(PORT)), 120), server_hostname='127.0.0.1')
    ask(connection, f'AUTH app {PASSWORD}', b'+OK\r\n')
    get(connection)
    return connection


def work(connection):
    for _ in range(10000):
        is_last = os.path.exists(END_FILE)
        try:
            get(connection)
        except OSError:
            connection = connect()
            say('retried')
        if is_last:
            return
        time.sleep(0.02)


threading.excepthook = lambda failure: say(f'failed: {failure.exc_value!r}')
for first in [connect() for _ in range(int(CLIENTS))]:
    threading.Thread(target=work, args=[first]).start()
    say('connected')
