"""Logs in once with python3-etcd3, and puts each new mark that appears in a file. Arguments: port, CA, file."""
import sys
import time

import etcd3

client = etcd3.client('127.0.0.1', int(sys.argv[1]), ca_cert=sys.argv[2], user='python', password='a long password',
                      timeout=60,
                      grpc_options=[('grpc.enable_http_proxy', 0), ('grpc.max_reconnect_backoff_ms', 500)])
print('logged in', flush=True)
done = ''
while True:
    time.sleep(0.05)
    with open(sys.argv[3]) as file:
        mark = file.read()
    if mark == done or not mark.endswith('\n'):
        continue
    try:
        client.put('login', mark)
    except etcd3.exceptions.ConnectionFailedError:
        continue  # The node has restarted, and the library connects again.
    print('put', mark, end='', flush=True)
    done = mark
