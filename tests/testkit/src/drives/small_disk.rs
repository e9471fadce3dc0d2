//! A small memory file system, for drives that fill up.

use std::path::Path;
use std::process::Command;

use crate::Need;

/// Unmounted when it is dropped.
pub struct SmallDisk<'a>(&'a Path);

impl<'a> SmallDisk<'a> {
    pub const NEEDS: &'static [Need] = &[Need::Mounts];

    /// `options` are those of tmpfs.
    pub fn mount(dir: &'a Path, options: &str) -> Self {
        mount(&["-t", "tmpfs", "-o", options, "none"], dir);
        Self(dir)
    }

    pub fn remount(&self, options: &str) {
        mount(&["-o", options], self.0);
    }
}

impl Drop for SmallDisk<'_> {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.0).status();
    }
}

fn mount(flags: &[&str], dir: &Path) {
    let done = Command::new("mount").args(flags).arg(dir).output().unwrap();
    let said = String::from_utf8_lossy(&done.stderr).into_owned();
    assert!(done.status.success(), "this test mounts a file system, which needs root: {said}");
}
