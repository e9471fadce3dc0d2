//! Reads the results of `thalweg-bench probe` for the data drives: the write depth and any warnings
//! (`docs/internals/formats/probe.md`).
//!
//! A file that is missing, invalid or from another drive never prevents startup. The broker logs at most one line for
//! it and uses the defaults.

use std::fs::{self, File};
use std::io::{ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use serde::Deserialize;
use thalweg_host::{Device, PROBE_FILE_NAME as FILE_NAME};
use thalweg_model::config::Config;

const FORMAT: &str = "thalweg-bench probe 1";
const FILE_SIZE_MAX_BYTES: u64 = 1 << 20;
/// The maximum of `thalweg.wal.writes.in.flight`.
const WRITES_IN_FLIGHT_MAX: usize = 64;
/// The length limit of a logged reason.
const REASON_CHARS_MAX: usize = 500;

/// The recommendations and log lines from the probe files.
#[derive(PartialEq, Eq, Debug, Default)]
pub struct Advice {
    /// The minimum over all files, because a core's log may be on any drive.
    pub writes_in_flight: Option<usize>,
    pub notes: Vec<String>,
    pub warnings: Vec<String>,
}

/// The part of a result that matters here.
#[derive(Deserialize, Debug)]
struct Probe {
    device: Device,
    conclusions: Conclusions,
}

#[derive(Deserialize, Debug)]
struct Conclusions {
    wal_writes_in_flight: Option<usize>,
    drive: Drive,
}

#[derive(Deserialize, Debug)]
struct Drive {
    suspected: bool,
    reason: String,
}

/// Reads the probe files. The data directories must exist.
pub fn consult(config: &Config) -> Advice {
    let mut advice = Advice::default();
    match &config.probe_file {
        Some(file) => advice.take(file, &config.log_dirs),
        None => {
            for dir in &config.log_dirs {
                let file = dir.join(FILE_NAME);
                if file.try_exists().unwrap_or(true) {
                    advice.take(&file, std::slice::from_ref(dir));
                }
            }
        }
    }
    advice
}

/// Applies the probed write depth unless it is set explicitly. Returns a log line that states the choice.
pub fn follow(config: &mut Config, advice: &Advice) -> Option<String> {
    let probed = advice.writes_in_flight?;
    if config.layers.is_set("thalweg.wal.writes.in.flight") {
        return Some(format!(
            "thalweg.wal.writes.in.flight={} is set; the probe recommends {probed}",
            config.wal_writes_in_flight
        ));
    }
    config.machine.wal_writes_in_flight = Some(probed);
    config.wal_writes_in_flight = probed;
    Some(format!("each write-ahead log has up to {probed} writes in flight, as the probe recommends"))
}

impl Advice {
    /// Reads one file, and adds a warning for each reason that it cannot be used.
    fn take(&mut self, file: &Path, dirs: &[PathBuf]) {
        let shown = file.display();
        let probe = match read(file).and_then(|text| parse(&text)) {
            Ok(probe) => probe,
            Err(reason) => {
                self.warnings.push(format!(
                    "{shown} is not used: {reason}; recreate it with `thalweg-bench probe`, or remove it"
                ));
                return;
            }
        };
        let (fitting, others): (Vec<&PathBuf>, Vec<&PathBuf>) =
            dirs.iter().partition(|dir| Device::of(dir).is_ok_and(|here| probe.device.is_same(&here)));
        if !others.is_empty() {
            self.warnings.push(format!(
                "{shown} was measured on another device ({}) and is not used for {}; probe that directory",
                probe.device,
                listed(&others)
            ));
        }
        if !fitting.is_empty() {
            self.obey(&probe, &format!("{shown} (device {})", probe.device), &listed(&fitting));
        }
    }

    fn obey(&mut self, probe: &Probe, source: &str, dirs: &str) {
        match probe.conclusions.wal_writes_in_flight {
            Some(depth) => {
                self.writes_in_flight = Some(self.writes_in_flight.map_or(depth, |least| least.min(depth)));
                self.notes.push(format!("{source}: {depth} writes in flight are best"));
            }
            None => self.notes.push(format!("{source} has no recommendation for writes in flight")),
        }
        let drive = &probe.conclusions.drive;
        if drive.suspected {
            let reason: String = drive.reason.chars().filter(|c| !c.is_control()).take(REASON_CHARS_MAX).collect();
            self.warnings.push(format!("the drive of {dirs} is suspect: {reason}"));
        }
    }
}

fn listed(dirs: &[&PathBuf]) -> String {
    dirs.iter().map(|dir| dir.display().to_string()).collect::<Vec<_>>().join(", ")
}

fn read(file: &Path) -> Result<String, String> {
    let mut text = String::new();
    let opened = match fs::metadata(file) {
        // Opening a pipe would block.
        Ok(found) if !found.is_file() => return Err("it is not a file".to_owned()),
        Ok(_) => File::open(file),
        Err(error) => Err(error),
    };
    match opened.and_then(|file| file.take(FILE_SIZE_MAX_BYTES + 1).read_to_string(&mut text)) {
        Ok(len) if len as u64 > FILE_SIZE_MAX_BYTES => Err(format!("it is larger than {FILE_SIZE_MAX_BYTES} bytes")),
        Ok(_) => Ok(text),
        Err(error) if error.kind() == ErrorKind::InvalidData => Err("it is not text".to_owned()),
        Err(error) => Err(format!("it cannot be read ({error})")),
    }
}

fn parse(text: &str) -> Result<Probe, String> {
    #[derive(Deserialize)]
    struct Head {
        format: String,
    }
    let not_a_result = |error: serde_json::Error| format!("it is not a result of `thalweg-bench probe` ({error})");
    let head: Head = serde_json::from_slice(text.as_bytes()).map_err(not_a_result)?;
    if head.format != FORMAT {
        let found: String = head.format.chars().filter(|c| !c.is_control()).take(60).collect();
        return Err(format!("its format is \"{found}\", and this broker reads \"{FORMAT}\""));
    }
    let probe: Probe = serde_json::from_slice(text.as_bytes()).map_err(not_a_result)?;
    match probe.conclusions.wal_writes_in_flight {
        Some(depth) if !(1..=WRITES_IN_FLIGHT_MAX).contains(&depth) => {
            Err(format!("its wal_writes_in_flight is {depth}, and must be 1 to {WRITES_IN_FLIGHT_MAX}"))
        }
        _ => Ok(probe),
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    /// What `thalweg-bench probe` writes; its tests read the same file.
    const EXAMPLE: &str = include_str!("../../../docs/internals/formats/probe-example.json");

    /// The example as if it had been measured on the device that `dir` lies on.
    fn measured_below(dir: &Path) -> String {
        let mut value: serde_json::Value = serde_json::from_str(EXAMPLE).unwrap();
        let here = Device::of(dir).unwrap();
        let device = value.get_mut("device").unwrap();
        *device.get_mut("number").unwrap() = here.number.into();
        *device.get_mut("model").unwrap() = here.model.into();
        *device.get_mut("size_bytes").unwrap() = here.size_bytes.into();
        value.to_string()
    }

    fn config(dirs: &[&Path], more: &[&str]) -> Config {
        let dirs: Vec<String> = dirs.iter().map(|dir| dir.display().to_string()).collect();
        let mut overrides = vec![format!("log.dirs={}", dirs.join(","))];
        overrides.extend(more.iter().map(|text| (*text).to_owned()));
        Config::load(None, &overrides).unwrap().config
    }

    #[test]
    fn the_documented_example_is_read() {
        let probe = parse(EXAMPLE).unwrap();
        assert_eq!(probe.conclusions.wal_writes_in_flight, Some(4));
        assert_eq!(probe.device.to_string(), "259:1 EXAMPLE SSD 960");
        assert!(
            !probe.conclusions.drive.suspected && probe.conclusions.drive.reason.contains("no volatile write cache")
        );
    }

    #[test]
    fn a_file_beside_the_data_decides_the_depth_and_a_setting_overrules_it() {
        let dir = tempfile::tempdir().unwrap();
        let eight = measured_below(dir.path()).replace("\"wal_writes_in_flight\":4", "\"wal_writes_in_flight\":8");
        fs::write(dir.path().join(FILE_NAME), eight).unwrap();
        let mut free = config(&[dir.path()], &[]);
        let advice = consult(&free);
        assert_eq!((advice.writes_in_flight, advice.notes.len(), advice.warnings.len()), (Some(8), 1, 0), "{advice:?}");
        assert!(follow(&mut free, &advice).unwrap().contains("up to 8 writes"));
        assert_eq!(free.wal_writes_in_flight, 8);
        assert_eq!(free.with_dynamic(Default::default(), Default::default()).unwrap().wal_writes_in_flight, 8);

        let mut set = config(&[dir.path()], &["thalweg.wal.writes.in.flight=2"]);
        let advice = consult(&set);
        assert!(follow(&mut set, &advice).unwrap().contains("is set"));
        assert_eq!(set.wal_writes_in_flight, 2);
    }

    #[test]
    fn without_a_file_nothing_is_said_unless_it_was_named() {
        let dir = tempfile::tempdir().unwrap();
        let mut config_ = config(&[dir.path()], &[]);
        let advice = consult(&config_);
        assert_eq!(advice, Advice::default());
        assert_eq!((follow(&mut config_, &advice), config_.wal_writes_in_flight), (None, 4));
        let named = consult(&config(&[dir.path()], &["thalweg.probe.file=/nonexistent/p.json"]));
        assert_eq!(named.warnings.len(), 1);
        assert!(named.warnings.concat().contains("/nonexistent/p.json"), "{named:?}");
    }

    #[test]
    fn of_several_drives_the_shallowest_counts_and_each_suspect_is_named() {
        let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let [one, two] = &dirs;
        fs::write(one.path().join(FILE_NAME), measured_below(one.path())).unwrap();
        let other = measured_below(two.path())
            .replace("\"wal_writes_in_flight\":4", "\"wal_writes_in_flight\":2")
            .replace("\"suspected\":false", "\"suspected\":true")
            .replace("the drive reports no", "line one\\nline two");
        fs::write(two.path().join(FILE_NAME), other).unwrap();
        let advice = consult(&config(&[one.path(), two.path()], &[]));
        assert_eq!(advice.writes_in_flight, Some(2));
        let warnings = advice.warnings.join("\n");
        assert_eq!(warnings.lines().count(), 1, "{warnings}");
        assert!(warnings.contains("suspect: line oneline two") && warnings.contains(&two.path().display().to_string()));
    }

    #[test]
    fn a_result_of_another_drive_is_not_used() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("named.json");
        fs::write(&file, EXAMPLE.replace("259:1", "1:99")).unwrap();
        let advice = consult(&config(&[dir.path()], &[&format!("thalweg.probe.file={}", file.display())]));
        assert_eq!((advice.writes_in_flight, advice.notes.len(), advice.warnings.len()), (None, 0, 1));
        assert!(advice.warnings.concat().contains("another device (1:99 EXAMPLE SSD 960)"), "{advice:?}");
    }

    #[test]
    fn model_and_size_say_more_than_the_number() {
        let device = |number: &str, model: Option<&str>, size_bytes| Device {
            number: number.to_owned(),
            model: model.map(str::to_owned),
            size_bytes,
            ..Device::default()
        };
        let then = device("8:1", Some("A"), Some(5));
        assert!(then.is_same(&device("8:17", Some("A"), Some(5))));
        assert!(!then.is_same(&device("8:1", Some("A"), Some(6))));
        assert!(!then.is_same(&device("8:1", Some("B"), Some(5))));
        assert!(then.is_same(&device("8:1", None, Some(5))));
        assert!(!device("8:1", None, None).is_same(&device("8:2", None, None)));
    }

    #[test]
    fn a_bad_file_is_one_warning_that_names_it() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join(FILE_NAME);
        let long = " ".repeat(FILE_SIZE_MAX_BYTES as usize + 1);
        let good = measured_below(dir.path());
        let cases: [(&[u8], &str); 7] = [
            (b"", "not a result"),
            (b"\xff\xfe", "not text"),
            (b"{\"format\":\"thalweg-bench probe 2\"}", "probe 2"),
            (b"{\"format\":\"thalweg-bench probe 1\"}", "not a result"),
            (long.as_bytes(), "larger"),
            (&good.replace("\"wal_writes_in_flight\":4", "\"wal_writes_in_flight\":65").into_bytes(), "is 65"),
            (&good.replace("\"wal_writes_in_flight\":4", "\"wal_writes_in_flight\":0").into_bytes(), "is 0"),
        ];
        for (bytes, reason) in cases {
            fs::write(&file, bytes).unwrap();
            let advice = consult(&config(&[dir.path()], &[]));
            let warnings = advice.warnings.join("\n");
            assert!(warnings.contains(reason) && warnings.contains(FILE_NAME), "{reason}: {warnings}");
            assert_eq!((advice.writes_in_flight, warnings.lines().count()), (None, 1));
        }
        fs::remove_file(&file).unwrap();
        fs::create_dir(&file).unwrap();
        let warnings = consult(&config(&[dir.path()], &[])).warnings.concat();
        assert!(warnings.contains("not a file"), "{warnings}");
    }
}
