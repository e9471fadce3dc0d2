#!/bin/bash
# What Apache Kafka's tools of access rules, quotas, credentials and wrong settings print, line for line: security.sh BOOTSTRAP PREFIX. The broker has an
# authorizer, and `User:ANONYMOUS` among its super users. KAFKA_LIBS: the folder with Kafka's jars.
set -u
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/kafka.sh"
bootstrap=$1
prefix=$2
. "$(dirname "$0")/frozen.sh"

# Only what is said of this run's names, among those of others that share the broker.
ours() {
  local status
  "$@" > "$scratch/all" && status=0 || status=$?
  grep -E "$prefix" "$scratch/all"
  return "$status"
}

acls() { served kafka-acls --bootstrap-server "$bootstrap" "$@"; }
alice="User:${prefix}alice"
bob="User:${prefix}bob"
same acls-add acls --add --allow-principal "$alice" --operation Read --operation Describe --topic "${prefix}orders" --group "${prefix}readers"
same acls-add-again acls --add --allow-principal "$alice" --operation Read --topic "${prefix}orders"
same acls-add-deny acls --add --deny-principal "$bob" --deny-host 10.0.0.1 --topic "${prefix}orders"
same acls-add-prefixed acls --add --allow-principal "$bob" --allow-host ::1 --operation All --topic "${prefix}ord" --resource-pattern-type prefixed
same acls-add-producer acls --add --allow-principal "$alice" --producer --topic "${prefix}made" --transactional-id "${prefix}books"
same acls-add-consumer acls --add --allow-principal "$alice" --consumer --topic "${prefix}made" --group "${prefix}readers"
same acls-add-user acls --add --allow-principal "$alice" --operation CreateTokens --user-principal "$bob"
same acls-add-token acls --add --allow-principal "$alice" --operation Describe --delegation-token "${prefix}token"
same acls-add-two-phase-commit acls --add --allow-principal "$alice" --operation TwoPhaseCommit --transactional-id "${prefix}books"
same acls-list ours acls --list
same acls-list-topic acls --list --topic "${prefix}orders"
same acls-list-match acls --list --topic "${prefix}orders" --resource-pattern-type match
same acls-list-any acls --list --topic "${prefix}ord" --resource-pattern-type any
same acls-list-prefixed acls --list --topic "${prefix}ord" --resource-pattern-type prefixed
same acls-list-principal acls --list --principal "$bob" --topic "${prefix}orders" --resource-pattern-type match
same acls-list-nothing acls --list --topic "${prefix}nowhere"
same acls-remove-operation acls --remove --force --allow-principal "$alice" --operation Describe --topic "${prefix}orders"
same acls-remove-host acls --remove --force --deny-principal "$bob" --deny-host 10.0.0.2 --topic "${prefix}orders"
same acls-list-left acls --list --topic "${prefix}orders"
same acls-remove-all acls --remove --force --topic "${prefix}orders"
same acls-remove-match acls --remove --force --topic "${prefix}orders" --resource-pattern-type match
same acls-list-after ours acls --list

# in_order COMMAND...: settings come out of a hash table.
in_order() {
  "$@" | awk '
    { at = index($0, " are "); if (!at) { print; next } }
    { count = split(substr($0, at + 5), values, ", ")
      for (i = 2; i <= count; i++)
        for (j = i; j > 1 && values[j] < values[j - 1]; j--) { kept = values[j]; values[j] = values[j - 1]; values[j - 1] = kept }
      printf "%s%s", substr($0, 1, at + 4), values[1]
      for (i = 2; i <= count; i++) printf ", %s", values[i]
      print "" }'
  return "${PIPESTATUS[0]}"
}
configs() { in_order served kafka-configs --bootstrap-server "$bootstrap" "$@"; }
# quotas_of ENTITY...: everything that is done with the quotas of one entity.
quotas_of() {
  configs --alter "$@" --add-config "producer_byte_rate=1048576,request_percentage=12.5"
  configs --describe "$@"
  configs --alter "$@" --add-config "consumer_byte_rate=2e6,controller_mutation_rate=0.5" --delete-config producer_byte_rate
  configs --describe "$@"
  configs --alter "$@" --delete-config consumer_byte_rate,controller_mutation_rate,request_percentage
  configs --describe "$@"
}
user=(--entity-type users --entity-name "${prefix}alice")
client=(--entity-type clients --entity-name "${prefix}reader")
same quotas-of-user quotas_of "${user[@]}"
same quotas-of-client quotas_of "${client[@]}"
same quotas-of-both quotas_of "${user[@]}" "${client[@]}"
same quotas-of-user-default quotas_of --entity-type users --entity-default
same quotas-of-client-default quotas_of --entity-type clients --entity-default
same quotas-of-both-defaults quotas_of --entity-type users --entity-default --entity-type clients --entity-default
same quotas-of-users-default-client quotas_of "${user[@]}" --entity-type clients --entity-default
same quotas-by-short-names quotas_of --user "${prefix}alice" --client "${prefix}reader"
same quotas-by-short-defaults quotas_of --user-defaults --client-defaults
same quotas-delete-nothing configs --alter "${user[@]}" --delete-config producer_byte_rate
same quotas-unknown-key configs --alter "${user[@]}" --add-config no_such_rate=1
same quotas-negative configs --alter "${user[@]}" --add-config producer_byte_rate=-1
same quotas-no-number configs --alter "${user[@]}" --add-config producer_byte_rate=much
same quotas-fraction configs --alter "${user[@]}" --add-config producer_byte_rate=1.5

ip=(--entity-type ips --entity-name 10.1.2.3)
same quotas-add-ip configs --alter "${ip[@]}" --add-config connection_creation_rate=5
same quotas-describe-ip configs --describe "${ip[@]}"
same quotas-add-ip-default configs --alter --entity-type ips --entity-default --add-config connection_creation_rate=1000
same quotas-describe-ip-default configs --describe --ip-defaults
same quotas-describe-ips configs --describe --entity-type ips
same quotas-ip-unknown-key configs --alter "${ip[@]}" --add-config producer_byte_rate=5
same quotas-ip-wrong configs --alter --entity-type ips --entity-name "no address" --add-config connection_creation_rate=5
same quotas-delete-ip configs --alter "${ip[@]}" --delete-config connection_creation_rate
same quotas-delete-ip-default configs --alter --ip-defaults --delete-config connection_creation_rate
same quotas-describe-ips-deleted configs --describe --entity-type ips

same scram-add configs --alter "${user[@]}" --add-config 'SCRAM-SHA-256=[iterations=8192,password=secret]'
same scram-add-other configs --alter "${user[@]}" --add-config 'SCRAM-SHA-512=[password=secret]'
same scram-add-both configs --alter "${user[@]}" --add-config 'SCRAM-SHA-256=[password=secret],SCRAM-SHA-512=[password=secret]'
same scram-describe configs --describe "${user[@]}"
same scram-and-quota configs --alter "${user[@]}" --add-config 'producer_byte_rate=1024,SCRAM-SHA-256=[password=secret]'
same scram-few-iterations configs --alter "${user[@]}" --add-config 'SCRAM-SHA-256=[iterations=100,password=secret]'
same scram-default configs --alter --entity-type users --entity-default --add-config 'SCRAM-SHA-256=[password=secret]'
same scram-delete configs --alter "${user[@]}" --delete-config SCRAM-SHA-256
same scram-delete-again configs --alter "${user[@]}" --delete-config SCRAM-SHA-256
same scram-describe-left configs --describe "${user[@]}"
same scram-delete-other configs --alter "${user[@]}" --delete-config SCRAM-SHA-512
same scram-describe-deleted configs --describe "${user[@]}"

# refused ENTITY-TYPE NAME SETTING...: one after the other, as each error ends the tool.
refused() {
  local type=$1 name=$2 setting
  shift 2
  for setting in "$@"; do configs --alter --entity-type "$type" --entity-name "$name" --add-config "$setting"; done
}
a_topic() { tool kafka-topics --bootstrap-server "$bootstrap" --create --topic "${prefix}set" --partitions 1 --replication-factor 1; }
check a-topic a_topic
same settings-of-consumer-group refused groups "${prefix}group" consumer.session.timeout.ms={1,60001,soon} consumer.heartbeat.interval.ms=4999 \
  consumer.assignment.interval.ms=-1 no.such.setting=1
same settings-of-share-group refused groups "${prefix}group" share.record.lock.duration.ms=60001 share.delivery.count.limit=11 \
  share.partition.max.record.locks=99 share.auto.offset.reset=soon share.isolation.level=none errors.deadletterqueue.topic.name=__letters
same settings-of-streams-group refused groups "${prefix}group" streams.num.standby.replicas=3 streams.num.warmup.replicas=21 \
  streams.task.offset.interval.ms=14999 streams.assignor.name=best "streams.rack.aware.assignment.tags=[a,a]" "streams.rack.aware.assignment.tags=[a,,b]"
same settings-of-topic refused topics "${prefix}set" "cleanup.policy=[delete,shred]" "cleanup.policy=[delete,,compact]" min.cleanable.dirty.ratio={1.5,20000000} \
  leader.replication.throttled.replicas=all segment.bytes=5 no.such.setting=1
same settings-of-brokers refused brokers 1 "log.cleanup.policy=[delete,delete]" "log.cleanup.policy=[delete,shred]" log.segment.bytes=5 num.partitions=2
same settings-of-client-metrics refused client-metrics "${prefix}metrics" interval.ms=99 "metrics=[a,,b]" match=client_id no.such.setting=1
finish
