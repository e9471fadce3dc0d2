//! One broker's measurements: its topics, monitored loads and result rows.

use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};

use super::broker::Broker;
use super::interrupt::Interrupt;
use super::launch::{Launch, Setup};
use super::load::{self, Measured};
use super::meter::{Cores, Meter, Samples};
use super::plots::Plots;
use super::process::Tool;
use super::programs::Programs;
use super::results::{Case, Line, Metrics, Results, Row, Side};
use super::sizes::Sizes;
use super::stalls::Watch;
use super::systems::{Kind, System, SystemOrigin};
use crate::host::spawn_on;
use crate::load::scenario::{Produce, Scenario, Topics};
use crate::result::Role;

/// The time limit of a load that writes or reads a fixed number of records.
pub const TRANSFER_LIMIT_S: u64 = 900;

/// The state that all sessions of a comparison share.
pub struct Bench {
    /// The durations and sizes of the loads.
    pub sizes: Sizes,
    /// The programs that are run.
    pub programs: Programs,
    /// The CPUs that brokers and loads share.
    pub cores: Cores,
    /// Every wait must check it.
    pub interrupt: Interrupt,
    /// The rows so far.
    pub results: Results,
    /// The directory for results.
    pub out: PathBuf,
    /// The directory for the brokers' data.
    pub work: PathBuf,
    /// Each system's first measured maximum, in records of 1 KiB per second.
    pub(super) maxima: Vec<(String, f64)>,
    /// The same for three brokers.
    pub(super) cluster_maxima: Vec<(String, f64)>,
    /// The systems, in running order.
    pub systems: Vec<System>,
    /// The rates of `--rates`, which replace the percentages of a maximum.
    pub(super) rates: Vec<u64>,
    /// The replication factor of an `--address` broker's topics.
    pub(super) replication: i16,
    /// The commands of `--generator`.
    pub(super) generators: Vec<String>,
    /// The number of failed measurements.
    pub(super) failures: u32,
    /// The process ids of all systems that take turns.
    pub(super) bystanders: Vec<u32>,
    pub(super) plots: Plots,
}

impl Bench {
    pub(super) fn starts_brokers(&self) -> bool {
        self.systems.iter().any(|system| system.kind().is_some())
    }

    /// Records that a measurement could not be taken on this host. It does not count as a failure.
    pub(super) fn skip(&mut self, phase: &str, system: &str, rep: u32, why: &str) -> Result<()> {
        let why = format!("left out: {why}");
        self.results.add(Line::Missing { phase: phase.to_owned(), system: system.to_owned(), rep, why })
    }

    /// Records a failed measurement. Only an interrupt ends the comparison.
    pub fn note(&mut self, phase: &str, system: &str, rep: u32, outcome: Result<()>) -> Result<()> {
        if let Err(error) = self.interrupt.check() {
            self.skip(phase, system, rep, "the run was interrupted here, and nothing later was measured")?;
            return Err(error);
        }
        let Err(error) = outcome else { return Ok(()) };
        self.failures += 1;
        let why = format!("{error:#}");
        self.results.add(Line::Missing { phase: phase.to_owned(), system: system.to_owned(), rep, why })
    }

    /// The maxima from which a system's rates derive: the other systems' for Thalweg, and their own for the others.
    pub(super) fn offered<'m>(&self, system: &System, maxima: &'m [(String, f64)]) -> Vec<&'m (String, f64)> {
        let is_theirs =
            |name: &str| self.systems.iter().any(|other| other.name == name && other.side() == Side::Theirs);
        let others: Vec<_> = maxima.iter().filter(|(name, _)| is_theirs(name)).collect();
        if system.side() == Side::Ours && !others.is_empty() {
            return others;
        }
        maxima.iter().filter(|(name, _)| *name == system.name).collect()
    }
}

/// A directory that is removed on drop.
pub struct Scratch(pub PathBuf);

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0)
            && error.kind() != std::io::ErrorKind::NotFound
        {
            eprintln!("thalweg-bench: cannot remove {}: {error}", self.0.display());
        }
    }
}

/// The running brokers of one system. They can outlive a [`Session`], and then keep their warm-up.
pub struct Deployment {
    /// The system that the brokers belong to.
    pub system: System,
    /// The broker that clients bootstrap from. Drop order matters: the brokers, their data, then the setup.
    pub broker: Broker,
    /// The other brokers of a cluster.
    pub others: Vec<Broker>,
    _scratch: Scratch,
    /// The setup that the brokers were started with.
    pub setup: Setup,
    /// The topics created since the last deletion.
    pub topics: Vec<String>,
    /// The number of deletions so far. It is part of topic names, so that no name is reused.
    pub(super) generation: u32,
    pub(super) is_warm: bool,
}

impl Deployment {
    /// Starts the brokers on empty directories, or attaches to an `--address` broker.
    pub fn start(bench: &Bench, system: &System, setup: &Setup) -> Result<Self> {
        let parent = setup.disk.as_ref().map_or(&bench.work, |disk| &disk.mounted);
        let scratch = Scratch(parent.join(format!("data-{}", system.name)));
        let dir = &scratch.0;
        let brokers = match &system.source {
            SystemOrigin::Address { bootstrap, pid } => vec![Broker::external(bootstrap, *pid)],
            SystemOrigin::Start(kind) => {
                bench.cores.await_quiet(bench.sizes.quiet_s, &bench.interrupt)?;
                let launches = match setup.nodes {
                    1 => vec![Launch::new(*kind, system, dir, setup)?],
                    _ => Launch::cluster(*kind, system, dir, setup)?,
                };
                Broker::start_together(launches, &bench.programs, &bench.interrupt)?
            }
        };
        let mut brokers = brokers.into_iter();
        Ok(Self {
            system: system.clone(),
            broker: brokers.next().context("the cluster has no brokers")?,
            others: brokers.collect(),
            _scratch: scratch,
            setup: setup.clone(),
            topics: Vec::new(),
            generation: 0,
            is_warm: false,
        })
    }

    pub(super) fn brokers(&self) -> impl Iterator<Item = &Broker> {
        std::iter::once(&self.broker).chain(&self.others)
    }

    /// Stops the brokers. An `--address` broker keeps running, and loses the benchmark's topics.
    pub fn end(mut self) -> Result<()> {
        if self.system.kind().is_none() && !self.topics.is_empty() {
            let deleted = super::admin::delete_topics(&self.broker.bootstrap, &self.topics);
            return deleted.with_context(|| format!("cannot delete the topics {}", self.topics.join(", ")));
        }
        // The data is discarded, and a cluster's last Kafka broker would wait for its stopped controllers.
        self.others.iter_mut().try_for_each(Broker::kill)?;
        self.broker.kill()
    }
}

/// One repetition's measurements on a [`Deployment`].
pub struct Session<'a> {
    /// The state of the whole comparison.
    pub bench: &'a mut Bench,
    /// The measured brokers.
    pub deployment: &'a mut Deployment,
    pub(super) rep: u32,
    /// The `--command-config` file of the loads.
    pub(super) client_config: Option<PathBuf>,
}

impl<'a> Session<'a> {
    /// Begins the repetition `rep`, which counts from 1.
    pub fn new(bench: &'a mut Bench, deployment: &'a mut Deployment, rep: u32) -> Self {
        Self { bench, deployment, rep, client_config: None }
    }

    /// The known process ids of the brokers.
    pub fn pids(&self) -> Vec<u32> {
        self.brokers().filter_map(Broker::pid).collect()
    }

    /// All brokers of the deployment.
    pub fn brokers(&self) -> impl Iterator<Item = &Broker> {
        self.deployment.brokers()
    }

    pub(super) fn is_durable(&self) -> bool {
        self.deployment.system.kind() == Some(Kind::KafkaDurable)
    }

    /// A load on an existing topic.
    pub fn scenario(&self, name: &str, topic: &str, produce: Produce) -> Scenario {
        Scenario {
            name: name.to_owned(),
            bootstrap: self.deployment.broker.bootstrap.clone(),
            warmup_s: self.bench.sizes.settle_s,
            duration_s: self.bench.sizes.measure_s,
            topics: Topics { name: self.topic(topic), create: false, ..Topics::default() },
            produce: Some(produce),
            ..Scenario::default()
        }
    }

    /// Waits for a quiet host, and then runs a load.
    pub fn load(&mut self, scenario: &Scenario) -> Result<Measured> {
        self.settle()?;
        load::run(self, scenario)
    }

    /// Writes for some seconds, without waiting for a quiet host.
    pub(super) fn write_for(&mut self, topic: &str, produce: &Produce, seconds: u64) -> Result<Measured> {
        let mut scenario = self.scenario(load::FILL, topic, produce.clone());
        (scenario.warmup_s, scenario.duration_s) = (0, seconds);
        load::run(self, &scenario)
    }

    /// Writes exactly `records` records in a closed loop, without waiting for a quiet host.
    pub fn fill(&mut self, topic: &str, records: u64, produce: &Produce) -> Result<Measured> {
        let done = self.write_for(topic, &Produce { records: Some(records), ..produce.clone() }, TRANSFER_LIMIT_S)?;
        done.expect_records(Role::Produce, records)?;
        Ok(done)
    }

    /// Syncs the page cache, and waits for a quiet host.
    pub fn settle(&self) -> Result<()> {
        rustix::fs::sync();
        let Bench { cores, interrupt, sizes, .. } = &*self.bench;
        cores.await_quiet(sizes.quiet_s, interrupt)
    }

    /// Runs a program while it samples the brokers.
    pub(super) fn run_monitored(&mut self, command: &mut Command, what: &str, limit: Duration) -> Result<Monitored> {
        let Bench { cores, interrupt, out, programs, .. } = &*self.bench;
        let stalls = Watch::start(&programs.bench, out);
        let began = Instant::now();
        let tool = spawn_on(self.deployment.setup.load_cores.as_deref(), || Tool::start(command, what, out))?;
        let meter = Meter::start(self.pids(), tool.pid(), &self.bench.bystanders, cores, stalls);
        let broker = &mut self.deployment.broker;
        let done = tool.finish(limit, || interrupt.check().and_then(|()| broker.check()));
        let elapsed = began.elapsed();
        let samples = meter.finish()?;
        let (text, failure) = self.explain(done)?;
        let outcome = self.explain(failure.map_or(Ok(()), |failure| Err(anyhow!(failure))));
        Ok(Monitored { text, outcome, samples, elapsed })
    }

    /// Replaces an error with the broker's exit status and log, if the broker has died.
    pub fn explain<T>(&mut self, outcome: Result<T>) -> Result<T> {
        outcome.map_err(|error| self.deployment.broker.check().err().unwrap_or(error))
    }

    /// Runs `thalweg` against the measured broker.
    pub fn operate(&self, line: &str) -> Result<String> {
        let Bench { programs, out, interrupt, .. } = &*self.bench;
        let mut command = Command::new(programs.thalwegd.with_file_name("thalweg"));
        command.args(line.split(' ')).args(["-b", &self.deployment.broker.bootstrap]);
        super::process::output(&mut command, "thalweg", out, Duration::from_secs(TRANSFER_LIMIT_S), interrupt)
    }

    /// Stops the first broker, and starts it again on its data.
    pub fn restart(&mut self) -> Result<()> {
        self.deployment.broker.stop()?;
        self.deployment.broker.start_again(&self.bench.programs, &self.bench.interrupt)
    }

    /// Records the figures of one case, under this system's name.
    pub fn row(&mut self, phase: &str, case: &str, metrics: Metrics) -> Result<()> {
        let (name, side) = (self.deployment.system.name.clone(), self.deployment.system.side());
        self.row_of(phase, case, &name, side, metrics)
    }

    /// Records that a measurement could not be taken on this host.
    pub(super) fn skip(&mut self, phase: &str, why: &str) -> Result<()> {
        self.bench.skip(phase, &self.deployment.system.name, self.rep, why)
    }

    /// Records a finished [`Case`], as [`Self::row`] does.
    pub fn record(&mut self, phase: &str, (case, metrics): Case) -> Result<()> {
        self.row(phase, &case, metrics)
    }

    /// Records the figures of one case, under any name and side.
    pub fn row_of(&mut self, phase: &str, case: &str, system: &str, side: Side, metrics: Metrics) -> Result<()> {
        let text = |text: &str| text.to_owned();
        let row = Row { phase: text(phase), case: text(case), system: text(system), side, rep: self.rep, metrics };
        self.bench.results.add(Line::Row(row))
    }

    /// An unused file name for a load's scenario and result.
    pub(super) fn run_file(&self, name: &str) -> PathBuf {
        let dir = self.bench.out.join("runs");
        let free = |number: &u32| {
            let file = dir.join(format!("{}-{}-{name}-{number}.toml", self.rep, self.deployment.system.name));
            !file.exists()
        };
        let number = (1..).find(free).unwrap_or_default();
        dir.join(format!("{}-{}-{name}-{number}.toml", self.rep, self.deployment.system.name))
    }

    /// The first broker's process id. Fails for an `--address` broker without `--pid`.
    pub fn pid(&self) -> Result<u32> {
        self.deployment.broker.pid().context("the broker's process is not known: give --pid")
    }
}

/// A program's outcome, with the samples taken while it ran.
pub(super) struct Monitored {
    /// Its stdout.
    pub(super) text: String,
    pub(super) outcome: Result<()>,
    pub(super) samples: Samples,
    pub(super) elapsed: Duration,
}

impl Monitored {
    pub(super) fn successful(self) -> Result<(String, Samples)> {
        self.outcome.map(|()| (self.text, self.samples))
    }
}
