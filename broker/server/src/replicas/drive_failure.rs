//! The end of a process whose storage has failed.

use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use thalweg_replica::errors::fatal;
use thalweg_storage::StorageError;

use crate::cores::Core;
use crate::drives;

/// A failing drive may never respond.
const PROBE_TIME_MAX: Duration = Duration::from_secs(5);

impl Core {
    /// Exits the process, or restarts it without the drive if that has failed. Blocks the core, so that none of its
    /// tasks runs meanwhile.
    pub(crate) fn storage_failed(&self, error: &StorageError) -> ! {
        if error.is_drive_error() {
            // Only WAL errors lack a path.
            let path = error.path().map_or_else(|| self.shared.config.core_dir(self.id.0), Path::to_path_buf);
            let (shared, (done, probed)) = (Arc::clone(&self.shared), mpsc::channel::<()>());
            std::thread::spawn(move || {
                drives::restart_without(&shared.config, &path);
                drop(done);
            });
            let _ = probed.recv_timeout(PROBE_TIME_MAX);
        }
        fatal(&format!("the storage of core {} failed: {error}", self.id.0))
    }
}
