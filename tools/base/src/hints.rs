//! The error codes and hints for the errors of `thalweg_admin`.

use thalweg_admin::Error;
use thalweg_protocol::ErrorCode;

use crate::failure::Failure;
use crate::near::suggestion;
use crate::output::commas;

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let plain = Self::new(error.to_string());
        let missing = || plain.clone().with_code(ErrorCode::UnknownTopicOrPartition);
        match error {
            Error::Client(error) => error.into(),
            Error::Refused { code, .. } => plain.with_code(code),
            Error::Unsupported => plain.hint("this command needs a Thalweg broker at least as recent as `thalweg`"),
            Error::PartlyReset { error, .. } => error.into(),
            Error::RetryAtMirror { .. } => plain.hint("`thalweg link status` names that site"),
            Error::Uncommitted { group, partitions } => plain.hint(format!(
                "give them a position first: thalweg group reset-offsets {group} --running --to-earliest --topic {}",
                partitions.join(" --topic ")
            )),
            Error::NoQueue { group } => plain.hint(format!(
                "name an earlier one with --queue, or set one: thalweg config set group {group} errors.deadletterqueue.topic.name=TOPIC"
            )),
            Error::TooScattered { .. } => plain.hint("choose a whole range of letters, or trim the queue before those that are dealt with"),
            Error::NoBatch { topic, .. } => plain
                .with_code(ErrorCode::OffsetOutOfRange)
                .hint(format!("`thalweg topic describe {topic}` shows where each partition starts and ends")),
            Error::GroupOmitted { .. } | Error::TooManyAssigned { .. } | Error::NotListed { .. } => plain,
            Error::UnknownTopic { topic, known } => missing().hint(match suggestion(&topic, known.iter().map(String::as_str)) {
                Some(guess) => format!("{guess} Create it with: thalweg topic create {topic}"),
                None => format!("`thalweg topic list` shows all topics; create it with: thalweg topic create {topic}"),
            }),
            Error::UnknownPartition { count, .. } => missing().hint(format!("its partitions are 0 to {}", count.saturating_sub(1))),
            Error::UnknownNode { known, .. } => plain.hint(format!("the cluster has {}", commas(&known))),
            Error::QuarantineNotEmpty { node } => plain
                .with_code(ErrorCode::PolicyViolation)
                .hint(format!("save them with `thalweg quarantine read`, and then run: thalweg quarantine empty --node {node}")),
            Error::QuarantinePending { .. } => plain
                .with_code(ErrorCode::PolicyViolation)
                .hint("they enter its quarantine once their partitions have all replicas again; see `thalweg cluster health`"),
            Error::GroupInUse { group, .. } => plain
                .with_code(ErrorCode::NonEmptyGroup)
                .hint(format!("stop its members first: `thalweg group describe {group}` lists them; for a consumer group, `reset-offsets --running` fences them")),
            Error::GroupRejoined { code, .. } => plain.with_code(code).hint("stop the members first; the group's offsets are unchanged"),
            Error::NoOffsets { .. } => plain.hint("`thalweg group list` shows all groups"),
            Error::NoLeader { topic, .. } => missing().hint(format!("`thalweg topic describe {topic}` shows them")),
            Error::Lookup { topic, error } => Self::from(error)
                .context(format_args!("cannot look up an offset in topic `{topic}`"))
                .also("nothing was changed"),
            Error::TransactionEnded { id } => plain.hint(format!("`thalweg txn describe {id}` shows its state")),
            Error::NothingToShift { .. } => plain.hint("use --to-offset, --to-earliest or --to-latest"),
            Error::BeyondEnd { .. } => plain
                .with_code(ErrorCode::OffsetOutOfRange)
                .hint("name single partitions as TOPIC:0,1, or delete all records with --before end"),
            Error::Untrimmable { .. } => plain.with_code(ErrorCode::PolicyViolation),
            Error::TopicReplaced { .. } => missing(),
            Error::UnknownRule => plain.hint("upgrade `thalweg`"),
            Error::NoQuorum => plain.hint("try again in a moment"),
            Error::VotersUnchanged(error) if error.code() == Some(ErrorCode::InvalidRequest) => {
                Self::from(error).hint("a majority of the resulting voters must be up: see `thalweg cluster members`")
            }
            Error::VotersUnchanged(error) => error.into(),
            Error::Placement { topic, partition, error } => Self::from(*error).context(format_args!("{topic}-{partition}")),
            Error::TooFewNodes { usable: 0, .. } => plain.hint("add a node, select other topics with --topic"),
            Error::TooFewNodes { usable, .. } => plain.hint(format!(
                "add a node, select other topics with --topic, or accept fewer copies with --replication-factor {usable}"
            )),
            Error::InvalidReplicas => Self::usage(plain.to_string()).hint("name each node once"),
            Error::MoveRefused(error) => Self::from(error).and_hint("`thalweg reassign status` shows the moves that have begun"),
        }
    }
}
