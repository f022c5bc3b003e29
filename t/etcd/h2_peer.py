"""h2_peer.py PORT CASE - cases of http2.t that use python3-h2, which checks every frame that it receives."""
import socket
import struct
import sys

import h2.connection
import h2.events
import h2.settings

Setting = h2.settings.SettingCodes


def field(number, data):
    length, size = b"", len(data)
    while size > 127:
        length, size = length + bytes([size & 127 | 128]), size >> 7
    return bytes([number << 3 | 2]) + length + bytes([size]) + data


class Client:
    def __init__(self, settings=None, bytewise=False, grants=True):
        self.socket = socket.create_connection(("127.0.0.1", int(sys.argv[1])), timeout=120)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.bytewise, self.grants = bytewise, grants
        self.body, self.status, self.pongs = {}, {}, 0
        self.h2 = h2.connection.H2Connection()
        self.h2.initiate_connection()
        self.change(settings or {})

    def change(self, settings):
        self.h2.update_settings(settings)
        self.ping()

    def flush(self):
        data = self.h2.data_to_send()
        for piece in [data[i:i + 1] for i in range(len(data))] if self.bytewise else [data]:
            self.socket.sendall(piece)

    def until(self, done):
        while not done():
            self.flush()
            data = self.socket.recv(65536)
            assert data, "the connection has ended"
            for event in self.h2.receive_data(data):
                self.take(event)

    def take(self, event):
        assert not isinstance(event, h2.events.ConnectionTerminated), event
        if isinstance(event, h2.events.DataReceived):
            self.body[event.stream_id] += event.data
            self.h2.increment_flow_control_window(len(event.data))
            if self.grants and not self.h2.streams[event.stream_id].closed:
                self.h2.increment_flow_control_window(len(event.data), event.stream_id)
        elif isinstance(event, (h2.events.ResponseReceived, h2.events.TrailersReceived)) and event.stream_ended:
            self.status[event.stream_id] = dict(event.headers)[b"grpc-status"]
        elif isinstance(event, h2.events.PingAckReceived):
            self.pongs += 1

    def ping(self):
        before = self.pongs
        self.h2.ping(b"12345678")
        self.until(lambda: self.pongs > before)

    def start(self, method, message, extra=(), piece=16000, padding=None):
        stream, data = self.h2.get_next_available_stream_id(), struct.pack(">BI", 0, len(message)) + message
        self.body[stream] = b""
        self.h2.send_headers(stream, [(":method", "POST"), (":scheme", "http"), (":authority", "localhost"),
                                      (":path", "/etcdserverpb.KV/" + method), ("content-type", "application/grpc"),
                                      ("te", "trailers"), *extra], priority_weight=7 if padding else None)
        for at in range(0, len(data), piece):
            self.h2.send_data(stream, data[at:at + piece], pad_length=padding)
        self.h2.end_stream(stream)
        return stream

    def finish(self, stream):
        self.until(lambda: stream in self.status)
        assert self.status[stream] == b"0", self.status[stream]
        assert struct.unpack(">BI", self.body[stream][:5]) == (0, len(self.body[stream]) - 5)
        return self.body[stream]

    def put(self, key, value, **options):
        self.finish(self.start("Put", field(1, key) + field(2, value), **options))

    def put_and_get(self, key, value, **options):
        self.put(key, value, **options)
        assert field(5, value) in self.finish(self.start("Range", field(1, key), **options))


def cut_at_each_byte():
    client = Client(bytewise=True)
    client.put_and_get(b"cut", b"frames of one byte", piece=1)
    client.put_and_get(b"cut", bytes(range(256)))


def windows_of_one():
    client = Client({Setting.INITIAL_WINDOW_SIZE: 1})
    client.put(b"narrow", bytes(range(256)))
    for stream in [client.start("Range", field(1, b"narrow")) for _ in range(3)]:
        assert field(5, bytes(range(256))) in client.finish(stream)


def window_setting():
    """As the Go client does: a setting opens the windows of streams that wait."""
    client = Client(grants=False)
    client.put(b"wide", b"w" * 50000)
    client.change({Setting.INITIAL_WINDOW_SIZE: 10})
    streams = [client.start("Range", field(1, b"wide")) for _ in range(4)]
    client.until(lambda: all(len(client.body[stream]) == 10 for stream in streams))
    client.change({Setting.INITIAL_WINDOW_SIZE: 1 << 20, 0x43: 1})
    for stream in streams:
        assert field(5, b"w" * 50000) in client.finish(stream)


def table_sizes():
    """Entries are evicted all the time, so a mistake in the table shows as an unknown method."""
    client = Client()
    for size in (4096, 300, 0, 4096):
        client.h2.encoder.header_table_size = size
        client.change({Setting.HEADER_TABLE_SIZE: size})
        for n in range(40):
            client.put_and_get(b"table", b"%d" % n, extra=[("x-%d" % (n % 7), "v" * (n * 37 % 900))])


def padding():
    Client().put_and_get(b"padded", b"p" * 100, piece=30, padding=200)


def resets():
    """The server has to decode the fields of a stream that is reset, or its table differs afterwards."""
    client = Client()
    for n in range(200):
        client.h2.reset_stream(client.start("Range", field(1, b"k"), extra=[("x-reset", str(n))]))
    client.put_and_get(b"reset", b"afterwards", extra=[("x-reset", "199")])


globals()[sys.argv[2]]()
print("done")
