//! Opens the controller's log and registers the node: at its start, after an absence, and after a recovery.

use thalweg_cluster::controller::{ControllerError, GROUP, LOG_TOPIC, propose};
use thalweg_model::limits::CONTROLLER_SEARCH_INTERVAL;
use thalweg_model::metadata::Command;
use thalweg_protocol::PartitionIndex;
use thalweg_reactor::{sleep, within};
use thalweg_replica::errors::fatal;
use thalweg_replica::replication::lifecycle;
use thalweg_replica::settings;
use thalweg_storage::log::LogDescriptor;
use thalweg_storage::store::LostCores;

use crate::cores::{Core, STOP_LOOK_INTERVAL};

/// Creates the controller's Raft group if the node has none. Runs on the first core.
pub(crate) async fn open_controller(core: &Core) {
    let Some(cluster) = core.shared.identity() else { return };
    if core.partition(GROUP).is_none() {
        let index = PartitionIndex(0);
        let descriptor = LogDescriptor {
            topic_id: *uuid::Uuid::from_u128(1).as_bytes(),
            topic: LOG_TOPIC.to_owned(),
            partition: index,
            dir: core.shared.place(LOG_TOPIC, index),
            voters: cluster.first_members(core.shared.config.node_id).0,
            created: core.wall_clock(),
            votes_from: core.shared.generations.admission_of_new_log(core.shared.config.node_id),
            ..LogDescriptor::default()
        };
        match lifecycle::create(core, GROUP, descriptor).await {
            Ok(log) => lifecycle::open(core, log),
            Err(_) if core.shared.is_stopping() => {}
            Err(error) => fatal(&format!("no disk space for the controller's log: {error}")),
        }
    }
}

/// Registers this broker with the controller, with retries, and waits until this node has applied the registration.
pub(crate) async fn register(core: &Core) {
    let config = &core.shared.config;
    let register = Command::RegisterBroker {
        node_id: config.node_id.0,
        endpoints: settings::endpoints(config),
        rack: config.broker_rack.clone(),
        rpc: config.rpc_address(),
        directory_id: core.shared.directory_id,
    };
    while !core.shared.is_stopping() {
        match introduce(core, register.clone()).await {
            Ok(version) => return await_metadata(core, version).await,
            Err(error @ ControllerError::Rejected(_)) => {
                fatal(&format!("this broker cannot register with the controller: {error}"));
            }
            // The controller's leader may be changing.
            Err(error) => {
                tracing::info!(%error, "waiting for a controller to register with");
                sleep(CONTROLLER_SEARCH_INTERVAL).await;
            }
        }
    }
}

/// Sends the registration, preceded by a report of the cores lost with failed drives.
async fn introduce(core: &Core, register: Command) -> Result<u64, ControllerError> {
    let mut commands = vec![register];
    if let Some(LostCores { of, lost, migrated }) = &core.shared.lost_cores {
        let (_, version) = propose::commit_commands(core, vec![Command::nothing()]).await?;
        await_metadata(core, version).await;
        let image = core.controller.as_ref().map(|controller| controller.image()).unwrap_or_default();
        let registered = image.brokers.get(&core.shared.config.node_id.0).map(|broker| broker.directory_id);
        // The report vouches for all other cores, which is wrong after a loss that was never registered.
        if registered == core.shared.directory_before_lost_cores {
            let (node_id, directory_id) = (core.shared.config.node_id.0, core.shared.directory_id);
            let migrated = migrated.iter().map(|(group, core)| (group.0, *core)).collect();
            commands.insert(0, Command::LoseCores { node_id, directory_id, cores: *of, lost: lost.clone(), migrated });
        }
    }
    propose::commit_commands(core, commands).await.map(|(_, version)| version)
}

async fn await_metadata(core: &Core, version: u64) {
    let Some(controller) = &core.controller else { return };
    while !core.shared.is_stopping() && within(STOP_LOOK_INTERVAL, controller.await_version(version)).await.is_none() {}
}
