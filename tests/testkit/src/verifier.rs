//! `thalweg-bench verify` beside a test's faults: it writes records that name themselves, and reads them back.

use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::{Program, Signal, Target, scratch_dir, send, tail};

/// Records per second: hosts share two CPUs here, and what counts is what happens to each of them.
const RATE: &str = "1500";
/// It reads everything again in the end.
const JUDGED_WITHIN: Duration = Duration::from_secs(180);

/// A run that goes on until it is asked for its verdict.
pub struct Verifier {
    child: Child,
    folder: tempfile::TempDir,
}

impl Verifier {
    /// Writes to an existing topic, idempotently and with acks=all.
    pub fn start(bootstrap: &str, topic: &str) -> Self {
        let folder = scratch_dir();
        let file = |name| std::fs::File::create(folder.path().join(name)).unwrap();
        let child = Command::new(Program::Bench.path())
            .args(["verify", "--bootstrap", bootstrap, "--topic", topic, "--idempotent", "--json", "--keys"])
            .args(["--producers", "2", "--rate", RATE, "--read-every-s", "2", "--duration", "600"])
            .stdin(Stdio::null())
            .stdout(file("verdict"))
            .stderr(file("log"))
            .spawn()
            .expect("thalweg-bench");
        Self { child, folder }
    }

    fn said(&self, name: &str) -> String {
        std::fs::read_to_string(self.folder.path().join(name)).unwrap_or_default()
    }

    /// Ends the writing and panics unless every record is where it was acknowledged, once, and in order.
    pub fn verdict(mut self) {
        send(Signal::Term, Target::Process(self.child.id()));
        let until = Instant::now() + JUDGED_WITHIN;
        let status = loop {
            if let Some(status) = self.child.try_wait().unwrap() {
                break status;
            }
            assert!(Instant::now() < until, "no verdict: {}", tail(&self.said("log"), 20));
            std::thread::sleep(Duration::from_millis(20));
        };
        let verdict = self.said("verdict");
        let line = |name: &str| verdict.lines().find(|line| line.contains(name)).unwrap_or_default().trim().to_owned();
        eprintln!("judged: {} {}", line("\"records_acknowledged\""), line("\"requests_sent_again\""));
        assert!(status.success(), "{verdict}\n{}", tail(&self.said("log"), 20));
    }
}

impl Drop for Verifier {
    fn drop(&mut self) {
        // A test that failed does not wait for it.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("the verifier's output:\n{}\n{}", self.said("verdict"), tail(&self.said("log"), 20));
        }
    }
}
