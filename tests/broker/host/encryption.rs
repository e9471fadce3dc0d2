//! Data directories under fscrypt.

use std::path::Path;

use thalweg_testkit::{Broker, EncryptedDrive, Options, have, operate, try_operate};

use crate::links::site::Site;
use crate::links::{becomes, one_with};

const RECORD: &str = "a-record-that-nobody-may-read";
const PASSWORD: &str = "a-password-that-nobody-may-read";

fn on(dirs: &[&Path]) -> Options {
    let dirs: Vec<_> = dirs.iter().map(|dir| dir.display().to_string()).collect();
    Options::default().cores(2).property("log.dirs", dirs.join(","))
}

fn fill(site: &Site) -> Vec<String> {
    let records: Vec<_> = (0..200).map(|number| format!("{RECORD}{number:.>900}")).collect();
    site.run("topic create orders -p 1 -c internal.segment.bytes=50000");
    site.write("orders", &records);
    let said = site.run(&format!("config set broker 1 listener.name.plaintext.ssl.key.password={PASSWORD}"));
    assert!(said.contains("ssl.key.password=(hidden)"), "{said}");
    records
}

fn refusal(node: &mut Broker) -> String {
    format!("{:?}", node.try_restart().unwrap_err())
}

#[test]
fn the_raw_device_shows_no_record_and_no_password() {
    if !have("encryption", EncryptedDrive::NEEDS) {
        return;
    }
    // The plain directory proves that the search finds them.
    for how in ["fscrypt", "none"] {
        let drive = EncryptedDrive::mount();
        let dir = if how == "none" { drive.plain() } else { drive.encrypted().join("data") };
        let (mut node, site) = one_with(on(&[&dir]));
        let records = fill(&site);
        let health: serde_json::Value = serde_json::from_str(&site.run("cluster health --json")).unwrap();
        assert_eq!(health["encryption"]["1"][dir.to_str().unwrap()], how);
        assert_eq!(node.metric("thalweg_drive_encrypted"), u64::from(how != "none"));
        let found = if how == "none" { "not encrypted" } else { "encrypted by fscrypt" };
        assert!(operate(node.bootstrap(), &format!("host check {}", dir.display())).contains(found));
        node.kill9();
        node.restart();
        becomes(records, || site.read("orders", 0));
        node.stop();
        assert_eq!([RECORD, PASSWORD].map(|text| drive.shows(text)), [how == "none"; 2]);
    }
}

#[test]
fn a_locked_directory_stops_the_start_and_loses_nothing() {
    if !have("encryption", EncryptedDrive::NEEDS) {
        return;
    }
    let drive = EncryptedDrive::mount();
    // Beside a working directory, a dead one would be given up. A locked parent hides its child altogether.
    let hidden = drive.encrypted().join("data");
    let (mut node, site) = one_with(on(&[&drive.plain(), &hidden]));
    site.run("topic create wide -p 4");
    let records = fill(&site);
    assert!(site.run("cluster health").contains(&format!("not encrypted     {} on 1", drive.plain().display())));
    assert!(!drive.try_lock());
    node.kill9();
    drive.lock();
    assert!(refusal(&mut node).contains("data is encrypted and locked; unlock it"));
    assert!(try_operate("localhost:1", &format!("host check {}", hidden.display())).is_err());

    drive.unlock();
    node.restart();
    becomes(records, || site.read("orders", 0));
    assert_eq!(node.metric("thalweg_dead_drives"), 0);
    site.says("cluster health", "all up");
    node.stop();
}

#[test]
fn a_setting_refuses_each_directory_that_is_not_encrypted() {
    if !have("encryption", EncryptedDrive::NEEDS) {
        return;
    }
    let drive = EncryptedDrive::mount();
    let (data, plain) = (drive.encrypted().join("data"), drive.plain().join("absent"));
    for options in [on(&[&data, &plain]), on(&[&data]).property("thalweg.wal.dir", plain.display())] {
        let said = refusal(&mut Broker::prepare(options.property("thalweg.encryption.required", true)));
        assert!(said.contains("absent is not encrypted, and thalweg.encryption.required is set"), "{said}");
        assert!(!data.exists() && !plain.exists());
    }
    let (mut node, site) = one_with(on(&[&data]).property("thalweg.encryption.required", true));
    site.says("cluster health", "encrypted         all directories");
    node.stop();
}
