//! A drive whose writes and syncs fail or hang on demand: a file system image with an injected error.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use crate::Need;

const SIZE: &str = "300M";
const PATIENCE: Duration = Duration::from_secs(10);

pub struct FailingDrive {
    image: PathBuf,
    mounted: PathBuf,
}

impl FailingDrive {
    pub const NEEDS: &[Need] =
        &[Need::Mounts, Need::Writable("/dev/loop-control"), Need::tool(&["mkfs.ext4", "-V"], "e2fsprogs")];

    /// On `dir/drive`.
    pub fn mount(dir: &Path) -> Self {
        let drive = Self { image: dir.join("image"), mounted: dir.join("drive") };
        fs::create_dir(&drive.mounted).unwrap();
        run("truncate", &[Path::new("-s"), Path::new(SIZE), &drive.image]);
        run("mkfs.ext4", &[Path::new("-q"), Path::new("-F"), &drive.image]);
        drive.attach();
        drive
    }

    fn attach(&self) {
        // Nothing is written any more after an error.
        run("mount", &[Path::new("-o"), Path::new("loop,errors=remount-ro"), &self.image, &self.mounted]);
    }

    pub fn path(&self) -> &Path {
        &self.mounted
    }

    /// Every write and sync fails from here on.
    pub fn fail(&self) {
        let mounts = fs::read_to_string("/proc/mounts").unwrap();
        let mut mounts = mounts.lines().map(|line| line.split(' ').collect::<Vec<_>>());
        let own = mounts.find(|fields| Path::new(fields[1]) == self.mounted).unwrap();
        let device = Path::new(own[0]).file_name().unwrap();
        fs::write(Path::new("/sys/fs/ext4").join(device).join("trigger_fs_error"), "a test").unwrap();
    }

    /// Writes neither end nor fail until the result is dropped. A process that waits for one cannot be killed.
    #[must_use]
    pub fn hang(&self) -> impl Drop {
        run("fsfreeze", &[Path::new("--freeze"), &self.mounted]);
        Frozen(&self.mounted)
    }

    /// It works again, with what was synced. Nobody may use it.
    pub fn mend(&self) {
        let until = Instant::now() + PATIENCE;
        // The kernel closes the files of a process a moment after its end.
        while !Command::new("umount").arg(&self.mounted).output().unwrap().status.success() {
            assert!(Instant::now() < until, "{} is in use", self.mounted.display());
            thread::sleep(Duration::from_millis(20));
        }

        // Another test's mount namespace may keep the failed file system alive. A copy of the image gets its own.
        let copy = self.image.with_extension("copy");
        run("cp", &[Path::new("--sparse=always"), &self.image, &copy]);
        fs::rename(copy, &self.image).unwrap();
        self.attach();
    }
}

impl Drop for FailingDrive {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.mounted).status();
    }
}

struct Frozen<'a>(&'a Path);

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        let _ = Command::new("fsfreeze").arg("--unfreeze").arg(self.0).status();
    }
}

fn run(program: &str, arguments: &[&Path]) {
    let done = Command::new(program).args(arguments).output().unwrap();
    assert!(done.status.success(), "{program} {arguments:?}: {}", String::from_utf8_lossy(&done.stderr));
}
