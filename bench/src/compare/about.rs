//! The report's header: the measured systems and the host.

use std::process::Command;

use super::session::Bench;
use crate::compare::systems::SystemOrigin;
use crate::host::host;

pub(super) fn lines(bench: &Bench) -> Vec<String> {
    let host = host();
    let cpu = if host.cpu.is_empty() { "an unknown processor" } else { &host.cpu };
    let cores: Vec<String> = bench.cores.0.iter().map(ToString::to_string).collect();
    let mut lines = vec![
        format!("- {}, {}", output_of("date", &["-u", "+%FT%TZ"]), output_of("uname", &["-srm"])),
        format!("- {cpu}, {} MiB; cores {}", host.memory_mib, cores.join(",")),
        format!("- repetitions: {}; each load measured for {} s", bench.sizes.reps, bench.sizes.measure_s),
    ];
    lines.extend(bench.starts_brokers().then(|| format!("- data on {}", file_system(bench))));
    let programs = &bench.programs;
    for system in &bench.systems {
        let version = match &system.source {
            SystemOrigin::Start(_) if system.program.is_some() => "another build of thalwegd".to_owned(),
            SystemOrigin::Start(kind) if kind.is_thalweg() => format!(
                "{}, commit {}",
                programs.thalweg_version().unwrap_or_else(|| "version unknown".to_owned()),
                output_of("git", &["describe", "--always", "--dirty"])
            ),
            SystemOrigin::Start(_) => format!(
                "{} on {}",
                programs.kafka_version().unwrap_or_default(),
                programs.java_version().unwrap_or_default(),
            ),
            SystemOrigin::Address { bootstrap, .. } => {
                format!("at {bootstrap}, replication factor {}", bench.replication)
            }
        };
        let settings = system.settings.iter().map(|(key, value)| format!(", {key}={value}"));
        let topics = system.topic_config().map_or_else(String::new, |config| format!(", topics with {config}"));
        lines.push(format!("- {}: {version}{topics}{}", system.name, settings.collect::<String>()));
    }
    lines
}

fn output_of(program: &str, args: &[&str]) -> String {
    let output_of = Command::new(program).args(args).output().ok().filter(|done| done.status.success());
    output_of.map_or_else(|| "unknown".to_owned(), |done| String::from_utf8_lossy(&done.stdout).trim().to_owned())
}

fn file_system(bench: &Bench) -> String {
    let work = bench.work.display().to_string();
    output_of("findmnt", &["-rno", "FSTYPE,OPTIONS", "--target", &work])
}
