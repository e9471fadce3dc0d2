//! Runs the [`Inquiry`] on this host's drives, and words its outcome for the operator.

use std::path::PathBuf;
use std::sync::Arc;

use thalweg_cluster::controller::LOG_TOPIC;
use thalweg_model::config::Config;
use thalweg_replica::replication::forgetting::{Inquiry, NewRun, Premises, Witness};
use thalweg_storage::io::direct_disk;
use thalweg_storage::log::LogDescriptor;
use uuid::Uuid;

use super::meta::{Life, Meta};
use super::{Identity, place};
use crate::drives::{emptied_dir, wal_dir};
use crate::startup_io::run_alone;

/// Begins the node's run. A node that has forgotten takes another directory id, and keeps what is left.
///
/// # Errors
/// If the node has forgotten records that no other node has, or a drive fails.
pub fn begin_run(config: &Config, identity: &mut Identity) -> Result<Arc<Witness>, String> {
    let mut premises = premises(config, identity);
    if identity.lost_cores.is_some() {
        // The node starts as after a dead drive.
        premises.emptied_dir = None;
    }

    let inquiry = inquire(premises)?;
    if let Some(loss) = inquiry.refusal() {
        return Err(format!(
            "{loss}. Acknowledged records may be missing, and no other node has all of them. Put the drive or the \
             files back, and start again. To continue with what is left, run the same command once with \
             --accept-data-loss{}",
            store_advice(config)
        ));
    }
    if let Some(loss) = inquiry.loss() {
        tracing::error!(
            "{loss}. The replicas there may have forgotten records, and vote again only after they are rebuilt"
        );
        identity.wal_dirs = wal_dir::make_writable(std::mem::take(&mut identity.wal_dirs))?;
        identity.directory_id = change_directory_id(config, identity.directory_id)?;
        identity.directory_before_lost_cores = None;
    }

    let first_dir = config.log_dirs.first().cloned().unwrap_or_default();
    let controller = LogDescriptor {
        topic_id: *Uuid::from_u128(1).as_bytes(),
        topic: LOG_TOPIC.to_owned(),
        dir: controller_dir(config).unwrap_or_else(|| first_dir.join(format!("{LOG_TOPIC}-0"))),
        ..LogDescriptor::default()
    };
    let run = NewRun {
        id: Uuid::new_v4().as_u64_pair().1,
        directory: identity.directory_id,
        cores: config.cores,
        controller,
        unflushed_bytes: config.unwritten_bytes_max_per_core(),
    };
    let begun = run_alone(async move { inquiry.begin_run(&direct_disk(), run).await })?;
    let witness = begun.map_err(|error| format!("cannot prepare the data directories: {error}"))?;

    // A full drive must not stop the start, and the previous file stays valid.
    if let Err(error) = place::renew(&config.log_dirs) {
        tracing::warn!(%error, "cannot renew the file that tells this node's data from a copy");
    }
    Ok(Arc::new(witness))
}

/// `--accept-data-loss`. Returns the message for the operator.
///
/// # Errors
/// If a drive fails.
pub fn accept_loss(config: &Config, identity: &Identity) -> Result<String, String> {
    let inquiry = inquire(Premises { is_accepting: true, ..premises(config, identity) })?;
    let message = match inquiry.loss() {
        Some(loss) => format!("{loss}.\nThe loss is accepted. The next start continues with what is left."),
        None if inquiry.emptied_dir().is_some() => {
            "The loss of a data directory is accepted. The next start continues without its records.".to_owned()
        }
        None if inquiry.is_copy() => {
            "These files are a copy. The next start votes without waiting for the peers that are down.".to_owned()
        }
        None => {
            return Ok(
                "Nothing is missing since the last start, so there is no loss to accept. If an earlier loss has \
                       left a partition without a leader, start the node and run `thalweg cluster recover`: the \
                       partition then continues from this node's segments."
                    .to_owned(),
            );
        }
    };

    let accepted = run_alone(async move { inquiry.accept(direct_disk().as_ref()).await })?;
    accepted.map(|()| message + store_advice(config)).map_err(|error| error.to_string())
}

/// A sentence to append to a message, or nothing. The next cuts replace those that have the forgotten records.
const fn store_advice(config: &Config) -> &'static str {
    if !config.remote.is_enabled {
        return "";
    }
    " (restore from the remote store before this node starts: its cuts may have the missing records, and are then \
     replaced; see docs/operations/recovery.md)"
}

fn inquire(premises: Premises) -> Result<Inquiry, String> {
    let opened = run_alone(async move { Inquiry::open(&direct_disk(), premises).await })?;
    opened.map_err(|error| format!("the data of the last run cannot be read: {error}"))
}

fn premises(config: &Config, identity: &Identity) -> Premises {
    // Only a single node records its cluster before its cores start.
    let has_met_peers =
        identity.cluster.as_ref().is_some_and(|cluster| cluster.founders.len() > 1 || cluster.joined_at > 0);
    Premises {
        log_dirs: config.log_dirs.clone(),
        lost_dirs: config.lost_dirs.clone(),
        emptied_dir: emptied_dir(config).cloned(),
        is_alone: config.founds_alone(),
        has_run: has_met_peers || controller_dir(config).is_some(),
        is_accepting: false,
        place: place::read(&config.log_dirs),
    }
}

fn controller_dir(config: &Config) -> Option<PathBuf> {
    config.log_dirs.iter().map(|dir| dir.join(format!("{LOG_TOPIC}-0"))).find(|dir| dir.is_dir())
}

/// The id rises and the life keeps its number. After a crash between two directories, the next start therefore
/// completes the change, and takes no directory for one that was absent.
fn change_directory_id(config: &Config, before: Uuid) -> Result<Uuid, String> {
    let step = u128::from(Uuid::new_v4().as_u64_pair().1);
    let id = Uuid::from_u128(before.as_u128().wrapping_add(step));

    for dir in &config.log_dirs {
        let mut meta = Meta::read(dir)?.unwrap_or_else(|| Meta::new(config));
        meta.set_life(Life { id, ..meta.life().unwrap_or_default() });
        meta.write(dir)?;
    }
    Ok(id)
}
