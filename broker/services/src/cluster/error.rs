//! The errors of links.

use thalweg_protocol::ErrorCode;
use thalweg_protocol::link::Stop;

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
    /// A later attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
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
            Self::Invalid(_) | Self::Stopped(_) => ErrorCode::InvalidRequest,
            Self::Client(_) | Self::Admin(_) | Self::Unavailable(_) | Self::Moved => ErrorCode::BrokerNotAvailable,
        }
    }

    pub(crate) fn unexpected_reply() -> Self {
        Self::Unavailable("the reply does not fit the request".to_owned())
    }
}
