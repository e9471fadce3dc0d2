//! Keeps a node from starting afresh in the empty mount point of its drive. A single node would found another cluster
//! there, and the drive's return would hide what that one has acknowledged.

use std::path::{Path, PathBuf};

use thalweg_host::Mount;

/// A node with data in any directory knows its drives, and runs without a missing one.
pub fn refuse_unmounted(log_dirs: &[PathBuf]) -> Result<(), String> {
    if log_dirs.iter().any(|dir| dir.join("meta.properties").exists()) {
        return Ok(());
    }

    for dir in log_dirs {
        if let Some(point) = Mount::missing_for(Path::new("/"), dir) {
            return Err(format!(
                "the data directory {} is empty, and /etc/fstab has a drive for {} that is not mounted; mount it, or \
                 remove its line to start without its data",
                dir.display(),
                point.display()
            ));
        }
    }
    Ok(())
}
