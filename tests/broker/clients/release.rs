//! What the release of Kafka that is spoken here says of its APIs, errors, features and settings. Unit tests hold ours against these tables.
//!
//! `THALWEG_KAFKA=4.x.y` asks another release, and lists what it changed; with `THALWEG_WRITE_ANSWERS=1` besides, its tables are written. `protocol/kafka/README.md`
//! has all steps to a newer Kafka.

use std::collections::BTreeSet;
use std::fs;

use crate::jvm::Jars;
use crate::toolchain::kafka_version;

pub fn run(jars: &Jars) {
    let output = jars.java("thalweg.clients.Release").output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).unwrap();
    let folder = thalweg_testkit::repository().join("protocol/kafka");
    let mut changes = Vec::new();
    for table in text.split("== ").skip(1) {
        let (name, rows) = table.split_once('\n').unwrap();
        let path = folder.join(format!("{name}.tsv"));
        if std::env::var_os("THALWEG_WRITE_ANSWERS").is_some() {
            fs::write(&path, rows).unwrap();
        }
        changes.extend(differences(name, &fs::read_to_string(&path).unwrap(), rows));
    }
    assert!(text.contains("== apis\n") && text.contains("== group\n"), "{text}");
    assert!(changes.is_empty(), "Kafka {} has other tables:\n{}", kafka_version(), changes.join("\n"));
}

fn differences(name: &str, known: &str, found: &str) -> Vec<String> {
    let (known, found): (BTreeSet<&str>, BTreeSet<&str>) = (known.lines().collect(), found.lines().collect());
    let gone = known.difference(&found).map(|row| format!("{name} - {row}"));
    gone.chain(found.difference(&known).map(|row| format!("{name} + {row}"))).collect()
}
