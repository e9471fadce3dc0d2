//! The library's errors.

use thalweg_protocol::ErrorCode;

use crate::groups::reset::Change;

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Client(#[from] thalweg_client::Error),
    /// A refusal of Thalweg's admin API.
    #[error("{message} ({})", code.name())]
    Refused { code: ErrorCode, message: String },
    #[error("the broker does not support this request")]
    Unsupported,
    #[error("the coordinator's response omits group `{group}`")]
    GroupOmitted { group: String },
    #[error(
        "cannot describe group `{group}`: the assignments name more than {names_max} topics, so describe fewer groups"
    )]
    TooManyAssigned { group: String, names_max: usize },
    /// `known` has the topics that the user may see.
    #[error("there is no topic `{topic}`")]
    UnknownTopic { topic: String, known: Vec<String> },
    #[error("topic `{topic}` has no partition {partition}")]
    UnknownPartition { topic: String, partition: i32, count: usize },
    #[error("no node has the id {node}")]
    UnknownNode { node: i32, known: Vec<i32> },
    #[error("node {node} has records in its quarantine, which may be the last copies and would leave with it")]
    QuarantineNotEmpty { node: i32 },
    #[error(
        "node {node} has records that a recovery has given up, which may be the last copies and would leave with it"
    )]
    QuarantinePending { node: i32 },

    #[error("group `{group}` is in use: its state is {state}")]
    GroupInUse { group: String, state: String },
    /// A member joined between the plan and its commit.
    #[error("group `{group}` has members again: {}", code.name())]
    GroupRejoined { group: String, code: ErrorCode },
    /// The coordinator has taken the offsets in `done`, and refused others.
    #[error("{error}; the group's offsets in {} are reset", count(done.len(), "other partition"))]
    PartlyReset { done: Vec<Change>, error: thalweg_client::Error },
    #[error(
        "the members of group `{group}` have committed no valid offset in {}, so they could skip its records when they join again",
        partitions.join(", ")
    )]
    Uncommitted { group: String, partitions: Vec<String> },
    #[error("group `{group}` has no dead-letter queue")]
    NoQueue { group: String },
    #[error("topic `{topic}` is a mirror, so send the letters at the site that writes to it")]
    RetryAtMirror { topic: String },
    #[error("the letters that are sent from partition {partition} would be too scattered to be remembered")]
    TooScattered { partition: i32 },
    #[error("partition {partition} of topic `{topic}` has no batch at offset {offset}")]
    NoBatch { topic: String, partition: i32, offset: i64 },
    #[error("group `{group}` has committed no offsets")]
    NoOffsets { group: String },
    #[error("partition {partition} of topic `{topic}` does not exist or has no leader")]
    NoLeader { topic: String, partition: i32 },
    #[error("cannot look up an offset in topic `{topic}`: {error}")]
    Lookup { topic: String, error: thalweg_client::Error },
    #[error("cannot shift partition {partition} of topic `{topic}`: the group has committed no offset there")]
    NothingToShift { topic: String, partition: i32 },
    #[error("the file has no offset for partition {partition} of topic `{topic}`")]
    NotListed { topic: String, partition: i32 },

    #[error("the transaction of `{id}` ended before the abort, and may have committed; its producer is fenced")]
    TransactionEnded { id: String },

    #[error("partition {partition} ends at {end}")]
    BeyondEnd { partition: i32, end: i64 },
    #[error("topic `{topic}` cannot be trimmed: it is a mirror, or its cleanup.policy lacks `delete`")]
    Untrimmable { topic: String },
    #[error("topic `{topic}` was deleted and created again meanwhile")]
    TopicReplaced { topic: String },
    #[error("the cluster has an ACL of an unknown kind")]
    UnknownRule,
    #[error("the controller has no leader")]
    NoQuorum,
    #[error(transparent)]
    VotersUnchanged(thalweg_client::Error),

    /// The reason that a partition has no place.
    #[error("{topic}-{partition}: {error}")]
    Placement { topic: String, partition: i32, error: Box<Self> },
    #[error("it needs {}, and only {} can hold one", count(*wanted, "replica"), count(*usable, "node"))]
    TooFewNodes { wanted: usize, usable: usize },
    #[error("the list of replicas is empty or repeats a node")]
    InvalidReplicas,
    /// The cluster refused one move. Others of the same request may have begun.
    #[error(transparent)]
    MoveRefused(thalweg_client::Error),
}

fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
