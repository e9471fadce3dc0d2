//! The client's errors.

use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;

use thalweg_protocol::messages::ApiKey;
use thalweg_protocol::records::RecordError;
use thalweg_protocol::scram::ScramError;
use thalweg_protocol::{ErrorCode, KafkaOffset};

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// `peer` is always a broker's `host:port`.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot read {file}: {error}")]
    UnreadableFile { file: String, error: Arc<io::Error> },
    #[error("{origin}: {problem}")]
    InvalidProperty { origin: String, problem: String, hint: Option<&'static str> },
    #[error("the bootstrap address is empty")]
    NoBootstrap,
    #[error("cannot connect to {peer}: {}", io_reason(error))]
    Connect { peer: String, error: Arc<io::Error> },
    #[error("no TLS with {peer}: {error}")]
    Tls { peer: String, error: Arc<io::Error> },
    #[error("`{user}` cannot log in: {error}")]
    Scram { user: String, error: ScramError },
    #[error("`{user}` cannot log in: {error}")]
    Kerberos { user: String, error: Box<thalweg_kerberos::Error> },
    #[error("`{user}` gets no token from its provider: {problem}")]
    Provider { user: String, problem: String, is_retriable: bool },
    #[error("the connection to {peer}: no answer came to {request}: {}", io_reason(error))]
    NoResponse { peer: String, request: String, error: Arc<io::Error> },
    #[error("{peer} does not serve {request} in versions {ours:?}{}", only_in(theirs.as_ref()))]
    Unsupported { peer: String, request: String, ours: RangeInclusive<i16>, theirs: Option<RangeInclusive<i16>> },
    #[error("cannot encode {request} in version {version}: {problem}")]
    Encode { request: String, version: i16, problem: String },
    #[error("the response to {request} cannot be read: {problem}")]
    Decode { request: String, problem: String },
    /// A response has an error code.
    #[error("{context}: the broker answered {}{}", error_name(*code).unwrap_or_default(), suffix(": ", message.as_deref()))]
    Refused { context: String, code: i16, message: Option<String> },
    #[error("no broker has the id {id}")]
    UnknownBroker { id: i32, known: Vec<i32> },
    #[error("the cluster has no controller now")]
    NoController,
    #[error("the topic has no partition {partition}")]
    UnknownPartition { partition: i32 },
    #[error("a record of {size_bytes} bytes exceeds the limit of {limit_bytes}")]
    RecordTooLarge { size_bytes: usize, limit_bytes: usize },
    #[error("cannot build a batch: {0}")]
    BuildBatch(RecordError),
    /// The batch may or may not be in the log.
    #[error("no acknowledgement in time{}", suffix("; the last error: ", last_error.as_deref()))]
    DeliveryTimeout { last_error: Option<String> },
    #[error("too many batches for partition {partition} have failed: the producer has no epoch left")]
    EpochsExhausted { partition: i32 },
    #[error("the offset in partition {partition} of topic `{topic}` is out of range or was never committed")]
    NoOffset { topic: String, partition: i32 },
    #[error("topic `{topic}` was deleted")]
    TopicDeleted { topic: String },
    #[error("the producer was closed before the record was acknowledged")]
    ProducerClosed,
    #[error("the broker's log of partition {partition} is damaged")]
    CorruptLog { partition: i32 },
    #[error("the batch at offset {offset}: {error}")]
    CorruptBatch { offset: KafkaOffset, error: RecordError },
}

impl Error {
    /// The broker's error code, if there is one.
    pub const fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused { code, .. } => ErrorCode::from_code(*code),
            _ => None,
        }
    }

    /// Whether the same operation can succeed later, or on another broker.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Connect { .. } | Self::NoResponse { .. } | Self::UnknownBroker { .. } | Self::NoController => true,
            // rustls reports a rejected certificate as invalid data. Other kinds come from the socket.
            Self::Tls { error, .. } => error.kind() != io::ErrorKind::InvalidData,
            Self::Kerberos { error, .. } => error.is_retriable(),
            Self::Provider { is_retriable, .. } => *is_retriable,
            _ => self.code().is_some_and(ErrorCode::is_retriable),
        }
    }

    /// Whether the broker has closed the connection instead of responding.
    pub(crate) fn is_disconnect(&self) -> bool {
        use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};

        let Self::NoResponse { error, .. } = self else { return false };
        matches!(error.kind(), UnexpectedEof | ConnectionReset | BrokenPipe)
    }

    pub(crate) fn refused(context: impl Into<String>, code: ErrorCode) -> Self {
        Self::Refused { context: context.into(), code: code.code(), message: None }
    }

    pub(crate) fn no_response(peer: &str, api_key: i16, error: io::Error) -> Self {
        Self::NoResponse { peer: peer.to_owned(), request: api_name(api_key), error: error.into() }
    }

    pub(crate) fn decode(api_key: i16, problem: impl ToString) -> Self {
        Self::Decode { request: api_name(api_key), problem: problem.to_string() }
    }
}

/// Turns a response's error code into [`Error::Refused`].
pub fn check(context: &str, code: i16) -> Result<()> {
    check_with_message(context, code, None)
}

/// Like [`check`], with the response's error message.
pub fn check_with_message(context: &str, code: i16, message: Option<&str>) -> Result<()> {
    if code == ErrorCode::None.code() {
        return Ok(());
    }
    Err(Error::Refused { context: context.to_owned(), code, message: message.map(str::to_owned) })
}

/// Turns a retriable error into `None`.
pub(crate) fn unless_retriable<T>(outcome: Result<T>) -> Result<Option<T>> {
    match outcome {
        Err(error) if error.is_retriable() => Ok(None),
        outcome => outcome.map(Some),
    }
}

/// Kafka's name for an error code; `None` for success.
pub fn error_name(code: i16) -> Option<String> {
    match ErrorCode::from_code(code) {
        Some(error) if !error.is_error() => None,
        Some(error) => Some(error.name().to_owned()),
        None => Some(format!("error {code}")),
    }
}

/// A socket's error in a few words, without the error number.
pub fn io_reason(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => "connection refused".to_owned(),
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => "timed out".to_owned(),
        io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => "it closed the connection".to_owned(),
        _ => error.to_string(),
    }
}

pub(crate) fn api_name(api_key: i16) -> String {
    ApiKey::try_from(api_key).map_or_else(|_| "a Thalweg admin request".to_owned(), |api| format!("{api:?}"))
}

fn only_in(versions: Option<&RangeInclusive<i16>>) -> String {
    versions.map(|versions| format!(", only in {versions:?}")).unwrap_or_default()
}

fn suffix(separator: &str, text: Option<&str>) -> String {
    text.map(|text| format!("{separator}{text}")).unwrap_or_default()
}
