"""Reads a key 200 times with redis-py's options for replicas. Arguments: sentinel or cluster, and a node's URL."""
import os
import sys
from urllib.parse import unquote, urlparse

from redis.cluster import RedisCluster
from redis.sentinel import Sentinel

url = urlparse(sys.argv[2])
login = dict(username=url.username, password=unquote(url.password), ssl=True, ssl_ca_certs=os.environ["SSL_CERT_FILE"])
if sys.argv[1] == "sentinel":
    client = Sentinel([(url.hostname, url.port)], sentinel_kwargs=login, **login).slave_for("mymaster")
else:
    client = RedisCluster(url.hostname, url.port, read_from_replicas=True, **login)
print(sum(client.get("k") == b"v" for _ in range(200)))
