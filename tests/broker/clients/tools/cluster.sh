#!/bin/bash
# What Kafka's command line tools do with a cluster of three nodes, 1 to 3: cluster.sh BOOTSTRAP PREFIX.
# KAFKA_LIBS: the folder with Kafka's jars.
set -u
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/kafka.sh"
bootstrap=$1
prefix=$2
topic=${prefix}moved

# await SECONDS PATTERN COMMAND...: runs it again and again until some line of what it says matches.
await() {
  local until=$((SECONDS + $1)) pattern=$2
  shift 2
  while ! { capture out "$@" > /dev/null && grep -Eq -- "$pattern" "$scratch/out"; }; do
    [ "$SECONDS" -lt "$until" ] || { expect "$pattern" "$scratch/out"; return 1; }
    sleep 0.2
  done
}

api_versions() {
  capture out tool kafka-broker-api-versions --bootstrap-server "$bootstrap"
  equal 3 "$(grep -Ec '^\S+ \(id: [123] rack: null isFenced: false\) -> \($' "$scratch/out")" "nodes"
}

create_where_told() {
  tool kafka-topics --bootstrap-server "$bootstrap" --create --topic "$topic" --replica-assignment 1:2
  await 60 "Partition: 0\s+Leader: 1\s+Replicas: 1,2\s+Isr: (1,2|2,1)" tool kafka-topics --bootstrap-server "$bootstrap" --describe --topic "$topic"
}

too_many_replicas() {
  capture out tool kafka-topics --bootstrap-server "$bootstrap" --create --topic "${prefix}wide" --replication-factor 4 --partitions 1 && return 1
  expect "Unable to replicate the partition 4 time\(s\): The target replication factor of 4 cannot be reached because only 3 broker\(s\) are registered" "$scratch/out"
}

# reassign REPLICAS ARGS...
reassign() {
  echo "{\"version\": 1, \"partitions\": [{\"topic\": \"$topic\", \"partition\": 0, \"replicas\": [$1]}]}" > "$scratch/reassign.json"
  shift
  tool kafka-reassign-partitions --bootstrap-server "$bootstrap" --reassignment-json-file "$scratch/reassign.json" "$@"
}

configs_of() {
  tool kafka-configs --bootstrap-server "$bootstrap" --describe --entity-type "$1" --entity-name "$2"
}

# What a new replica reads is throttled to most of a minute, so it is still under way when it is looked at.
reassign_throttled() {
  tool kafka-producer-perf-test --bootstrap-server "$bootstrap" --topic "$topic" --num-records 12000 --record-size 1000 --throughput -1 --command-property acks=all
  capture out reassign 3,2 --throttle 250000 --execute
  expect "^The inter-broker throttle limit was set to 250000 B/s" "$scratch/out"
  expect "^Successfully started partition reassignment for $topic-0" "$scratch/out"
  capture out configs_of topics "$topic"
  expect "^  leader.replication.throttled.replicas=0:1,0:2 " "$scratch/out"
  expect "^  follower.replication.throttled.replicas=0:3 " "$scratch/out"
  capture out configs_of brokers 3
  expect "^  follower.replication.throttled.rate=250000 " "$scratch/out"
  capture out tool kafka-reassign-partitions --bootstrap-server "$bootstrap" --list
  expect "^$topic-0: replicas: 3,2,1. adding: 3. removing: 1." "$scratch/out"
}

reassign_faster() {
  capture out reassign 3,2 --additional --throttle 1000000000 --execute
  await 60 "^Reassignment of partition $topic-0 is completed" reassign 3,2 --verify
  expect "^Clearing topic-level throttles on topic $topic" "$scratch/out"
  capture out configs_of topics "$topic"
  refuse "throttled" "$scratch/out"
  capture out configs_of brokers 3
  refuse "throttled" "$scratch/out"
  await 60 "Partition: 0\s+Leader: [23]\s+Replicas: 3,2\s+Isr: (3,2|2,3)" tool kafka-topics --bootstrap-server "$bootstrap" --describe --topic "$topic"
}

reassign_called_off() {
  tool kafka-configs --bootstrap-server "$bootstrap" --alter --entity-type brokers --entity-name 1 --add-config follower.replication.throttled.rate=250000
  tool kafka-configs --bootstrap-server "$bootstrap" --alter --entity-type topics --entity-name "$topic" --add-config 'follower.replication.throttled.replicas=[*],leader.replication.throttled.replicas=[*]'
  reassign 1,2 --execute
  capture out reassign 1,2 --cancel
  expect "^Successfully cancelled partition reassignments? for: $topic-0" "$scratch/out"
  # As Kafka leaves them: those of the reassignment's target come first.
  await 60 "Partition: 0\s+Leader: [23]\s+Replicas: 2,3\s" tool kafka-topics --bootstrap-server "$bootstrap" --describe --topic "$topic"
}

elect_preferred() {
  tool kafka-leader-election --bootstrap-server "$bootstrap" --election-type preferred --topic "$topic" --partition 0
  await 60 "Partition: 0\s+Leader: 2\s" tool kafka-topics --bootstrap-server "$bootstrap" --describe --topic "$topic"
}

log_dirs_of_all() {
  capture out tool kafka-log-dirs --bootstrap-server "$bootstrap" --describe --topic-list "$topic"
  expect "\"broker\":2.*\"partition\":\"$topic-0\"" "$scratch/out"
  equal 2 "$(grep -o "\"partition\":\"$topic-0\"" "$scratch/out" | wc -l)" "replicas"
}

quorum() {
  tool kafka-metadata-quorum --bootstrap-server "$bootstrap" "$@"
}

quorum_status() {
  capture out quorum describe --status
  expect "^LeaderId: +[123]$" "$scratch/out"
  expect "^CurrentVoters: +\[.*\"id\": ?1.*\"id\": ?2.*\"id\": ?3" "$scratch/out"
  expect "^CurrentObservers: +\[\]" "$scratch/out"
}

quorum_replication() {
  capture out quorum describe --replication
  equal "1 Leader 2 Follower" "$(awk '/Leader|Follower/ {n[$NF]++} END {print n["Leader"], "Leader", n["Follower"], "Follower"}' "$scratch/out")" "roles"
}

# The directory id of a node, as the quorum knows it.
directory_of() {
  quorum describe --replication | awk -v id="$1" '$1 == id {print $2}'
}

quorum_change() {
  local id=3 directory cluster
  directory=$(directory_of $id)
  quorum remove-controller --controller-id $id --controller-directory-id "$directory"
  await 60 "^$id\s+$directory\s.*Observer" quorum describe --replication
  cluster=$(tool kafka-cluster cluster-id --bootstrap-server "$bootstrap" | sed -n 's/^Cluster ID: //p')
  mkdir -p "$scratch/metadata"
  printf 'version=1\ncluster.id=%s\nnode.id=%s\ndirectory.id=%s\n' "$cluster" $id "$directory" > "$scratch/metadata/meta.properties"
  printf 'process.roles=controller\nnode.id=%s\ncontroller.listener.names=CONTROLLER\nlisteners=CONTROLLER://127.0.0.1:9\nlog.dirs=%s\ncontroller.quorum.bootstrap.servers=127.0.0.1:9\n' \
    $id "$scratch/metadata" > "$scratch/controller.properties"
  quorum --command-config "$scratch/controller.properties" add-controller
  await 60 "^$id\s+$directory\s.*Follower" quorum describe --replication
}

check api-versions api_versions
check create-where-told create_where_told
check too-many-replicas too_many_replicas
check reassign-throttled reassign_throttled
check reassign-faster reassign_faster
check reassign-called-off reassign_called_off
check elect-preferred elect_preferred
check log-dirs-of-all log_dirs_of_all
check quorum-status quorum_status
check quorum-replication quorum_replication
check quorum-change quorum_change
finish
