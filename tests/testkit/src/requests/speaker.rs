//! A client that authenticates.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use thalweg_protocol::messages::{
    AlterUserScramCredentialsRequest, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
    SaslHandshakeResponse,
};
use thalweg_protocol::scram::{self, Mechanism};

use super::wire::{Client, Reply};

/// Instead of an answer: to be tried again.
pub const CLOSED: &str = "the connection was closed";

pub struct Speaker {
    pub wire: Client,
}

impl Speaker {
    pub fn connect(address: &str) -> Self {
        Self { wire: Client::connect(address) }
    }

    pub fn shake_hands(&mut self, version: i16, mechanism: &str) -> Result<SaslHandshakeResponse, Reply> {
        let request = SaslHandshakeRequest::default().with_mechanism(StrBytes::from_string(mechanism.to_owned()));
        self.wire.try_ask(version, &request)
    }

    pub fn say(&mut self, message: &[u8]) -> Result<SaslAuthenticateResponse, String> {
        let request = SaslAuthenticateRequest::default().with_auth_bytes(Bytes::copy_from_slice(message));
        let answer = match self.wire.try_ask(2, &request) {
            Ok(answer) => answer,
            Err(Reply::Closed) => return Err(CLOSED.to_owned()),
            Err(other) => panic!("{other:?}"),
        };
        match answer.error_code {
            0 => Ok(answer),
            58 => Err(answer.error_message.unwrap().to_string()),
            code => panic!("{code}: {:?}", answer.error_message),
        }
    }

    /// How long the session lasts, in milliseconds; or why there is none.
    pub fn plain(&mut self, message: &[u8]) -> Result<i64, String> {
        assert_eq!(self.shake_hands(1, "PLAIN").unwrap().error_code, 0);
        self.say(message).map(|answer| answer.session_lifetime_ms)
    }

    pub fn scram(&mut self, mechanism: Mechanism, user: &str, password: &str) -> Result<i64, String> {
        self.exchange(mechanism, scram::Client::new(mechanism, user, password, "once"))
    }

    pub fn token(&mut self, mechanism: Mechanism, token_id: &str, hmac: &[u8]) -> Result<i64, String> {
        self.exchange(mechanism, scram::Client::with_token(mechanism, token_id, &STANDARD.encode(hmac), "once"))
    }

    /// With a token that somebody gave out (RFC 7628).
    pub fn bearer(&mut self, token: &str) -> Result<i64, String> {
        assert_eq!(self.shake_hands(1, "OAUTHBEARER").unwrap().error_code, 0);
        let answer = self.say(format!("n,,\u{1}auth=Bearer {token}\u{1}\u{1}").as_bytes())?;
        if answer.auth_bytes.is_empty() {
            return Ok(answer.session_lifetime_ms);
        }
        // Having read why not, a client says that it has.
        self.say(b"\x01").map(|_| panic!("a token was refused and taken"))
    }

    fn exchange(&mut self, mechanism: Mechanism, client: scram::Client) -> Result<i64, String> {
        assert_eq!(self.shake_hands(1, mechanism.name()).unwrap().error_code, 0);
        let first = self.say(&client.first_message())?;
        let (message, client) = client.respond(&first.auth_bytes).unwrap();
        let last = self.say(&message)?;
        client.verify(&last.auth_bytes).unwrap();
        Ok(last.session_lifetime_ms)
    }
}

pub fn set_password(mechanism: Mechanism, user: &str, password: &str) -> AlterUserScramCredentialsRequest {
    let salted = mechanism.salted_password(password.as_bytes(), b"salt", 4096);
    let upsertion = ScramCredentialUpsertion::default()
        .with_name(StrBytes::from_string(user.to_owned()))
        .with_mechanism(number(mechanism))
        .with_iterations(4096)
        .with_salt(Bytes::from_static(b"salt"))
        .with_salted_password(salted.into());
    AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion])
}

pub fn delete(mechanism: Mechanism, user: &str) -> AlterUserScramCredentialsRequest {
    let deletion = ScramCredentialDeletion::default().with_name(StrBytes::from_string(user.to_owned()));
    AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion.with_mechanism(number(mechanism))])
}

/// The error code of the one user of the request.
pub fn alter(client: &mut Speaker, request: AlterUserScramCredentialsRequest) -> i16 {
    client.wire.ask(0, &request).results[0].error_code
}

fn number(mechanism: Mechanism) -> i8 {
    match mechanism {
        Mechanism::Sha256 => 1,
        Mechanism::Sha512 => 2,
    }
}
