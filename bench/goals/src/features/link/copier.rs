//! The copier of the source's topics: the measured broker's own link, or MirrorMaker 2 for Kafka.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use rustix::process::{Pid, Signal, kill_process};
use thalweg_bench::compare::launch::{TOOLS_LOG, java};
use thalweg_bench::compare::meter;
use thalweg_bench::compare::process::Process;
use thalweg_bench::compare::programs::fetch;
use thalweg_bench::compare::session::{Bench, Session};

const MIRROR_MAKER_POM: &str = include_str!("mirror-maker.xml");

pub(super) struct Copier {
    mirror_maker: Option<Process>,
    target: u32,
}

impl Copier {
    /// Copies the topics that begin with `name`, under their own names.
    pub(super) fn start(session: &Session<'_>, name: &str, from: &str, dir: &Path) -> Result<Self> {
        let target = session.pid()?;
        if session.deployment.system.is_thalweg() {
            session.operate(&format!("link create {name} --from {from} --topics {name}.*"))?;
            return Ok(Self { mirror_maker: None, target });
        }
        let internal = ["", "checkpoints.topic.", "heartbeats.topic.", "offset-syncs.topic."];
        let internal = internal.iter().chain(&["offset.storage.", "status.storage.", "config.storage."]);
        let mut settings: Vec<_> = internal.map(|topic| format!("{topic}replication.factor=1")).collect();
        // Tuned as its operators would for throughput, without a linger that would add to the lag.
        settings.push(format!(
            "clusters={name},target
{name}.bootstrap.servers={from}
target.bootstrap.servers={}
{name}->target.enabled=true
{name}->target.topics={name}.*
target->{name}.emit.heartbeats.enabled=false
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
plugin.discovery=service_load
sync.topic.acls.enabled=false
tasks.max={}
{name}.consumer.max.partition.fetch.bytes=8388608
{name}.consumer.receive.buffer.bytes=-1
{name}.consumer.max.poll.records=4000
target.producer.batch.size=524288
target.producer.linger.ms=1",
            session.deployment.broker.bootstrap,
            session.bench.cores.0.len()
        ));
        let (file, log_config) = (dir.join(format!("{name}.properties")), dir.join("log4j2-tools.properties"));
        std::fs::write(&file, settings.join("\n")).and_then(|()| std::fs::write(&log_config, TOOLS_LOG))?;
        let libs = mirror_maker_libs(session.bench)?;
        let mut command = java(&libs, "1G", &log_config);
        command.arg("org.apache.kafka.connect.mirror.MirrorMaker").arg(file);
        let process = Process::start(&mut command, "MirrorMaker", &dir.join(format!("{name}.log")))?;
        Ok(Self { mirror_maker: Some(process), target })
    }

    /// Of the target and of MirrorMaker.
    pub(super) fn cpu_s(&self) -> Result<f64> {
        let pids: Vec<u32> = self.mirror_maker.iter().map(Process::pid).chain([self.target]).collect();
        meter::sum(&pids, meter::cpu_s).context("MirrorMaker or the broker has exited")
    }

    pub(super) fn check(&mut self) -> Result<()> {
        let ended = self.mirror_maker.as_mut().and_then(|it| (!it.alive()).then(|| it.exit_report()));
        ended.map_or(Ok(()), |report| Err(anyhow::anyhow!(report)))
    }

    /// Stops the copying process during `work`, so that a backlog grows while its code stays warm.
    pub(super) fn paused<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let pid = self.mirror_maker.as_ref().map_or(self.target, Process::pid);
        let pid = Pid::from_raw(pid.try_into()?).context("no process has this id")?;
        kill_process(pid, Signal::STOP)?;
        let outcome = work();
        kill_process(pid, Signal::CONT)?;
        outcome
    }
}

/// The directory of MirrorMaker's jars, which are downloaded if they are missing.
fn mirror_maker_libs(bench: &Bench) -> Result<PathBuf> {
    let libs = bench.programs.libs.with_file_name("mirror-maker");
    if !libs.is_dir() {
        fetch("MirrorMaker 2", MIRROR_MAKER_POM, &libs, &bench.out, &bench.interrupt)?;
    }
    Ok(libs)
}
