"""Makes gRPC calls for Kvd::Etcd, with python3-grpcio and the messages of python3-etcd3.

Each line of the input is a JSON object with the id of a call. With "path" (the gateway's), "port" and "token" it opens
the call. "request" sends a message, "close" ends the sending side, and "cancel" gives the call up. Each line of the
output has an id, and "result" or the call's "code" and "error".
"""
import json
import os
import queue
import sys
import threading

import grpc
from etcd3.etcdrpc import auth_pb2, kv_pb2, rpc_pb2
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

Field = descriptor_pb2.FieldDescriptorProto
BYTES, INT, BOOL = Field.TYPE_BYTES, Field.TYPE_INT64, Field.TYPE_BOOL

# What is newer than python3-etcd3.
ADDED = {
    'WatchProgressRequest': [],
    'WatchRequest': [('progress_request', 3, 'WatchProgressRequest')],
    'WatchCreateRequest': [('watch_id', 7, INT), ('fragment', 8, BOOL)],
    'WatchResponse': [('fragment', 7, BOOL)],
    'LockRequest': [('name', 1, BYTES), ('lease', 2, INT)],
    'LockResponse': [('header', 1, 'ResponseHeader'), ('key', 2, BYTES)],
    'LeaseLeasesRequest': [],
    'LeaseStatus': [('ID', 1, INT)],
    'LeaseLeasesResponse': [('header', 1, 'ResponseHeader'), ('leases', 2, 'LeaseStatus', Field.LABEL_REPEATED)],
}

# The service and the method; then how its messages are named, unless as the method.
METHODS = {
    'kv/range': 'KV/Range', 'kv/put': 'KV/Put', 'kv/deleterange': 'KV/DeleteRange', 'kv/txn': 'KV/Txn',
    'kv/compaction': 'KV/Compact/Compaction', 'watch': 'Watch/Watch', 'lease/grant': 'Lease/LeaseGrant',
    'lease/revoke': 'Lease/LeaseRevoke', 'lease/keepalive': 'Lease/LeaseKeepAlive',
    'lease/timetolive': 'Lease/LeaseTimeToLive', 'lease/leases': 'Lease/LeaseLeases',
    'maintenance/status': 'Maintenance/Status', 'auth/authenticate': 'Auth/Authenticate', 'lock/lock': 'Lock/Lock',
}


def extend(proto):
    for name, fields in ADDED.items():
        message = next((m for m in proto.message_type if m.name == name), None) or proto.message_type.add(name=name)
        for field, number, kind, *label in fields:
            if any(f.number == number for f in message.field):
                continue
            typed = {'type': Field.TYPE_MESSAGE, 'type_name': '.etcdserverpb.' + kind} if isinstance(kind, str) else {
                'type': kind}
            message.field.add(name=field, number=number, label=label[0] if label else Field.LABEL_OPTIONAL, **typed)


pool = descriptor_pool.DescriptorPool()
for module in (kv_pb2, auth_pb2, rpc_pb2):
    file = descriptor_pb2.FileDescriptorProto.FromString(module.DESCRIPTOR.serialized_pb)
    if module is rpc_pb2:
        extend(file)
    pool.Add(file)
factory = message_factory.MessageFactory(pool)
printing = threading.Lock()
channels, calls = {}, {}


def message_class(name):
    return factory.GetPrototype(pool.FindMessageTypeByName('etcdserverpb.' + name))


def say(**line):
    with printing:
        try:
            print(json.dumps(line), flush=True)
        except BrokenPipeError:
            os._exit(0)


def receive(number, replies):
    try:
        for reply in replies:
            say(id=number, result=json_format.MessageToDict(reply, preserving_proto_field_name=True))
        say(id=number, code=0)
    except grpc.RpcError as error:
        say(id=number, code=error.code().value[0], error=error.details())


def open_call(line):
    service, method, *stem = METHODS[line['path']].split('/')
    request, reply = (message_class((stem or [method])[0] + end) for end in ('Request', 'Response'))
    if line['port'] not in channels:
        channels[line['port']] = grpc.insecure_channel('127.0.0.1:%s' % line['port'], [
            ('grpc.max_receive_message_length', -1), ('grpc.enable_http_proxy', 0),
            ('grpc.max_reconnect_backoff_ms', 200), ('grpc.initial_reconnect_backoff_ms', 100)])
    path = '/%s.%s/%s' % ('v3lockpb' if service == 'Lock' else 'etcdserverpb', service, method)
    requests = queue.SimpleQueue()
    replies = channels[line['port']].stream_stream(path, request.SerializeToString, reply.FromString)(
        iter(requests.get, None), metadata=[('token', line['token'])] if line.get('token') else [])
    threading.Thread(target=receive, args=(line['id'], replies), daemon=True).start()
    return request, requests, replies


for text in sys.stdin:
    order = json.loads(text)
    if 'path' in order:
        calls[order['id']] = open_call(order)
    request_class, sending, call = calls[order['id']]
    if 'request' in order:
        sending.put(json_format.ParseDict(order['request'], request_class()))
    if order.get('cancel'):
        call.cancel()
    if order.get('close') or order.get('cancel'):
        sending.put(None)
os._exit(0)
