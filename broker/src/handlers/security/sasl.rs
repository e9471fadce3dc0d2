//! What SaslHandshake and SaslAuthenticate share: a client's messages, and the credentials that they are held against.

use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{BufMut as _, Bytes, BytesMut};
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use thalweg_model::metadata::ScramMechanism;
use thalweg_model::security::Principal;
use thalweg_model::security::sasl::{Mechanism, Refusal};
use thalweg_protocol::scram::{self, ClientFirst, Credential};
use thalweg_reactor::{sleep, unblock};
use uuid::Uuid;

use crate::cores::Core;
use crate::dispatch::Answer;
use crate::net::Client;
use crate::security::sasl::{Identity, Now, Step};

/// What a client that made no mistake is told.
pub(super) struct Accepted {
    pub(super) message: Bytes,
    /// Zero while it goes on, and where its session does not end.
    pub(super) lifetime: Duration,
}

/// Why a connection ends.
pub(super) struct Refused {
    pub(super) why: String,
    /// Whether the client gets to read it, and then gives up.
    pub(super) is_told: bool,
}

/// Takes a client's next message.
pub(super) async fn take(core: &Rc<Core>, client: &Client, message: &[u8]) -> Result<Accepted, Refused> {
    let config = core.config();
    let (Some(session), Some(listener)) = (client.sasl(), config.sasl.of(client.listener)) else {
        return Err(Refused { why: "the listener has no SASL".to_owned(), is_told: true });
    };
    let now = || Now { instant: Instant::now(), wall_clock_ms: core.wall_clock().0 };
    let what = session.borrow().description();
    let step = session.borrow_mut().take(message, listener, &core.shared.provider_keys, now());
    let taken = match step {
        Ok(Step::Look(mechanism, first)) => {
            let (credential, identity) = look_up(core, mechanism, &first).await;
            let proved = session.borrow_mut().prove(&first, credential, identity, &random_text());
            proved.map(|message| Accepted { message, lifetime: Duration::ZERO })
        }
        Ok(Step::Continue(message)) => Ok(Accepted { message, lifetime: Duration::ZERO }),
        Ok(Step::Done { message, lifetime }) => {
            if let Some(identity) = session.borrow().identity() {
                client.authenticate(Arc::clone(&identity.principal));
            }
            core.shared.metrics.authentications.add(1);
            Ok(Accepted { message, lifetime: lifetime.unwrap_or_default() })
        }
        Err(refusal) => Err(refusal),
    };
    taken.map_err(|refusal| match refusal {
        Refusal::Told(why) => Refused { why, is_told: true },
        Refusal::Credentials => Refused { why: format!("Authentication failed during {what}"), is_told: true },
        Refusal::NotNow(why) => Refused { why: why.to_owned(), is_told: false },
    })
}

/// A bare message of the mechanism, as clients send them after SaslHandshake v0. A refusal has no answer but the end.
pub fn take_bare(core: Rc<Core>, client: Rc<Client>, message: Bytes) -> LocalBoxFuture<'static, Answer> {
    let answer = async move {
        match take(&core, &client, &message).await {
            Ok(accepted) => {
                let mut frame = BytesMut::with_capacity(4 + accepted.message.len());
                frame.put_u32(u32::try_from(accepted.message.len()).unwrap_or(0));
                frame.extend_from_slice(&accepted.message);
                Answer::Send(vec![frame.freeze()])
            }
            Err(refused) => refuse(&core, Answer::Nothing, refused.why).await,
        }
    };
    answer.boxed_local()
}

/// Ends a connection whose client could not say who it is, with this answer, and not at once: guessing is to be slow.
pub(super) async fn refuse(core: &Rc<Core>, answer: Answer, why: String) -> Answer {
    core.shared.metrics.authentications_failed.add(1);
    sleep(core.shared.config.sasl.failure_delay).await;
    match answer {
        Answer::Send(pieces) => Answer::Last(pieces, why),
        _ => Answer::Close(why),
    }
}

/// What a user or a token has to prove, and who it then is. Without an identity the credential is one that nobody knows.
async fn look_up(core: &Rc<Core>, mechanism: scram::Mechanism, first: &ClientFirst) -> (Credential, Option<Identity>) {
    if first.is_token
        && let Some(found) = look_up_token(core, mechanism, &first.user).await
    {
        return found;
    }
    let image = core.image();
    let key = (first.user.as_str().into(), ScramMechanism::from(mechanism));
    let known = image.security.scram.get(&key).filter(|_| !first.is_token).and_then(|known| known.decode());
    match known {
        Some(credential) => {
            let principal = Arc::new(Principal::user(first.user.as_str()));
            (credential, Some(Identity { principal, by_token: false, expires_ms: None }))
        }
        None => (decoy(core.shared.cluster_id(), mechanism, &first.user), None),
    }
}

/// Tokens' credentials follow from the broker's key, which takes a moment to compute: not on this core, and for nobody who made up an
/// id. That this is quicker tells no more: nobody finds an id by trying. `None` without a key or such a token.
async fn look_up_token(
    core: &Rc<Core>,
    mechanism: scram::Mechanism,
    token_id: &str,
) -> Option<(Credential, Option<Identity>)> {
    let config = core.config();
    let settings = config.sasl.tokens.as_ref()?;
    let (image, now_ms) = (core.image(), core.wall_clock().0);
    let token = image.security.tokens.get(token_id).filter(|token| !token.has_expired(now_ms))?;
    let principal = Arc::new(Principal::parse(&token.owner)?);
    let identity = Identity { principal, by_token: true, expires_ms: Some(token.expiry_timestamp_ms) };
    let (password, salt) = (settings.password(token_id), random_text().into_bytes());
    let iterations = scram::Mechanism::ITERATIONS_MIN;
    let credential = unblock(move || Credential::of_password(mechanism, password.as_bytes(), salt, iterations)).await;
    Some((credential, Some(identity)))
}

/// For a user who is not known: the same salt whenever and wherever somebody asks, as a real user has. It follows from the cluster's
/// id, which nobody learns before authenticating.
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

/// Length of the salts that Kafka's tools make.
const SALT_BYTES: usize = 26;

/// 244 random bits, printable.
fn random_text() -> String {
    format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple())
}

/// The mechanisms of a listener as clients are told.
pub(super) fn names(mechanisms: &[(Mechanism, Option<Duration>)]) -> Vec<thalweg_protocol::StrBytes> {
    mechanisms.iter().map(|(mechanism, _)| thalweg_protocol::StrBytes::from_static_str(mechanism.name())).collect()
}
