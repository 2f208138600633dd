# Three nodes on one host. Write their secret to deploy/.env (docs/deployment.md#containers), and
# start them from a checkout: docker compose -f deploy/compose.yaml up -d
name: raftmq

x-node: &node
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  environment:
    RAFTMQ_SECRET: ${RAFTMQ_SECRET:?create deploy/.env as described in docs/deployment.md#containers}
    RAFTMQ_CLUSTER: raftmq
    RAFTMQ_LISTEN__HOST: "*"
    RAFTMQ_NODES: >-
      [{"id": 1, "peer": "tcp://node1:7101", "client": "tcp://node1:7201", "events": "tcp://node1:7301", "http": "http://node1:7401"},
       {"id": 2, "peer": "tcp://node2:7101", "client": "tcp://node2:7201", "events": "tcp://node2:7301", "http": "http://node2:7401"},
       {"id": 3, "peer": "tcp://node3:7101", "client": "tcp://node3:7201", "events": "tcp://node3:7301", "http": "http://node3:7401"}]
  restart: unless-stopped
  stop_grace_period: 15s
  cap_drop: [ALL]
  ulimits:
    nofile: 65536
    # The host's crash handler would copy the secret to its journal. 1 disables it; 0 does not.
    core: 1
  healthcheck:
    test: [CMD, node, -e, "fetch('http://127.0.0.1:7401/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"]
    interval: 10s
    timeout: 5s
    start_period: 30s

# The client ports (72xx) and the events ports (73xx) are the defaults of the raftmq command on the host.
# Keep the HTTP ports (74xx) on loopback, because they serve the status and the metrics without the secret.
services:
  node1:
    <<: *node
    command: [node, --id, "1", --auto-join]
    volumes: [node1:/var/lib/raftmq]
    ports: ["127.0.0.1:7201:7201", "127.0.0.1:7301:7301", "127.0.0.1:7401:7401"]
  node2:
    <<: *node
    command: [node, --id, "2", --auto-join]
    volumes: [node2:/var/lib/raftmq]
    ports: ["127.0.0.1:7202:7201", "127.0.0.1:7302:7301", "127.0.0.1:7402:7401"]
  node3:
    <<: *node
    command: [node, --id, "3", --auto-join]
    volumes: [node3:/var/lib/raftmq]
    ports: ["127.0.0.1:7203:7201", "127.0.0.1:7303:7301", "127.0.0.1:7403:7401"]

volumes:
  node1:
  node2:
  node3:
