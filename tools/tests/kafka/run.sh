#!/usr/bin/env bash
# Runs the tests of the command line and of the async client, each command of the load generator and a link, against one node of Apache Kafka. Needs root, Java and Maven.
#
#   tools/tests/kafka/run.sh VERSION    such as 2.4.1
#
# skipped.txt lists the tests that cannot pass there, with the reasons.
set -euo pipefail
cd "$(dirname "$0")/../../.."
. .ci/cache.sh
version=${1:?usage: $0 VERSION}
here=tools/tests/kafka
jars=$THALWEG_CACHE/kafka/$version

if [ -z "${IN_NAMESPACES:-}" ]; then
  if [ ! -d "$jars" ]; then
    mvn -B -q -f $here/pom.xml -Dkafka.version="$version" -DoutputDirectory="$jars.part" -DincludeScope=runtime \
      org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies
    mv "$jars.part" "$jars"
  fi
  # In namespaces of their own, all ports are free, and no process outlives the tests.
  IN_NAMESPACES=1 exec setpriv --pdeathsig KILL unshare --net --pid --fork --kill-child --mount-proc bash $here/run.sh "$version"
fi

ip link set lo up
dir=$(mktemp --directory)
trap 'rm -rf "$dir"' EXIT
jvm() { java -Xmx512M -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dzookeeper.admin.enableServer=false -cp "$jars/*" "$@" >> "$dir/log" 2>&1; }

cat > "$dir/server.properties" << END
broker.id=1
log.dirs=$dir/data
advertised.listeners=PLAINTEXT://127.0.0.1:9092
offsets.topic.replication.factor=1
offsets.topic.num.partitions=4
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=4
group.initial.rebalance.delay.ms=0
END
if [ "${version%%.*}" -lt 4 ]; then
  printf '%s\n' listeners=PLAINTEXT://127.0.0.1:9092 zookeeper.connect=127.0.0.1:2181 zookeeper.connection.timeout.ms=60000 \
    zookeeper.session.timeout.ms=40000 >> "$dir/server.properties"
  jvm org.apache.zookeeper.server.ZooKeeperServerMain 2181 "$dir/zookeeper" &
else
  printf '%s\n' process.roles=broker,controller node.id=1 listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093 \
    controller.listener.names=CONTROLLER controller.quorum.bootstrap.servers=127.0.0.1:9093 \
    share.coordinator.state.topic.replication.factor=1 share.coordinator.state.topic.min.isr=1 >> "$dir/server.properties"
  jvm kafka.tools.StorageTool format --standalone --cluster-id ThalwegTestsItsTools00 --config "$dir/server.properties"
fi
jvm kafka.Kafka "$dir/server.properties" &

until target/debug/thalweg topic create ready --if-not-exists -b 127.0.0.1:9092 > /dev/null 2>&1; do
  [ "$SECONDS" -lt 180 ] || { cat "$dir/log"; echo "Kafka $version did not start" >&2; exit 1; }
  sleep 1
done

target/debug/thalweg cluster health -b 127.0.0.1:9092
bench() { target/debug/thalweg-bench "$@" --bootstrap 127.0.0.1:9092; }
bench topic --topic load --partitions 2
bench latency --topic load --records 100 --warmup 10
bench run --topic load --rate 1000 --warmup 1 --duration 2 --tail 1
bench verify --topic verified --partitions 2 --replication 1 --duration 2 --idempotent
bench groups --groups 3 --members 2 --rounds 1 --commits 100 --duration 1

# A link copies from it. Kafka before 4.0 can store the message formats 0 and 1.
target/debug/thalwegd --override listeners=PLAINTEXT://127.0.0.1:9192 --override "log.dirs=$dir/mirror" >> "$dir/log" 2>&1 &
formats=(current)
[ "${version%%.*}" -ge 4 ] || formats+=(0.9.0 0.10.2)
for format in "${formats[@]}"; do
  settings=()
  [ "$format" = current ] || settings=(--config "message.format.version=$format")
  target/debug/thalweg topic create "linked-$format" "${settings[@]}"
  for codec in none gzip; do seq 1000 | target/debug/thalweg produce "linked-$format" -X "compression.type=$codec" -X enable.idempotence=false; done
  target/debug/thalweg topic trim "linked-$format" --before 1500
  seq 10 | target/debug/thalweg produce "linked-$format" -X enable.idempotence=false
  target/debug/thalweg group reset-offsets linked --topic "linked-$format" --to-offset 1700 --execute
done
target/debug/thalweg link create kafka --from 127.0.0.1:9092 --topics 'linked-.*' -b 127.0.0.1:9192
target/debug/thalweg link promote kafka --quiet 0s --wait 2m -b 127.0.0.1:9192
for port in 9092 9192; do
  for format in "${formats[@]}"; do target/debug/thalweg consume "linked-$format" --group linked --until-end --json -b "127.0.0.1:$port"; done > "$dir/read-$port"
done
[ "$(wc --lines < "$dir/read-9192")" = $((310 * ${#formats[@]})) ]
cmp "$dir/read-9092" "$dir/read-9192"

# These modules use the shared broker.
modules=(client:: cluster_and_config:: consume:: files:: groups:: produce:: topics:: transactions:: upkeep::)
mapfile -t skipped < <(awk -v version="$version" '$1 == version { print "--skip=" $2 }' $here/skipped.txt)
THALWEG_TEST_BOOTSTRAP=127.0.0.1:9092 cargo test --offline --workspace --test cli --test outside_cli -- "${modules[@]}" "${skipped[@]}"
THALWEG_TEST_BOOTSTRAP=127.0.0.1:9092 cargo test --offline --workspace --test driver -- records_of_many_topics
