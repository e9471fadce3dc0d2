//! Decodes and encodes any message of any API, for tests. It is behind a feature, because it links the code of every
//! message.

use std::fmt::Debug;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages as older;
use kafka_protocol::protocol::{Decodable, Encodable, Request};

use super::generated::with_newer_apis;
use super::messages::{self, ApiKey};

/// A decoded message.
#[derive(Debug)]
pub struct Recoded {
    /// The `Debug` text, with field names.
    pub text: String,
    /// The message, encoded again.
    pub written: anyhow::Result<Bytes>,
}

macro_rules! recoding {
    ($($api:ident: $request:ident;)*) => {
        impl ApiKey {
            /// Decodes a request and encodes it again.
            ///
            /// # Errors
            /// When the bytes are no such request.
            pub fn recode_request(self, version: i16, body: &mut Bytes) -> anyhow::Result<Recoded> {
                match self {
                    $(Self::$api => recode::<messages::$request>(version, body),)*
                    _ => {
                        let request = older::RequestKind::decode(self.known_older()?, body, version)?;
                        let mut again = BytesMut::new();
                        let written = request.encode(&mut again, version).map(|()| again.freeze());
                        Ok(Recoded { text: inner_text(&request), written })
                    }
                }
            }

            /// Decodes a response and encodes it again.
            ///
            /// # Errors
            /// When the bytes are no such response.
            pub fn recode_response(self, version: i16, body: &mut Bytes) -> anyhow::Result<Recoded> {
                match self {
                    $(Self::$api => recode::<<messages::$request as Request>::Response>(version, body),)*
                    _ => {
                        let response = older::ResponseKind::decode(self.known_older()?, body, version)?;
                        let mut again = BytesMut::new();
                        let written = response.encode(&mut again, version).map(|()| again.freeze());
                        Ok(Recoded { text: inner_text(&response), written })
                    }
                }
            }

            fn known_older(self) -> anyhow::Result<older::ApiKey> {
                self.older().ok_or_else(|| anyhow::anyhow!("{self:?} has no messages"))
            }
        }
    };
}

with_newer_apis! { recoding }

fn recode<T: Decodable + Encodable + Debug>(version: i16, body: &mut Bytes) -> anyhow::Result<Recoded> {
    let message = T::decode(body, version)?;
    let mut again = BytesMut::new();
    let written = message.encode(&mut again, version).map(|()| again.freeze());
    Ok(Recoded { text: format!("{message:?}"), written })
}

/// The `Debug` text without the enclosing variant.
fn inner_text(kind: &impl Debug) -> String {
    let text = format!("{kind:?}");
    let inner = text.split_once('(').and_then(|(_, rest)| rest.strip_suffix(')'));
    inner.map(str::to_owned).unwrap_or(text)
}
