//! PLAIN (RFC 4616): a cleartext name and password, compared with the users in the broker's settings.

use std::collections::BTreeMap;

use subtle::ConstantTimeEq as _;
use thalweg_protocol::scram;

use super::{LoginModule, Refusal};

/// Kafka's `PlainLoginModule`, as `sasl.jaas.config` names it.
pub(crate) const LOGIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";

/// The configured users, with a digest of each password.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Users(BTreeMap<String, Vec<u8>>);

impl std::fmt::Debug for Users {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// Digests have a fixed length, so they can be compared in constant time.
fn digest(password: &str) -> Vec<u8> {
    scram::Mechanism::Sha256.hmac(b"PLAIN", password.as_bytes())
}

impl Users {
    /// The options `user_<name>="<password>"`.
    pub fn of_module(module: &LoginModule) -> Self {
        let users = module.options.iter().filter_map(|(option, password)| {
            let name = option.strip_prefix("user_")?;
            Some((name.to_owned(), digest(password.reveal())))
        });
        Self(users.collect())
    }

    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// As secret as the password.
    pub fn digest_of(&self, user: &str) -> Option<&[u8]> {
        self.0.get(user).map(Vec::as_slice)
    }

    pub fn knows(&self, user: &str, password: &str) -> bool {
        let given = digest(password);
        let expected = self.0.get(user);
        // An unknown user is compared too, so that timing does not reveal which users exist.
        let is_equal: bool = expected.unwrap_or(&digest("")).ct_eq(&given).into();
        expected.is_some() && is_equal
    }

    /// Verifies the client's single message and returns the user name. The error messages are Kafka's.
    pub fn authenticate(&self, message: &[u8]) -> Result<String, Refusal> {
        let told = |why: &str| Refusal::Told(why.to_owned());
        let text = String::from_utf8_lossy(message);
        let tokens: Vec<&str> = text.splitn(4, '\0').collect();
        let [authorization_id, user, password] = tokens[..] else {
            let count = tokens.len();
            return Err(Refusal::Told(format!("Invalid SASL/PLAIN response: expected 3 tokens, got {count}")));
        };
        if user.is_empty() {
            return Err(told("Authentication failed: username not specified"));
        }
        if password.is_empty() {
            return Err(told("Authentication failed: password not specified"));
        }
        if !self.knows(user, password) {
            return Err(told("Authentication failed: Invalid username or password"));
        }
        if !authorization_id.is_empty() && authorization_id != user {
            return Err(told(
                "Authentication failed: Client requested an authorization id that is different from username",
            ));
        }
        Ok(user.to_owned())
    }
}
