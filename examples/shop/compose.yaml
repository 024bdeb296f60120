# The shop with a PostgreSQL server for each service. The services share only the registry and Kafka.
# It has no sign-in, so only the page is published, on loopback. This file has not been run in Docker: see the README.
#
#   rm -f examples/shop/dure-*.tgz && npm pack --pack-destination examples/shop
#   cd examples/shop
#   docker compose up --build          # then open http://127.0.0.1:8100
#   docker compose stop payment-db
name: dure-shop

x-shop: &shop
  build:
    context: .
    dockerfile: Containerfile
  init: true
  # The password is not in the URLs, because every user of the host can see a container's arguments.
  environment:
    PGPASSWORD: shop
  # The storefront exits if a database is not ready in time.
  restart: on-failure

x-postgres: &postgres
  image: postgres:17
  environment:
    POSTGRES_USER: shop
    POSTGRES_PASSWORD: shop

services:
  storefront:
    <<: *shop
    # It reads the services' databases only for the audit and the dashboards.
    command: >-
      node shop/main.ts --storefront-only --host storefront --port 8100 --kafka kafka:9092
      --public-url http://127.0.0.1:8100
      --postgres postgres://shop@registry-db/shop
      --database user=postgres://shop@user-db/shop
      --database catalogue=postgres://shop@catalogue-db/shop
      --database order=postgres://shop@order-db/shop
      --database payment=postgres://shop@payment-db/shop
    ports: ["127.0.0.1:8100:8100"]
    depends_on: [user, catalogue, order, payment]
  user:
    <<: *shop
    command: >-
      node shop/service.ts user --host user --port 8000 --kafka kafka:9092
      --connect postgres://shop@user-db/shop --registry postgres://shop@registry-db/shop
    depends_on: [kafka, registry-db, user-db]
  catalogue:
    <<: *shop
    command: >-
      node shop/service.ts catalogue --host catalogue --port 8000 --kafka kafka:9092
      --connect postgres://shop@catalogue-db/shop --registry postgres://shop@registry-db/shop
    depends_on: [kafka, registry-db, catalogue-db]
  order:
    <<: *shop
    command: >-
      node shop/service.ts order --host order --port 8000 --kafka kafka:9092
      --connect postgres://shop@order-db/shop --registry postgres://shop@registry-db/shop
    depends_on: [kafka, registry-db, order-db]
  payment:
    <<: *shop
    command: >-
      node shop/service.ts payment --host payment --port 8000 --kafka kafka:9092
      --connect postgres://shop@payment-db/shop --registry postgres://shop@registry-db/shop
    depends_on: [kafka, registry-db, payment-db]

  registry-db:
    <<: *postgres
    volumes: ["registry:/var/lib/postgresql/data"]
  user-db:
    <<: *postgres
    volumes: ["user:/var/lib/postgresql/data"]
  catalogue-db:
    <<: *postgres
    volumes: ["catalogue:/var/lib/postgresql/data"]
  order-db:
    <<: *postgres
    volumes: ["order:/var/lib/postgresql/data"]
  payment-db:
    <<: *postgres
    volumes: ["payment:/var/lib/postgresql/data"]

  kafka:
    image: apache/kafka:4.4.0
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://localhost:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_LOG_DIRS: /var/lib/kafka/data
    volumes: ["kafka:/var/lib/kafka/data"]

volumes:
  registry:
  user:
  catalogue:
  order:
  payment:
  kafka:
