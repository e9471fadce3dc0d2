//! The API's errors, with Confluent's codes.

use std::fmt::Display;

use serde::{Serialize, Serializer};
use thalweg_decoder::Failure;
use thalweg_protocol::shorten;
use thalweg_service::Denial;
use thalweg_service::http::LoginError;
use thalweg_service::http::body::BodyError;

use crate::limits::{BODY_BYTES_MAX, MESSAGE_BYTES_MAX};
use crate::model::Subject;

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// A code's first three digits are its HTTP status.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Code {
    BadRequest = 400,
    Forbidden = 403,
    NoRoute = 404,
    WrongMethod = 405,
    NotAcceptable = 406,
    WrongMediaType = 415,
    NoBody = 422,
    TooManyLogins = 429,
    Busy = 503,
    Unauthenticated = 40101,
    Denied = 40301,
    NoSubject = 40401,
    NoVersion = 40402,
    NoSchema = 40403,
    SubjectSoftDeleted = 40404,
    SubjectNotSoftDeleted = 40405,
    VersionSoftDeleted = 40406,
    VersionNotSoftDeleted = 40407,
    NoConfig = 40408,
    NoMode = 40409,
    NoAssociation = 40410,
    Incompatible = 40901,
    ResourceAssociated = 40903,
    SubjectAssociated = 40904,
    SubjectStronglyAssociated = 40905,
    NoLiveVersion = 40907,
    AssociationFrozen = 40908,
    InvalidSchema = 42201,
    InvalidVersion = 42202,
    InvalidLevel = 42203,
    InvalidMode = 42204,
    NotPermitted = 42205,
    Referenced = 42206,
    InvalidSubject = 42208,
    SchemaTooLarge = 42209,
    InvalidRuleSet = 42210,
    ContextNotEmpty = 42211,
    InvalidAssociation = 42212,
    Store = 50001,
    /// A write may still take effect.
    Timeout = 50002,
}

impl Code {
    pub(crate) const fn status(self) -> u16 {
        let code = self as u16;
        if code < 1000 { code } else { code / 100 }
    }

    pub(crate) fn because(self, message: impl Display) -> Error {
        let message = shorten(&message.to_string(), MESSAGE_BYTES_MAX).into_owned();
        Error { code: self, message, denial: None }
    }
}

impl Serialize for Code {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u16(*self as u16)
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Error {
    #[serde(rename = "error_code")]
    pub(crate) code: Code,
    pub(crate) message: String,
    /// The right that the user lacks.
    #[serde(skip)]
    pub(crate) denial: Option<Box<Denial>>,
}

impl Error {
    pub(crate) fn no_subject(subject: &Subject) -> Self {
        Code::NoSubject.because(format_args!("Subject '{subject}' not found."))
    }

    pub(crate) fn no_version(version: impl Display) -> Self {
        Code::NoVersion.because(format_args!("Version {version} not found."))
    }

    pub(crate) fn no_schema(key: impl Display) -> Self {
        Code::NoSchema.because(format_args!("Schema {key} not found"))
    }

    pub(crate) fn invalid_schema(why: impl Display) -> Self {
        Code::InvalidSchema.because(format_args!("Invalid schema: {why}"))
    }
}

impl From<thalweg_schema::Error> for Error {
    fn from(error: thalweg_schema::Error) -> Self {
        Self::invalid_schema(error)
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        if failure.is_passing() {
            Code::Busy.because(format_args!("The schema was not parsed: {failure}"))
        } else {
            Self::invalid_schema(failure)
        }
    }
}

impl From<LoginError> for Error {
    fn from(error: LoginError) -> Self {
        match error {
            LoginError::Starting | LoginError::NoKeys => Code::Busy.because(error),
            LoginError::Braked { .. } => Code::TooManyLogins.because(error),
            LoginError::Missing | LoginError::Malformed | LoginError::Invalid => Code::Unauthenticated.because(error),
        }
    }
}

impl From<BodyError> for Error {
    fn from(error: BodyError) -> Self {
        match error {
            BodyError::TooLarge => Code::SchemaTooLarge
                .because(format_args!("The request is too large: the limit is {} MiB.", BODY_BYTES_MAX >> 20)),
            BodyError::TooSlow | BodyError::Broken(_) => Code::BadRequest.because(error),
            BodyError::NoMemory => Code::Busy.because(error),
        }
    }
}

/// Returns an [`Error`] with this code and a formatted message.
macro_rules! refuse {
    ($code:ident, $($message:tt)*) => {
        return Err($crate::error::Code::$code.because(format_args!($($message)*)))
    };
}

pub(crate) use refuse;
