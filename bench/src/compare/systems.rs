//! The systems to compare.

use std::path::PathBuf;

use anyhow::{Context, Result, bail};

use super::results::Side;

/// The systems that a comparison can start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub enum Kind {
    /// Thalweg with its defaults: acknowledged records are durable
    Thalweg,
    /// Thalweg with thalweg.write.caching=true: responses do not wait for the drive
    ThalwegCached,
    /// Kafka with its defaults: responses do not wait for the drive
    Kafka,
    /// Kafka with flush.messages=1: acknowledged records are durable, as in Thalweg
    KafkaDurable,
}

impl Kind {
    /// The name in flags and tables.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Thalweg => "thalweg",
            Self::ThalwegCached => "thalweg-cached",
            Self::Kafka => "kafka",
            Self::KafkaDurable => "kafka-durable",
        }
    }

    fn named(name: &str) -> Option<Self> {
        <Self as clap::ValueEnum>::value_variants().iter().copied().find(|kind| kind.name() == name)
    }

    pub(super) const fn is_thalweg(self) -> bool {
        matches!(self, Self::Thalweg | Self::ThalwegCached)
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum SystemOrigin {
    Start(Kind),
    /// A running broker. Its CPU time and memory are measured only if its process id is known.
    Address {
        bootstrap: String,
        pid: Option<u32>,
    },
}

/// A broker with its settings: one line of each table.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct System {
    /// The name in flags and tables.
    pub name: String,
    pub(super) source: SystemOrigin,
    /// The broker settings of a `--variant`.
    pub settings: Vec<(String, String)>,
    /// The `thalwegd` of a `--baseline`.
    pub(super) program: Option<PathBuf>,
}

impl System {
    /// A system that is started with its defaults.
    pub fn of(kind: Kind) -> Self {
        Self { name: kind.name().to_owned(), source: SystemOrigin::Start(kind), settings: Vec::new(), program: None }
    }

    /// The kind of a started system; `None` for an `--address` broker.
    pub fn kind(&self) -> Option<Kind> {
        match self.source {
            SystemOrigin::Start(kind) => Some(kind),
            SystemOrigin::Address { .. } => None,
        }
    }

    /// Whether the comparison starts it as a Thalweg.
    pub fn is_thalweg(&self) -> bool {
        self.kind().is_some_and(Kind::is_thalweg)
    }

    /// An `--address` broker plays the part of the system whose name it has.
    fn part(&self) -> Option<Kind> {
        self.kind().or_else(|| Kind::named(&self.name))
    }

    pub(super) fn side(&self) -> Side {
        if self.part().is_some_and(Kind::is_thalweg) && self.program.is_none() { Side::Ours } else { Side::Theirs }
    }

    /// The `key=value` setting of every measured topic.
    pub(super) fn topic_config(&self) -> Option<&'static str> {
        match self.part()? {
            Kind::ThalwegCached => Some("thalweg.write.caching=true"),
            Kind::KafkaDurable => Some("flush.messages=1"),
            Kind::Thalweg | Kind::Kafka => None,
        }
    }
}

/// The systems in running order. Thalweg is last, because its rates derive from the others' throughput.
pub(super) fn systems(
    kinds: &[Kind],
    addresses: &[String],
    pids: &[String],
    variants: &[String],
) -> Result<Vec<System>> {
    let mut systems = Vec::new();
    for kind in [Kind::Kafka, Kind::KafkaDurable].into_iter().filter(|kind| kinds.contains(kind)) {
        systems.push(System::of(kind));
    }
    for address in addresses {
        let (name, bootstrap) = pair(address, "--address", "NAME=HOST:PORT")?;
        let well_formed =
            bootstrap.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok());
        if !well_formed {
            bail!("--address {address}: `{bootstrap}` is not HOST:PORT");
        }
        let is_unused = systems.iter().all(|system| system.name != name);
        let stands_in = is_unused && Kind::named(name).is_some_and(|kind| !kinds.contains(&kind));
        if !stands_in {
            check_name(name, &systems).with_context(|| format!("--address {address}"))?;
        }
        let source = SystemOrigin::Address { bootstrap: bootstrap.to_owned(), pid: None };
        systems.push(System { name: name.to_owned(), source, settings: Vec::new(), program: None });
    }
    for given in pids {
        let (name, number) = pair(given, "--pid", "NAME=PID")?;
        let number: u32 = number.parse().with_context(|| format!("--pid {given}: `{number}` is not a process id"))?;
        let system = systems.iter_mut().find(|system| system.name == name);
        match system.map(|system| &mut system.source) {
            Some(SystemOrigin::Address { pid, .. }) => *pid = Some(number),
            _ => bail!("--pid {given}: no --address gives a system of that name"),
        }
        if super::meter::cpu_s(number).is_none() {
            bail!("--pid {given}: there is no such process on this machine");
        }
    }
    for kind in [Kind::Thalweg, Kind::ThalwegCached].into_iter().filter(|kind| kinds.contains(kind)) {
        systems.push(System::of(kind));
    }
    add_variants(variants, &mut systems)?;
    if systems.is_empty() {
        bail!("there is nothing to compare: give --systems or --address");
    }
    Ok(systems)
}

/// Adds Thalweg with other settings. Arguments with the same name form one variant.
fn add_variants(variants: &[String], systems: &mut Vec<System>) -> Result<()> {
    let others = systems.len();
    for variant in variants {
        let form = "NAME:KEY=VALUE";
        let (name, setting) =
            variant.split_once(':').with_context(|| format!("--variant {variant}: expected {form}"))?;
        let (key, value) = pair(setting, "--variant", form)?;
        let setting = (key.to_owned(), value.to_owned());
        if let Some(system) = systems.iter_mut().skip(others).find(|system| system.name == name) {
            system.settings.push(setting);
            continue;
        }
        check_name(name, systems).with_context(|| format!("--variant {variant}"))?;
        systems.push(System { name: name.to_owned(), settings: vec![setting], ..System::of(Kind::Thalweg) });
    }
    Ok(())
}

/// Adds other builds of Thalweg. They run first, like every system that Thalweg is divided by.
pub(super) fn add_baselines(baselines: &[String], systems: &mut Vec<System>) -> Result<()> {
    for (at, baseline) in baselines.iter().enumerate() {
        let (name, path) = pair(baseline, "--baseline", "NAME=PATH")?;
        check_name(name, systems).with_context(|| format!("--baseline {baseline}"))?;
        let program = std::fs::canonicalize(path).ok().filter(|path| path.is_file());
        let program = program.with_context(|| format!("--baseline {baseline}: there is no such file"))?;
        systems.insert(at, System { name: name.to_owned(), program: Some(program), ..System::of(Kind::Thalweg) });
    }
    Ok(())
}

/// Checks that a name is unused, and safe in file names.
fn check_name(name: &str, systems: &[System]) -> Result<()> {
    if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c)) {
        bail!("a name may contain only letters, digits, `-`, `_` and `.`");
    }
    if Kind::named(name).is_some() || systems.iter().any(|system| system.name == name) {
        bail!("there is a system of that name already");
    }
    Ok(())
}

fn pair<'a>(text: &'a str, flag: &str, form: &str) -> Result<(&'a str, &'a str)> {
    let pair = text.split_once('=').filter(|(name, value)| !name.is_empty() && !value.is_empty());
    pair.with_context(|| format!("{flag} {text}: expected {form}"))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn thalweg_runs_last_after_address_brokers() {
        let own = std::process::id();
        let systems = systems(
            &[Kind::Thalweg, Kind::Kafka],
            &["other=127.0.0.1:9092".to_owned()],
            &[format!("other={own}")],
            &[],
        );
        let systems = systems.unwrap();
        let names: Vec<&str> = systems.iter().map(|system| system.name.as_str()).collect();
        assert_eq!(names, ["kafka", "other", "thalweg"]);
        let other = SystemOrigin::Address { bootstrap: "127.0.0.1:9092".to_owned(), pid: Some(own) };
        assert!(systems.iter().any(|system| system.source == other));
    }

    #[test]
    fn both_modes_of_thalweg_are_numerators_and_only_one_caches() {
        let systems = systems(&[Kind::ThalwegCached, Kind::Thalweg, Kind::Kafka], &[], &[], &[]).unwrap();
        let seen: Vec<_> =
            systems.iter().map(|system| (system.name.as_str(), system.side(), system.topic_config())).collect();
        let cached = ("thalweg-cached", Side::Ours, Some("thalweg.write.caching=true"));
        assert_eq!(seen, [("kafka", Side::Theirs, None), ("thalweg", Side::Ours, None), cached]);
    }

    #[test]
    fn an_address_stands_in_for_a_system_that_is_not_started() {
        let address = ["thalweg-cached=127.0.0.1:9092".to_owned()];
        let system = systems(&[], &address, &[], &[]).unwrap().remove(0);
        assert_eq!((system.side(), system.topic_config()), (Side::Ours, Some("thalweg.write.caching=true")));
        assert!(systems(&[Kind::ThalwegCached], &address, &[], &[]).is_err());
    }

    #[test]
    fn invalid_addresses_and_pids_are_refused() {
        let refused = |addresses: &[&str], pids: &[&str], message: &str| {
            let owned = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
            let error = format!("{:#}", systems(&[Kind::Kafka], &owned(addresses), &owned(pids), &[]).unwrap_err());
            assert!(error.contains(message), "{error}");
        };
        refused(&["x"], &[], "NAME=HOST:PORT");
        refused(&["x=host"], &[], "not HOST:PORT");
        refused(&["kafka=h:1"], &[], "already");
        refused(&["x=h:1"], &["y=1"], "no --address");
        refused(&["x=h:1"], &["x=z"], "not a process id");
        refused(&["x=h:1"], &["x=4294967295"], "no such process");
        assert!(systems(&[], &[], &[], &[]).is_err());
    }

    #[test]
    fn a_variant_is_thalweg_with_all_the_settings_of_its_name() {
        let variants = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
        let given = variants(&["one:thalweg.cores=1", "polls:thalweg.cpu.poll.us=200", "one:log.dirs=/a,/b"]);
        let systems_of = |variants: &[String]| systems(&[Kind::Thalweg], &[], &[], variants);
        let systems = systems_of(&given).unwrap();
        let values =
            |system: &System| system.settings.iter().map(|(_, value)| value.clone()).collect::<Vec<_>>().concat();
        let seen: Vec<_> = systems.iter().map(|system| (system.name.as_str(), values(system))).collect();
        let expected = [("thalweg", ""), ("one", "1/a,/b"), ("polls", "200")];
        assert_eq!(seen, expected.map(|(name, values)| (name, values.to_owned())));
        assert!(systems.iter().all(|system| system.side() == Side::Ours));
        for bad in ["x", "x:key", ":key=1", "thalweg:key=1", "a b:key=1"] {
            assert!(systems_of(&variants(&[bad])).is_err(), "{bad}");
        }
    }
}
