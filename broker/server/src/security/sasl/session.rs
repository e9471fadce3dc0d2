//! The SASL state of one connection, like Kafka's `SaslServerAuthenticator`. The client sends an optional ApiVersions,
//! then SaslHandshake, then the mechanism's messages. It re-authenticates to extend its session (KIP-368).

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use thalweg_model::metadata::SecurityImage;
use thalweg_model::security::Principal;
use thalweg_model::security::sasl::{ListenerSasl, Mechanism, Refusal};
use thalweg_protocol::messages::ApiKey;
use thalweg_protocol::scram::{self, ClientFirst, Credential};

use super::gssapi::Admitted;
use super::{Checked, ProviderKeys, oauthbearer};

/// As in Kafka, more frequent re-authentication is refused.
const REAUTHENTICATION_INTERVAL_MIN: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Now {
    pub instant: Instant,
    /// Compared with the expiry times of credentials.
    pub wall_clock_ms: i64,
}

impl Now {
    /// Zero for a date in the past.
    fn until(self, date_ms: i64) -> Duration {
        Duration::from_millis(u64::try_from(date_ms.saturating_sub(self.wall_clock_ms)).unwrap_or(0))
    }
}

/// An authenticated client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Identity {
    pub principal: Arc<Principal>,
    /// The delegation token that the client used. Such a client cannot request further tokens.
    pub token_id: Option<String>,
    /// When the credential expires.
    pub expires_ms: Option<i64>,
    /// The incarnation of the SCRAM user whose password was checked.
    pub incarnation: Option<NonZeroU32>,
}

impl Identity {
    /// An identity whose credential is no token, and never expires.
    pub fn of(principal: Arc<Principal>) -> Self {
        Self { principal, token_id: None, expires_ms: None, incarnation: None }
    }
}

#[derive(Clone)]
pub struct Session {
    /// When the latest authentication began.
    began: Instant,
    stage: Stage,
    /// The last successful authentication. It stays set during re-authentication.
    established: Option<Established>,
    reauthenticated: Option<Instant>,
    /// When the deletion of its user or token was noticed.
    revoked: Option<Instant>,
    /// The user, token or Kerberos principal that the client named in its latest attempt, for the audit log.
    pub claimed: String,
}

#[derive(Clone)]
struct Established {
    identity: Identity,
    mechanism: Mechanism,
    ends: Option<Instant>,
}

#[derive(Clone)]
enum Stage {
    /// Expects SaslHandshake, optionally after one ApiVersions.
    Greeting {
        knows_versions: bool,
    },
    /// Expects the mechanism's messages: in SaslAuthenticate requests if `framed`, otherwise raw.
    Exchanging {
        mechanism: Mechanism,
        framed: bool,
        exchange: Exchange,
    },
    Done,
    /// Accepts nothing more. The connection is about to close.
    Failed,
}

#[derive(Clone)]
enum Exchange {
    /// Expects the client's first message.
    Begun,
    /// A credential is looked up.
    Looking,
    /// Expects the client's proof. Without an identity, every proof fails.
    Proving(scram::Exchange, Option<Identity>),
    /// Expects the messages after a valid ticket.
    Negotiating(thalweg_kerberos::Server, Identity),
    /// Expects the client to acknowledge the token error, then refuses it.
    BadToken(String),
    /// The client switched mechanisms for re-authentication.
    Changed { from: Mechanism },
}

/// The result of SaslHandshake.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HandshakeAnswer {
    Accepted,
    /// The connection closes after the response.
    Unsupported,
    /// No handshake is expected now. The session is unchanged.
    IllegalState,
}

/// The result of one message of the mechanism.
#[derive(Debug)]
pub enum Step {
    /// Send this challenge and wait for the next message.
    Continue(Bytes),
    /// Authentication succeeded; send `message`. Without a `lifetime`, the session never expires.
    Done { message: Bytes, lifetime: Option<Duration> },
    /// SCRAM: look up the credential of this user or token, then call [`Session::prove`].
    Look(scram::Mechanism, ClientFirst),
    /// GSSAPI: check this message's ticket, then call [`Session::present`].
    Check,
}

impl Session {
    pub fn new(now: Instant) -> Self {
        Self {
            began: now,
            stage: Stage::Greeting { knows_versions: false },
            established: None,
            reauthenticated: None,
            revoked: None,
            claimed: String::new(),
        }
    }

    /// Whether the next frame is a raw SASL message instead of a request (SaslHandshake v0).
    pub fn takes_bare_messages(&self) -> bool {
        matches!(self.stage, Stage::Exchanging { framed: false, .. })
    }

    pub fn is_done(&self) -> bool {
        matches!(self.stage, Stage::Done)
    }

    /// The duration of the authentication in progress; zero once it is complete.
    pub fn undecided_for(&self, now: Instant) -> Duration {
        if self.is_done() { Duration::ZERO } else { now.saturating_duration_since(self.began) }
    }

    /// The client's identity, once authenticated.
    pub fn identity(&self) -> Option<&Identity> {
        self.established.as_ref().filter(|_| self.is_done()).map(|established| &established.identity)
    }

    /// Revokes the session if its user or token is deleted, and shortens it if its token expires earlier.
    ///
    /// A changed password leaves it alone, as in Kafka, so that applications can get the new one without an outage.
    pub fn review(&mut self, listener: &ListenerSasl, security: &SecurityImage, now: Now) {
        let Some(Established { identity, mechanism, ends }) = &mut self.established else { return };
        let user = identity.principal.name.as_str();
        let exists = match (&identity.token_id, *mechanism) {
            (Some(token_id), _) => {
                let token = security.tokens.get(token_id.as_str());
                let expiry = token.and_then(|token| now.instant.checked_add(now.until(token.expiry_timestamp_ms)));
                *ends = ends.iter().copied().chain(expiry).min();
                token.is_some()
            }
            (None, Mechanism::Plain) => listener.users.digest_of(user).is_some(),
            (None, Mechanism::Scram(_)) => {
                security.incarnation_of(user).is_some_and(|now| Some(now) == identity.incarnation)
            }
            // Only their provider knows these users.
            (None, Mechanism::OAuthBearer | Mechanism::Gssapi) => true,
        };
        if !exists {
            self.revoked.get_or_insert(now.instant);
        }
    }

    /// When the session expires, unless its client authenticates again.
    pub fn ends(&self) -> Option<Instant> {
        self.established.as_ref()?.ends
    }

    pub const fn is_revoked(&self) -> bool {
        self.revoked.is_some()
    }

    /// The time since its revocation; zero for a valid session.
    pub fn revoked_for(&self, now: Instant) -> Duration {
        self.revoked.map_or(Duration::ZERO, |revoked| now.saturating_duration_since(revoked))
    }

    /// Checks that the current stage allows this request. An error closes the connection.
    pub fn admit(&mut self, api_key: i16, now: Instant) -> Result<(), String> {
        if self.revoked.is_some() {
            return Err("its user or token was deleted".to_owned());
        }
        let is = |key: ApiKey| api_key == key as i16;
        let stage = match &self.stage {
            Stage::Done => return self.admit_known(is(ApiKey::SaslHandshake), now),
            Stage::Greeting { knows_versions } if is(ApiKey::ApiVersions) && !knows_versions => return Ok(()),
            Stage::Greeting { .. } if is(ApiKey::SaslHandshake) => return Ok(()),
            Stage::Exchanging { .. } if is(ApiKey::SaslAuthenticate) => return Ok(()),
            Stage::Greeting { .. } => "SASL handshake",
            Stage::Exchanging { .. } => "SASL authentication",
            Stage::Failed => "a failed SASL authentication",
        };
        let name = ApiKey::try_from(api_key).map_or_else(|()| api_key.to_string(), |key| format!("{key:?}"));
        Err(format!("unexpected request of type {name} during {stage}"))
    }

    /// A client may re-authenticate even after its session expires. Other requests must arrive before the expiry.
    fn admit_known(&mut self, is_handshake: bool, now: Instant) -> Result<(), String> {
        let Some(ends) = self.ends() else { return Ok(()) };
        let is_early = self.reauthenticated.is_some_and(|last| now < last + REAUTHENTICATION_INTERVAL_MIN);
        if is_handshake && !is_early {
            self.reauthenticated = Some(now);
            self.began = now;
            self.stage = Stage::Greeting { knows_versions: true };
        } else if now > ends {
            return Err("its session has expired and it did not authenticate again".to_owned());
        }
        Ok(())
    }

    /// Records that the client received an ApiVersions response.
    pub fn knows_versions(&mut self) {
        if let Stage::Greeting { knows_versions } = &mut self.stage {
            *knows_versions = true;
        }
    }

    /// The client names its mechanism.
    pub fn shake_hands(&mut self, version: i16, name: &str, listener: &ListenerSasl) -> HandshakeAnswer {
        if !matches!(self.stage, Stage::Greeting { .. }) {
            return HandshakeAnswer::IllegalState;
        }
        let offered = Mechanism::parse(name).filter(|mechanism| listener.session_of(*mechanism).is_some());
        let Some(mechanism) = offered else {
            self.fail();
            return HandshakeAnswer::Unsupported;
        };
        let before = self.established.as_ref().map(|established| established.mechanism);
        let exchange = match before {
            Some(from) if from != mechanism => Exchange::Changed { from },
            _ => Exchange::Begun,
        };
        self.stage = Stage::Exchanging { mechanism, framed: version >= 1, exchange };
        HandshakeAnswer::Accepted
    }

    /// Handles the client's next message. An error fails the session permanently.
    pub fn take(
        &mut self,
        message: &[u8],
        listener: &ListenerSasl,
        keys: &ProviderKeys,
        now: Now,
    ) -> Result<Step, Refusal> {
        let step = self.step(message, listener, keys, now);
        if step.is_err() {
            self.fail();
        }
        step
    }

    fn step(
        &mut self,
        message: &[u8],
        listener: &ListenerSasl,
        keys: &ProviderKeys,
        now: Now,
    ) -> Result<Step, Refusal> {
        let Stage::Exchanging { mechanism, exchange, .. } = &mut self.stage else { return Err(Refusal::Credentials) };
        let mechanism = *mechanism;
        match (std::mem::replace(exchange, Exchange::Looking), mechanism) {
            (Exchange::Begun, Mechanism::Plain) => {
                let user = listener.users.authenticate(message)?;
                let identity = Identity::of(Arc::new(Principal::user(user)));
                self.establish(identity, Bytes::new(), listener, now)
            }
            (Exchange::Begun, Mechanism::Scram(scram)) => {
                let first = ClientFirst::parse(message).map_err(|_| Refusal::Credentials)?;
                Ok(Step::Look(scram, first))
            }
            (Exchange::Begun, Mechanism::OAuthBearer) => {
                match oauthbearer::authenticate(&listener.bearer, message, keys, now.wall_clock_ms)? {
                    Ok(claims) => {
                        let principal = Arc::new(claims.principal);
                        let identity = Identity { expires_ms: Some(claims.expires_ms), ..Identity::of(principal) };
                        self.establish(identity, Bytes::new(), listener, now)
                    }
                    Err(why) => {
                        *exchange = Exchange::BadToken(why.clone());
                        Ok(Step::Continue(why.into()))
                    }
                }
            }
            (Exchange::Begun, Mechanism::Gssapi) => Ok(Step::Check),
            (Exchange::Negotiating(mut server, identity), _) => {
                match server.respond(message).map_err(|error| Refusal::Logged(error.to_string()))? {
                    Some(answer) => {
                        *exchange = Exchange::Negotiating(server, identity);
                        Ok(Step::Continue(answer.into()))
                    }
                    None => self.establish(identity, Bytes::new(), listener, now),
                }
            }
            (Exchange::Proving(server, identity), _) => {
                let message = server.finish(message).map_err(|_| Refusal::Credentials)?;
                self.establish(identity.ok_or(Refusal::Credentials)?, message.into(), listener, now)
            }
            (Exchange::BadToken(why), _) => Err(Refusal::Told(why)),
            (Exchange::Changed { from }, _) => Err(Refusal::Told(format!(
                "SASL mechanism '{}' requested by client is not supported for re-authentication of mechanism '{}'",
                mechanism.name(),
                from.name()
            ))),
            (Exchange::Looking, _) => Err(Refusal::Credentials),
        }
    }

    /// Continues after [`Step::Look`]. For an unknown user, pass a decoy credential and no identity, so that the
    /// exchange looks the same as with a wrong password.
    pub fn prove(
        &mut self,
        first: &ClientFirst,
        credential: Credential,
        identity: Option<Identity>,
        nonce: &str,
    ) -> Result<Bytes, Refusal> {
        let Stage::Exchanging { mechanism: Mechanism::Scram(mechanism), exchange, .. } = &mut self.stage else {
            return Err(Refusal::Credentials);
        };
        if !first.authorization_id.is_empty() && first.authorization_id != first.user {
            self.fail();
            let why = "Authentication failed: Client requested an authorization id that is different from username";
            return Err(Refusal::Told(why.to_owned()));
        }
        let (server, message) = scram::Exchange::begin(*mechanism, first, credential, nonce);
        *exchange = Exchange::Proving(server, identity);
        Ok(message.into())
    }

    /// Continues after [`Step::Check`]. As in Kafka, the ticket's end does not limit the session.
    pub fn present(&mut self, Checked { claimed, outcome }: Checked) -> Result<Bytes, Refusal> {
        self.claimed = claimed;
        let Admitted { principal, server, answer } = outcome.map_err(Refusal::Logged).inspect_err(|_| self.fail())?;
        let Stage::Exchanging { exchange, .. } = &mut self.stage else { return Err(Refusal::Credentials) };
        let identity = Identity::of(Arc::new(principal));
        *exchange = Exchange::Negotiating(server, identity);
        Ok(answer.into())
    }

    fn establish(
        &mut self,
        identity: Identity,
        message: Bytes,
        listener: &ListenerSasl,
        now: Now,
    ) -> Result<Step, Refusal> {
        let Stage::Exchanging { mechanism, .. } = self.stage else { return Err(Refusal::Credentials) };
        if let Some(before) = &self.established
            && before.identity.principal.without_groups() != identity.principal.without_groups()
        {
            let (old, new) = (&before.identity.principal, &identity.principal);
            return Err(Refusal::Told(format!(
                "Cannot change principals during re-authentication from {}.{}: {}.{}",
                old.kind, old.name, new.kind, new.name
            )));
        }
        let of_credential = identity.expires_ms.map(|expires_ms| now.until(expires_ms));
        let of_listener = listener.session_of(mechanism).flatten();
        let lifetime = of_credential.into_iter().chain(of_listener).min();
        // A lifetime that overflows the clock never expires.
        let ends = lifetime.and_then(|lifetime| now.instant.checked_add(lifetime));
        self.established = Some(Established { identity, mechanism, ends });
        self.stage = Stage::Done;
        Ok(Step::Done { message, lifetime })
    }

    /// The mechanism of the exchange in progress.
    pub fn mechanism(&self) -> Option<Mechanism> {
        if let Stage::Exchanging { mechanism, .. } = self.stage { Some(mechanism) } else { None }
    }

    /// The error of a rejected bearer token that the client has yet to acknowledge.
    pub fn token_error(&self) -> Option<&str> {
        if let Stage::Exchanging { exchange: Exchange::BadToken(why), .. } = &self.stage { Some(why) } else { None }
    }

    /// The description of a failure, in Kafka's words.
    pub fn description(&self) -> String {
        let what = if self.established.is_some() { "re-authentication" } else { "authentication" };
        format!("{what} due to invalid credentials with SASL mechanism {}", self.mechanism_name())
    }

    /// The mechanism of the exchange in progress.
    pub fn mechanism_name(&self) -> &'static str {
        match self.stage {
            Stage::Exchanging { mechanism, .. } => mechanism.name(),
            _ => "unknown",
        }
    }

    fn fail(&mut self) {
        self.stage = Stage::Failed;
    }
}
