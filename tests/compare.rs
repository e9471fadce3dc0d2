//! `thalweg-bench compare` and `thalweg-goals` with a real broker: startup, saved results and cleanup.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use thalweg_testkit::Program;

/// The limit of every wait.
const LIMIT: Duration = Duration::from_secs(240);

fn stores() -> PathBuf {
    thalweg_testkit::cache_dir().join("stores/bin")
}

struct Run {
    dir: tempfile::TempDir,
}

impl Run {
    fn new() -> Self {
        // The system's temporary directory may lack direct I/O, so this is on the target directory's file system.
        Self { dir: thalweg_testkit::scratch_dir() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Starts `thalweg-bench compare`.
    fn start(&self, thalwegd: &Path, args: &[&str]) -> Child {
        self.spawn(Command::new(Program::Bench.path()).arg("compare"), thalwegd, args)
    }

    fn start_goals(&self, args: &[&str]) -> Child {
        assert_eq!(Program::Bench.path().parent(), Program::Goals.path().parent());
        self.spawn(&mut Command::new(Program::Goals.path()), Program::Broker.path(), args)
    }

    fn spawn(&self, command: &mut Command, thalwegd: &Path, args: &[&str]) -> Child {
        command.args(["--systems", "thalweg", "--scale", "quick", "--quiet", "0"]);
        command.arg("--thalwegd").arg(thalwegd);
        command.arg("--out").arg(self.path("out")).arg("--work").arg(self.dir.path());
        command.env("PATH", format!("{}:{}", stores().display(), std::env::var("PATH").unwrap()));
        command.args(args).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    }

    fn lines(&self) -> Vec<serde_json::Value> {
        let text = std::fs::read_to_string(self.path("out/results.jsonl")).unwrap_or_default();
        // The last line may be incomplete.
        text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }

    fn rows(&self, phase: &str) -> Vec<serde_json::Value> {
        self.lines().into_iter().filter(|line| line["kind"] == "row" && line["phase"] == phase).collect()
    }

    /// Asserts that the run left no broker and no data.
    fn assert_clean(&self) {
        let left: Vec<_> =
            std::fs::read_dir(self.dir.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert!(!left.iter().any(|name| name.to_string_lossy().contains("-work-")), "{left:?}");
        assert_eq!(self.processes(), Vec::<String>::new());
    }

    /// The processes with this run's directory on their command line.
    fn processes(&self) -> Vec<String> {
        let here = self.dir.path().display().to_string();
        let lines = std::fs::read_dir("/proc").unwrap().flatten().filter_map(|entry| {
            let line = std::fs::read(entry.path().join("cmdline")).ok()?;
            Some(String::from_utf8_lossy(&line).replace('\0', " "))
        });
        lines.filter(|line| line.contains(&here)).collect()
    }
}

fn wait(mut child: Child) -> Output {
    let deadline = Instant::now() + LIMIT;
    while child.try_wait().unwrap().is_none() {
        if Instant::now() > deadline {
            child.kill().unwrap();
            panic!("it goes on: {:?}", child.wait_with_output());
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    child.wait_with_output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[test]
fn phases_are_measured_saved_and_tabulated() {
    let run = Run::new();
    let args = ["start", "idle", "throughput", "--warm-records", "1000"];
    let done = wait(run.start(Program::Broker.path(), &args));
    let (out, err) = (text(&done.stdout), text(&done.stderr));
    assert!(done.status.success(), "{err}");
    assert!(run.rows("start")[0]["metrics"]["ready_ms"].as_f64().unwrap() > 0.0, "{err}");
    assert!(run.rows("idle")[0]["metrics"]["rss_mib"].as_f64().unwrap() > 1.0, "{err}");
    let throughput = run.rows("throughput");
    assert_eq!(throughput.len(), 2, "{err}");
    for row in throughput {
        let metrics = &row["metrics"];
        assert!(metrics["records_s"].as_f64().unwrap() > 100.0, "{row}");
        assert!(metrics["broker_cpu_s_per_million"].as_f64().unwrap() > 0.0, "{row}");
        assert!(metrics.get("refused").is_none(), "{row}");
    }
    assert!(out.contains("### throughput: 1 KiB") && out.contains("thalwegd"), "{out}");
    assert_eq!(std::fs::read_to_string(run.path("out/tables.md")).unwrap(), out);
    let again = Command::new(Program::Bench.path())
        .args(["compare", "--from"])
        .arg(run.path("out/results.jsonl"))
        .output()
        .unwrap();
    assert_eq!(text(&again.stdout), out);
    run.assert_clean();
}

#[test]
#[ignore = "long form: .ci/full slow"]
fn the_registry_is_measured() {
    let run = Run::new();
    let done = wait(run.start_goals(&["registry", "--measure", "1"]));
    assert!(done.status.success(), "{}", text(&done.stderr));
    let rows = run.rows("registry");
    let figures =
        [&["loaded_ms", "requests_s"][..], &["cpu_x_plain"; 3], &["checked_cpu_us_per_record"; 3], &["busy_p99_us"]]
            .concat();
    assert_eq!(rows.len(), figures.len());
    for (row, figure) in rows.iter().zip(figures) {
        assert!(row["metrics"][figure].as_f64().unwrap() > 0.0, "{row}");
    }
    run.assert_clean();
}

#[test]
#[ignore = "long form: .ci/full slow"]
fn a_link_is_measured() {
    assert_eq!(Program::CommandLine.path().parent(), Program::Broker.path().parent());
    let run = Run::new();
    let done = wait(run.start_goals(&["link", "--measure", "1"]));
    assert!(done.status.success(), "{}", text(&done.stderr));
    let rows = run.rows("link");
    assert_eq!(rows.len(), 4, "{}", text(&done.stderr));
    for (row, figure) in rows.iter().zip(["copy_mb_s", "lag_p99_us", "beside_p99_us", "failover_s"]) {
        assert!(row["metrics"][figure].as_f64().unwrap() > 0.0, "{row}");
    }
    run.assert_clean();
}

#[test]
#[ignore = "long form: .ci/full slow"]
fn the_remote_store_is_measured() {
    if !stores().join("minio").exists() {
        return thalweg_testkit::skip("remote", "without MinIO, which .ci/toolchains.sh installs");
    }
    assert_eq!(Program::CommandLine.path().parent(), Program::Broker.path().parent());
    let run = Run::new();
    let done = wait(run.start_goals(&["remote", "--measure", "1"]));
    assert!(done.status.success(), "{}", text(&done.stderr));
    let rows = run.rows("remote");
    assert_eq!(rows.len(), 4, "{}", text(&done.stderr));
    for (row, figure) in rows.iter().zip(["read_mb_s", "first_record_ms", "plain_mb_s", "restore_s"]) {
        assert!(row["metrics"][figure].as_f64().unwrap() > 0.0, "{row}");
    }
    assert!(rows[2]["metrics"]["plain_mb_s"].as_f64().unwrap() <= 125.0, "{}", rows[2]);
    run.assert_clean();
}

#[test]
#[ignore = "long form: .ci/full slow"]
fn the_console_is_measured() {
    let run = Run::new();
    let done = wait(run.start_goals(&["console", "--measure", "1"]));
    assert!(done.status.success(), "{}", text(&done.stderr));
    let rows = run.rows("console");
    assert_eq!(rows.len(), 21, "{}", text(&done.stderr));
    for (row, figure) in
        rows.iter().zip(["field_mb_s", "field_mb_s", "field_mb_s", "busy_p99_us"].into_iter().chain(["kb"; 17]))
    {
        assert!(row["metrics"][figure].as_f64().unwrap() > 0.0, "{row}");
    }
    run.assert_clean();
}

#[test]
#[ignore = "long form: .ci/full slow"]
fn the_proxy_is_measured() {
    let run = Run::new();
    let done = wait(run.start_goals(&["proxy", "--measure", "1"]));
    assert!(done.status.success(), "{}", text(&done.stderr));
    let rows: [_; 4] = run.rows("proxy").try_into().unwrap();
    for (row, figure) in rows.iter().zip(["requests_per_cpu_s", "mb_per_cpu_s", "mb_per_cpu_s", "http_p50_us"]) {
        assert!(row["metrics"][figure].as_f64().unwrap() > 0.0, "{row}");
    }
    run.assert_clean();
}

#[test]
fn costs_are_measured_at_two_sizes() {
    let run = Run::new();
    let done = wait(run.start_goals(&["scale", "--grow", "unreplicated"]));
    assert!(done.status.success(), "{}", text(&done.stderr));

    let [smaller, larger] = run.rows("scale").try_into().unwrap();
    assert!(smaller["metrics"]["restart_cpu_ms"].as_f64() > Some(0.0), "{smaller}");
    assert!(larger["metrics"]["rss_mib"].as_f64() > smaller["metrics"]["rss_mib"].as_f64(), "{smaller} {larger}");
    assert!(text(&done.stdout).contains("2000 ÷ 200"), "{}", text(&done.stdout));
    run.assert_clean();
}

#[test]
fn goals_are_measured_on_one_broker_and_summarised() {
    let run = Run::new();
    let args = ["--goals", "p99,first-read,sessions", "--reps", "2", "--measure", "1", "--first-read-mb", "2"];
    let done = wait(run.start_goals(&args));
    let (out, err) = (text(&done.stdout), text(&done.stderr));
    assert!(done.status.success(), "{err}");
    for goal in ["1k", "p99", "first-read", "sessions"] {
        assert_eq!(run.rows(&format!("goal {goal}")).len(), 2, "{goal}: {err}");
    }
    assert!(out.contains("### Goals") && out.contains("| CPU with a consumer of many partitions"), "{out}");
    run.assert_clean();
}

#[test]
fn a_baseline_runs_its_own_program_and_gets_a_ratio() {
    let run = Run::new();
    let (old, started) = (run.path("old.sh"), run.path("started"));
    let script =
        format!("#!/bin/sh\ntouch '{}'\nexec '{}' \"$@\"\n", started.display(), Program::Broker.path().display());
    let baseline = format!("old={}", old.display());
    let missing = wait(run.start(Program::Broker.path(), &["start", "--baseline", &baseline]));
    assert!(text(&missing.stderr).contains("there is no such file"), "{missing:?}");
    std::fs::write(&old, script).unwrap();
    std::fs::set_permissions(&old, std::fs::Permissions::from_mode(0o755)).unwrap();
    let done = wait(run.start(Program::Broker.path(), &["start", "--baseline", &baseline]));
    assert!(text(&done.stdout).contains("thalweg ÷ old"), "{done:?}");
    assert!(started.exists());
    run.assert_clean();
}

#[test]
fn a_dead_broker_is_reported_with_its_log_and_earlier_rows_are_kept() {
    let run = Run::new();
    let dies = run.path("dies.sh");
    // The script execs the broker, and kills it during `idle`.
    let script = format!("#!/bin/sh\n(sleep 3; kill -9 $$) &\nexec '{}' \"$@\"\n", Program::Broker.path().display());
    std::fs::write(&dies, script).unwrap();
    std::fs::set_permissions(&dies, std::fs::Permissions::from_mode(0o755)).unwrap();
    let done = wait(run.start(&dies, &["start", "idle", "--idle", "4"]));
    let err = text(&done.stderr);
    assert!(!done.status.success(), "{err}");
    assert!(err.contains("idle: thalweg") && err.contains("SIGKILL") && err.contains("the end of its log"), "{err}");
    assert!(err.contains("listen"), "the log of a broker says where it listens: {err}");
    assert_eq!((run.rows("start").len(), run.rows("idle").len()), (1, 0), "{err}");
    assert!(text(&done.stdout).contains("### Missing"), "{err}");
    run.assert_clean();
}

#[test]
fn sigterm_leaves_no_process_or_data() {
    let run = Run::new();
    let child = run.start(Program::Broker.path(), &["start", "idle", "--idle", "600"]);
    let deadline = Instant::now() + LIMIT;
    while run.rows("start").is_empty() {
        assert!(Instant::now() < deadline, "{:?}", run.lines());
        std::thread::sleep(Duration::from_millis(20));
    }
    assert!(run.processes().len() >= 2, "itself and a broker: {:?}", run.processes());
    rustix::process::kill_process(rustix::process::Pid::from_child(&child), rustix::process::Signal::TERM).unwrap();
    let done = wait(child);
    let err = text(&done.stderr);
    assert!(!done.status.success() && err.contains("interrupted"), "{err}");
    assert!(text(&done.stdout).contains("### start"), "what was measured is told: {err}");
    run.assert_clean();
}

#[test]
fn invalid_arguments_are_refused_before_anything_starts() {
    let refused = |args: &[&str], message: &str| {
        let done = Command::new(Program::Bench.path()).arg("compare").args(args).output().unwrap();
        let err = text(&done.stderr);
        assert!(!done.status.success() && err.contains(message), "{args:?}: {err}");
    };
    refused(&["nonsense"], "nonsense");
    refused(&["tail", "--headline"], "cannot be used with");
    refused(&["--cores", "x"], "0-3,6");
    refused(&["--cores", "1000"], "core 1000");
    refused(&["--systems", "thalweg", "--thalwegd", "/nowhere/thalwegd"], "cargo build --profile dist");
    refused(&["--address", "x"], "NAME=HOST:PORT");
    refused(&["--from", "/nowhere/results.jsonl"], "/nowhere/results.jsonl");
}

#[test]
#[ignore = "long form: .ci/full slow"]
fn generators_add_up_only_if_they_begin_together() {
    let broker = thalweg_testkit::Broker::start(thalweg_testkit::Options::default());
    let compare = |generator_flags: &str| {
        let run = Run::new();
        let mut command = Command::new(Program::Bench.path());
        command
            .args("compare --headline transactions --no-systems --scale quick --quiet 0 --warm-records 9".split(' '));
        command.arg(format!("--address=thalweg={}", broker.bootstrap()));
        command
            .arg(format!("--generator='{}' run /dev/stdin --json {generator_flags}", Program::Bench.path().display()));
        command.arg("--out").arg(run.path("out")).arg("--work").arg(run.dir.path());
        let done = wait(command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap());
        (run, done)
    };

    let (run, done) = compare("");
    assert!(done.status.success(), "{}", text(&done.stderr));
    let saved = std::fs::read(run.path("out/runs/1-thalweg-transactions-1.json")).unwrap();
    let result: serde_json::Value = serde_json::from_slice(&saved).unwrap();
    assert_eq!(result["hosts"].as_array().unwrap().len(), 2);

    let (_, done) = compare("--start-at-ms 1");
    assert!(!done.status.success() && text(&done.stderr).contains("did not begin with"), "{}", text(&done.stderr));
}
