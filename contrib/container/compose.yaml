# Three nodes on one machine. In the folder of the sources:
#
#   docker compose -f contrib/container/compose.yaml up -d
#   docker compose -f contrib/container/compose.yaml exec n1 kvctl cluster
#
# Commands inside a container may do everything at its node. All others have to log in:
#
#   docker compose -f contrib/container/compose.yaml exec n1 kvctl user add app =rw
#
# Redis programs that connect to the gateway, at localhost:7410 or gateway:7400, do not notice when a node fails.
# Only commands with its profile start it, or take it down:
#
#   docker compose -f contrib/container/compose.yaml --profile gateway up -d --no-deps gateway
name: kvd

x-node: &node
  image: kvd
  restart: unless-stopped
  stop_grace_period: 60s
  depends_on:
    secret: { condition: service_completed_successfully }

x-settings: &settings
  KVD_LISTEN_ADDRESSES: "*"
  KVD_PEER_LISTEN_ADDRESSES: "*"
  # A restored node does not take its port and address from the list of members.
  KVD_PEER_PORT: "8400"
  KVD_PEER_SECRET_FILE: /run/kvd/cluster.secret
  KVD_FIRST_AUTH: local
  KVD_CLUSTER_MEMBERS: n1@n1:8400,n2@n2:8400,n3@n3:8400
  # Clients outside cannot reach the leader by its name here, so every node passes their requests on.
  KVD_FOLLOWER_REQUESTS: forward

services:
  # Makes the secret by which the nodes know each other, once.
  secret:
    image: kvd
    build:
      context: ../..
      dockerfile: contrib/container/Containerfile
    entrypoint: [sh, -c, "test -s /run/kvd/cluster.secret || kvd --make-secret /run/kvd/cluster.secret"]
    volumes: ["secret:/run/kvd"]
  n1:
    <<: *node
    environment: { <<: *settings, KVD_NODE_NAME: n1, KVD_ADVERTISE_ADDRESS: n1, KVD_PEER_ADVERTISE_ADDRESS: n1 }
    ports: ["127.0.0.1:7400:7400"]
    volumes: ["n1:/var/lib/kvd", "secret:/run/kvd:ro", "backups:/backups"]
  n2:
    <<: *node
    environment: { <<: *settings, KVD_NODE_NAME: n2, KVD_ADVERTISE_ADDRESS: n2, KVD_PEER_ADVERTISE_ADDRESS: n2 }
    ports: ["127.0.0.1:7401:7400"]
    volumes: ["n2:/var/lib/kvd", "secret:/run/kvd:ro", "backups:/backups"]
  n3:
    <<: *node
    environment: { <<: *settings, KVD_NODE_NAME: n3, KVD_ADVERTISE_ADDRESS: n3, KVD_PEER_ADVERTISE_ADDRESS: n3 }
    ports: ["127.0.0.1:7402:7400"]
    volumes: ["n3:/var/lib/kvd", "secret:/run/kvd:ro", "backups:/backups"]
  gateway:
    profiles: [gateway]
    image: kvd
    restart: unless-stopped
    depends_on:
      secret: { condition: service_completed_successfully } # which builds the image
    entrypoint: [kvd, --gateway, "kv://n1,n2,n3", -c, "listen_addresses=*"]
    stop_signal: SIGTERM
    ports: ["127.0.0.1:7410:7400"]
    healthcheck:
      test: [CMD, bash, -c, 'exec <>/dev/tcp/127.0.0.1/7400; printf "GET /livez HTTP/1.0\r\n\r\n" >&0; grep -q " 200 "']

volumes:
  backups:
  secret:
  n1:
  n2:
  n3:
