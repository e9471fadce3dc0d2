//! The broker under a service manager: its notifications, SIGHUP, and the version that it reports.

use std::fs;
use std::os::unix::net::UnixDatagram;
use std::process::Command;
use std::time::Duration;

use thalweg_testkit::{Broker, Cluster, Options, Program, Signal};

/// A stand-in for systemd's socket. `packaging/tests` uses systemd itself.
struct Manager {
    socket: UnixDatagram,
    _dir: tempfile::TempDir,
}

impl Manager {
    fn start(node: &mut Broker) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify");
        let socket = UnixDatagram::bind(&path).unwrap();
        socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        node.options_mut().env.push(("NOTIFY_SOCKET".to_owned(), path.display().to_string()));
        node.spawn();
        Self { socket, _dir: dir }
    }

    /// Skips messages until one has this beginning.
    fn await_message(&self, beginning: &str) {
        let mut buffer = [0; 4096];
        for _ in 0..100 {
            let length = match self.socket.recv(&mut buffer) {
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => continue,
                received => received.unwrap_or_else(|error| panic!("no {beginning:?}: {error}")),
            };
            if buffer[..length].starts_with(beginning.as_bytes()) {
                return;
            }
        }
        panic!("no {beginning:?} in 100 messages");
    }
}

#[test]
fn a_node_without_a_majority_reports_its_start_and_what_it_waits_for() {
    let mut cluster = Cluster::prepare::<3>(Options::default().cores(1));
    for waiting in ["not in a cluster yet: ", "waiting for a majority"] {
        let manager = Manager::start(cluster.node(1));
        manager.await_message(&format!("READY=1\nSTATUS={waiting}"));
        assert_eq!(cluster.node(1).admin_get("/ready").unwrap().0, 503);
        cluster.nodes[1..].iter_mut().for_each(Broker::spawn);
        manager.await_message("READY=1\nSTATUS=serving clients");
        cluster.await_ready();
        cluster.nodes.iter_mut().for_each(Broker::kill9);
    }
}

#[test]
fn sighup_reopens_a_rotated_log() {
    let mut broker = Broker::start(Options::default().cores(1));
    let rotated = broker.log_path().with_extension("1");
    fs::rename(broker.log_path(), &rotated).unwrap();
    broker.signal(Signal::HangUp);
    broker.await_log("reloaded on SIGHUP");
    let open = fs::read_dir(format!("/proc/{}/fd", broker.pid())).unwrap();
    assert!(open.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok()).all(|file| file != rotated));
    broker.stop();
    assert!(broker.log().contains("stopped") && !fs::read_to_string(rotated).unwrap().contains("stopped"));
}

#[test]
fn programs_log_and_metrics_name_the_version_and_the_commit() {
    const VERSION: &str = env!("CARGO_PKG_VERSION");
    let commit = Program::Broker.commit();

    for (program, name) in
        [(Program::Broker, "thalwegd"), (Program::CommandLine, "thalweg"), (Program::Bench, "thalweg-bench")]
    {
        let output = Command::new(program.path()).arg("--version").output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), format!("{name} {VERSION} ({commit})\n"));
    }
    let broker = Broker::start(Options::default().cores(1));
    broker.await_log(&format!("starting version=\"{VERSION}\" commit=\"{commit}\""));
    assert_eq!(broker.metric(&format!("thalweg_build_info{{version=\"{VERSION}\",commit=\"{commit}\"}}")), 1);
}
