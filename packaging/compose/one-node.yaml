# One node for development, without logins. Its ports are open only to this host and to this file's containers.
#
#   docker compose --file one-node.yaml up --wait
#
# Clients on this host use localhost:9092, and other services thalweg:19092.
# The console is at http://localhost:8080, the schema registry at port 8081, and the HTTP proxy at port 8082.
# The catalog of tables is at port 8181. Its readers must mount the volume `tables` at the same path.
name: thalweg

services:
  thalweg:
    image: ${THALWEG_IMAGE:-thalweg}
    ports:
      - 127.0.0.1:9092:9092
      - 127.0.0.1:8080:8080
      - 127.0.0.1:8081:8081
      - 127.0.0.1:8082:8082
      - 127.0.0.1:8181:8181
    environment:
      KAFKA_LISTENERS: INTERNAL://:19092,HOST://:9092
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://thalweg:19092,HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,HOST:PLAINTEXT
      KAFKA_THALWEG_CONSOLE_LISTENER: 0.0.0.0:8080
      # The console asks for no login, so publish its port only on 127.0.0.1.
      KAFKA_THALWEG_CONSOLE_TRUSTED_NETWORK: "true"
      KAFKA_THALWEG_PROXY_LISTENER: 0.0.0.0:8082
      KAFKA_THALWEG_TABLES_LISTENER: 0.0.0.0:8181
      KAFKA_THALWEG_TABLES_URL: /var/lib/thalweg-tables
      KAFKA_THALWEG_CORES: 1
    volumes:
      - data:/var/lib/thalweg
      - tables:/var/lib/thalweg-tables

volumes:
  data:
  tables:
