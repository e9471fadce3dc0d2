# A streams group as Kafka's tools show it, change it and delete it; part of `groups.sh`.

streams_groups() { served kafka-streams-groups --bootstrap-server "$bootstrap" "$@"; }
group=${prefix}streams

(exec java "${java_options[@]}" -cp "$KAFKA_LIBS/../classes:$KAFKA_LIBS/*" thalweg.clients.StreamsMember \
  "$bootstrap" "$group" "$topic" "$scratch/state" > "$scratch/$group.log" 2>&1 < /dev/null) &
started+=($!)
streams_active() {
  until_printed "^$group .* Stable" streams_groups --describe --state --group "$group"
  # All has been committed.
  until_printed "^$group +$topic +0 +0" streams_groups --describe --offsets --group "$group"
  until_printed "^$group +$topic +1 +0" streams_groups --describe --offsets --group "$group"
}
check streams-member-is-there streams_active
same groups-list-streams ours groups --list --streams
same streams-groups-list ours streams_groups --list
same streams-groups-list-state ours streams_groups --list --state
same streams-groups-list-state-filter ours streams_groups --list --state Stable
same streams-groups-describe streams_groups --describe --group "$group"
same streams-groups-offsets-verbose streams_groups --describe --offsets --verbose --group "$group"
same streams-groups-members streams_groups --describe --members --group "$group"
same streams-groups-members-verbose streams_groups --describe --members --verbose --group "$group"
same streams-groups-state streams_groups --describe --state --group "$group"
same streams-groups-state-verbose streams_groups --describe --state --verbose --group "$group"
same streams-groups-describe-unknown streams_groups --describe --group "${prefix}nobody"
same streams-groups-reset-active streams_groups --reset-offsets --group "$group" --input-topic "$topic" --to-earliest --execute
same streams-groups-delete-active streams_groups --delete --group "$group"
same consumer-groups-describe-streams consumer_groups --describe --group "$group"

stop_consumers
check streams-member-is-gone until_printed "^$group .* Empty" streams_groups --describe --state --group "$group"
same streams-groups-describe-empty streams_groups --describe --group "$group"
same streams-groups-members-empty streams_groups --describe --members --group "$group"
same streams-groups-state-empty streams_groups --describe --state --group "$group"
same streams-groups-reset-dry-run streams_groups --reset-offsets --group "$group" --input-topic "$topic" --to-earliest --dry-run
same streams-groups-reset streams_groups --reset-offsets --group "$group" --input-topic "$topic" --to-earliest --execute
same streams-groups-delete-offsets streams_groups --delete-offsets --group "$group" --input-topic "$topic"
same streams-groups-delete streams_groups --delete --group "$group"
same streams-groups-delete-again streams_groups --delete --group "$group"
same streams-groups-list-again ours streams_groups --list
