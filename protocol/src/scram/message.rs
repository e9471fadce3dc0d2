//! The four messages, as text: `letter=value` with commas between (RFC 5802, 7).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::ScramError;

/// Kafka's extension: the name is a delegation token's id, the password its secret (KIP-48).
pub(super) const TOKEN_EXTENSION: &str = "tokenauth=true";

/// The client's first message: `n,[a=authorization id],n=user,r=nonce[,extensions]`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClientFirst {
    pub user: String,
    /// The identity that the client wants to act as, or empty.
    pub authorization_id: String,
    /// Whether `user` is the id of a delegation token.
    pub is_token: bool,
    pub(super) nonce: String,
    /// The part of the message that both sides sign.
    pub(super) bare: String,
}

impl ClientFirst {
    pub fn parse(message: &[u8]) -> Result<Self, ScramError> {
        let message = text(message)?;
        // Only `n`, no channel binding, is accepted. Kafka's clients send nothing else.
        let (authorization_id, bare) =
            message.strip_prefix("n,").and_then(|rest| rest.split_once(',')).ok_or(ScramError::Malformed)?;
        let authorization_id = match authorization_id {
            "" => String::new(),
            given => user_name(attribute(Some(given), "a=")?)?,
        };
        let mut parts = bare.split(',').peekable();
        // The RFC reserves `m=` for mandatory extensions. Kafka skips them.
        parts.next_if(|part| part.starts_with("m="));
        let user = user_name(attribute(parts.next(), "n=")?)?;
        let nonce = printable(attribute(parts.next(), "r=")?)?.to_owned();
        let mut is_token = false;
        for extension in parts {
            let (name, value) = extension.split_once('=').ok_or(ScramError::Malformed)?;
            is_token |= name == "tokenauth" && value.eq_ignore_ascii_case("true");
        }
        Ok(Self { user, authorization_id, is_token, nonce, bare: bare.to_owned() })
    }
}

/// `r=nonce,s=salt,i=iterations[,extensions]`
pub(super) struct ServerFirst<'a> {
    pub(super) nonce: &'a str,
    pub(super) salt: Vec<u8>,
    pub(super) iterations: u32,
}

impl<'a> ServerFirst<'a> {
    pub(super) fn parse(message: &'a str) -> Result<Self, ScramError> {
        let mut parts = message.split(',').peekable();
        parts.next_if(|part| part.starts_with("m="));
        let nonce = printable(attribute(parts.next(), "r=")?)?;
        let salt = decode(attribute(parts.next(), "s=")?)?;
        let iterations = attribute(parts.next(), "i=")?.parse().map_err(|_| ScramError::Malformed)?;
        Ok(Self { nonce, salt, iterations })
    }
}

/// `c=channel binding,r=nonce[,extensions],p=proof`
pub(super) struct ClientFinal<'a> {
    pub(super) nonce: &'a str,
    pub(super) proof: Vec<u8>,
    /// All before the proof: both sides sign it.
    pub(super) without_proof: &'a str,
}

impl<'a> ClientFinal<'a> {
    pub(super) fn parse(message: &'a str) -> Result<Self, ScramError> {
        let (without_proof, proof) = message.rsplit_once(",p=").ok_or(ScramError::Malformed)?;
        let mut parts = without_proof.split(',');
        // The signature covers the repeated header. Kafka does not compare it either.
        decode(attribute(parts.next(), "c=")?)?;
        let nonce = attribute(parts.next(), "r=")?;
        Ok(Self { nonce, proof: decode(proof)?, without_proof })
    }
}

pub(super) fn text(message: &[u8]) -> Result<&str, ScramError> {
    std::str::from_utf8(message).map_err(|_| ScramError::Malformed)
}

pub(super) fn attribute<'a>(part: Option<&'a str>, prefix: &str) -> Result<&'a str, ScramError> {
    part.and_then(|part| part.strip_prefix(prefix)).ok_or(ScramError::Malformed)
}

pub(super) fn encode(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

pub(super) fn decode(text: &str) -> Result<Vec<u8>, ScramError> {
    STANDARD.decode(text).map_err(|_| ScramError::Malformed)
}

/// Escapes the commas and equal signs in a name.
pub(super) fn escape_name(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

fn user_name(escaped: &str) -> Result<String, ScramError> {
    let mut pieces = escaped.split('=');
    let mut name = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (character, rest) = match (piece.strip_prefix("2C"), piece.strip_prefix("3D")) {
            (Some(rest), _) => (',', rest),
            (_, Some(rest)) => ('=', rest),
            _ => return Err(ScramError::Malformed),
        };
        name.push(character);
        name.push_str(rest);
    }
    if name.is_empty() || name.contains('\0') { Err(ScramError::Malformed) } else { Ok(name) }
}

fn printable(nonce: &str) -> Result<&str, ScramError> {
    let is_printable = !nonce.is_empty() && nonce.bytes().all(|byte| byte.is_ascii_graphic());
    if is_printable { Ok(nonce) } else { Err(ScramError::Malformed) }
}
