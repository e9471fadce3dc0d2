//! A fixed-size file system for one broker.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::process::output;
use super::session::{Bench, Scratch};

/// For the results' conditions.
pub(super) const WRITE_THROUGH_NOTE: &str = "- the drive is a loop device that is set to write through: power-loss protection is simulated, and nothing is durable";

const LIMIT: Duration = Duration::from_secs(60);
/// Options of mkfs.ext4 that prevent background writes after the mount.
const NO_LAZY_INIT: &str = "lazy_itable_init=0,lazy_journal_init=0";

/// An ext4 image, mounted until it is dropped.
///
/// The image is written in full, so that no write allocates blocks. It uses direct I/O, so that a flush does not wait
/// for the outer file system's page cache.
pub(super) struct Disk {
    pub(super) mounted: PathBuf,
    /// The loop device's setting for its cache, if it was changed. The device keeps that for its next user.
    cache_setting: Option<PathBuf>,
    _scratch: Scratch,
}

impl Disk {
    pub(super) fn mount(bench: &Bench) -> Result<Self> {
        Self::of_size(bench, bench.sizes.image_mib)
    }

    /// Stands for a drive with power-loss protection, to which the kernel sends no flushes. The image is not durable.
    pub(super) fn write_through(bench: &Bench, mib: u64) -> Result<Self> {
        let mut disk = Self::of_size(bench, mib)?;
        let device = device_of(&disk.mounted)?;
        let name =
            device.strip_prefix("/dev/").filter(|name| name.starts_with("loop")).context("it is no loop device")?;
        let setting = disk.cache_setting.insert(format!("/sys/block/{name}/queue/write_cache").into());
        std::fs::write(&setting, "write through").with_context(|| format!("cannot write {}", setting.display()))?;
        Ok(disk)
    }

    fn of_size(bench: &Bench, mib: u64) -> Result<Self> {
        ensure!(rustix::process::geteuid().is_root(), "mounting one needs root");
        let dir = bench.work.join("disk");
        let scratch = Scratch(dir.clone());
        let (image, mounted) = (dir.join("image"), dir.join("mounted"));
        std::fs::create_dir_all(&mounted)?;
        write_zeros(&image, mib)?;
        let run = |command: &mut Command, what: &str| output(command, what, &dir, LIMIT, &bench.interrupt);
        // No blocks are reserved for root.
        run(Command::new("mkfs.ext4").args(["-q", "-F", "-m", "0", "-E", NO_LAZY_INIT]).arg(&image), "mkfs.ext4")?;
        run(Command::new("mount").args(["-o", "loop"]).arg(&image).arg(&mounted), "mount")?;
        let disk = Self { mounted, cache_setting: None, _scratch: scratch };
        run(Command::new("losetup").arg("--direct-io=on").arg(device_of(&disk.mounted)?), "losetup")?;
        Ok(disk)
    }

    #[expect(clippy::cast_precision_loss, reason = "numbers of blocks")]
    pub(super) fn used_pct(&self) -> Result<f64> {
        let space = rustix::fs::statvfs(&self.mounted).context("cannot read the file system's usage")?;
        let used = space.f_blocks.saturating_sub(space.f_bfree);
        Ok(100.0 * used as f64 / space.f_blocks.max(1) as f64)
    }
}

/// Allocates and writes every block of the image.
fn write_zeros(image: &Path, mib: u64) -> Result<()> {
    let zeros = vec![0; 1 << 20];
    let mut file = std::fs::File::create(image)?;
    for _ in 0..mib {
        file.write_all(&zeros).with_context(|| format!("cannot write {} MiB to {}", mib, image.display()))?;
    }
    Ok(file.sync_all()?)
}

/// The loop device of a mounted directory.
fn device_of(mounted: &Path) -> Result<String> {
    let found = thalweg_host::Mount::of(mounted)?.map(|mount| mount.source.display().to_string());
    found.with_context(|| format!("{} is not among the mounted file systems", mounted.display()))
}

impl Drop for Disk {
    fn drop(&mut self) {
        if let Some(setting) = &self.cache_setting
            && let Err(error) = std::fs::write(setting, "write back")
        {
            eprintln!("thalweg-bench: cannot set {} to `write back`: {error}", setting.display());
        }
        if let Err(error) = unmount(&self.mounted) {
            eprintln!("thalweg-bench: cannot unmount {}: {error:#}", self.mounted.display());
        }
    }
}

/// Retries, because a killed broker may hold its files a moment longer.
fn unmount(mounted: &Path) -> Result<()> {
    for _ in 0..50 {
        if Command::new("umount").arg(mounted).output()?.status.success() {
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    let done = Command::new("umount").arg("-l").arg(mounted).output()?;
    ensure!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr).trim());
    Ok(())
}
