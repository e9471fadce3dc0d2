//! The toolchains that the suites need, and the clients that are installed for them in the cache.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use thalweg_testkit::{Need, cache_dir, say, target_dir};

/// An older compiler refuses the release.
pub const JAVA: Need = Need::tool(&["javac", "--release", "25", "-version"], "openjdk-25-jdk-headless");
pub const MAVEN: Need = Need::tool(&["mvn", "-version"], "maven");
pub const GO: Need = Need::tool(&["go", "version"], "golang");
/// The release in `python/.python-version`. Debian has `ensurepip`, which `venv` needs, in a package of its own.
pub const PYTHON: Need =
    Need::tool(&[PYTHON_PROGRAM, "-c", "import ensurepip, sys; print(sys.version)"], "python3.14-venv");
pub const PYTHON_PROGRAM: &str = "python3.14";
pub const NODE: Need = Need::tool(&["node", "--version"], "nodejs");
pub const NPM: Need = Need::tool(&["npm", "--version"], "npm");
pub const PROTOC: Need = Need::tool(&["protoc", "--version"], "protobuf-compiler");
pub const PROTOC_IMPORTS: Need =
    Need::tool(&["protoc", "--descriptor_set_out=/dev/null", "google/protobuf/timestamp.proto"], "libprotobuf-dev");
pub const KCAT: Need = Need::tool(&["kcat", "-V"], "kcat");

/// An installation that no run has used for this long is removed.
const UNUSED_MAX: Duration = Duration::from_secs(3 * 24 * 3600);

/// `tests/broker/clients/<name>`.
pub fn source_dir(name: &str) -> PathBuf {
    thalweg_testkit::repository().join("tests/broker/clients").join(name)
}

/// Installs a suite's client into the cache, once for each state of its sources (files or folders in `clients/<name>`)
/// and tools. `steps` gets the directory and returns the commands to run. Concurrent test runs take turns.
pub fn install(name: &str, tools: &[Need], sources: &[&str], steps: impl FnOnce(&Path) -> Vec<Command>) -> PathBuf {
    let root = cache_dir().join("clients").join(name);
    fs::create_dir_all(&root).expect("the cache");
    let lock = File::create(root.with_extension("lock")).expect("a lock file");
    lock.lock().expect("the lock");
    let dir = root.join(fingerprint(&source_dir(name), sources, tools));
    let stamp = dir.join("used");
    if !stamp.exists() {
        remove_unused(&root);
        fs::create_dir_all(&dir).expect("a directory to install into");
        say(&format!("{name}: installing into {}", dir.display()));
        run_steps(steps(&dir));
    }
    fs::write(stamp, "yes").expect("the stamp");
    // A constant path, for running the client by hand.
    let link = target_dir().join("clients").join(name);
    fs::create_dir_all(target_dir().join("clients")).expect("target/clients");
    let _absent = fs::remove_dir_all(&link);
    std::os::unix::fs::symlink(&dir, link).expect("a link to the installation");
    dir
}

fn run_steps(steps: Vec<Command>) {
    for mut command in steps {
        let output = command.stdin(Stdio::null()).process_group(0).output();
        let output = output.unwrap_or_else(|error| panic!("{command:?}: {error}"));
        assert!(
            output.status.success(),
            "{command:?} ended with {}:\n{}\n{}",
            output.status,
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr)
        );
    }
}

/// An installation without a stamp was interrupted.
fn remove_unused(root: &Path) {
    for dir in fs::read_dir(root).expect("the cache").map(|entry| entry.expect("an entry").path()) {
        let used = fs::metadata(dir.join("used")).and_then(|stamp| stamp.modified());
        if !used.is_ok_and(|used| used.elapsed().unwrap_or_default() < UNUSED_MAX) {
            fs::remove_dir_all(dir).expect("an old installation");
        }
    }
}

/// The release of Kafka whose clients and tools the suites run; `THALWEG_KAFKA=4.x.y` tries another one.
pub fn kafka_version() -> String {
    let spoken = include_str!("../../../protocol/kafka/version.txt").trim();
    std::env::var("THALWEG_KAFKA").unwrap_or_else(|_| spoken.to_owned())
}

/// The Maven project in `clients/<name>`, built: `classes` and `libs`.
pub fn maven(name: &str) -> PathBuf {
    let has_source = source_dir(name).join("src").exists();
    let sources: &[&str] = if has_source { &["pom.xml", "src"] } else { &["pom.xml"] };
    install(name, &[JAVA, MAVEN], sources, |dir| {
        let mut maven = Command::new("mvn");
        let own_options = std::env::var("MAVEN_OPTS").unwrap_or_default();
        maven.env("MAVEN_OPTS", format!("-XX:TieredStopAtLevel=1 {own_options}"));
        maven.args(["-B", "-q", "-f"]).arg(source_dir(name).join("pom.xml"));
        maven.arg(format!("-Dthalweg.build={}", dir.display()));
        if matches!(name, "java" | "connect" | "broker") {
            maven.arg(format!("-Dkafka.version={}", kafka_version()));
        }
        maven.arg("process-classes");
        vec![maven]
    })
}

/// Changes with any of the source files, with the versions of the tools, and with Kafka's.
fn fingerprint(root: &Path, sources: &[&str], tools: &[Need]) -> String {
    let mut hasher = DefaultHasher::new();
    kafka_version().hash(&mut hasher);
    for tool in tools {
        tool.probe().hash(&mut hasher);
    }
    for path in sources.iter().flat_map(|source| files(&root.join(source))) {
        path.strip_prefix(root).expect("below the root").hash(&mut hasher);
        fs::read(&path).expect("a source file").hash(&mut hasher);
    }
    format!("{:016x}", hasher.finish())
}

/// This file, or every file below this directory, sorted.
fn files(path: &Path) -> Vec<PathBuf> {
    if !path.is_dir() {
        return vec![path.to_owned()];
    }
    let entries = fs::read_dir(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let mut entries: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
    entries.sort();
    entries.iter().flat_map(|path| files(path)).collect()
}
