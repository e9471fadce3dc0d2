//! Peer authentication with a shared secret (`thalweg.rpc.secret.file`).
//!
//! Each side generates a challenge. A proof is an HMAC over both challenges and the caller's identity, so it is valid
//! for one connection. The caller proves first: the called node reveals no proof to an unauthenticated client.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;
use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq as _;
use thalweg_protocol::scram::Mechanism;
use uuid::Uuid;

use super::dial::CallError;
use super::handshake::{Answer, Call, Facts};
use super::wire::{Ended, Progress, Wire};
use crate::node::secrets::{KEY, NodeSecrets, SECRETS_MAX};

/// The caller's response to a challenge: one proof per secret.
#[derive(Serialize, Deserialize)]
struct Proofs {
    proofs: Vec<String>,
}

/// Both challenges and the caller's identity.
struct Exchange<'a> {
    caller: &'a Facts,
    challenges: [Uuid; 2],
}

impl Exchange<'_> {
    fn proof(&self, secret: &[u8], side: &str) -> String {
        let Facts { node, directory, incarnation, .. } = self.caller;
        let [of_caller, of_called] = self.challenges;
        let text = format!("thalweg {side} {node} {directory} {incarnation} {of_caller} {of_called}");
        BASE64.encode(Mechanism::Sha256.hmac(secret, text.as_bytes()))
    }

    fn is_good(&self, secret: &[u8], side: &str, shown: &str) -> bool {
        self.proof(secret, side).as_bytes().ct_eq(shown.as_bytes()).into()
    }
}

/// The caller's side of the exchange, after its first message. Returns the called node's identity.
pub(super) async fn prove(wire: &mut Wire, call: &Call, secrets: Option<&NodeSecrets>) -> Result<Facts, CallError> {
    let mut answer = wire.introduction(&Progress::default()).await?;
    let mut exchange = None;
    if let (Answer::Prove(theirs), Some(secrets), Some(ours)) = (&answer, secrets, call.challenge) {
        let challenged = Exchange { caller: &call.facts, challenges: [ours, *theirs] };
        let proofs = secrets.secrets.iter().map(|secret| challenged.proof(secret, "caller")).collect();
        wire.introduce(&Proofs { proofs }).await?;
        answer = wire.introduction(&Progress::default()).await?;
        exchange = Some((challenged, secrets));
    }
    match answer {
        Answer::Welcome(facts) if secrets.is_none_or(|secrets| !secrets.is_required) => Ok(facts),
        Answer::Welcome(facts) => Err(CallError::Refused(format!(
            "node {} does not know the secret of {KEY}: give it the same file",
            facts.node
        ))),
        Answer::Proven { facts, proof } => {
            let is_good = exchange.is_some_and(|(exchange, secrets)| {
                secrets.secrets.iter().any(|secret| exchange.is_good(secret, "called", &proof))
            });
            if is_good {
                Ok(facts)
            } else {
                Err(CallError::Refused(format!("it sent an invalid proof of the secret in {KEY}")))
            }
        }
        Answer::Prove(_) => Err(CallError::Refused(format!("it sent an unexpected challenge for the secret in {KEY}"))),
        Answer::Refused(why) => Err(CallError::Refused(why)),
        Answer::Later(why) => Err(CallError::Later(why)),
    }
}

/// The called node's side. Returns its own proof if the caller's was valid. The inner error is the reason for a
/// refusal.
pub(super) async fn demand(
    wire: &mut Wire,
    call: &Call,
    secrets: Option<&NodeSecrets>,
) -> Result<Result<Option<String>, String>, Ended> {
    let Some(secrets) = secrets else { return Ok(Ok(None)) };
    let refused = |what: &str| {
        let why = format!("node {} {what} of {KEY}: give it the same file", call.facts.node);
        if secrets.is_required { Err(why) } else { Ok(None) }
    };
    let Some(theirs) = call.challenge else { return Ok(refused("does not know the secret")) };
    let ours = Uuid::new_v4();
    wire.introduce(&Answer::Prove(ours)).await?;
    let Proofs { proofs } = wire.introduction(&Progress::default()).await?;
    let exchange = Exchange { caller: &call.facts, challenges: [theirs, ours] };
    let shown = proofs.iter().take(SECRETS_MAX);
    let is_known = |secret: &&Vec<u8>| shown.clone().any(|proof| exchange.is_good(secret, "caller", proof));
    Ok(match secrets.secrets.iter().find(is_known) {
        Some(secret) => Ok(Some(exchange.proof(secret, "called"))),
        None => refused("has a secret that differs from that"),
    })
}
