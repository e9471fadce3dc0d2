//! Errors for the visitor: what failed, and what to do.

use hyper::StatusCode;
use thalweg_decoder::Failure;
use thalweg_model::metadata::Rejection;
use thalweg_protocol::ErrorCode;
use thalweg_service::schemas::Refusal;
use thalweg_text::files::Flaw;
use thalweg_text::near::suggestion;

pub(crate) type Result<T, E = Problem> = std::result::Result<T, E>;

/// In the message and the hint, backticks enclose code.
#[derive(Clone, Debug)]
pub(crate) struct Problem {
    pub(crate) status: StatusCode,
    pub(crate) message: String,
    pub(crate) hint: Option<String>,
    pub(crate) code: Option<ErrorCode>,
}

pub(crate) const ASK_FOR_RIGHTS: &str = "An administrator can grant rights under Access, or with `thalweg acl grant`.";
const SEE_HEALTH: &str = "Try again in a moment. The overview shows failed nodes.";

impl Problem {
    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self { status, message: message.into(), hint: None, code: None }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    pub(crate) fn missing(message: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, message)
    }

    pub(crate) fn forbidden(message: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, message)
    }

    pub(crate) fn denied(message: impl Into<String>) -> Self {
        Self::forbidden(message).hint(ASK_FOR_RIGHTS)
    }

    pub(crate) fn busy(message: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }

    /// The same words whether it is missing or hidden. `known` are the names that the visitor may see.
    pub(crate) fn unknown<'a>(kind: &str, name: &str, known: impl IntoIterator<Item = &'a str>) -> Self {
        // Comparing a long name with every other would take seconds.
        let hint = (name.len() <= 64).then(|| suggestion(name, known.into_iter().take(2000))).flatten();
        Self { hint, ..Self::missing(format!("There is no {kind} `{name}` that you may see.")) }
    }

    #[must_use]
    pub(crate) fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    /// Puts the operation or the place before the message.
    #[must_use]
    pub(crate) fn context(self, context: impl std::fmt::Display) -> Self {
        Self { message: format!("{context}: {}", self.message), ..self }
    }

    fn refused(code: Option<ErrorCode>, message: String) -> Self {
        use ErrorCode::*;
        let problem = match code {
            Some(
                TopicAuthorizationFailed
                | GroupAuthorizationFailed
                | ClusterAuthorizationFailed
                | TransactionalIdAuthorizationFailed,
            ) => Self::denied(message),
            Some(UnknownTopicOrPartition | GroupIdNotFound | TransactionalIdNotFound | ResourceNotFound) => {
                Self::missing(message)
            }
            Some(NonEmptyGroup) => Self::invalid(message)
                .hint("Stop the group's members first. A reset can also fence those of a consumer group."),
            Some(SecurityDisabled) => Self::invalid(message).hint(
                "Set `authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer` and `super.users` \
                 on all nodes.",
            ),
            Some(code) if !code.is_retriable() => Self::invalid(message),
            _ => Self::busy(message).hint(SEE_HEALTH),
        };
        Self { code, ..problem }
    }
}

impl From<thalweg_client::Error> for Problem {
    fn from(error: thalweg_client::Error) -> Self {
        match &error {
            thalweg_client::Error::Refused { context, message: Some(message), .. } if !message.is_empty() => {
                Self::refused(error.code(), format!("{context}: {message}"))
            }
            thalweg_client::Error::UnknownPartition { .. } | thalweg_client::Error::RecordTooLarge { .. } => {
                Self::invalid(error.to_string())
            }
            _ => Self::refused(error.code(), error.to_string()),
        }
    }
}

impl From<thalweg_admin::Error> for Problem {
    fn from(error: thalweg_admin::Error) -> Self {
        use thalweg_admin::Error::*;
        let message = error.to_string();
        match error {
            Client(error) | MoveRefused(error) | VotersUnchanged(error) => error.into(),
            Refused { code, message } => Self::refused(Some(code), message),
            UnknownTopic { topic, known } => Self::unknown("topic", &topic, known.iter().map(String::as_str)),
            GroupInUse { .. } | GroupRejoined { .. } => Self::refused(Some(ErrorCode::NonEmptyGroup), message),
            NoOffsets { .. } => Self::invalid(message).hint("Name a topic to give it offsets there."),
            NoLeader { .. } | Lookup { .. } | NoQuorum | GroupOmitted { .. } => Self::refused(None, message),
            _ => Self::invalid(message),
        }
    }
}

impl From<Rejection> for Problem {
    fn from(rejection: Rejection) -> Self {
        Self::refused(Some(ErrorCode::PolicyViolation), rejection.to_string())
    }
}

impl From<Refusal> for Problem {
    fn from(Refusal { status, message }: Refusal) -> Self {
        match StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR) {
            StatusCode::FORBIDDEN => Self::denied(message),
            status => Self::new(status, message),
        }
    }
}

impl From<Flaw> for Problem {
    fn from(flaw: Flaw) -> Self {
        Self { hint: flaw.hint, ..Self::invalid(flaw.problem) }
    }
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Self {
        let message = format!("The input was not processed: {failure}.");
        if failure.is_passing() { Self::busy(message) } else { Self::invalid(message) }
    }
}
