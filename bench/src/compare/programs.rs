//! Finds or downloads the programs that a comparison needs, before any measurement starts.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail};

use super::interrupt::Interrupt;
use super::process::output;

const POM: &str = include_str!("../../kafka/pom.xml");
const FETCH_LIMIT: Duration = Duration::from_secs(900);

/// The paths of the programs that a comparison runs.
pub struct Programs {
    /// `thalweg-bench`, which generates the loads.
    pub bench: PathBuf,
    pub(super) thalwegd: PathBuf,
    /// Kafka's jars.
    pub libs: PathBuf,
}

/// Cargo's target directory if this program is in one; otherwise `thalweg-bench` in the working directory.
pub(super) fn target_dir() -> Result<PathBuf> {
    let bench = std::env::current_exe().context("cannot find the path of this program")?;
    let profile = bench.parent().unwrap_or(Path::new("."));
    match profile.file_name().and_then(|name| name.to_str()) {
        Some("dist" | "release" | "ci" | "debug") => Ok(profile.parent().unwrap_or(profile).to_owned()),
        _ => Ok(std::env::current_dir()?.join("thalweg-bench")),
    }
}

/// Downloads the jars that a Maven `pom` lists into `libs`. Maven's own files go to `out`.
pub fn fetch(what: &str, pom: &str, libs: &Path, out: &Path, interrupt: &Interrupt) -> Result<()> {
    eprintln!("fetching {what} into {}", libs.display());
    let file = out.join("pom.xml");
    std::fs::write(&file, pom)?;
    let mut mvn = Command::new("mvn");
    mvn.args(["-B", "-q", "-f"]).arg(&file).args(["dependency:copy-dependencies", "-DincludeScope=runtime"]);
    mvn.arg(format!("-DoutputDirectory={}", libs.display()));
    output(&mut mvn, "Maven", out, FETCH_LIMIT, interrupt)
        .with_context(|| format!("{what} could not be fetched"))
        .map(drop)
}

impl Programs {
    pub(super) fn find(bench: &Path, thalwegd: Option<&Path>, libs: Option<&Path>) -> Result<Self> {
        let neighbour = bench.with_file_name("thalwegd");
        let target = target_dir()?;
        Ok(Self {
            thalwegd: thalwegd.map_or(neighbour, Path::to_owned),
            libs: libs.map_or_else(|| target.join("kafka/libs"), Path::to_owned),
            bench: bench.to_owned(),
        })
    }

    pub(super) fn require_generator(&self) -> Result<()> {
        if !self.bench.is_file() {
            bail!("{} does not exist: build it with `cargo build --profile dist`", self.bench.display());
        }
        Ok(())
    }

    /// Fails unless `thalwegd` exists.
    pub fn require_thalweg(&self) -> Result<()> {
        if !self.thalwegd.is_file() {
            bail!(
                "{} does not exist: build it with `cargo build --profile dist`, or set --thalwegd",
                self.thalwegd.display()
            );
        }
        Ok(())
    }

    /// Checks for Java, and downloads Kafka's jars if they are missing.
    pub(super) fn require_kafka(&self, out: &Path, interrupt: &Interrupt) -> Result<()> {
        self.java_version().context("Kafka needs Java 17 or newer")?;
        if self.kafka_version().is_some() {
            return Ok(());
        }
        if Command::new("mvn").arg("--version").output().is_err() {
            bail!(
                "{} has no Kafka jars: install Maven to download them, or set --kafka-libs to a directory that \
                 has them",
                self.libs.display()
            );
        }
        fetch("Apache Kafka", POM, &self.libs, out, interrupt)?;
        if self.kafka_version().is_none() {
            bail!("Maven downloaded no Kafka jar into {}", self.libs.display());
        }
        Ok(())
    }

    /// The name of Kafka's jar, such as `kafka_2.13-4.4.0`.
    pub(super) fn kafka_version(&self) -> Option<String> {
        let names =
            std::fs::read_dir(&self.libs).ok()?.flatten().filter_map(|entry| entry.file_name().into_string().ok());
        names.filter_map(|name| Some(name.strip_suffix(".jar")?.to_owned())).find(|name| {
            name.strip_prefix("kafka_2.13-").is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
        })
    }

    pub(super) fn java_version(&self) -> Option<String> {
        let output = Command::new("java").arg("-version").output().ok()?;
        String::from_utf8_lossy(&output.stderr).lines().next().map(str::to_owned)
    }

    pub(super) fn thalweg_version(&self) -> Option<String> {
        let output = Command::new(&self.thalwegd).arg("--version").output().ok()?;
        String::from_utf8_lossy(&output.stdout).lines().next().map(str::to_owned)
    }
}
