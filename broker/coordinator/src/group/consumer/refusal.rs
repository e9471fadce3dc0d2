//! The error for a rejected group request: Kafka's error code and a message.

use thalweg_protocol::{Quoted, StrBytes};

use crate::group::ErrorCode;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Refusal {
    pub(crate) code: ErrorCode,
    message: String,
}

impl Refusal {
    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    pub(crate) fn invalid(message: &str) -> Self {
        Self::new(ErrorCode::InvalidRequest, message)
    }

    pub(crate) fn fenced(message: &str) -> Self {
        Self::new(ErrorCode::FencedMemberEpoch, message)
    }

    pub(crate) fn unknown_member(member: &str, group: &str) -> Self {
        Self::new(
            ErrorCode::UnknownMemberId,
            format!(
                "Member {member} is not a member of group {group}.",
                member = Quoted(member),
                group = Quoted(group)
            ),
        )
    }

    pub(crate) fn not_found(group: &str) -> Self {
        Self::new(ErrorCode::GroupIdNotFound, format!("Group {group} not found.", group = Quoted(group)))
    }

    pub(crate) fn not_consumer(group: &str) -> Self {
        Self::new(ErrorCode::GroupIdNotFound, format!("Group {group} is not a consumer group.", group = Quoted(group)))
    }

    /// The group's or the node's memory limit is reached.
    pub(crate) fn no_memory(code: ErrorCode) -> Self {
        let whose = if code == ErrorCode::GroupMaxSizeReached { "one group" } else { "groups" };
        Self::new(code, format!("The node's memory limit for {whose} is reached. Raise thalweg.state.memory.bytes."))
    }

    pub(crate) fn message(&self) -> StrBytes {
        StrBytes::from_string(self.message.clone())
    }
}

impl From<ErrorCode> for Refusal {
    fn from(code: ErrorCode) -> Self {
        Self::new(code, code.name())
    }
}
