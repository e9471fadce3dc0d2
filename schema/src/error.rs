use serde::{Deserialize, Serialize};

pub type Result<T> = std::result::Result<T, Error>;

#[derive(thiserror::Error, Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Error {
    /// The schema is wrong.
    #[error("{0}")]
    Invalid(String),
    /// The payload or the value does not fit its schema.
    #[error("{0}")]
    Payload(String),
    #[error("it is nested more than {0} levels deep")]
    TooDeep(usize),
    #[error("it takes more than {0} steps to check")]
    TooComplex(usize),
    #[error("it is too large to be decoded")]
    TooLarge,
    /// The payload may be valid or not.
    #[error("a rule of the schema cannot be checked: {0}")]
    Unchecked(String),
}

impl Error {
    /// The path of the field in which a payload is wrong, such as `/items/0/price`.
    pub(crate) fn field(&self) -> Option<&str> {
        let (Self::Payload(message) | Self::Unchecked(message)) = self else { return None };
        message.split_once(": ").map(|(path, _)| path).filter(|path| path.starts_with('/'))
    }

    /// Puts the field in which a payload is wrong before the message.
    pub(crate) fn within(self, field: &str) -> Self {
        match self {
            Self::Payload(message) if message.starts_with('/') => Self::Payload(format!("/{field:.80}{message}")),
            Self::Payload(message) => Self::Payload(format!("/{field:.80}: {message}")),
            other => other,
        }
    }
}

macro_rules! invalid {
    ($($message:tt)*) => { $crate::Error::Invalid(format!($($message)*)) };
}

macro_rules! misfit {
    ($($message:tt)*) => { $crate::Error::Payload(format!($($message)*)) };
}

pub(crate) use {invalid, misfit};
