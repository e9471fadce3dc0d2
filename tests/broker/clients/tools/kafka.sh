# Shared by the suites of Kafka's command line tools. KAFKA_LIBS: the folder with Kafka's jars.

# class_of NAME: the class behind the script of that name.
class_of() {
  case $1 in
    kafka-acls) echo org.apache.kafka.tools.AclCommand ;;
    kafka-broker-api-versions) echo org.apache.kafka.tools.BrokerApiVersionsCommand ;;
    kafka-client-metrics) echo org.apache.kafka.tools.ClientMetricsCommand ;;
    kafka-cluster) echo org.apache.kafka.tools.ClusterTool ;;
    kafka-configs) echo org.apache.kafka.tools.ConfigCommand ;;
    kafka-console-consumer) echo org.apache.kafka.tools.consumer.ConsoleConsumer ;;
    kafka-console-producer) echo org.apache.kafka.tools.ConsoleProducer ;;
    kafka-consumer-groups) echo org.apache.kafka.tools.consumer.group.ConsumerGroupCommand ;;
    kafka-consumer-perf-test) echo org.apache.kafka.tools.ConsumerPerformance ;;
    kafka-delete-records) echo org.apache.kafka.tools.DeleteRecordsCommand ;;
    kafka-e2e-latency) echo org.apache.kafka.tools.EndToEndLatency ;;
    kafka-features) echo org.apache.kafka.tools.FeatureCommand ;;
    kafka-get-offsets) echo org.apache.kafka.tools.GetOffsetShell ;;
    kafka-groups) echo org.apache.kafka.tools.GroupsCommand ;;
    kafka-leader-election) echo org.apache.kafka.tools.LeaderElectionCommand ;;
    kafka-log-dirs) echo org.apache.kafka.tools.LogDirsCommand ;;
    kafka-metadata-quorum) echo org.apache.kafka.tools.MetadataQuorumCommand ;;
    kafka-producer-perf-test) echo org.apache.kafka.tools.ProducerPerformance ;;
    kafka-share-groups) echo org.apache.kafka.tools.consumer.group.ShareGroupCommand ;;
    kafka-console-share-consumer) echo org.apache.kafka.tools.consumer.ConsoleShareConsumer ;;
    kafka-streams-groups) echo org.apache.kafka.tools.streams.StreamsGroupCommand ;;
    kafka-reassign-partitions) echo org.apache.kafka.tools.reassign.ReassignPartitionsCommand ;;
    kafka-transactions) echo org.apache.kafka.tools.TransactionsCommand ;;
    kafka-topics) echo org.apache.kafka.tools.TopicCommand ;;
    *) echo "no class known for $1" >&2; return 2 ;;
  esac
}

# The quick compiler and the small collector: these are short lives.
java_options=(-Xmx512M -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xlog:cds=off -Xlog:cds+dynamic=off)
# Kafka's codecs load native code and use Unsafe. Java's warnings about that would be part of a tool's output.
java_options+=(--enable-native-access=ALL-UNNAMED --sun-misc-unsafe-memory-access=allow)
java_options+=("-Dlog4j2.configurationFile=file:$KAFKA_LIBS/../classes/log4j2.properties")

# What a first tool loaded, as the virtual machine had it in memory: every later one starts in half the time. The first asks where
# nobody listens, so that a whole client is loaded. Without the archive they are only slower.
archive=$KAFKA_LIBS/../tools.jsa
if [ ! -f "$archive" ]; then
  printf 'default.api.timeout.ms=500\nrequest.timeout.ms=400\n' > "$scratch/impatient.properties"
  timeout 60 java "${java_options[@]}" "-XX:ArchiveClassesAtExit=$archive.$$" -cp "$KAFKA_LIBS/*" "$(class_of kafka-topics)" \
    --bootstrap-server 127.0.0.1:1 --command-config "$scratch/impatient.properties" --list > "$scratch/archive" 2>&1
  mv "$archive.$$" "$archive" || cat "$scratch/archive"
fi
java_options+=("-XX:SharedArchiveFile=$archive")

# A process that runs tools one after the other: to start one for each takes two seconds.
mkfifo "$scratch/commands" "$scratch/answers"
java "${java_options[@]}" -cp "$KAFKA_LIBS/../classes:$KAFKA_LIBS/*" thalweg.clients.Tools \
  < "$scratch/commands" > "$scratch/answers" 2> "$scratch/tools.log" &
tools=$!
exec 7> "$scratch/commands" 8< "$scratch/answers"
trap 'exec 7>&-; kill "$tools" 2> /dev/null; rm -rf "$scratch"' EXIT

# served NAME ARGS...: runs the tool of that name there. What it says of errors comes with the rest.
served() {
  local class line
  class=$(class_of "$1") || return
  shift
  (IFS=$'\t'; printf '%s\n' "$class${1+$'\t'}$*") >&7
  while IFS= read -r -t 60 line <&8; do
    case $line in
      $'\001'*) return "${line#$'\001'}" ;;
      *) printf '%s\n' "$line" ;;
    esac
  done
  echo "the tool does not end"
  return 99
}

# alone NAME ARGS...: runs it in a process of its own, as its shell script would.
alone() {
  local class
  class=$(class_of "$1") || return
  shift
  timeout 120 java "${java_options[@]}" -cp "$KAFKA_LIBS/*" "$class" "$@"
}

# tool NAME ARGS...: in a process of its own at its first call, and always where it reads its input or measures.
tool() {
  case $1 in
    kafka-console-* | *-perf-test | kafka-e2e-latency) alone "$@" ;;
    *)
      if mkdir "$scratch/called-$1" 2> /dev/null; then alone "$@"; else served "$@"; fi
      ;;
  esac
}

# exec_tool NAME ARGS...: the same in the place of this shell, for the background: a signal reaches it.
exec_tool() {
  local class
  class=$(class_of "$1") || return
  shift
  exec java "${java_options[@]}" -cp "$KAFKA_LIBS/*" "$class" "$@"
}

# capture FILE COMMAND...: stdout and stderr into a scratch file and onto the check's own output.
capture() {
  local file=$scratch/$1 status
  shift
  "$@" > "$file" 2>&1 && status=0 || status=$?
  cat "$file"
  return "$status"
}
