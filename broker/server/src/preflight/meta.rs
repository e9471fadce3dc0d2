//! The `meta.properties` file in each directory of `log.dirs`, as in Kafka.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;

use thalweg_cluster::identity::ClusterIdentity;
use thalweg_model::config::Config;
use thalweg_storage::io::descriptors::with_retries;
use uuid::Uuid;

/// The format version of a data directory. The broker refuses any other version.
const FORMAT_VERSION: u32 = 1;

const FORMAT: &str = "thalweg.format.version";
const NODE: &str = "node.id";
const DIRECTORY: &str = "directory.id";
/// Replaces `cluster.id` while the node must rejoin that cluster.
const WAS_IN: &str = "thalweg.was.in.cluster.id";
const LIFE: &str = "thalweg.life";

/// A node starts a new life when it loses a write-ahead log. A directory with an earlier life was absent at that time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub(super) struct Life {
    pub(super) number: u64,
    /// The directory id that peers see. In the first life, it is the id of the first directory.
    pub(super) id: Uuid,
}

/// The file's lines.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Meta(BTreeMap<String, String>);

impl Meta {
    /// The contents for a new directory.
    pub(super) fn new(config: &Config) -> Self {
        let lines = [
            ("version", "1".to_owned()),
            (FORMAT, FORMAT_VERSION.to_string()),
            (NODE, config.node_id.0.to_string()),
            (DIRECTORY, super::new_id()),
        ];
        Self(lines.map(|(key, value)| (key.to_owned(), value)).into())
    }

    /// `None` where the directory has none.
    pub(super) fn read(dir: &Path) -> Result<Option<Self>, String> {
        let path = dir.join("meta.properties");
        let text = match with_retries(|| fs::read_to_string(&path)) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(format!("cannot read {}: {error}", path.display())),
        };
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        let pairs = lines.filter_map(|line| line.split_once('='));
        Ok(Some(Self(pairs.map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned())).collect())))
    }

    pub(super) fn check(&self, dir: &Path, config: &Config) -> Result<(), String> {
        let dir = dir.display();
        let Some(format) = self.0.get(FORMAT) else {
            return Err(format!(
                "{dir} holds the data of another broker (no {FORMAT} in its meta.properties); choose another with log.dirs"
            ));
        };
        if format.parse() != Ok(FORMAT_VERSION) {
            return Err(format!(
                "{dir} was written in format version {format}, but this broker supports {FORMAT_VERSION}; start the \
                 version that wrote it"
            ));
        }
        let node = self.0.get(NODE).map_or("", String::as_str);
        if node != config.node_id.0.to_string() {
            return Err(format!(
                "{dir} belongs to node {node}, this is node {}; check node.id and log.dirs",
                config.node_id
            ));
        }
        Ok(())
    }

    pub(super) fn write(&self, dir: &Path) -> Result<(), String> {
        let mut text = "# Written at the first start; do not edit.\n".to_owned();
        text.extend(self.0.iter().map(|(key, value)| format!("{key}={value}\n")));
        let (temporary, path) = (dir.join("meta.properties.tmp"), dir.join("meta.properties"));
        let written = with_retries(|| fs::write(&temporary, &text))
            .and_then(|()| with_retries(|| File::open(&temporary))?.sync_all())
            .and_then(|()| fs::rename(&temporary, &path))
            .and_then(|()| with_retries(|| File::open(dir))?.sync_all());
        written.map_err(|error| format!("cannot write {}: {error}", path.display()))
    }

    /// The directory's own id (KIP-858). Nil if it is missing or malformed.
    pub(super) fn directory_id(&self) -> Uuid {
        let id = self.0.get(DIRECTORY).and_then(|text| thalweg_protocol::parse_uuid(text));
        id.map_or(Uuid::nil(), Uuid::from_bytes)
    }

    pub(super) fn life(&self) -> Option<Life> {
        let (number, id) = self.0.get(LIFE)?.split_once('@')?;
        Some(Life { number: number.parse().ok()?, id: Uuid::from_bytes(thalweg_protocol::parse_uuid(id)?) })
    }

    pub(super) fn set_life(&mut self, life: Life) {
        let id = thalweg_protocol::uuid_text(life.id.as_bytes());
        self.0.insert(LIFE.to_owned(), format!("{}@{id}", life.number));
    }

    /// The lines of the cluster that the node is in.
    pub(super) fn cluster(&self) -> Option<&BTreeMap<String, String>> {
        self.0.contains_key(ClusterIdentity::ID).then_some(&self.0)
    }

    /// The cluster that the node is in, or must rejoin.
    pub(super) fn cluster_id(&self) -> Option<&String> {
        self.was_in().or_else(|| self.0.get(ClusterIdentity::ID))
    }

    /// Returns whether the contents changed.
    pub(super) fn set_cluster(&mut self, cluster: &ClusterIdentity) -> bool {
        let before = self.clone();
        self.forget_cluster();
        self.0.remove(WAS_IN);
        self.0.extend(cluster.properties().into_iter().map(|(key, value)| (key.to_owned(), value)));
        *self != before
    }

    pub(super) fn forget_cluster(&mut self) {
        self.0.retain(|key, _| !ClusterIdentity::KEYS.contains(&key.as_str()));
    }

    pub(super) fn was_in(&self) -> Option<&String> {
        self.0.get(WAS_IN)
    }

    pub(super) fn set_was_in(&mut self, cluster: String) {
        self.forget_cluster();
        self.0.insert(WAS_IN.to_owned(), cluster);
    }
}
