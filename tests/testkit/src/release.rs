//! The programs of a release or of this checkout, and lines of shell that use them.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::{Broker, Cluster, Options, Program, Running, eventually, target_dir};

const COMMAND_TIME_MAX: Duration = Duration::from_secs(120);

/// A folder with both programs.
#[derive(Debug)]
pub struct Release {
    pub version: String,
    pub folder: PathBuf,
}

/// The result of a line of shell.
#[derive(Debug)]
pub struct Ran {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl Release {
    pub fn current() -> Self {
        // A path is returned only once its program is built.
        assert_eq!(Program::Broker.path().parent(), Program::CommandLine.path().parent());

        let folder = Program::CommandLine.path().parent().unwrap().to_owned();
        Self { version: env!("CARGO_PKG_VERSION").to_owned(), folder }
    }

    pub fn unpack(source: &Path) -> Self {
        let name = source.file_name().unwrap();
        let folder = target_dir().join("releases").join(name);
        fs::create_dir_all(&folder).unwrap();
        for program in ["thalwegd", "thalweg"] {
            let plain = source.join(program);
            // Another test run may be executing the file, so it is replaced, not overwritten.
            let draft = folder.join(format!("{program}-{}", std::process::id()));
            let packed = if plain.exists() { plain } else { plain.with_extension("xz") };
            // With `--force`, xz copies a file that is not compressed.
            let mut xz = Command::new("xz");
            xz.args(["--decompress", "--stdout", "--force"]).arg(&packed).stdout(File::create(&draft).unwrap());
            assert!(xz.status().is_ok_and(|status| status.success()), "{xz:?} failed");
            drop(xz);
            fs::set_permissions(&draft, fs::Permissions::from_mode(0o755)).unwrap();
            fs::rename(draft, folder.join(program)).unwrap();
        }
        let mut release = Self { version: "0.2.0".to_owned(), folder };
        // That release prints the version of the one before it.
        if name != "766b0a0" {
            let printed = release.run(&release.folder, "", "thalwegd --version").stdout;
            release.version = printed.split_whitespace().nth(1).unwrap().to_owned();
        }
        release
    }

    pub fn is_at_least(&self, version: &str) -> bool {
        let numbers = |version: &str| version.split('.').map(|part| part.parse::<u32>().unwrap()).collect::<Vec<_>>();
        numbers(&self.version) >= numbers(version)
    }

    /// Whether it has links, the remote store and the schema registry.
    pub fn has_services(&self) -> bool {
        self.is_at_least("0.3.0")
    }

    /// With a schema registry, and a remote store in the directory `store`.
    pub fn options_with_services(&self, store: &Path) -> Options {
        let url = format!("file://{}", store.display());
        self.options().with_registry().property("thalweg.remote.url", url).settings(&[
            "remote.log.storage.system.enable=true",
            "remote.log.manager.task.interval.ms=500",
            "log.initial.task.delay.ms=0",
            "log.retention.check.interval.ms=500",
            "log.segment.delete.delay.ms=0",
            "transaction.state.log.num.partitions=2",
        ])
    }

    pub fn options(&self) -> Options {
        let options = Options { program: Some(self.folder.join("thalwegd")), ..Options::default() };
        options.property("group.initial.rebalance.delay.ms", 0).property("offsets.topic.num.partitions", 2)
    }

    /// Runs a line of shell in `dir`, with this release's programs on the path.
    pub fn run(&self, dir: &Path, bootstrap: &str, line: &str) -> Ran {
        let mut bash = Command::new("bash");
        bash.args(["-o", "pipefail", "-c", line]).current_dir(dir).stdin(Stdio::null()).env_clear();
        bash.env("PATH", format!("{}:/usr/bin:/bin", self.folder.display())).env("HOME", dir);
        let ended = Running::start(bash.env("THALWEG_BOOTSTRAP", bootstrap)).wait(COMMAND_TIME_MAX);
        let stdout = String::from_utf8_lossy(&ended.stdout).into_owned();
        Ran { code: ended.status.and_then(|status| status.code()), stdout, stderr: ended.stderr }
    }

    /// Runs a line of shell against a broker. `$REGISTRY` is the option that names its registry.
    pub fn run_at(&self, broker: &Broker, line: &str) -> Ran {
        let line = format!("REGISTRY=--registry=http://{}; {line}", broker.registry());
        self.run(broker.dir(), broker.bootstrap(), &line)
    }

    /// The output of a line that must succeed.
    pub fn ok(&self, broker: &Broker, line: &str) -> String {
        let ran = self.run_at(broker, line);
        assert_eq!(ran.code, Some(0), "{} `{line}`: {}", self.version, ran.stderr);
        ran.stdout
    }

    /// Repeats a line until it succeeds, and returns its output.
    #[track_caller]
    pub fn await_ok(&self, broker: &Broker, line: &str) -> String {
        eventually(|| {
            let ran = self.run_at(broker, line);
            if ran.code == Some(0) { Ok(ran.stdout) } else { Err(format!("{} `{line}`: {ran:?}", self.version)) }
        })
    }

    /// The error of a line that must exit with 1.
    pub fn refusal(&self, broker: &Broker, line: &str) -> String {
        let ran = self.run_at(broker, line);
        assert_eq!(ran.code, Some(1), "{} `{line}`: {ran:?}", self.version);
        ran.stderr
    }

    /// Runs `work` while the node `id` leads every partition, so that clients read that node's own replicas.
    pub fn with_sole_leader<T>(&self, cluster: &Cluster, id: usize, work: impl FnOnce(&Broker) -> T) -> T {
        let leader = cluster.get(id);
        let others: Vec<usize> = (1..=cluster.nodes.len()).filter(|other| *other != id).collect();

        self.await_ok(leader, "thalweg cluster health");
        for other in &others {
            self.await_ok(leader, &format!("thalweg node maintenance {other} on | grep 'leads nothing'"));
        }

        let result = work(leader);

        for other in &others {
            self.ok(leader, &format!("thalweg node maintenance {other} off"));
        }
        result
    }
}
