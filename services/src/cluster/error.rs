//! The errors of a service's work on a cluster.

use thalweg_messages::link::Stop;
use thalweg_model::selection::InvalidSelection;
use thalweg_protocol::ErrorCode;
use thalweg_replica::orders::OrderError;

use crate::hooks::Refused;

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Client(#[from] thalweg_client::Error),
    #[error(transparent)]
    Admin(#[from] thalweg_admin::Error),
    /// An operator's request that cannot succeed as it is.
    #[error("{0}")]
    Invalid(String),
    /// A group has refused offsets because of its members.
    #[error("it has members")]
    HasMembers,
    /// A later attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// A link cannot contact its source, and so knows nothing of it.
    #[error(
        "no node has the login's key, unless nodes are down; start those, or run `thalweg link alter {link} --from-config FILE`"
    )]
    NoLoginKey { link: String },
    /// The partition's leader or stage has changed, which needs no report.
    #[error("the partition is changing its leader or its stage")]
    Moved,
    #[error(transparent)]
    Stopped(#[from] Stop),
}

impl Error {
    /// The code for an operator's client.
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::Invalid(_) | Self::HasMembers | Self::Stopped(_) => ErrorCode::InvalidRequest,
            Self::Client(_) | Self::Admin(_) | Self::Unavailable(_) | Self::NoLoginKey { .. } | Self::Moved => {
                ErrorCode::BrokerNotAvailable
            }
        }
    }

    pub fn stopping() -> Self {
        Self::Unavailable("this node is shutting down".to_owned())
    }

    pub fn unexpected_reply() -> Self {
        Self::Unavailable("the reply does not fit the request".to_owned())
    }
}

impl From<OrderError> for Error {
    fn from(error: OrderError) -> Self {
        match error {
            OrderError::Unavailable(why) => Self::Unavailable(why),
            OrderError::Moved => Self::Moved,
            OrderError::Stopped(stop) => Self::Stopped(stop),
        }
    }
}

impl From<InvalidSelection> for Error {
    fn from(error: InvalidSelection) -> Self {
        Self::Invalid(error.to_string())
    }
}

impl From<Error> for Refused {
    fn from(error: Error) -> Self {
        Self { code: error.code(), message: error.to_string() }
    }
}
