# Adds two nodes to a service named redis that runs the image kvd-redis. doc/coming-from-redis.md has the steps.
x-node: &node
  image: kvd-redis
  restart: unless-stopped
  depends_on:
    kvd-secret: { condition: service_completed_successfully }

x-new-node: &new-node
  <<: *node
  user: redis
  command: [sh, -c, "test -e kvd-data/kvd.control || set -- --join; exec kvd -D kvd-data $$@"]

x-settings: &settings
  KVD_PORT: "6379"
  KVD_PROTOCOLS: redis
  KVD_LISTEN_ADDRESSES: "*"
  KVD_PEER_LISTEN_ADDRESSES: "*"
  KVD_PEER_PORT: "8400"
  KVD_PEER_SECRET_FILE: /run/kvd/cluster.secret
  # Programs know one address, and expect a master there.
  KVD_FOLLOWER_REQUESTS: forward
  KVD_REDIS_FOLLOWER_ROLE: master

services:
  # Makes the secret by which the nodes know each other, once.
  kvd-secret:
    image: kvd-redis
    user: redis
    command: [sh, -c, "test -s cluster.secret || kvd --make-secret cluster.secret"]
    volumes: ["kvd-secret:/data"]
  redis:
    <<: *node
    command: kvd -D kvd-data
    environment: { <<: *settings, KVD_ADVERTISE_ADDRESS: redis, KVD_PEER_ADVERTISE_ADDRESS: redis }
    volumes: ["kvd-secret:/run/kvd:ro"]
  node2:
    <<: *new-node
    environment: { <<: *settings, KVD_NODE_NAME: node2, KVD_ADVERTISE_ADDRESS: node2, KVD_PEER_ADVERTISE_ADDRESS: node2 }
    volumes: ["node2:/data", "kvd-secret:/run/kvd:ro"]
  node3:
    <<: *new-node
    environment: { <<: *settings, KVD_NODE_NAME: node3, KVD_ADVERTISE_ADDRESS: node3, KVD_PEER_ADVERTISE_ADDRESS: node3 }
    volumes: ["node3:/data", "kvd-secret:/run/kvd:ro"]

volumes:
  kvd-secret:
  node2:
  node3:
