//! Code shared by SaslHandshake and SaslAuthenticate: the message exchange and the credential lookup.

use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{BufMut as _, Bytes, BytesMut};
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use thalweg_model::security::Principal;
use thalweg_model::security::sasl::{ListenerSasl, Mechanism, Refusal};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::scram::{self, ClientFirst, Credential};
use thalweg_reactor::{sleep, unblock};
use uuid::Uuid;

use crate::audit::{Entry, clip};
use crate::clients::Client;
use crate::cores::{Core, review_logins};
use crate::request::Answer;
use crate::security::sasl::{Checked, Identity, Now, Session, Step};

/// The response to a valid SASL message.
pub(super) struct Accepted {
    pub(super) message: Bytes,
    /// The session lifetime. Zero during the exchange, and for a session that never expires.
    pub(super) lifetime: Duration,
}

/// An authentication failure, which closes the connection.
pub(super) struct Refused {
    pub(super) why: String,
    /// Whether the reason is sent to the client, which then stops retrying.
    pub(super) is_told: bool,
    /// Details that the client must not learn.
    pub(super) cause: Option<String>,
}

impl Refused {
    fn told(why: String) -> Self {
        Self { why, is_told: true, cause: None }
    }

    /// The text for the log.
    pub(super) fn explanation(&self) -> String {
        self.cause.as_ref().map_or_else(|| self.why.clone(), |cause| format!("{}: {cause}", self.why))
    }
}

/// Processes a client's next SASL message, and records a login that it decides.
pub(super) async fn take(
    core: &Core,
    client: &Client,
    client_id: Option<&str>,
    message: &[u8],
) -> Result<Accepted, Refused> {
    // A rejected token is recorded at once, because the client need not acknowledge the error.
    let undecided = client.sasl().filter(|session| session.borrow().token_error().is_none());
    let mechanism = undecided.and_then(|session| session.borrow().mechanism());
    let taken = exchange(core, client, message).await;
    if let (Some(session), Some(mechanism)) = (undecided, mechanism)
        && let Some(entry) = login_entry(&session.borrow(), mechanism, message, taken.as_ref().err())
    {
        core.audit_client(client, client_id, entry.with("mechanism", mechanism.name()));
    }
    taken
}

/// The audit entry after a message; `None` while the exchange continues.
fn login_entry(session: &Session, mechanism: Mechanism, message: &[u8], refused: Option<&Refused>) -> Option<Entry> {
    if let Some(identity) = session.identity() {
        let entry = Entry::login("login.sasl", &identity.principal);
        return Some(match mechanism {
            Mechanism::Gssapi => entry.with("kerberos_principal", &session.claimed),
            _ if identity.token_id.is_some() => entry.with("token", &session.claimed),
            _ => entry,
        });
    }
    let why = refused.map(|refused| refused.cause.as_ref().unwrap_or(&refused.why).as_str());
    let why = why.or_else(|| session.token_error())?;
    // In a malformed PLAIN message, the second field could be the password.
    let user = match (mechanism, message.splitn(4, |byte| *byte == 0).collect::<Vec<_>>().as_slice()) {
        (Mechanism::Plain, [_, user, [_, ..]]) => std::str::from_utf8(user).unwrap_or_default(),
        _ => &session.claimed,
    };
    Some(Entry::new("login.sasl", "user", user).result(ErrorCode::SaslAuthenticationFailed).with("reason", why))
}

async fn exchange(core: &Core, client: &Client, message: &[u8]) -> Result<Accepted, Refused> {
    let config = core.config();
    let listener = client.origin.listener().and_then(|index| config.sasl.of(index));
    let (Some(session), Some(listener)) = (client.sasl(), listener) else {
        return Err(Refused::told("SASL is not enabled on this listener".to_owned()));
    };
    let now = || Now { instant: Instant::now(), wall_clock_ms: core.wall_clock().0 };
    let what = session.borrow().description();
    let mechanism_name = session.borrow().mechanism_name();
    let step = session.borrow_mut().take(message, listener, &core.shared.provider_keys, now());
    let taken = match step {
        Ok(Step::Look(mechanism, first)) => {
            session.borrow_mut().claimed = clip(&first.user);
            let (credential, identity) = look_up(core, mechanism, &first).await;
            let proved = session.borrow_mut().prove(&first, credential, identity, &random_text());
            proved.map(|message| Accepted { message, lifetime: Duration::ZERO })
        }
        Ok(Step::Check) => {
            let checked = check_ticket(core, listener, message).await;
            let presented = checked.and_then(|checked| session.borrow_mut().present(checked));
            presented.map(|message| Accepted { message, lifetime: Duration::ZERO })
        }
        Ok(Step::Continue(message)) => Ok(Accepted { message, lifetime: Duration::ZERO }),
        Ok(Step::Done { message, lifetime }) => {
            if let Some(identity) = session.borrow().identity() {
                client.authenticate(Arc::clone(&identity.principal));
            }
            // The user may have been deleted during the exchange.
            review_logins(core, [client]);
            core.shared.metrics.authentications.add(1);
            core.recorder.note_login(mechanism_name, true);
            Ok(Accepted { message, lifetime: lifetime.unwrap_or_default() })
        }
        Err(refusal) => Err(refusal),
    };
    taken.inspect_err(|_| core.recorder.note_login(mechanism_name, false)).map_err(|refusal| match refusal {
        Refusal::Told(why) => Refused::told(why),
        Refusal::Credentials => Refused::told(format!("Authentication failed during {what}")),
        Refusal::Logged(cause) => {
            let claimed = &session.borrow().claimed;
            let cause = Some(if claimed.is_empty() { cause } else { format!("{claimed}: {cause}") });
            Refused { cause, ..Refused::told(format!("Authentication failed during {what}")) }
        }
        Refusal::NotNow(why) => Refused { why: why.to_owned(), is_told: false, cause: None },
    })
}

/// The keytab is a file, and a ticket can be large, so a worker thread does this.
async fn check_ticket(core: &Core, listener: &Arc<ListenerSasl>, message: &[u8]) -> Result<Checked, Refusal> {
    let (shared, listener, message) = (Arc::clone(&core.shared), Arc::clone(listener), message.to_vec());
    let checked = unblock(move || Some(shared.kerberos.check(listener.kerberos.as_ref()?, &message)));
    checked.await.ok_or(Refusal::NotNow("GSSAPI was disabled during the login"))
}

/// Processes a raw SASL message, as sent after SaslHandshake v0. A failure closes the connection without a response.
pub fn take_bare(core: Core, client: Rc<Client>, message: Bytes) -> LocalBoxFuture<'static, Answer> {
    let answer = async move {
        let is_kerberos = client.sasl().is_some_and(|it| it.borrow().mechanism() == Some(Mechanism::Gssapi));
        match take(&core, &client, None, &message).await {
            // The client's message is the last of that mechanism.
            Ok(_) if is_kerberos && !client.is_stranger() => Answer::Nothing,
            Ok(accepted) => {
                let mut frame = BytesMut::with_capacity(4 + accepted.message.len());
                frame.put_u32(u32::try_from(accepted.message.len()).unwrap_or(0));
                frame.extend_from_slice(&accepted.message);
                Answer::Send([frame.freeze()].into())
            }
            Err(refused) => refuse(&core, Answer::Nothing, refused.explanation()).await,
        }
    };
    answer.boxed_local()
}

/// Sends `answer` and closes the connection after a failed authentication. The delay slows down password guessing.
pub(super) async fn refuse(core: &Core, answer: Answer, why: String) -> Answer {
    core.shared.metrics.authentications_failed.add(1);
    sleep(core.shared.config.sasl.failure_delay).await;
    match answer {
        Answer::Send(pieces) => Answer::Last(pieces, why),
        _ => Answer::Close(why),
    }
}

/// The credential and identity of a user or token. An unknown name gets a decoy credential and no identity.
async fn look_up(core: &Core, mechanism: scram::Mechanism, first: &ClientFirst) -> (Credential, Option<Identity>) {
    if first.is_token
        && let Some(found) = look_up_token(core, mechanism, &first.user).await
    {
        return found;
    }
    let image = core.image();
    let known = image.security.credential(&first.user, mechanism, &core.shared.config.secret_keys);
    match known.filter(|_| !first.is_token) {
        Some(credential) => {
            let principal = Arc::new(Principal::user(first.user.as_str()));
            let incarnation = image.security.incarnation_of(&first.user);
            (credential, Some(Identity { incarnation, ..Identity::of(principal) }))
        }
        None => (decoy(core.shared.cluster_id(), mechanism, &first.user), None),
    }
}

/// Derives a token's credential from the broker's key. Returns `None` without a key or a valid token.
///
/// The derivation is slow, so it runs on another thread and only for existing tokens. The timing difference is
/// harmless, because token ids cannot be guessed.
async fn look_up_token(
    core: &Core,
    mechanism: scram::Mechanism,
    token_id: &str,
) -> Option<(Credential, Option<Identity>)> {
    let config = core.config();
    let settings = config.sasl.tokens.as_ref()?;
    let (image, now_ms) = (core.image(), core.wall_clock().0);
    let token = image.security.tokens.get(token_id).filter(|token| !token.has_expired(now_ms))?;
    let principal = Arc::new(Principal::parse(&token.owner).filter(|owner| !owner.is_service())?);
    let identity = Identity {
        token_id: Some(token_id.to_owned()),
        expires_ms: Some(token.expiry_timestamp_ms),
        ..Identity::of(principal)
    };
    let (password, salt) = (settings.password(token_id), random_text().into_bytes());
    let iterations = scram::Mechanism::ITERATIONS_MIN;
    let credential = unblock(move || Credential::of_password(mechanism, password.as_bytes(), salt, iterations)).await;
    Some((credential, Some(identity)))
}

/// A credential for an unknown user. Like a real user's, its salt is the same on every node and at every attempt. It is
/// derived from the cluster id, which unauthenticated clients cannot read.
fn decoy(cluster_id: &str, mechanism: scram::Mechanism, user: &str) -> Credential {
    let key = |what: &str| mechanism.hmac(cluster_id.as_bytes(), format!("{what} {user}").as_bytes());
    let mut salt = key("salt");
    salt.truncate(SALT_BYTES);
    Credential {
        salt,
        iterations: scram::Mechanism::ITERATIONS_MIN,
        stored_key: key("stored"),
        server_key: key("server"),
    }
}

/// Length of the salts that Kafka's tools generate.
const SALT_BYTES: usize = 26;

/// 244 random bits, printable.
fn random_text() -> String {
    format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple())
}

/// The wire names of a listener's mechanisms.
pub(super) fn names(mechanisms: &[(Mechanism, Option<Duration>)]) -> Vec<thalweg_protocol::StrBytes> {
    mechanisms.iter().map(|(mechanism, _)| thalweg_protocol::StrBytes::from_static_str(mechanism.name())).collect()
}
