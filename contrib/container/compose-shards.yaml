# Three shards of one node each, on one machine: together they hold one set of keys. In the folder of the sources:
#
#   docker compose -f contrib/container/compose-shards.yaml up --wait
#   docker compose -f contrib/container/compose-shards.yaml exec a kvctl shard
#
# Programs in other containers of this network connect to kv://a,b,c/. From outside use Redis clients or a port of HTTP:
# what is on another shard is passed on to Redis clients; programs that follow redirections or the map of shards cannot
# reach the names a, b and c.
#
# Everybody has to log in. Commands inside a container do it as the administrator `admin`, and can make other users:
#
#   docker compose -f contrib/container/compose-shards.yaml exec a kvctl user add app =rw
name: kvd-shards

x-node: &node
  image: kvd
  restart: unless-stopped
  stop_grace_period: 60s
  depends_on:
    secret: { condition: service_completed_successfully }
  # The image's ping also succeeds at a shard that serves nothing, so ask /readyz. The image has no curl.
  healthcheck:
    start_period: 60s
    test: >-
      bash -c 'exec 3<>/dev/tcp/127.0.0.1/7400 && printf "GET /readyz HTTP/1.0\r\n\r\n" >&3 &&
      read -r _ status _ <&3 && cat <&3 && test $$status = 200'

x-settings: &settings
  KVD_LISTEN_ADDRESSES: "*"
  KVD_SHARDS: a=a:7400 b=b:7400 c=c:7400
  # KEYS, MGET and the like cover all shards. For clients of Redis Cluster inside this network, write `cluster`.
  KVD_REDIS_CLIENTS: plain
  KVD_PEER_SECRET_FILE: /run/kvd/cluster.secret
  KVD_FIRST_AUTH: required
  KVD_FIRST_USER: admin
  KVD_FIRST_PASSWORD_FILE: /run/kvd/password
  # For kvctl.
  KVD_USER: admin
  KVD_PASSWORD_FILE: /run/kvd/password

services:
  # Makes the secret by which the nodes know each other, and the administrator's password, once.
  secret:
    image: kvd
    build:
      context: ../..
      dockerfile: contrib/container/Containerfile
    entrypoint:
      - sh
      - -c
      - for f in cluster.secret password; do test -s /run/kvd/$$f || kvd --make-secret /run/kvd/$$f; done
    volumes: ["secret:/run/kvd"]
  a:
    <<: *node
    environment: { <<: *settings, KVD_SHARD: a, KVD_NODE_NAME: a, KVD_ADVERTISE_ADDRESS: a }
    ports: ["127.0.0.1:7400:7400"]
    # In the short form, Docker takes "a:" for a drive of Windows.
    volumes: [{ type: volume, source: a, target: /var/lib/kvd }, "secret:/run/kvd:ro", "backups:/backups"]
  b:
    <<: *node
    environment: { <<: *settings, KVD_SHARD: b, KVD_NODE_NAME: b, KVD_ADVERTISE_ADDRESS: b }
    ports: ["127.0.0.1:7401:7400"]
    volumes: [{ type: volume, source: b, target: /var/lib/kvd }, "secret:/run/kvd:ro", "backups:/backups"]
  c:
    <<: *node
    environment: { <<: *settings, KVD_SHARD: c, KVD_NODE_NAME: c, KVD_ADVERTISE_ADDRESS: c }
    ports: ["127.0.0.1:7402:7400"]
    volumes: [{ type: volume, source: c, target: /var/lib/kvd }, "secret:/run/kvd:ro", "backups:/backups"]

volumes:
  backups:
  secret:
  a:
  b:
  c:
