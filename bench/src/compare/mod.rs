//! Compares Thalweg with Apache Kafka on one host. The systems take turns on the same cores, drive and load.
//!
//! A program describes its comparison as a [`Plan`], and passes it to [`execute`]. A [`schedule`] starts the brokers, and
//! gives each measurement a [`session::Session`]. That creates topics, runs loads and records rows.

mod about;
pub mod admin;
mod args;
pub mod broker;
mod device;
mod disk;
mod headline;
pub mod interrupt;
pub mod launch;
pub mod load;
mod memory_cap;
pub mod meter;
mod options;
pub mod phases;
mod plots;
pub mod process;
pub mod programs;
pub mod results;
pub mod scenario;
pub mod schedule;
pub mod session;
pub mod sizes;
pub mod stalls;
pub mod systems;
pub mod tables;
mod topics;
mod warm_up;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use clap::ValueEnum as _;

pub(crate) use self::args::Args;
use self::disk::Disk;
use self::interrupt::Interrupt;
use self::meter::Cores;
pub use self::options::{Options, chosen_or_all};
use self::phases::Phase;
use self::programs::{Programs, target_dir};
use self::results::{Line, Results};
use self::session::{Bench, Scratch};
use self::sizes::Sizes;
use self::systems::{Kind, System, systems};

/// The open files of a broker with ten thousand partitions. Brokers inherit this process's limit.
const FILES_MAX: u64 = 200_000;

/// The parts of a comparison that its program chooses, apart from the user's [`Options`].
pub struct Plan<'a> {
    /// The program `thalweg-bench`, which generates the loads.
    pub generator: PathBuf,
    /// The systems that are started without `--systems`.
    pub default_systems: &'a [Kind],
    /// Whether a measurement runs Kafka's tools, even if no Kafka is started.
    pub needs_kafka_tools: bool,
    /// The sizes before the options change them.
    pub sizes: Sizes,
    /// Takes the measurements. Those that fail are recorded, so an error here ends the comparison.
    pub measure: &'a dyn Fn(&mut Bench) -> Result<()>,
    /// The markdown that follows the tables.
    pub summary: fn(&[Line]) -> String,
}

/// `thalweg-bench compare`.
pub(crate) fn run(args: &Args) -> Result<()> {
    let phases = args.phases();
    let measure = |bench: &mut Bench| {
        bench.rates.clone_from(&args.rates);
        bench.generators.clone_from(&args.generator);
        match args.headline() {
            Some(loads) => headline::run(bench, &loads),
            None => schedule::for_each_repetition(bench, |bench, system, rep| {
                schedule::run_alone(bench, system, rep, &phases)
            }),
        }
    };

    let plan = Plan {
        generator: std::env::current_exe()?,
        default_systems: Kind::value_variants(),
        needs_kafka_tools: phases == [Phase::Java],
        sizes: args.sizes(),
        measure: &measure,
        summary: |_| String::new(),
    };
    execute(&args.options, &plan)
}

/// Measures, prints the tables, and saves them with the raw results. Fails at the end if any measurement has failed.
pub fn execute(options: &Options, plan: &Plan<'_>) -> Result<()> {
    if let Some(file) = &options.from {
        let lines = results::read(file)?;
        print!("{}", tables::markdown(&lines, &(plan.summary)(&lines)));
        return headline::write_page(&lines, file.parent().unwrap_or(Path::new(".")));
    }
    let mut systems =
        systems(&options.systems(plan.default_systems), &options.address, &options.pid, &options.variant)?;
    systems::add_baselines(&options.baseline, &mut systems)?;
    let cores = Cores(options.cores()?);
    // All child processes inherit these cores.
    meter::pin_to(&cores)?;
    allow_files();
    let interrupt = Interrupt::listen()?;
    let programs = Programs::find(&plan.generator, options.thalwegd.as_deref(), options.kafka_libs.as_deref())?;
    let out = out_dir(options)?;
    require(&programs, &systems, plan, &out, &interrupt)?;
    let scratch = Scratch(
        options.work.clone().map_or_else(target_dir, Ok)?.join(format!("thalweg-bench-work-{}", std::process::id())),
    );
    std::fs::create_dir_all(&scratch.0).with_context(|| format!("cannot create {}", scratch.0.display()))?;
    let results = Results::create(&out.join("results.jsonl"))?;
    let mut bench = Bench {
        sizes: options.sizes(plan.sizes.clone()),
        programs,
        cores,
        interrupt,
        results,
        out,
        work: scratch.0.clone(),
        maxima: Vec::new(),
        cluster_maxima: Vec::new(),
        systems,
        rates: Vec::new(),
        replication: options.replication,
        generators: Vec::new(),
        failures: 0,
        bystanders: Vec::new(),
        plots: plots::Plots::default(),
    };
    let disk = options.write_through_mib().map(|mib| Disk::write_through(&bench, mib)).transpose();
    let disk = disk.context("--write-through needs a file system of its own")?;
    if let Some(disk) = &disk {
        bench.work.clone_from(&disk.mounted);
    }
    let device = disk.as_ref().map(|_| disk::WRITE_THROUGH_NOTE.to_owned());
    for text in about::lines(&bench).into_iter().chain(device) {
        bench.results.add(Line::About { text })?;
    }

    let ended = (plan.measure)(&mut bench);
    headline::write_page(&bench.results.lines, &bench.out)?;
    let tables = tables::markdown(&bench.results.lines, &(plan.summary)(&bench.results.lines));
    std::fs::write(bench.out.join("tables.md"), &tables).context("cannot write the tables")?;
    print!("{tables}");
    bench.plots.write(&bench.out.join("plots"))?;
    eprintln!("raw lines, tables, plots and every load's result: {}", bench.out.display());
    ended?;
    match bench.failures {
        0 => Ok(()),
        failures => bail!("{failures} failed, see above; the rest was measured"),
    }
}

fn out_dir(options: &Options) -> Result<PathBuf> {
    let dir = match &options.out {
        Some(dir) => dir.clone(),
        None => {
            let now = Command::new("date").arg("+%Y%m%d-%H%M%S").output().context("cannot run `date`")?;
            target_dir()?.join("compare").join(String::from_utf8_lossy(&now.stdout).trim())
        }
    };
    std::fs::create_dir_all(dir.join("runs")).with_context(|| format!("cannot create {}", dir.display()))?;
    Ok(dir)
}

/// Checks for the needed programs before the first measurement.
fn require(programs: &Programs, systems: &[System], plan: &Plan<'_>, out: &Path, interrupt: &Interrupt) -> Result<()> {
    programs.require_generator()?;
    if systems.iter().any(System::is_thalweg) {
        programs.require_thalweg()?;
    }
    let starts_kafka = systems.iter().any(|system| matches!(system.kind(), Some(Kind::Kafka | Kind::KafkaDurable)));
    if starts_kafka || plan.needs_kafka_tools {
        programs.require_kafka(out, interrupt)?;
    }
    Ok(())
}

/// Raises the limit on open files as far as the user may. A broker that needs more reports that itself.
fn allow_files() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    for wanted in [Some(FILES_MAX), maximum] {
        if maximum.is_some_and(|maximum| maximum > FILES_MAX) {
            continue;
        }
        if setrlimit(Resource::Nofile, Rlimit { current: wanted, maximum: wanted }).is_ok() {
            return;
        }
    }
}
