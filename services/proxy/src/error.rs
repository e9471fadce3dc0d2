//! The API's errors. The codes are Confluent's, and a code's first three digits are its status.

use std::fmt::Display;
use std::time::Instant;

use serde::{Serialize, Serializer};
use thalweg_client::Error as ClientError;
use thalweg_protocol::{ErrorCode, shorten};
use thalweg_service::http::LoginError;
use thalweg_service::http::body::BodyError;

use crate::limits::{RETRY_PAUSE, RETRYING_TIME_MAX};

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// A message may quote the request.
const MESSAGE_BYTES_MAX: usize = 600;
/// The errors of a request's records that keep their whole messages.
const WHOLE_MESSAGES_MAX: usize = 20;
/// The size of the further ones.
pub(crate) const BRIEF_MESSAGE_BYTES: usize = 120;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Code {
    BadRequest = 400,
    Forbidden = 403,
    NotFound = 404,
    WrongMethod = 405,
    TooSlow = 408,
    TooLarge = 413,
    WrongMediaType = 415,
    Unprocessable = 422,
    TooManyRequests = 429,
    RefusedByKafka = 40002,
    Unauthenticated = 40101,
    Denied = 40301,
    NoPartition = 40402,
    NoTopicOrInstance = 40403,
    WrongFormat = 40601,
    NameTaken = 40902,
    WrongState = 40903,
    NoKeySchema = 42201,
    NoValueSchema = 42202,
    BadSetting = 42204,
    InvalidSchema = 42205,
    InvalidPayload = 42206,
    SchemaRefused = 42207,
    InvalidBatch = 42208,
    Failed = 50002,
    Unavailable = 50301,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Error {
    #[serde(rename = "error_code")]
    pub(crate) code: Code,
    pub(crate) message: String,
}

/// Shortens the errors of one request's records. Each of 50 000 records can get the same long message.
#[derive(Default)]
pub(crate) struct Brevity {
    messages: usize,
}

impl Brevity {
    pub(crate) fn apply(&mut self, error: Error) -> Error {
        Error { message: self.apply_to_text(error.message), ..error }
    }

    pub(crate) fn apply_to_text(&mut self, message: String) -> String {
        self.messages += 1;
        if self.messages <= WHOLE_MESSAGES_MAX {
            return message;
        }
        // JSON would take six bytes for a control character.
        shorten(&message, BRIEF_MESSAGE_BYTES).replace(char::is_control, " ")
    }
}

impl Code {
    pub(crate) fn because(self, why: impl Display) -> Error {
        Error { code: self, message: shorten(&why.to_string(), MESSAGE_BYTES_MAX).into_owned() }
    }

    pub(crate) const fn status(self) -> u16 {
        match self as u16 {
            status @ ..1000 => status,
            code => code / 100,
        }
    }
}

impl Serialize for Code {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u16(*self as u16)
    }
}

impl Error {
    pub(crate) fn no_topic(name: &str) -> Self {
        Code::NoTopicOrInstance.because(format_args!("There is no topic {name}."))
    }

    pub(crate) fn no_partition(topic: &str, partition: impl Display) -> Self {
        Code::NoPartition.because(format_args!("Topic {topic} has no partition {partition}."))
    }

    pub(crate) fn is_passing(&self) -> bool {
        self.code == Code::Unavailable
    }

    pub(crate) fn within(self, place: impl Display) -> Self {
        self.code.because(format_args!("{place}: {}", self.message))
    }
}

impl From<ClientError> for Error {
    fn from(error: ClientError) -> Self {
        use ErrorCode::*;

        let code = match (error.code(), &error) {
            (Some(TopicAuthorizationFailed | GroupAuthorizationFailed | ClusterAuthorizationFailed), _) => Code::Denied,
            (Some(UnknownTopicOrPartition), _) => Code::NoTopicOrInstance,
            (Some(InvalidTopicException), _) => Code::InvalidPayload,
            (Some(GroupIdNotFound), _) => Code::NotFound,
            (Some(MessageTooLarge | RecordListTooLarge), _) => Code::TooLarge,
            (Some(ThrottlingQuotaExceeded), _) => Code::TooManyRequests,
            (Some(RebalanceInProgress | IllegalGeneration | UnknownMemberId), _) => Code::WrongState,
            (Some(BrokerNotAvailable), _) | (_, ClientError::DeliveryTimeout { .. }) => Code::Unavailable,
            _ if error.is_retriable() => Code::Unavailable,
            (Some(UnknownServerError | InvalidProducerEpoch) | Option::None, _) => Code::Failed,
            (Some(_), _) => Code::RefusedByKafka,
        };
        code.because(error)
    }
}

impl From<thalweg_admin::Error> for Error {
    fn from(error: thalweg_admin::Error) -> Self {
        match error {
            thalweg_admin::Error::Client(error) => error.into(),
            other => Code::Failed.because(other),
        }
    }
}

impl From<serde_json::Error> for Error {
    fn from(error: serde_json::Error) -> Self {
        let message = error.to_string();
        let is_about_fields = ["unknown field", "missing field"].iter().any(|start| message.starts_with(start));
        if is_about_fields { Code::Unprocessable } else { Code::BadRequest }.because(message)
    }
}

impl From<BodyError> for Error {
    fn from(error: BodyError) -> Self {
        match error {
            BodyError::TooLarge => {
                Code::TooLarge.because("The request is too large: the limit is 16 MiB with records, and else 1 MiB.")
            }
            BodyError::TooSlow => Code::TooSlow.because(error),
            BodyError::Broken(_) => Code::BadRequest.because(error),
            BodyError::NoMemory => Code::Unavailable.because(error),
        }
    }
}

impl From<LoginError> for Error {
    fn from(error: LoginError) -> Self {
        match error {
            LoginError::Starting | LoginError::NoKeys => Code::Unavailable.because(error),
            LoginError::Braked { .. } => Code::TooManyRequests.because(error),
            LoginError::Missing | LoginError::Malformed | LoginError::Invalid => Code::Unauthenticated.because(error),
        }
    }
}

/// Waits out an election or a rebalance.
pub(crate) async fn retrying<T>(mut attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let began = Instant::now();
    loop {
        match attempt().await {
            Err(error) if error.is_passing() && began.elapsed() < RETRYING_TIME_MAX => {
                tokio::time::sleep(RETRY_PAUSE).await
            }
            outcome => return outcome,
        }
    }
}
