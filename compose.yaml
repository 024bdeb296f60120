# Five nodes and the example shop, built from this clone. See docs/learn/systems.md.
# Nothing here has encryption or secret passwords, so all ports are published on loopback only.
# This file has not been run in Docker. Its build steps and commands have run in Linux namespaces.
#
#   docker compose up                    # the shop is at http://127.0.0.1:8100
#   docker compose up --build            # after you have changed the sources
#   docker compose --profile kafka up    # also a broker, at 127.0.0.1:9092
#   docker compose --profile mysql up    # also a MySQL primary at 127.0.0.1:3306, and its replica at 3307
#   docker compose --profile "*" down --volumes    # deletes the containers and their data
name: dure-demo

x-build: &build
  context: .
  dockerfile: deploy/compose/Containerfile

# The host names, ids, ports, data volumes and health check come from deploy/compose.yaml.
x-node: &node
  build: *build
  entrypoint: >-
    node node_modules/dure/bin/dure.js node
    --cluster-id compose --directory /data --insecure
    --members 1=node1:7001,2=node2:7001,3=node3:7001,4=node4:7001,5=node5:7001
    --initialize --log-level warn

x-service: &service
  build: *build
  init: true
  entrypoint: >-
    node shop/service.ts --port 8000
    --connect node1:7001 --connect node2:7001 --connect node3:7001 --connect node4:7001 --connect node5:7001
  # A service retries until the cluster serves it. After the first start, any majority of the nodes is enough.
  depends_on: [node1, node2, node3, node4, node5]
  healthcheck:
    test:
      - CMD
      - node
      - --eval
      - "fetch('http://' + process.env.HOSTNAME + ':8000/health').then(({ ok }) => process.exit(ok ? 0 : 1))"
    interval: 5s
    start_period: 2m

# The image runs the init scripts only on an empty volume, so a server whose first start was interrupted may never
# become healthy. To repair it, delete all data with the `down --volumes` command above.
x-mysql: &mysql
  profiles: [mysql]
  image: mysql:8.4
  environment:
    MYSQL_ROOT_PASSWORD: root
    MYSQL_ROOT_HOST: localhost
    # Loading the time zones would give the replica transactions that its primary lacks.
    MYSQL_INITDB_SKIP_TZINFO: "1"
  healthcheck:
    # The image's temporary server refuses TCP, and the replica knows this user only once it replicates.
    test: [CMD, mysql, --host=127.0.0.1, --user=app, --password=app, --execute=select 1]
    interval: 5s
    start_period: 3m

services:
  node1:
    <<: *node
    extends: { file: deploy/compose.yaml, service: node1 }
  node2:
    <<: *node
    extends: { file: deploy/compose.yaml, service: node2 }
  node3:
    <<: *node
    extends: { file: deploy/compose.yaml, service: node3 }
  node4:
    <<: *node
    extends: { file: deploy/compose.yaml, service: node4 }
  node5:
    <<: *node
    extends: { file: deploy/compose.yaml, service: node5 }

  user:
    <<: *service
    hostname: user
    command: user --host user
  catalogue:
    <<: *service
    hostname: catalogue
    command: catalogue --host catalogue
  order:
    <<: *service
    hostname: order
    command: order --host order
  payment:
    <<: *service
    hostname: payment
    command: payment --host payment
  storefront:
    build: *build
    init: true
    command: >-
      node shop/main.ts --storefront-only --host storefront --port 8100
      --public-url http://127.0.0.1:8100 --dashboard-url http://127.0.0.1:8080/
    environment:
      DURE_CONNECT: node1:7001,node2:7001,node3:7001,node4:7001,node5:7001
    ports: ["127.0.0.1:8100:8100"]
    # The storefront exits if the cluster does not answer within 15 seconds, so it starts last.
    depends_on:
      user: { condition: service_healthy }
      catalogue: { condition: service_healthy }
      order: { condition: service_healthy }
      payment: { condition: service_healthy }
    healthcheck:
      test:
        - CMD
        - node
        - --eval
        - "fetch('http://storefront:8100/products?q=tea').then(({ ok }) => process.exit(ok ? 0 : 1))"
      interval: 5s
      start_period: 2m

  kafka:
    profiles: [kafka]
    extends: { file: examples/shop/compose.yaml, service: kafka }
    environment:
      # Its clients run on the host.
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://127.0.0.1:9092
    ports: ["127.0.0.1:9092:9092"]
    healthcheck:
      test: [CMD, bash, -c, "< /dev/tcp/127.0.0.1/9092"]
      interval: 5s
      start_period: 2m

  mysql-primary:
    <<: *mysql
    hostname: mysql-primary
    command: --server-id=1 --gtid-mode=ON --enforce-gtid-consistency=ON --log-bin-trust-function-creators=ON
    ports: ["127.0.0.1:3306:3306"]
    volumes:
      - mysql-primary:/var/lib/mysql
      - ./deploy/compose/mysql-primary.sql:/docker-entrypoint-initdb.d/primary.sql:ro
  mysql-replica:
    <<: *mysql
    # MySQL names the relay log after the host, so the name must outlive the container.
    hostname: mysql-replica
    command: --server-id=2 --gtid-mode=ON --enforce-gtid-consistency=ON --log-bin-trust-function-creators=ON --read-only=ON
    ports: ["127.0.0.1:3307:3306"]
    volumes:
      - mysql-replica:/var/lib/mysql
      - ./deploy/compose/mysql-replica.sql:/docker-entrypoint-initdb.d/replica.sql:ro
    depends_on: [mysql-primary]

volumes:
  node1:
  node2:
  node3:
  node4:
  node5:
  kafka:
  mysql-primary:
  mysql-replica:
