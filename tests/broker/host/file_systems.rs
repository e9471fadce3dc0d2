//! Data directories that take no direct writes of 4 KiB, are not mounted, or refuse a removal.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;
use thalweg_testkit::{
    Broker, Need, Options, Program, await_output, eventually, have, operate, scratch_dir, skip, try_operate,
};

use super::seccomp::{output_with_code, with_failing_call};

/// A file system without O_DIRECT and fallocate. It is unmounted when it is dropped.
struct Ramfs(TempDir);

impl Ramfs {
    fn mount() -> Self {
        let point = scratch_dir();
        output_with_code(Command::new("mount").args(["-t", "ramfs", "none"]).arg(point.path()), 0);
        Self(point)
    }
}

impl Drop for Ramfs {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.0.path()).status();
    }
}

#[test]
fn a_file_system_without_o_direct_serves_with_a_warning() {
    if !have("mount-points", &[Need::Mounts]) {
        return;
    }
    let ramfs = Ramfs::mount();
    output_with_code(Command::new(Program::CommandLine.path()).args(["host", "check"]).arg(ramfs.0.path()), 0);

    for backend in ["auto", "epoll"] {
        let options = Options::default()
            .property("log.dirs", ramfs.0.path().join(backend).display())
            .property("thalweg.wal.dir", ramfs.0.path().join("wal").display())
            .property("thalweg.wal.file.bytes", 4 << 20)
            .property("thalweg.io.backend", backend);
        let mut broker = Broker::start(options);
        broker.await_log("this file system has no O_DIRECT");
        operate(broker.bootstrap(), "topic create greetings");
        operate(broker.bootstrap(), "produce greetings hello");
        assert!(!broker.log().contains("is full"), "{}", broker.log_tail());

        broker.kill9();
        broker.restart();
        assert_eq!(eventually(|| try_operate(broker.bootstrap(), "consume greetings -e")).trim(), "hello");
    }
}

#[test]
fn a_node_founds_no_cluster_in_the_mount_point_of_its_missing_drive() {
    if !have("mount-points", &[Need::Mounts]) {
        return;
    }
    let scratch = scratch_dir();
    let point = scratch.path().canonicalize().unwrap().join("drive");
    let table = scratch.path().join("fstab");
    fs::create_dir(&point).unwrap();
    fs::write(&table, format!("LABEL=thalweg {} xfs nofail 0 2\n", point.display())).unwrap();

    let broker = Broker::prepare(Options::default().property("log.dirs", point.join("data").display()));
    let start = broker.command();
    let mut with_table = Command::new("unshare");
    with_table.args(["--mount", "sh", "-c", r#"mount --bind "$0" /etc/fstab && exec timeout 60 "$@""#]);
    with_table.arg(&table).arg(start.get_program()).args(start.get_args());

    let refusal = output_with_code(&mut with_table, 1);
    assert!(refusal.contains("that is not mounted"), "{refusal}");
    assert_eq!(fs::read_dir(&point).unwrap().count(), 0);
}

#[test]
fn a_deleted_topic_that_cannot_be_removed_ends_neither_the_node_nor_its_next_start() {
    const REFUSED: &str = "cannot remove deleted records";
    let mut broker = Broker::prepare(Options::default().property("log.segment.delete.delay.ms", 0));
    let has_leftover = |broker: &Broker| {
        let mut entries = fs::read_dir(broker.data_dir()).unwrap();
        entries.any(|entry| entry.unwrap().file_name().to_string_lossy().ends_with("-delete"))
    };

    with_failing_call(libc::SYS_unlinkat, libc::EACCES, || {
        broker.restart();
        operate(broker.bootstrap(), "topic create greetings");
        operate(broker.bootstrap(), "produce greetings hello");
        broker.stop();
        broker.restart();
        operate(broker.bootstrap(), "topic delete greetings");
        broker.await_log(REFUSED);

        broker.stop();
        broker.restart();
        eventually(|| if broker.log().matches(REFUSED).count() > 1 { Ok(()) } else { Err(broker.log_tail()) });
        operate(broker.bootstrap(), "topic create greetings");
        broker.stop();
    });
    assert!(has_leftover(&broker));

    broker.restart();
    eventually(|| if has_leftover(&broker) { Err(broker.log_tail()) } else { Ok(()) });
}

/// XFS on a loop device. It is unmounted and detached when it is dropped.
struct LargeSectors {
    dir: TempDir,
    device: String,
}

impl LargeSectors {
    const NEEDS: &[Need] =
        &[Need::Mounts, Need::Writable("/dev/loop-control"), Need::tool(&["mkfs.xfs", "-V"], "xfsprogs")];

    /// `None` if the kernel has no loop devices with such sectors.
    fn mount(sector_bytes: usize) -> Option<Self> {
        let dir = scratch_dir();
        let image = dir.path().join("image");
        File::create(&image).unwrap().set_len(4 << 30).unwrap();

        let mut losetup = Command::new("losetup");
        losetup.args(["--find", "--show", "--sector-size"]).arg(sector_bytes.to_string()).arg(image);
        let attached = losetup.output().unwrap();
        if !attached.status.success() {
            return None;
        }
        let drive = Self { dir, device: String::from_utf8(attached.stdout).unwrap().trim().to_owned() };

        output_with_code(Command::new("mkfs.xfs").arg("-b").arg(format!("size={sector_bytes}")).arg(&drive.device), 0);
        fs::create_dir(drive.path()).unwrap();
        output_with_code(Command::new("mount").arg(&drive.device).arg(drive.path()), 0);
        Some(drive)
    }

    fn path(&self) -> PathBuf {
        self.dir.path().join("drive")
    }
}

impl Drop for LargeSectors {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.path()).status();
        let _ = Command::new("losetup").arg("--detach").arg(&self.device).status();
    }
}

#[test]
fn records_on_16_kib_sectors_survive_kill_9() {
    if !have("large-sectors", LargeSectors::NEEDS) {
        return;
    }
    let Some(drive) = LargeSectors::mount(16 << 10) else {
        skip("large-sectors", "without a kernel that takes sectors of 16 KiB");
        return;
    };
    output_with_code(Command::new(Program::CommandLine.path()).args(["host", "check"]).arg(drive.path()), 0);

    for backend in ["auto", "epoll"] {
        let options = Options::default()
            .property("log.dirs", drive.path().join(backend).display())
            .property("thalweg.wal.file.bytes", 4 << 20)
            .property("thalweg.io.backend", backend);
        let mut broker = Broker::start(options);
        operate(broker.bootstrap(), "topic create letters");

        let mut expected = String::new();
        for letter in ["a", "b", "c"] {
            // The last size is enough for a direct append.
            for len in [10, 5000, 70_000] {
                let value = letter.repeat(len);
                operate(broker.bootstrap(), &format!("produce letters {value}"));
                expected.push_str(&value);
                expected.push('\n');
            }

            // The clean stop leaves a segment that ends within a sector.
            if letter == "b" {
                broker.stop();
            } else {
                broker.kill9();
            }
            broker.restart();
            await_output(broker.bootstrap(), "consume letters -e", &expected);
        }
    }
}

/// A filter supplies the error of a drive whose sector size the kernel does not tell.
#[test]
fn a_drive_that_rejects_a_block_is_refused_at_the_start() {
    // This may build the program, which the filter would break.
    Program::Broker.path();
    with_failing_call(libc::SYS_pwrite64, libc::EINVAL, || {
        let error = Broker::try_start(Options::default()).err().unwrap().to_string();
        assert!(error.contains("rejects aligned direct writes"), "{error}");
    });
}
