//! `thalweg host …`: checks and tunes the machine that this command runs on.

use std::path::{Path, PathBuf};

use clap::builder::PossibleValuesParser;
use clap::{Args, Subcommand};
use serde::Serialize;
use thalweg_client::io_reason;
use thalweg_host::{Backend, CHECKS, Change, Finding, Host, Limits, Resources, Status, WalDrive};

use crate::cli::Global;
use crate::failure::Failure;
use crate::files::{self, value_of};
use crate::output::{Table, count};

/// The package's settings.
const SETTINGS: &str = "/etc/thalweg/server.properties";
/// The broker's default without a file.
const DATA_DIR: &str = "thalweg-data";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Check this host's kernel, limits, clock, CPUs and drives; exit with 1 if a broker would not start
    Check {
        #[command(flatten)]
        broker: Broker,
        /// Exit with 1 after a warning too
        #[arg(long)]
        strict: bool,
    },
    /// Change the kernel settings that `host check` warns about, until the next boot
    #[command(after_help = "`systemctl enable --now thalweg-tune` runs this at every boot.")]
    Tune {
        #[command(flatten)]
        broker: Broker,
        /// Only these checks, separated by commas
        #[arg(long, value_name = "CHECK", value_delimiter = ',', value_parser = tunable())]
        only: Vec<String>,
        /// Show the changes without applying them
        #[arg(long)]
        dry_run: bool,
    },
}

fn tunable() -> PossibleValuesParser {
    PossibleValuesParser::new(CHECKS.iter().filter(|check| check.is_tunable).map(|check| check.name))
}

#[derive(Debug, Args)]
pub(crate) struct Broker {
    /// Data directories. Default: log.dirs of the broker's settings
    #[arg(value_name = "DIR")]
    dirs: Vec<PathBuf>,
    /// The broker's settings. Default: /etc/thalweg/server.properties, if it exists and no DIR is given
    #[arg(long, value_name = "FILE")]
    settings: Option<PathBuf>,
}

impl Broker {
    fn host(&self) -> Result<Host, Failure> {
        let default = Some(Path::new(SETTINGS)).filter(|file| self.dirs.is_empty() && file.exists());
        let settings = self.settings.as_deref().or(default).map(files::read_properties).transpose();
        let settings =
            settings.map_err(|failure| failure.and_hint("or name the data directories"))?.unwrap_or_default();
        let of_settings = value_of(&settings, "log.dirs").or(value_of(&settings, "log.dir")).unwrap_or(DATA_DIR);
        let of_settings: Vec<_> = of_settings.split(',').map(|dir| PathBuf::from(dir.trim())).collect();
        let cores = value_of(&settings, "thalweg.cores").and_then(|cores| cores.parse().ok());
        let cores = cores.unwrap_or_else(|| Resources::of_this_process().default_cores());
        let dirs = if self.dirs.is_empty() { &of_settings } else { &self.dirs };
        let is_required =
            value_of(&settings, "thalweg.encryption.required").is_some_and(|it| it.eq_ignore_ascii_case("true"));

        let number = |key| value_of(&settings, key).and_then(|number| number.trim().parse().ok());
        let wal_dir = value_of(&settings, "thalweg.wal.dir").map(str::trim).filter(|dir| !dir.is_empty());
        let wal_drive = wal_dir.map(|dir| WalDrive {
            dir: dir.into(),
            data_dirs: of_settings.clone(),
            cores: cores as u64,
            file_bytes: number("thalweg.wal.file.bytes").unwrap_or(WalDrive::FILE_BYTES),
            files_max: number("thalweg.wal.files.max").unwrap_or(WalDrive::FILES_MAX),
        });

        let backend = match value_of(&settings, "thalweg.io.backend").map(str::trim) {
            None | Some("auto") => None,
            Some(name) => {
                let unknown =
                    || Failure::new(format!("thalweg.io.backend is `{name}`")).hint("choose auto, io_uring or epoll");
                Some(Backend::named(name).ok_or_else(unknown)?)
            }
        };

        let host = Host::new(Limits::of_broker_or_own(), cores, dirs).seen_from_outside().demanding_backend(backend);
        Ok(host.requiring_encryption(is_required).with_wal_drive(wal_drive))
    }
}

#[derive(Serialize)]
struct Report {
    checks: Vec<Checked>,
}

#[derive(Serialize)]
struct Checked {
    check: &'static str,
    why: &'static str,
    #[serde(flatten)]
    finding: Finding,
}

#[derive(Serialize)]
struct Tuning {
    changes: Vec<Tuned>,
    dry_run: bool,
}

#[derive(Serialize)]
struct Tuned {
    check: &'static str,
    why: &'static str,
    found: String,
    #[serde(flatten)]
    change: Change,
    error: Option<String>,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<(), Failure> {
    match command {
        Command::Check { broker, strict } => check(global, &broker.host()?, *strict),
        Command::Tune { broker, only, dry_run } => tune(global, &broker.host()?, only, *dry_run),
    }
}

fn check(global: &Global, host: &Host, is_strict: bool) -> Result<(), Failure> {
    let checks = host.findings().map(|(check, finding)| Checked { check: check.name, why: check.why, finding });
    let report = Report { checks: checks.collect() };
    global.output().emit(&report, |report| report.checks.iter().map(paragraph).collect())?;
    let limit = if is_strict { Status::Warning } else { Status::Failed };
    match report.checks.iter().filter(|it| it.finding.status >= limit).count() as u64 {
        0 => Ok(()),
        failed => Err(Failure::new(format!("{} did not pass", count(failed, "check"))).hint("see each `how` above")),
    }
}

fn paragraph(Checked { check, why, finding }: &Checked) -> String {
    let status = format!("{:?}", finding.status).to_lowercase();
    let mut text = format!("{status:<8}{check:<15}{}\n", finding.found);
    if let Some(how) = &finding.how {
        let tune = if finding.changes.is_empty() { "" } else { "`thalweg host tune`, or " };
        text += &format!("{:23}why: {why}\n{0:23}how: {tune}{how}\n", "");
    }
    text
}

fn tune(global: &Global, host: &Host, only: &[String], dry_run: bool) -> Result<(), Failure> {
    let mut changes: Vec<Tuned> = Vec::new();
    for (check, finding) in host.findings().filter(|(it, _)| only.is_empty() || only.iter().any(|name| name == it.name))
    {
        for change in finding.changes {
            let error = if dry_run { None } else { change.apply().err().map(|error| io_reason(&error)) };
            changes.push(Tuned { check: check.name, why: check.why, found: finding.found.clone(), change, error });
        }
    }
    let failed = changes.iter().filter(|tuned| tuned.error.is_some()).count() as u64;
    global.output().emit(&Tuning { changes, dry_run }, text_of_tuning)?;
    if failed == 0 {
        return Ok(());
    }
    Err(Failure::new(format!("cannot change {}", count(failed, "setting"))).hint("run it as root, outside a container"))
}

fn text_of_tuning(tuning: &Tuning) -> String {
    if tuning.changes.is_empty() {
        return "nothing to tune".to_owned();
    }
    let mut table = Table::new(["check", "found", "file", "value", "result", "why"]);
    for Tuned { check, why, found, change, error } in &tuning.changes {
        let result = error.as_deref().unwrap_or(if tuning.dry_run { "planned" } else { "set" });
        table.row([*check, found, &change.path.to_string_lossy(), &change.value, result, why].map(str::to_owned));
    }
    table.render()
        + "These settings last until the next boot. `systemctl enable thalweg-tune` applies them at every boot."
}
