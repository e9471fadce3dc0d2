//! A MinIO server, and curl as its plain client.
//!
//! It keeps its objects in memory, because a real store does not share the broker's drive.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use thalweg_bench::compare::launch::free_ports;
use thalweg_bench::compare::process::{Process, output};
use thalweg_bench::compare::session::{Bench, Scratch, TRANSFER_LIMIT_S};

use crate::features::sizes;

const MEMORY: &str = "/dev/shm";
const BUCKET: &str = "records";
const USER: &str = "thalweg-bench";
const SECRET: &str = "only-on-loopback";
const START_LIMIT: Duration = Duration::from_secs(60);
/// The plain client's requests in flight.
const PARALLEL: &str = "8";

/// Drop order matters: the server, then its data.
pub(super) struct Minio {
    pub(super) address: String,
    _server: Process,
    data: Scratch,
}

pub(super) fn require(bench: &Bench) -> Result<()> {
    let memory = rustix::fs::statvfs(MEMORY).with_context(|| format!("the store needs {MEMORY}"))?;
    let needed_mib = 5 * sizes::of(bench).remote_mib;
    ensure!((memory.f_bavail * memory.f_frsize) >> 20 >= needed_mib, "the store needs {needed_mib} MiB in {MEMORY}");
    ["minio", "curl"].into_iter().try_for_each(|program| {
        let version =
            output(Command::new(program).arg("--version"), program, &bench.out, START_LIMIT, &bench.interrupt);
        version.map(drop).with_context(|| format!("`{program}` is not on PATH"))
    })
}

/// Runs curl with the server's credentials. Returns each transfer's bytes and seconds.
fn curl(bench: &Bench, options: &[&str], urls: &[String]) -> Result<Vec<(f64, f64)>> {
    let mut command = Command::new("curl");
    command.args([
        "--fail",
        "--no-progress-meter",
        "--noproxy",
        "*",
        "--write-out",
        "%{size_download} %{time_total}\n",
    ]);
    command.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", &format!("{USER}:{SECRET}")]);
    command.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]).args(options);
    command.args(urls.iter().flat_map(|url| [url, "--output", "/dev/null"]));
    let said = output(&mut command, "curl", &bench.out, Duration::from_secs(TRANSFER_LIMIT_S), &bench.interrupt)?;
    let transfers = said.lines().filter_map(|line| line.split_once(' '));
    transfers.map(|(bytes, seconds)| Ok((bytes.parse()?, seconds.parse()?))).collect()
}

impl Minio {
    pub(super) fn start(bench: &Bench, dir: &Path) -> Result<Self> {
        let [port, ..] = free_ports(1)?.pop().context("no port is free")?;
        let address = format!("127.0.0.1:{port}");
        let data = Scratch(Path::new(MEMORY).join(format!("thalweg-bench-{}-{port}", std::process::id())));
        std::fs::create_dir_all(data.0.join(BUCKET))?;
        let mut command = Command::new("minio");
        command.env("HOME", dir).envs([("MINIO_UPDATE", "off"), ("MINIO_BROWSER", "off")]);
        command.envs([("MINIO_ROOT_USER", USER), ("MINIO_ROOT_PASSWORD", SECRET)]);
        command.args(["server", "--address", &address]).arg(&data.0);
        let mut server = Process::start(&mut command, "MinIO", &dir.join("minio.log"))?;
        let deadline = Instant::now() + START_LIMIT;
        while curl(bench, &[], &[format!("http://{address}/{BUCKET}/")]).is_err() {
            ensure!(server.alive() && Instant::now() < deadline, "{}", server.exit_report());
            bench.interrupt.sleep(Duration::from_millis(100))?;
        }
        Ok(Self { address, data, _server: server })
    }

    /// A broker's settings. It reaches the server at `endpoint`.
    pub(super) fn settings(endpoint: &str, prefix: &str) -> [(&'static str, String); 4] {
        [
            ("thalweg.remote.url", format!("s3://{BUCKET}/{prefix}")),
            ("thalweg.remote.endpoint", format!("http://{endpoint}")),
            ("thalweg.remote.access.key.id", USER.to_owned()),
            ("thalweg.remote.secret.access.key", SECRET.to_owned()),
        ]
    }

    /// MinIO keeps a directory for each object.
    fn objects(&self, endpoint: &str, prefix: &str) -> Result<Vec<String>> {
        let mut urls = Vec::new();
        for folder in std::fs::read_dir(self.data.0.join(BUCKET).join(prefix))? {
            for object in std::fs::read_dir(folder?.path().join("objects"))? {
                urls.push(format!("http://{endpoint}/{}", object?.path().strip_prefix(&self.data.0)?.display()));
            }
        }
        Ok(urls)
    }

    /// The MB/s of reading all objects under `prefix`.
    pub(super) fn read_all(&self, bench: &Bench, endpoint: &str, prefix: &str) -> Result<f64> {
        let (urls, began) = (self.objects(endpoint, prefix)?, Instant::now());
        let transfers = curl(bench, &["--parallel", "--parallel-immediate", "--parallel-max", PARALLEL], &urls)?;
        Ok(transfers.iter().map(|(bytes, _)| bytes).sum::<f64>() / 1e6 / began.elapsed().as_secs_f64())
    }

    /// The seconds of a request for the first 256 KiB of each object.
    pub(super) fn round_trips(&self, bench: &Bench, endpoint: &str, prefix: &str) -> Result<Vec<f64>> {
        let transfers = curl(bench, &["--range", "0-262143"], &self.objects(endpoint, prefix)?)?;
        Ok(transfers.into_iter().map(|(_, seconds)| seconds).collect())
    }
}
