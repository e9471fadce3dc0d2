# Three nodes for development, without logins. Their ports are open only to this host and to this file's containers.
#
#   docker compose --file three-nodes.yaml up --wait
#
# Clients on this host use localhost:9092,localhost:9192,localhost:9292, and other services thalweg-1:19092 and so on.
# Each node serves the console, at http://localhost:8080, 8180 and 8280, and the schema registry, at 8081, 8181 and 8281.
# The HTTP proxy is at 8082, 8182 and 8282.
# The catalog of tables is at 8083, 8183 and 8283. Its readers must mount the volume `tables` at the same path.
name: thalweg-cluster

x-settings: &settings
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@thalweg-1:9093,2@thalweg-2:9093,3@thalweg-3:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: INTERNAL://:19092,HOST://:9092,CONTROLLER://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_THALWEG_CONSOLE_LISTENER: 0.0.0.0:8080
  # The console asks for no login, so publish its port only on 127.0.0.1.
  KAFKA_THALWEG_CONSOLE_TRUSTED_NETWORK: "true"
  KAFKA_THALWEG_PROXY_LISTENER: 0.0.0.0:8082
  KAFKA_THALWEG_TABLES_LISTENER: 0.0.0.0:8181
  KAFKA_THALWEG_TABLES_URL: /var/lib/thalweg-tables
  KAFKA_THALWEG_CORES: 1
  # For `docker compose exec thalweg-1 thalweg …`.
  THALWEG_BOOTSTRAP: localhost:19092

services:
  thalweg-1:
    image: ${THALWEG_IMAGE:-thalweg}
    ports:
      - 127.0.0.1:9092:9092
      - 127.0.0.1:8080:8080
      - 127.0.0.1:8081:8081
      - 127.0.0.1:8082:8082
      - 127.0.0.1:8083:8181
    environment:
      <<: *settings
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://thalweg-1:19092,HOST://localhost:9092
    volumes:
      - data-1:/var/lib/thalweg
      - tables:/var/lib/thalweg-tables

  thalweg-2:
    image: ${THALWEG_IMAGE:-thalweg}
    ports:
      - 127.0.0.1:9192:9092
      - 127.0.0.1:8180:8080
      - 127.0.0.1:8181:8081
      - 127.0.0.1:8182:8082
      - 127.0.0.1:8183:8181
    environment:
      <<: *settings
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://thalweg-2:19092,HOST://localhost:9192
    volumes:
      - data-2:/var/lib/thalweg
      - tables:/var/lib/thalweg-tables

  thalweg-3:
    image: ${THALWEG_IMAGE:-thalweg}
    ports:
      - 127.0.0.1:9292:9092
      - 127.0.0.1:8280:8080
      - 127.0.0.1:8281:8081
      - 127.0.0.1:8282:8082
      - 127.0.0.1:8283:8181
    environment:
      <<: *settings
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://thalweg-3:19092,HOST://localhost:9292
    volumes:
      - data-3:/var/lib/thalweg
      - tables:/var/lib/thalweg-tables

volumes:
  data-1:
  data-2:
  data-3:
  tables:
