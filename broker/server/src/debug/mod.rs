//! A node's parts of a debug bundle; see `docs/operations/debug-bundle.md`.

mod host;
mod profile;
mod raft;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use thalweg_messages::diagnostics::{BundleFile, BundlePart, PROFILE_SECONDS_MAX};
use thalweg_reactor::unblock;

use crate::cores::Core;
use crate::logging;

/// Collects one part. Only the Raft state is read on the cores.
pub(crate) async fn collect(core: &Core, part: BundlePart) -> Result<Vec<BundleFile>, String> {
    let shared = Arc::clone(&core.shared);
    match part {
        BundlePart::Log => Ok(vec![BundleFile::new("thalwegd.log", unblock(logging::recent).await)]),
        BundlePart::Raft => Ok(vec![BundleFile::new("raft.jsonl", raft::replicas(core).await)]),
        BundlePart::Host => {
            // A hung drive then holds one worker thread, however often the request is repeated.
            static READING: Mutex<()> = Mutex::new(());
            unblock(move || {
                let _exclusive =
                    READING.try_lock().map_err(|_| "an earlier request is still reading the host's state")?;
                Ok(host::files(&shared))
            })
            .await
        }
        BundlePart::Profile { seconds: seconds @ 1..=PROFILE_SECONDS_MAX } => {
            let folded = unblock(move || profile::record(Duration::from_secs(seconds), &|| shared.is_leaving())).await;
            Ok(vec![BundleFile::new("cpu.folded", folded.map_err(|error| format!("cannot profile: {error}"))?)])
        }
        BundlePart::Profile { .. } => Err(format!("a profile takes 1 to {PROFILE_SECONDS_MAX} seconds")),
    }
}
