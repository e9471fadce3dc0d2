//! The refusal of a request, or of one of its items.

use thalweg_cluster::controller::ControllerError;
use thalweg_model::config::alter::AlterError;
use thalweg_model::metadata::Rejection;
use thalweg_model::own_topics::Forbidden;
use thalweg_model::space_rules::Violation;
use thalweg_protocol::{ErrorCode, StrBytes, shorten};

/// Bounds a message that a library has built from a client's text. The broker's own messages use `Quoted`.
const MESSAGE_MAX_BYTES: usize = 1024;
/// The price of a request's element covers a message of this size.
pub(crate) const SHORT_MESSAGE_BYTES: usize = 80;
/// The longer messages of one list. Further ones are shortened.
pub(crate) const LONG_MESSAGES_BYTES: usize = 128 * 1024;

/// The code of a change of settings that another has overtaken.
pub(crate) const SETTINGS_CHANGED: ErrorCode = ErrorCode::InvalidUpdateVersion;

/// A Kafka error code and its message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Refused {
    pub code: ErrorCode,
    pub message: String,
}

impl Refused {
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        let message = message.into();
        let is_long = message.len() > MESSAGE_MAX_BYTES;
        Self { code, message: if is_long { shorten(&message, MESSAGE_MAX_BYTES).into_owned() } else { message } }
    }

    /// Sets the fields `error_code` and `error_message` of a result.
    pub fn write(self, error_code: &mut i16, error_message: &mut Option<StrBytes>) {
        *error_code = self.code.code();
        *error_message = Some(StrBytes::from_string(self.message));
    }
}

impl From<ErrorCode> for Refused {
    /// Uses Kafka's message for an authorization failure, and the code's name otherwise.
    fn from(code: ErrorCode) -> Self {
        let message = match code {
            ErrorCode::TopicAuthorizationFailed => "Topic authorization failed.",
            ErrorCode::GroupAuthorizationFailed => "Group authorization failed.",
            ErrorCode::ClusterAuthorizationFailed => "Cluster authorization failed.",
            ErrorCode::TransactionalIdAuthorizationFailed => "Transactional Id authorization failed.",
            ErrorCode::DelegationTokenAuthorizationFailed => "Delegation Token authorization failed.",
            other => other.name(),
        };
        Self::new(code, message)
    }
}

impl From<Forbidden> for Refused {
    fn from(forbidden: Forbidden) -> Self {
        Self::new(ErrorCode::PolicyViolation, forbidden.to_string())
    }
}

impl From<AlterError> for Refused {
    fn from(error: AlterError) -> Self {
        let code = match &error {
            AlterError::InvalidRequest(_) => ErrorCode::InvalidRequest,
            AlterError::InvalidConfig(_) => ErrorCode::InvalidConfig,
        };
        Self::new(code, error.to_string())
    }
}

impl From<Violation> for Refused {
    fn from(violation: Violation) -> Self {
        Self::new(ErrorCode::PolicyViolation, violation.to_string())
    }
}

impl From<Rejection> for Refused {
    fn from(rejection: Rejection) -> Self {
        ControllerError::from(rejection).into()
    }
}

impl From<ControllerError> for Refused {
    fn from(error: ControllerError) -> Self {
        let code = match &error {
            ControllerError::Rejected(Rejection::HasReplicas(_) | Rejection::Link(_) | Rejection::Remote(_)) => {
                ErrorCode::InvalidRequest
            }
            ControllerError::Rejected(Rejection::NotRegistered(_)) => ErrorCode::BrokerIdNotRegistered,
            ControllerError::Rejected(Rejection::TooFewNodes { .. }) => ErrorCode::InvalidReplicationFactor,
            ControllerError::Rejected(Rejection::TopicExists(_)) => ErrorCode::TopicAlreadyExists,
            ControllerError::Rejected(Rejection::UnknownTopic) => ErrorCode::UnknownTopicOrPartition,
            ControllerError::Rejected(Rejection::PartitionsChanged(_)) => ErrorCode::InvalidPartitions,
            ControllerError::Rejected(Rejection::NoReassignment) => ErrorCode::NoReassignmentInProgress,
            ControllerError::Rejected(Rejection::UnknownBroker(_)) => ErrorCode::InvalidReplicaAssignment,
            ControllerError::Rejected(Rejection::SettingsChanged) => SETTINGS_CHANGED,
            ControllerError::Rejected(Rejection::Policy(_)) => ErrorCode::PolicyViolation,
            ControllerError::NotController => ErrorCode::NotController,
            ControllerError::Exceeded(_) => ErrorCode::PolicyViolation,
            ControllerError::Unheard | ControllerError::Interrupted { .. } => ErrorCode::RequestTimedOut,
            ControllerError::TimedOut(_) | ControllerError::Lagging(_) => ErrorCode::RequestTimedOut,
            ControllerError::Unwritable(_) => ErrorCode::KafkaStorageError,
            ControllerError::Stopping(_) => ErrorCode::BrokerNotAvailable,
        };
        Self::new(code, error.to_string())
    }
}
