# A five-node cluster on one machine, for experiments. It has no encryption or authentication, so its ports are published on loopback only.
# This file was validated with `docker compose config`, but it has not been run in Docker. See docs/learn/labs/raft.md.
#
#   rm -f deploy/dure-*.tgz && npm pack --pack-destination deploy
#   cd deploy
#   docker compose up --build --wait
name: dure

x-node: &node
  build:
    context: .
    dockerfile: Containerfile
  # The options that all nodes share. Each service adds its own as `command`.
  entrypoint: >-
    node node_modules/dure/bin/dure.js node
    --cluster-id compose --directory /data --insecure
    --members 1=node1:7001,2=node2:7001,3=node3:7001,4=node4:7001,5=node5:7001
    --initialize
  # A leader transfers leadership before it exits.
  stop_grace_period: 15s
  healthcheck:
    test:
      - CMD
      - node
      - --eval
      - "fetch('http://' + process.env.HOSTNAME + ':8080/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"
    interval: 5s
    start_period: 30s

services:
  node1:
    <<: *node
    hostname: node1
    command: --node-id 1 --http node1:8080 --zone a
    ports: ["127.0.0.1:8080:8080"]
    volumes: ["node1:/data"]
  node2:
    <<: *node
    hostname: node2
    command: --node-id 2 --http node2:8080 --zone b
    ports: ["127.0.0.1:8081:8080"]
    volumes: ["node2:/data"]
  node3:
    <<: *node
    hostname: node3
    command: --node-id 3 --http node3:8080 --zone c
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["node3:/data"]
  node4:
    <<: *node
    hostname: node4
    command: --node-id 4 --http node4:8080 --zone a
    ports: ["127.0.0.1:8083:8080"]
    volumes: ["node4:/data"]
  node5:
    <<: *node
    hostname: node5
    command: --node-id 5 --http node5:8080 --zone b
    ports: ["127.0.0.1:8084:8080"]
    volumes: ["node5:/data"]

volumes:
  node1:
  node2:
  node3:
  node4:
  node5:
