//! The secrets of `thalweg.rpc.secret.file`.

use std::path::Path;

use thalweg_model::config::Config;
use thalweg_protocol::scram::Mechanism;
use thalweg_transport::tls::read_file;

pub(crate) const KEY: &str = "thalweg.rpc.secret.file";
const FILE_MAX_BYTES: u64 = 4096;
/// A shorter secret could be guessed from an intercepted proof.
const SECRET_MIN_CHARACTERS: usize = 32;
/// Allows for the current secret and older ones during a rotation.
pub(crate) const SECRETS_MAX: usize = 4;

/// This node's secrets, and whether peers must prove one.
pub struct NodeSecrets {
    pub(crate) secrets: Vec<Vec<u8>>,
    pub(crate) is_required: bool,
}

impl NodeSecrets {
    /// Returns `None` if no secret file is configured.
    ///
    /// # Errors
    /// If the file is unreadable or invalid.
    pub fn load(config: &Config) -> Result<Option<Self>, String> {
        let Some(file) = &config.rpc_secret_file else { return Ok(None) };
        let secrets = Self::read(file).map_err(|why| format!("{KEY}: {}: {why}", file.display()))?;
        Ok(Some(Self { secrets, is_required: config.rpc_secret_required }))
    }

    /// Reads one secret per line.
    fn read(file: &Path) -> Result<Vec<Vec<u8>>, String> {
        let text = String::from_utf8(read_file(file, FILE_MAX_BYTES)?).map_err(|_| "it is not UTF-8 text")?;
        let secrets: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        if !(1..=SECRETS_MAX).contains(&secrets.len()) {
            return Err(format!(
                "it must have 1 to {SECRETS_MAX} lines with one secret each, but has {}",
                secrets.len()
            ));
        }
        if secrets.iter().any(|secret| secret.chars().count() < SECRET_MIN_CHARACTERS) {
            return Err(format!(
                "a secret needs at least {SECRET_MIN_CHARACTERS} characters; generate one with: openssl rand -hex 32"
            ));
        }
        Ok(secrets.into_iter().map(|secret| secret.as_bytes().to_vec()).collect())
    }

    /// A key for each secret, for another purpose than the handshake.
    pub fn derive(&self, purpose: &[u8]) -> Vec<Vec<u8>> {
        self.secrets.iter().map(|secret| Mechanism::Sha256.hmac(secret, &[b"derived ", purpose].concat())).collect()
    }

    /// A warning for the operator if unauthenticated hosts can join the cluster.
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
            "any host that reaches thalweg.rpc.listener ({listener}) can become a node, and read and change all data: \
             {why} (docs/security/tls-and-users.md, \"Between nodes\")"
        ))
    }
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
