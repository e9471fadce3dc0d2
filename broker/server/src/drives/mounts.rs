//! Records the mount points of `log.dirs` on every drive, to detect unmounted drives. An unmounted drive leaves an
//! empty directory on a file system that is not meant for data.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use thalweg_model::config::Config;

/// In each directory of `log.dirs`.
const FILE: &str = "thalweg/mounts.json";

/// The mount point of each directory.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(super) struct Mounts(BTreeMap<PathBuf, PathBuf>);

impl Mounts {
    /// Reads the record of the last start; empty if there is none.
    pub(super) fn read(log_dirs: &[PathBuf]) -> Self {
        let mut files = log_dirs.iter().filter_map(|dir| fs::read(dir.join(FILE)).ok());
        files.find_map(|file| serde_json::from_slice(&file).ok()).map(Self).unwrap_or_default()
    }

    pub(super) fn into_dirs(self) -> Vec<PathBuf> {
        self.0.into_keys().collect()
    }

    /// Where a directory's drive was mounted, if nothing is mounted there now.
    pub(super) fn missing(&self, dir: &Path) -> Option<&Path> {
        let before = self.0.get(dir)?;
        let now = mount_point(dir)?;
        (now != *before && before.starts_with(&now)).then_some(before)
    }

    /// Whether a record exists and `holds` is true for all its directories.
    pub(super) fn are_all(&self, holds: impl Fn(&Path) -> bool) -> bool {
        !self.0.is_empty() && self.0.keys().all(|dir| holds(dir))
    }

    /// The current mount points. A lost directory keeps its recorded one.
    pub(super) fn of_now(&self, config: &Config) -> Self {
        let here = config.log_dirs.iter().filter_map(|dir| Some((dir.clone(), mount_point(dir)?)));
        let away = config.lost_dirs.iter().filter_map(|dir| Some((dir.clone(), self.0.get(dir)?.clone())));
        Self(here.chain(away).collect())
    }

    pub(super) fn write(&self, log_dirs: &[PathBuf]) {
        let Ok(text) = serde_json::to_vec(&self.0) else { return };
        for file in log_dirs.iter().map(|dir| dir.join(FILE)) {
            if fs::read(&file).ok().as_ref() == Some(&text) {
                continue;
            }
            let next = file.with_extension("tmp");
            if let Err(error) = fs::write(&next, &text).and_then(|()| fs::rename(&next, &file)) {
                tracing::warn!(file = %file.display(), %error, "cannot record the mount points of the data directories");
            }
        }
    }
}

/// The root of the file system that a path is on, or would be.
fn mount_point(path: &Path) -> Option<PathBuf> {
    let device = |path: &Path| fs::metadata(path).ok().map(|metadata| metadata.dev());
    let path = std::path::absolute(path).ok()?;
    let mut on = path.ancestors().filter_map(|path| Some((path, device(path)?)));
    let (mut root, own) = on.next()?;
    for (parent, _) in on.take_while(|(_, device)| *device == own) {
        root = parent;
    }
    Some(root.to_path_buf())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drive_that_is_not_mounted_is_missed() {
        let mounts = |mount: &str| Mounts([("/proc/self/no-data".into(), mount.into())].into());
        let dir = Path::new("/proc/self/no-data");
        assert_eq!(mount_point(dir), Some("/proc".into()));
        assert_eq!(mounts("/proc").missing(dir), None);
        assert_eq!(mounts("/proc/self").missing(dir), Some(Path::new("/proc/self")));
        // Something was mounted over what was there.
        assert_eq!(mounts("/").missing(dir), None);
        assert_eq!(Mounts::default().missing(dir), None);
    }
}
