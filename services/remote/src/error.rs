//! The errors of the remote store.

use std::time::Duration;

use thalweg_protocol::ErrorCode;
use thalweg_replica::orders::OrderError;
use thalweg_service::hooks::Refused;
use thalweg_storage::log::RemoteError;

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// An operator's request that cannot succeed as it is.
    #[error("{0}")]
    Invalid(String),
    /// A later attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
    #[error("the store has not answered: a {operation} has made no progress for {idle:?}")]
    Stalled { operation: &'static str, idle: Duration },
    /// The store refuses the credentials, or they lack a right. An operator can mend that while the node runs.
    #[error("{0}")]
    Denied(String),
    /// A partition's leader or segments have changed, which needs no report.
    #[error("a partition is changing its leader or its segments")]
    Moved,
    #[error("the store has no object {0}")]
    Missing(String),
    #[error("the object {path} cannot be used: {problem}")]
    Unreadable { path: String, problem: String },
}

/// Why a cut's file is of no use. A reader may pass over it, and take an earlier one.
pub(crate) struct Lost(pub(crate) Error);

impl Error {
    /// Whether the error is about the object, and not about the way to it.
    pub(crate) const fn is_fault(&self) -> bool {
        matches!(self, Self::Missing(_) | Self::Unreadable { .. })
    }

    /// Whether a later attempt may succeed.
    pub const fn is_passing(&self) -> bool {
        match self {
            Self::Invalid(_) | Self::Missing(_) | Self::Unreadable { .. } => false,
            Self::Unavailable(_) | Self::Stalled { .. } | Self::Denied(_) | Self::Moved => true,
        }
    }

    /// The code for an operator's client.
    pub const fn code(&self) -> ErrorCode {
        if self.is_passing() { ErrorCode::BrokerNotAvailable } else { ErrorCode::InvalidRequest }
    }

    pub(crate) fn unreadable<P: ToString, E: ToString>(path: &P) -> impl Fn(E) -> Self + use<'_, P, E> {
        move |problem| Self::Unreadable { path: path.to_string(), problem: problem.to_string() }
    }

    pub(crate) fn stopping() -> Self {
        Self::Unavailable("this node is shutting down".to_owned())
    }

    pub(crate) fn unexpected_reply() -> Self {
        Self::Unavailable("the reply does not fit the request".to_owned())
    }
}

impl From<thalweg_service::cluster::Error> for Error {
    fn from(error: thalweg_service::cluster::Error) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl From<Error> for RemoteError {
    fn from(error: Error) -> Self {
        match error {
            Error::Missing(_) | Error::Unreadable { .. } => Self::Unreadable(error.to_string()),
            Error::Invalid(_) | Error::Unavailable(_) | Error::Stalled { .. } | Error::Denied(_) | Error::Moved => {
                Self::Unavailable(error.to_string())
            }
        }
    }
}

impl From<OrderError> for Error {
    fn from(error: OrderError) -> Self {
        match error {
            OrderError::Unavailable(why) => Self::Unavailable(why),
            OrderError::Moved => Self::Moved,
            OrderError::Stopped(stop) => Self::Unavailable(stop.to_string()),
        }
    }
}

impl From<Error> for Refused {
    fn from(error: Error) -> Self {
        Self { code: error.code(), message: error.to_string() }
    }
}
