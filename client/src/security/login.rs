//! SASL authentication with PLAIN, SCRAM, OAUTHBEARER, GSSAPI or AWS_MSK_IAM. Sans-IO, but for [`Login::ticket`].

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use thalweg_kerberos::Credential;
use thalweg_protocol::jaas::Entry;
use thalweg_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use thalweg_protocol::scram::{AwaitingSignature, Client, Mechanism};
use thalweg_protocol::{StrBytes, uuid_text};

use super::Properties;
use super::bearer::UnsignedToken;
use super::kerberos::Kerberos;
use super::msk_iam::{self, AwsKeys};
use super::provider::Provider;
use crate::error::{Error, Result, check, check_with_message};

const MECHANISMS: &str = "this client knows PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI and AWS_MSK_IAM";
/// The part of a SASL session after which the connection authenticates again (KIP-368). A request that is held up for
/// the rest of the session ends the connection.
const SESSION_USED_MAX: f64 = 0.5;
/// Brokers refuse two renewals within this time (`KafkaChannel.maybeBeginServerReauthentication`).
const RENEWAL_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// A name and a password, a delegation token's id and secret, a source of tokens or tickets, or keys of AWS.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    method: Method,
    pub(super) user: String,
    pub(super) password: String,
    is_token: bool,
}

#[derive(Clone, PartialEq, Eq)]
enum Method {
    Plain,
    Scram(Mechanism),
    Bearer(Box<UnsignedToken>),
    Provider(Arc<Provider>),
    Kerberos(Arc<Kerberos>),
    MskIam(Box<AwsKeys>),
}

/// The part of a login that depends on the broker, or comes from a third party.
pub enum Ticket {
    Kerberos(Box<Credential>),
    /// The whole first message.
    Message(Vec<u8>),
}

/// The mechanism's name, in capitals.
pub(super) fn mechanism(properties: &Properties) -> Option<String> {
    let named = properties.get(&["sasl.mechanism", "sasl.mechanisms"]);
    named.or_else(|| Kerberos::is_implied(properties).then_some("GSSAPI")).map(str::to_ascii_uppercase)
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").field("user", &self.user).finish_non_exhaustive()
    }
}

impl Login {
    pub(super) fn read(properties: &Properties) -> Result<Self> {
        let Some(mechanism) = mechanism(properties) else {
            return Err(properties.invalid_with_hint("with SASL, sasl.mechanism must say how", MECHANISMS));
        };
        let method = match mechanism.as_str() {
            "PLAIN" => Method::Plain,
            "SCRAM-SHA-256" => Method::Scram(Mechanism::Sha256),
            "SCRAM-SHA-512" => Method::Scram(Mechanism::Sha512),
            "OAUTHBEARER" if Provider::is_named(properties) => {
                let provider = Provider::read(properties)?;
                return Ok(Self::without_password(provider.client_id.clone(), Method::Provider(Arc::new(provider))));
            }
            msk_iam::MECHANISM => {
                let keys = AwsKeys::read(properties)?;
                return Ok(Self::without_password(keys.key.id.clone(), Method::MskIam(Box::new(keys))));
            }
            "OAUTHBEARER" => {
                let token = UnsignedToken::read(properties)?;
                return Ok(Self::without_password(token.principal.clone(), Method::Bearer(Box::new(token))));
            }
            "GSSAPI" => {
                let (kerberos, user) = Kerberos::read(properties)?;
                return Ok(Self::without_password(user, Method::Kerberos(Arc::new(kerberos))));
            }
            other => {
                return Err(properties.invalid_with_hint(&format!("sasl.mechanism={other} is unknown"), MECHANISMS));
            }
        };
        let found = properties
            .login_option("username", "sasl.username")
            .zip(properties.login_option("password", "sasl.password"));
        let (user, password) = found.ok_or_else(|| {
            properties.invalid_with_hint(
                "sasl.jaas.config must have a username and a password",
                "or set sasl.username and sasl.password",
            )
        })?;
        let token_option = match method {
            Method::Scram(_) => properties.module_option("tokenauth"),
            _ => None,
        };
        let is_token = token_option.map_or(Ok(false), |given| given.to_ascii_lowercase().parse());
        let is_token =
            is_token.map_err(|_| properties.invalid("tokenauth in sasl.jaas.config must be true or false"))?;
        Ok(Self { method, user, password, is_token })
    }

    const fn without_password(user: String, method: Method) -> Self {
        Self { method, user, password: String::new(), is_token: false }
    }

    fn mechanism(&self) -> &'static str {
        match self.method {
            Method::Plain => "PLAIN",
            Method::Scram(mechanism) => mechanism.name(),
            Method::Bearer(_) | Method::Provider(_) => "OAUTHBEARER",
            Method::MskIam(_) => msk_iam::MECHANISM,
            Method::Kerberos(_) => "GSSAPI",
        }
    }

    pub const fn needs_tickets(&self) -> bool {
        matches!(self.method, Method::Kerberos(_) | Method::Provider(_) | Method::MskIam(_))
    }

    /// The ticket for the broker at `host:port`, if the mechanism needs one. It may ask a KDC or a provider, and blocks.
    pub fn ticket(&self, peer: &str) -> Result<Option<Ticket>> {
        let host = peer.rsplit_once(':').map_or(peer, |(host, _)| host).trim_matches(['[', ']']);
        Ok(Some(match &self.method {
            Method::Kerberos(kerberos) => {
                let credential = kerberos.tickets.for_service(&kerberos.service, host);
                Ticket::Kerberos(Box::new(credential.map_err(|error| self.failure(error))?))
            }
            Method::Provider(provider) => Ticket::Message(provider.first_message()?),
            Method::MskIam(keys) => Ticket::Message(keys.first_message(host, SystemTime::now())?),
            Method::Plain | Method::Scram(_) | Method::Bearer(_) => return Ok(None),
        }))
    }

    fn failure(&self, error: thalweg_kerberos::Error) -> Error {
        Error::Kerberos { user: self.user.clone(), error: Box::new(error) }
    }

    /// The first request of an authentication.
    pub fn handshake(&self) -> SaslHandshakeRequest {
        SaslHandshakeRequest::default().with_mechanism(StrBytes::from_static_str(self.mechanism()))
    }

    /// Handles the response to the handshake. `nonce` is random, printable ASCII without commas.
    pub fn start(
        &self,
        response: &SaslHandshakeResponse,
        ticket: Option<Ticket>,
        nonce: &str,
        now: SystemTime,
    ) -> Result<Step<'_>> {
        let offered: Vec<&str> = response.mechanisms.iter().map(StrBytes::as_str).collect();
        let refusal = match offered.is_empty() {
            true => format!("cannot log in with {}", self.mechanism()),
            false => format!("the broker takes no {}, but {}", self.mechanism(), offered.join(", ")),
        };
        check(&refusal, response.error_code)?;
        Ok(match (&self.method, ticket) {
            (Method::Plain, _) => {
                self.send(format!("\0{}\0{}", self.user, self.password).into_bytes(), Awaiting::Verdict)
            }
            (Method::Bearer(token), _) => self.send(token.first_message(now), Awaiting::TokenVerdict),
            (Method::Provider(_), Some(Ticket::Message(message))) => self.send(message, Awaiting::TokenVerdict),
            (Method::MskIam(_), Some(Ticket::Message(message))) => self.send(message, Awaiting::Verdict),
            (Method::Kerberos(_), Some(Ticket::Kerberos(credential))) => {
                let now = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
                let (client, message) = thalweg_kerberos::Client::start(&credential, now);
                self.send(message, Awaiting::Kerberos(client))
            }
            (Method::Provider(_) | Method::MskIam(_) | Method::Kerberos(_), _) => {
                unreachable!("the caller passes the result of `Login::ticket`")
            }
            (Method::Scram(mechanism), _) => {
                let new_client = if self.is_token { Client::with_token } else { Client::new };
                let client = new_client(*mechanism, &self.user, &self.password, nonce);
                self.send(client.first_message(), Awaiting::Challenge(client))
            }
        })
    }

    fn send(&self, token: Vec<u8>, awaiting: Awaiting) -> Step<'_> {
        Step::Send(SaslAuthenticateRequest::default().with_auth_bytes(token.into()), Exchange { login: self, awaiting })
    }
}

/// The next step of an authentication.
pub enum Step<'a> {
    /// Send the request, and pass its response to the exchange.
    Send(SaslAuthenticateRequest, Exchange<'a>),
    Done {
        session_lifetime: Option<Duration>,
    },
}

/// An authentication that waits for a response.
pub struct Exchange<'a> {
    login: &'a Login,
    awaiting: Awaiting,
}

enum Awaiting {
    Verdict,
    TokenVerdict,
    Challenge(Client),
    Signature(AwaitingSignature),
    Kerberos(thalweg_kerberos::Client),
}

impl<'a> Exchange<'a> {
    pub fn handle(self, response: &SaslAuthenticateResponse) -> Result<Step<'a>> {
        let user = &self.login.user;
        // The broker's key may have changed, or the token may be revoked.
        match &self.login.method {
            Method::Kerberos(kerberos) if response.error_code > 0 => kerberos.tickets.forget(),
            Method::Provider(provider) if response.error_code > 0 => provider.forget(),
            _ => {}
        }
        check_with_message(&format!("`{user}` cannot log in"), response.error_code, response.error_message.as_deref())?;
        let failed = |error| Error::Scram { user: user.clone(), error };
        match self.awaiting {
            // A challenge rejects the token. The error code follows its acknowledgement (RFC 7628, 3.2.3).
            Awaiting::TokenVerdict if !response.auth_bytes.is_empty() => {
                return Ok(self.login.send(vec![1], Awaiting::Verdict));
            }
            Awaiting::Verdict | Awaiting::TokenVerdict => {}
            Awaiting::Challenge(client) => {
                let (proof, client) = client.respond(&response.auth_bytes).map_err(failed)?;
                return Ok(self.login.send(proof, Awaiting::Signature(client)));
            }
            Awaiting::Kerberos(client) => {
                let (client, message) = client.respond(&response.auth_bytes).map_err(|it| self.login.failure(it))?;
                return Ok(self.login.send(message, client.map_or(Awaiting::Verdict, Awaiting::Kerberos)));
            }
            Awaiting::Signature(client) => client.verify(&response.auth_bytes).map_err(failed)?,
        }
        let lifetime_ms = u64::try_from(response.session_lifetime_ms).ok().filter(|ms| *ms > 0);
        Ok(Step::Done { session_lifetime: lifetime_ms.map(Duration::from_millis) })
    }
}

/// A random nonce for [`Login::start`].
pub fn nonce() -> String {
    uuid_text(uuid::Uuid::new_v4().as_bytes())
}

/// The time to authenticate again, after a login whose handshake was answered at `shaken_at`.
///
/// The broker's interval between renewals begins before that moment, and the session after it, whatever the delays.
pub fn renewal_time(shaken_at: Instant, session_lifetime: Option<Duration>) -> Option<Instant> {
    let lifetime = session_lifetime?;
    let used = lifetime.mul_f64(SESSION_USED_MAX);
    // A shorter session can still have its first renewal, as with a token that is about to expire.
    shaken_at.checked_add(if lifetime > RENEWAL_INTERVAL_MIN { used.max(RENEWAL_INTERVAL_MIN) } else { used })
}

/// The value of `option="value"` after a login module's name, as Java's login configuration has it.
pub fn jaas_option(jaas: &str, option: &str) -> Option<String> {
    Entry::salvage(jaas).0.options.remove(option)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_is_renewed_half_way_but_not_within_a_second() {
        let (start, ms) = (Instant::now(), Duration::from_millis);
        let after = |lifetime| renewal_time(start, Some(ms(lifetime))).map(|at| at - start);
        assert_eq!([60_000, 2000, 1500, 1000].map(after), [30_000, 1000, 1000, 500].map(|at| Some(ms(at))));
        assert_eq!(renewal_time(start, None), None);
    }

    #[test]
    fn options_of_a_login_module_are_found_by_their_names() {
        let jaas = r#"org.Module required  username="a=b" password="x \"username=c\" y" tokenauth=true;"#;
        let found = ["username", "password", "tokenauth", "required"].map(|option| jaas_option(jaas, option));
        assert_eq!(found.map(Option::unwrap_or_default), ["a=b", "x \"username=c\" y", "true", ""]);

        for jaas in
            ["a.B required password = 'x==' /* password=y */;", "a.B required password=x==", "a.B password=x==;"]
        {
            assert_eq!(jaas_option(jaas, "password").as_deref(), Some("x=="), "{jaas}");
        }
    }
}
