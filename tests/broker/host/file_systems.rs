//! Data directories that take no direct writes of 4 KiB.

use std::process::Command;

use tempfile::TempDir;
use thalweg_testkit::{Broker, Need, Options, Program, eventually, have, operate, scratch_dir, try_operate};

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
            .property("thalweg.wal.file.bytes", 4 << 20)
            .property("thalweg.io.backend", backend);
        let mut broker = Broker::start(options);
        broker.await_log("this file system has no O_DIRECT");
        operate(broker.bootstrap(), "topic create greetings");
        operate(broker.bootstrap(), "produce greetings hello");

        broker.kill9();
        broker.restart();
        assert_eq!(eventually(|| try_operate(broker.bootstrap(), "consume greetings -e")).trim(), "hello");
    }
}

/// Only recent kernels mount a drive with 16 KiB sectors, so a filter supplies its error.
#[test]
fn a_drive_that_rejects_a_block_is_refused_at_the_start() {
    // This may build the program, which the filter would break.
    Program::Broker.path();
    with_failing_call(libc::SYS_pwrite64, libc::EINVAL, || {
        let error = Broker::try_start(Options::default()).err().unwrap().to_string();
        assert!(error.contains("takes no direct writes of 4096 bytes"), "{error}");
    });
}
