//! An ext4 image with a directory that fscrypt encrypts, and one that it does not.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::{Need, eventually, scratch_dir};

pub struct EncryptedDrive {
    dir: tempfile::TempDir,
    key_id: String,
}

impl EncryptedDrive {
    pub const NEEDS: &[Need] = &[
        Need::Mounts,
        Need::Writable("/dev/loop-control"),
        Need::tool(&["mkfs.ext4", "-V"], "e2fsprogs"),
        Need::tool(&["xfs_io", "-V"], "xfsprogs"),
    ];

    pub fn mount() -> Self {
        let mut drive = Self { dir: scratch_dir(), key_id: String::new() };
        drive.shell(
            "truncate -s 800M image && mkfs.ext4 -q -O encrypt image && mkdir drive && mount -o loop image drive && \
             mkdir drive/encrypted drive/plain && head -c 64 /dev/urandom > key",
        );
        drive.key_id = drive.unlock();
        drive.shell(&format!("xfs_io -c 'set_encpolicy -v 2 {}' drive/encrypted", drive.key_id));
        drive
    }

    pub fn encrypted(&self) -> PathBuf {
        self.dir.path().join("drive/encrypted")
    }

    pub fn plain(&self) -> PathBuf {
        self.dir.path().join("drive/plain")
    }

    /// Returns the key's id.
    pub fn unlock(&self) -> String {
        self.shell("xfs_io -c add_enckey drive < key").split_whitespace().last().unwrap().to_owned()
    }

    /// Removes the key. Returns false if open files stay readable.
    pub fn try_lock(&self) -> bool {
        !self.shell(&format!("xfs_io -c 'rm_enckey {}' drive", self.key_id)).contains("busy")
    }

    /// The kernel closes the files of a process a moment after its end.
    pub fn lock(&self) {
        eventually(|| self.try_lock().then_some(()).ok_or("files are open".to_owned()));
    }

    /// Whether the raw device has this text.
    pub fn shows(&self, text: &str) -> bool {
        self.shell("sync --file-system drive");
        let image = fs::read(self.dir.path().join("image")).unwrap();
        memchr::memmem::find(&image, text.as_bytes()).is_some()
    }

    fn shell(&self, line: &str) -> String {
        let output = Command::new("sh").args(["-c", line]).current_dir(&self.dir).output().unwrap();
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).into_owned()
    }
}

impl Drop for EncryptedDrive {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.dir.path().join("drive")).status();
    }
}
