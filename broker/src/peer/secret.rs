//! The secret that nodes share (`thalweg.rpc.secret.file`). Whoever calls proves that it knows it, then the called does.
//!
//! Each side makes up a challenge, and a proof is an HMAC over both and over who calls. So it is good for one connection, and the
//! called, who may be a stranger's victim, shows none before it has seen a good one.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;
use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq as _;
use thalweg_model::config::Config;
use thalweg_protocol::scram::Mechanism;
use uuid::Uuid;

use super::dial::CallError;
use super::handshake::{Answer, Call, Facts};
use super::wire::{Ended, Progress, Wire};
use crate::security::tls::read_file;

const KEY: &str = "thalweg.rpc.secret.file";
const FILE_MAX_BYTES: u64 = 4096;
/// A shorter one can be guessed by somebody who has heard a proof.
const SECRET_MIN_CHARACTERS: usize = 32;
/// The one that counts, and those that it replaces.
const SECRETS_MAX: usize = 4;

/// What this node knows, and whether others must.
pub struct NodeSecrets {
    secrets: Vec<Vec<u8>>,
    is_required: bool,
}

/// What the caller says when it is asked: a proof for each secret that it knows.
#[derive(Serialize, Deserialize)]
struct Proofs {
    proofs: Vec<String>,
}

/// Both challenges, and who calls.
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

impl NodeSecrets {
    /// `None` where nodes share none.
    ///
    /// # Errors
    /// When the file cannot be read, or what is in it is no secret.
    pub fn load(config: &Config) -> Result<Option<Self>, String> {
        let Some(file) = &config.rpc_secret_file else { return Ok(None) };
        let secrets = Self::read(file).map_err(|why| format!("{KEY}: {}: {why}", file.display()))?;
        Ok(Some(Self { secrets, is_required: config.rpc_secret_required }))
    }

    /// One in each line.
    fn read(file: &Path) -> Result<Vec<Vec<u8>>, String> {
        let text = String::from_utf8(read_file(file, FILE_MAX_BYTES)?).map_err(|_| "it is no text")?;
        let secrets: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        if !(1..=SECRETS_MAX).contains(&secrets.len()) {
            return Err(format!("it must have 1 to {SECRETS_MAX} lines, each a secret, and has {}", secrets.len()));
        }
        if secrets.iter().any(|secret| secret.chars().count() < SECRET_MIN_CHARACTERS) {
            return Err(format!("a secret has at least {SECRET_MIN_CHARACTERS} characters: openssl rand -hex 32"));
        }
        Ok(secrets.into_iter().map(|secret| secret.as_bytes().to_vec()).collect())
    }

    /// A line for whoever runs the node, where a stranger who reaches it can become a node.
    #[must_use]
    pub fn warning(config: &Config) -> Option<String> {
        let listener = config.rpc_listener.as_ref().filter(|listener| !listener.is_loopback())?;
        let why = match (&config.rpc_secret_file, config.inter_broker_protocol.has_tls()) {
            (_, true) => return None,
            (Some(_), _) if config.rpc_secret_required => return None,
            (Some(_), _) => "remove thalweg.rpc.secret.required=false as soon as all nodes have the secret".to_owned(),
            (None, _) => format!("set {KEY} or security.inter.broker.protocol=SSL"),
        };
        Some(format!(
            "whoever reaches thalweg.rpc.listener ({listener}) can become a node, and read and change everything: {why} (docs/security.md, \
             \"Between nodes\")"
        ))
    }
}

/// The caller's part, once it has introduced itself. Gives what the called says of itself.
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
            if is_good { Ok(facts) } else { Err(CallError::Refused(format!("its proof that it knows {KEY} is wrong"))) }
        }
        Answer::Prove(_) => Err(CallError::Refused(format!("it asks again for the secret of {KEY}"))),
        Answer::Refused(why) => Err(CallError::Refused(why)),
        Answer::Later(why) => Err(CallError::Later(why)),
    }
}

/// The called's part. Gives its own proof, where the caller has shown one; the inner error says why the caller is refused.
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
        None => refused("has another secret than that"),
    })
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_file_has_a_secret_in_each_line() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("secret");
        let read = |text: &str| {
            std::fs::write(&file, text).unwrap();
            NodeSecrets::read(&file)
        };
        let (one, other) = ("a".repeat(32), "b".repeat(64));
        assert_eq!(read(&format!("{one}\n\n {other}\n")).unwrap(), [one.clone().into_bytes(), other.into_bytes()]);
        assert!(read("").unwrap_err().contains("1 to 4 lines"));
        assert!(read(&format!("{one}\n").repeat(5)).unwrap_err().contains("has 5"));
        assert!(read("password").unwrap_err().contains("openssl rand"));
    }

    #[test]
    fn strangers_can_come_only_where_a_warning_says_so() {
        let warning = |settings: &[&str]| {
            let overrides: Vec<String> = settings.iter().map(|it| (*it).to_owned()).collect();
            NodeSecrets::warning(&Config::load(None, &overrides).unwrap().config)
        };
        let open = "thalweg.rpc.listener=0.0.0.0:9094";
        assert_eq!(warning(&[]), None);
        assert_eq!(warning(&["thalweg.rpc.listener=127.0.0.1:9094"]), None);
        assert!(warning(&[open]).unwrap().contains("(0.0.0.0:9094) can become a node"));
        assert_eq!(warning(&[open, "thalweg.rpc.secret.file=s"]), None);
        let not_yet = [open, "thalweg.rpc.secret.file=s", "thalweg.rpc.secret.required=false"];
        assert!(warning(&not_yet).unwrap().contains("as soon as all nodes have the secret"));
    }
}
