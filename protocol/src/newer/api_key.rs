//! The keys of all APIs, including those that the message crate lacks.

use kafka_protocol::messages as older;
use kafka_protocol::protocol::{HeaderVersion, Message, Request, VersionRange};

use super::generated::{with_apis, with_newer_apis};
use super::messages;

macro_rules! api_keys {
    ($($name:ident = $key:literal;)*) => {
        /// An API, by the number that requests carry.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i16)]
        pub enum ApiKey {
            $($name = $key,)*
        }

        impl ApiKey {
            /// All of them, in order.
            pub const ALL: &[Self] = &[$(Self::$name,)*];
        }

        impl TryFrom<i16> for ApiKey {
            type Error = ();

            fn try_from(key: i16) -> Result<Self, ()> {
                match key {
                    $($key => Ok(Self::$name),)*
                    _ => Err(()),
                }
            }
        }
    };
}

with_apis! { api_keys }

/// The methods of `ApiKey` that depend on the message types.
macro_rules! newer_apis {
    ($($api:ident: $request:ident;)*) => {
        impl ApiKey {
            /// The versions that have message types.
            pub fn valid_versions(self) -> VersionRange {
                match self {
                    $(Self::$api => messages::$request::VERSIONS,)*
                    _ => self.older().map_or(VersionRange { min: 0, max: -1 }, |key| key.valid_versions()),
                }
            }

            pub fn request_header_version(self, version: i16) -> i16 {
                match self {
                    $(Self::$api => messages::$request::header_version(version),)*
                    _ => self.older().map_or(2, |key| key.request_header_version(version)),
                }
            }

            pub fn response_header_version(self, version: i16) -> i16 {
                match self {
                    $(Self::$api => <messages::$request as Request>::Response::header_version(version),)*
                    _ => self.older().map_or(1, |key| key.response_header_version(version)),
                }
            }
        }
    };
}

with_newer_apis! { newer_apis }

impl ApiKey {
    /// All of them, in order.
    pub fn iter() -> impl Iterator<Item = Self> {
        Self::ALL.iter().copied()
    }

    pub(super) fn older(self) -> Option<older::ApiKey> {
        older::ApiKey::try_from(self as i16).ok()
    }
}
