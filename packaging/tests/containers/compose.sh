# The files of packaging/compose. engine.sh sources this.
# shellcheck shell=bash
compose() { docker-compose --progress quiet --file "${packaging:?}/compose/$file" "$@"; }
up() { compose up --pull never --wait --wait-timeout 120; }
get() { curl --silent --show-error --fail --max-time 30 "$@"; }
register() { get --json '{"schema": "\"string\""}' "http://localhost:$1/subjects/orders-value/versions"; }
published_addresses() { docker ps --format '{{.Ports}}' | grep --only-matching '[^ ]*->' | sed 's/:[^:]*$//' | sort --unique; }

step 'one-node.yaml'
file=one-node.yaml
up
prints 127.0.0.1 published_addresses
produce 9092 hello
prints hello docker run --rm --network thalweg_default --entrypoint thalweg thalweg -b thalweg:19092 consume greetings -e
says greetings compose exec -T thalweg thalweg topic list
await says greetings get http://localhost:8080/topics
says Overview get http://127.0.0.1:8080/
await says '"id":1' register 8081
await says greetings get http://localhost:8082/topics
compose exec -T thalweg thalweg topic alter greetings --set thalweg.table.mode=append
await says greetings get http://localhost:8181/v1/namespaces/thalweg/tables

compose down
up
prints hello consume 9092
compose down --volumes
pass

step 'three-nodes.yaml'
file=three-nodes.yaml
up
prints 127.0.0.1 published_addresses
await says '3 (all up)' compose exec -T thalweg-2 thalweg cluster health
produce 9092 first
for port in 8080 8180 8280; do await says greetings get "http://localhost:$port/topics"; done
for port in 8081 8181 8281; do await says '"id":1' register "$port"; done
for port in 8082 8182 8282; do await says greetings get "http://localhost:$port/topics"; done
compose exec -T thalweg-2 thalweg topic alter greetings --set thalweg.table.mode=append
for port in 8083 8183 8283; do await says current-snapshot-id get "http://localhost:$port/v1/namespaces/thalweg/tables/greetings"; done

compose kill thalweg-1
produce 9192 second -X enable.idempotence=true
prints $'first\nsecond' consume 9292

# The containers that replace them may get other addresses.
compose down
up
await says '3 (all up)' compose exec -T thalweg-1 thalweg cluster health
prints $'first\nsecond' consume 9092
compose down --volumes
pass
