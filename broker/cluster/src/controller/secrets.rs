//! Encrypts the metadata's secrets with the operator's key. The controller's leader does it, as it proposes them.
//!
//! The cluster adopts a key only when every node has it first in its file. So a key is added or replaced with one
//! rolling restart, and no node meets a secret that it cannot read.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use thalweg_model::config::Config;
use thalweg_model::limits::PEER_ANSWER_TIME_MAX;
use thalweg_model::metadata::{ClusterImage, Command};
use thalweg_model::security::secrets::SecretKeys;
use thalweg_protocol::NodeId;
use thalweg_protocol::unicode;
use thalweg_reactor::{join_all, sleep};
use thalweg_transport::tls::read_file;

use super::{Controller, ControllerError, GROUP};
use crate::controller::{ClusterHost, propose};
use crate::peer::ask_peer;
use crate::requests::{PeerRequest, PeerResponse};

const SETTING: &str = "thalweg.secrets.key.file";
const FILE_MAX_BYTES: u64 = 4096;
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// The secrets that are encrypted again in one step.
const STEP_MAX: usize = 256;

/// # Errors
/// If the file is unreadable or invalid.
pub fn load_keys(config: &Config) -> Result<Arc<SecretKeys>, String> {
    let Some(file) = &config.secrets_key_file else { return Ok(Arc::default()) };
    let keys = read_file(file, FILE_MAX_BYTES).and_then(|bytes| {
        let text = unicode::decode(&bytes).map_err(|error| error.to_string())?;
        SecretKeys::parse(&text)
    });
    keys.map(Arc::new).map_err(|why| format!("{SETTING}: {}: {why}", file.display()))
}

/// Lets a key that has just reached all nodes protect these commands already.
pub(super) async fn prepare(host: &impl ClusterHost, commands: &mut [Command]) {
    if commands.iter_mut().any(|command| !command.secrets_mut().is_empty()) {
        adopt_key(host).await;
    }
}

/// Encrypts the commands' secrets, if the cluster has a key.
pub(super) fn encrypt(
    image: &ClusterImage,
    keys: &SecretKeys,
    commands: &mut [Command],
) -> Result<(), ControllerError> {
    let Some(id) = &image.secrets_key else { return Ok(()) };
    for command in commands {
        if !command.secrets_mut().is_empty() && !keys.get(id).is_some_and(|key| command.encrypt(keys, key)) {
            let why = format!("{SETTING} of the controller's leader lacks a key; the cluster uses {id}");
            return Err(ControllerError::Unwritable(why));
        }
    }
    Ok(())
}

/// Runs on the first core. It encrypts the secrets that are older than the cluster's key, or came from a backup.
pub async fn run_encryption(host: impl ClusterHost) {
    let (Some(controller), keys) = (host.metadata_controller(), &host.node().config.secret_keys) else { return };
    let mut finished = ClusterImage::default();
    while keys.first().is_some() {
        sleep(LOOK_INTERVAL).await;
        adopt_key(&host).await;
        let image = controller.image();
        let is_same = image.secrets_key == finished.secrets_key
            && image.security.scram.ptr_eq(&finished.security.scram)
            && image.broker_configs.ptr_eq(&finished.broker_configs);
        if !is_same && leads(&host) && encrypt_stored(&host, controller).await.is_ok() {
            finished = ClusterImage::clone(&image);
        }
    }
}

/// A command that repeats a secret must not undo a change of it. So it is proposed only while no other is in flight,
/// without a pause after the look at the image.
async fn encrypt_stored(host: &impl ClusterHost, controller: &Controller) -> Result<(), ControllerError> {
    loop {
        let image = controller.image();
        let keys = &host.node().config.secret_keys;
        let mut commands: Vec<_> = image.secrets_to_encrypt(keys).take(STEP_MAX).collect();
        if commands.is_empty() || image.secrets_key.is_none() {
            return Ok(());
        }
        let log =
            host.replicas().get(GROUP).filter(|_| controller.has_applied_all(host)).ok_or(ControllerError::Unheard)?;
        encrypt(&image, keys, &mut commands)?;
        let propose = |command| controller.propose(host, &mut log.borrow_mut(), command, host.timestamp());
        let outcomes = commands.iter().map(propose).collect::<Result<Vec<_>, _>>()?;
        join_all(outcomes).await.into_iter().try_for_each(|it| it.map(drop)).map_err(|_| ControllerError::Unheard)?;
        tracing::info!(secrets = commands.len(), key = image.secrets_key, "encrypted stored secrets");
    }
}

impl Controller {
    fn has_applied_all(&self, host: &impl ClusterHost) -> bool {
        let end = host.store().log(GROUP).map(|log| log.borrow().next_offset());
        end.is_some() && end == self.applied.get() && super::recovery::may_propose(host, &[])
    }
}

fn leads(host: &impl ClusterHost) -> bool {
    host.replicas().with(GROUP, |partition| partition.serves()) == Some(true)
}

async fn adopt_key(host: &impl ClusterHost) {
    let (Some(controller), Some(key)) = (host.metadata_controller(), host.node().config.secret_keys.first()) else {
        return;
    };
    let image = controller.image();
    if image.secrets_key.as_ref() == Some(&key.id) || !leads(host) {
        return;
    }
    let others = image.brokers.keys().copied().map(NodeId).filter(|node| *node != host.node().config.node_id);
    let ask = async |node| {
        host.is_node_up(node) && {
            let reply = ask_peer(host, node, PeerRequest::SecretsKey, PEER_ANSWER_TIME_MAX).await;
            matches!(reply, Ok(PeerResponse::SecretsKey(Some(id))) if id == key.id)
        }
    };
    if join_all(others.map(ask)).await.into_iter().all(|agrees| agrees) {
        let command = Command::SetSecretsKey { id: key.id.clone() };
        if propose::propose_commands(host, vec![command]).boxed_local().await.is_ok() {
            tracing::info!(key = key.id, "all nodes have the key, so it encrypts the metadata's secrets");
        }
    }
}
