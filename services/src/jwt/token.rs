//! Parses a JSON Web Token in compact form (RFC 7519), without verifying it.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Map, Value};

pub struct Token<'a> {
    header: Map<String, Value>,
    claims: Map<String, Value>,
    /// The text that the signature covers.
    pub signed: &'a str,
    /// Empty for an unsigned token.
    pub signature: Vec<u8>,
}

impl<'a> Token<'a> {
    pub fn parse(text: &'a str) -> Option<Self> {
        let (signed, signature) = text.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let object = |part: &str| serde_json::from_slice(&decode(part)?).ok();
        let token = Self { header: object(header)?, claims: object(claims)?, signed, signature: decode(signature)? };
        // `crit` lists mandatory extensions, and none is supported.
        (!token.header.contains_key("crit")).then_some(token)
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.header.get(name)?.as_str()
    }

    pub fn claim(&self, name: &str) -> Option<&str> {
        self.claims.get(name)?.as_str()
    }

    pub fn groups(&self, claim: &str) -> Result<Option<Vec<String>>, &'static str> {
        super::groups_in(&self.claims, claim)
    }

    /// Some providers write a boolean as a string.
    pub fn is_true(&self, name: &str) -> bool {
        self.claims.get(name).is_some_and(|value| *value == true || *value == "true")
    }

    /// A claim that is a string or a list of strings.
    pub fn texts(&self, name: &str) -> Vec<&str> {
        match self.claims.get(name) {
            Some(Value::String(text)) => vec![text],
            Some(Value::Array(list)) => list.iter().filter_map(Value::as_str).collect(),
            _ => Vec::new(),
        }
    }

    /// A time in seconds, perhaps with a fraction, as milliseconds; an error if it is something else.
    #[expect(clippy::cast_possible_truncation, reason = "a float that is too large becomes the largest time")]
    #[expect(clippy::result_unit_err, reason = "there is only one reason")]
    pub fn time_ms(&self, name: &str) -> Result<Option<i64>, ()> {
        let Some(value) = self.claims.get(name) else { return Ok(None) };
        value.as_f64().map(|seconds| Some((seconds * 1000.0) as i64)).ok_or(())
    }
}

pub(super) fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}
