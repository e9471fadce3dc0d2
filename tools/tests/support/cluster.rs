//! Several `thalwegd` that form one cluster, for the tests of commands that need more than one node.

use std::path::Path;
use std::process::{Child, Command};
use std::thread;
use std::time::Duration;

use super::broker::PORTS;
use super::program;

const READY_WITHIN: Duration = Duration::from_secs(60);

/// Nodes 1, 2, 3, ..., each in a directory of that name.
pub(crate) struct Nodes {
    pub(crate) bootstrap: String,
    /// `controller.quorum.bootstrap.servers`
    pub(crate) rpc: String,
    children: Vec<Child>,
    /// Where the admin listener of each is, and what else it is started with.
    settings: Vec<(String, Vec<String>)>,
    dir: tempfile::TempDir,
}

impl Nodes {
    pub(crate) fn start<const N: usize>() -> Self {
        Self::start_with::<N>(|_| Vec::new())
    }

    /// The same with more settings, of each node.
    pub(crate) fn start_with<const N: usize>(more: impl Fn(usize) -> Vec<String>) -> Self {
        // Built before any of them is waited for.
        program::thalwegd(env!("CARGO_BIN_EXE_thalweg"));
        let (kafka, rpc, admin) =
            (program::free_ports::<N>(PORTS), program::free_ports::<N>(PORTS), program::free_ports::<N>(PORTS));
        let addresses = |ports: [u16; N]| ports.map(|port| format!("127.0.0.1:{port}"));
        let (kafka, rpc, admin) = (addresses(kafka), addresses(rpc), addresses(admin));
        let founders = rpc.join(",");
        let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let settings = (0..N).map(|at| {
            let place = dir.path().join((at + 1).to_string());
            std::fs::create_dir(&place).unwrap();
            let settings = [
                format!("node.id={}", at + 1),
                format!("listeners=PLAINTEXT://{}", kafka[at]),
                format!("thalweg.rpc.listener={}", rpc[at]),
                format!("controller.quorum.bootstrap.servers={founders}"),
                format!("log.dirs={}", place.join("data").display()),
                "thalweg.cores=1".to_owned(),
            ];
            (admin[at].clone(), [settings.to_vec(), more(at + 1)].concat())
        });
        let settings: Vec<_> = settings.collect();
        let launch = |at: usize| launch(dir.path(), at + 1, &settings[at]);
        // None of them is ready before all are there.
        let children = thread::scope(|scope| {
            let launch = &launch;
            let launched: Vec<_> = (0..N).map(|at| scope.spawn(move || launch(at))).collect();
            launched.into_iter().map(|one| one.join().unwrap()).collect()
        });
        Self { bootstrap: kafka.join(","), rpc: founders, children, settings, dir }
    }

    /// Starts one again that was killed, with its data, and waits until it serves.
    pub(crate) fn restart(&mut self, node: usize) {
        self.children[node - 1] = launch(self.dir.path(), node, &self.settings[node - 1]);
    }

    /// SIGTERM, and waits for the end.
    pub(crate) fn stop(&mut self, node: usize) {
        self.signal(node, "-TERM");
        assert!(self.children[node - 1].wait().unwrap().success());
    }

    pub(crate) fn signal(&self, node: usize, signal: &str) {
        let pid = self.children[node - 1].id().to_string();
        assert!(Command::new("kill").args([signal, &pid]).status().unwrap().success());
    }

    /// SIGKILL.
    pub(crate) fn kill(&mut self, node: usize) {
        program::end(&mut self.children[node - 1]);
    }

    /// Of a node that is up; the sum over all labels.
    pub(crate) fn metric(&self, node: usize, name: &str) -> u64 {
        let page = program::get(&self.settings[node - 1].0, "/metrics").unwrap();
        let series = page.lines().filter_map(|line| line.rsplit_once(' '));
        let values: Vec<u64> = series
            .filter(|(series, _)| series.split('{').next() == Some(name))
            .map(|(_, value)| value.parse().unwrap())
            .collect();
        assert!(!values.is_empty(), "no metric {name} in:\n{page}");
        values.iter().sum()
    }

    /// Whether a process ended by itself, and with what.
    pub(crate) fn exit_code(&mut self, node: usize) -> Option<i32> {
        self.children[node - 1].try_wait().unwrap().and_then(|status| status.code())
    }

    pub(crate) fn log(&self, node: usize) -> String {
        program::log_in(&self.dir.path().join(node.to_string()))
    }

    /// The data directory of a node.
    pub(crate) fn data_dir(&self, node: usize) -> std::path::PathBuf {
        Path::new(self.dir.path()).join(node.to_string()).join("data")
    }
}

fn launch(dir: &Path, node: usize, (admin, settings): &(String, Vec<String>)) -> Child {
    let program = program::thalwegd(env!("CARGO_BIN_EXE_thalweg"));
    program::launch(program, &dir.join(node.to_string()), admin, settings, READY_WITHIN)
}

impl Drop for Nodes {
    fn drop(&mut self) {
        self.children.iter_mut().for_each(program::end);
        if thread::panicking() {
            for node in 1..=self.children.len() {
                eprintln!("node {node}:\n{}", program::log_in(&self.dir.path().join(node.to_string())));
            }
        }
    }
}
