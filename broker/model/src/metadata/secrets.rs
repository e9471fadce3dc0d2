//! The secrets in the metadata: SCRAM keys, and passwords among the brokers' dynamic settings.

use std::collections::BTreeMap;

use super::{ClusterImage, Command, ScramCredential, SecurityChange};
use crate::config::is_sensitive;
use crate::security::secrets::{SecretKey, SecretKeys, key_of};

impl Command {
    /// The secrets that the command would store.
    pub fn secrets_mut(&mut self) -> Vec<&mut String> {
        match self {
            Self::SetBrokerConfigs { set, .. } => {
                set.iter_mut().filter(|(name, _)| is_sensitive(name)).map(|(_, value)| value).collect()
            }
            Self::ChangeSecurity { change: SecurityChange::SetScramCredential { credential, .. } } => {
                vec![&mut credential.stored_key, &mut credential.server_key]
            }
            Self::IfUnchanged { change, .. } => change.secrets_mut(),
            _ => Vec::new(),
        }
    }

    /// Encrypts its secrets with `key`. Returns false if `keys` cannot decrypt one of them.
    pub fn encrypt(&mut self, keys: &SecretKeys, key: &SecretKey) -> bool {
        let encrypt = |text: &mut String| keys.reveal(text).map(|it| key.encrypt(&it)).map(|it| *text = it).is_some();
        self.secrets_mut().into_iter().all(encrypt)
    }
}

impl ClusterImage {
    /// Whether the cluster's key, or that of any secret, is not among `keys`.
    pub fn needs_other_key(&self, keys: &SecretKeys) -> bool {
        let settings = self.broker_configs.values().flat_map(|settings| passwords(settings).map(|(_, text)| text));
        let used = self.security.scram.values().map(|credential| &credential.stored_key).chain(settings);
        used.filter_map(|text| key_of(text)).chain(self.secrets_key.as_deref()).any(|id| keys.get(id).is_none())
    }

    /// The names of the passwords among the nodes' own dynamic settings, with their nodes.
    pub fn node_passwords(&self) -> BTreeMap<String, Vec<i32>> {
        let mut nodes_by_name = BTreeMap::<String, Vec<i32>>::new();
        for (node_id, settings) in &self.broker_configs {
            for (name, _) in passwords(settings) {
                nodes_by_name.entry(name.clone()).or_default().extend(*node_id);
            }
        }
        nodes_by_name
    }

    /// The commands that store again each secret that `keys` can read and that is not under the cluster's key.
    ///
    /// They hold the secrets as they are stored now. They must directly follow this image in the log.
    pub fn secrets_to_encrypt(&self, keys: &SecretKeys) -> impl Iterator<Item = Command> {
        let is_due = move |text: &str| {
            key_of(text) != self.secrets_key.as_deref() && key_of(text).is_none_or(|id| keys.get(id).is_some())
        };
        let users = self.security.scram.iter().filter(move |(_, credential)| is_due(&credential.stored_key));
        let users = users.map(|((user, mechanism), credential)| {
            let (user, credential) = (user.to_string(), ScramCredential::clone(credential));
            SecurityChange::SetScramCredential { user, mechanism: *mechanism, credential }.into()
        });
        let settings = self.broker_configs.iter().flat_map(move |(node_id, settings)| {
            passwords(settings).filter(move |(_, text)| is_due(text)).map(|(name, text)| {
                let set = BTreeMap::from([(name.clone(), text.clone())]);
                Command::SetBrokerConfigs { node_id: *node_id, set, unset: Vec::new() }
            })
        });
        settings.chain(users)
    }
}

fn passwords(settings: &BTreeMap<String, String>) -> impl Iterator<Item = (&String, &String)> {
    settings.iter().filter(|(name, _)| is_sensitive(name))
}
