//! The passwords and SCRAM keys in a node's files and in backups, with and without `thalweg.secrets.key.file`.

use std::path::Path;
use std::process::Command;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::Value;
use thalweg_protocol::scram::Credential;
use thalweg_testkit::{Broker, Cluster, Options, eventually, free_ports, scratch_dir};

use super::SHA256;
use crate::links::becomes;
use crate::links::site::Site;
use crate::speaker::{Speaker, alter, set_password};

const KEY_FILE: &str = "thalweg.secrets.key.file";
const JAAS: &str = "listener.name.sasl_plaintext.plain.sasl.jaas.config";
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

/// Writes a file of keys that each repeat one digit.
fn key_file(dir: &Path, digits: &str) -> String {
    let path = dir.join(digits);
    std::fs::write(&path, digits.chars().map(|digit| digit.to_string().repeat(64) + "\n").collect::<String>()).unwrap();
    path.display().to_string()
}

/// Adds a listener with SASL, and returns its address.
fn add_listener(node: &mut Broker) -> String {
    let [port] = free_ports();
    let listeners = format!("PLAINTEXT://{},SASL_PLAINTEXT://127.0.0.1:{port}", node.bootstrap());
    let options = node.options_mut().clone().property("listeners", listeners).property(JAAS, format!("{PLAIN};"));
    *node.options_mut() = options.property("sasl.enabled.mechanisms", "SCRAM-SHA-256,PLAIN");
    format!("127.0.0.1:{port}")
}

/// Sets the user's SCRAM password, and as a setting the PLAIN one. Returns the texts that give them away.
fn set_passwords(nodes: &[Broker], user: &str) -> [String; 2] {
    let (password, node) = (format!("password-of-{user}"), nodes.last().unwrap());
    assert_eq!(alter(&mut Speaker::connect(node.bootstrap()), set_password(SHA256, user, &password)), 0);
    // Each through itself: for a moment after its restart, the others do not list it.
    for (id, node) in (1..).zip(nodes) {
        let mut set = Command::new(thalweg_testkit::Program::CommandLine.path());
        set.args(["config", "set", "broker", &id.to_string(), "-b", node.bootstrap()]);
        let output = set.arg(format!("{JAAS}={PLAIN} user_{user}=\"{password}\";")).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    let credential = Credential::of_password(SHA256, password.as_bytes(), b"salt".to_vec(), 4096);
    [BASE64_STANDARD.encode(credential.server_key), password]
}

fn logs_in(address: &str, user: &str) -> [bool; 2] {
    let password = format!("password-of-{user}");
    let plain = Speaker::connect(address).plain(format!("\0{user}\0{password}").as_bytes());
    [Speaker::connect(address).scram(SHA256, user, &password).is_ok(), plain.is_ok()]
}

fn holds(dir: &Path, texts: &[String; 2]) -> [bool; 2] {
    texts.each_ref().map(|text| Command::new("grep").args(["-rqaF", "-e", text]).arg(dir).status().unwrap().success())
}

/// The files below `dir` that hold the text, and that every user may read.
fn open_files_with(dir: &Path, text: &str) -> String {
    let mut find = Command::new("find");
    find.arg(dir).args(["-type", "f", "-perm", "-o=r", "-exec", "grep", "-laF", "-e", text, "{}", "+"]);
    String::from_utf8(find.output().unwrap().stdout).unwrap()
}

fn health(node: &Broker) -> Value {
    let mut command = Command::new(thalweg_testkit::Program::CommandLine.path());
    let output = command.args(["cluster", "health", "--json", "-b", node.bootstrap()]).output().unwrap();
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

fn await_health(node: &Broker) -> Value {
    eventually(|| match health(node) {
        health if health["healthy"] == true => Ok(health),
        health => Err(health.to_string()),
    })
}

fn restart_with(node: &mut Broker, file: &str) {
    node.stop();
    *node.options_mut() = node.options_mut().clone().property(KEY_FILE, file);
    node.restart();
}

#[test]
fn a_key_is_added_and_replaced_node_by_node() {
    let (dir, mut cluster) = (scratch_dir(), Cluster::prepare::<3>(Options::default().cores(1)));
    let addresses: Vec<_> = cluster.nodes.iter_mut().map(add_listener).collect();
    cluster.nodes.iter_mut().for_each(Broker::spawn);
    cluster.await_ready();
    let all_log_in = |user| addresses.iter().for_each(|address| becomes([true; 2], || logs_in(address, user)));
    let early = set_passwords(&cluster.nodes, "early");
    becomes([true; 2], || holds(&cluster.get(1).data_dir(), &early));

    let mut key = Value::Null;
    for digits in ["a", "ba"] {
        for id in 1..=3 {
            assert_eq!(await_health(cluster.get(id))["secrets_key"], key, "a node lacks the next key");
            restart_with(cluster.node(id), &key_file(dir.path(), digits));
            all_log_in("early");
        }
        key = eventually(|| {
            Some(health(cluster.get(1))["secrets_key"].clone())
                .filter(|it| it.is_string() && *it != key)
                .ok_or(String::new())
        });
        let done = format!("encrypted stored secrets secrets=4 key={key}");
        becomes(true, || cluster.nodes.iter().any(|node| node.log().contains(&done)));
    }
    restart_with(cluster.node(1), &key_file(dir.path(), "b"));
    all_log_in("early");
    await_health(cluster.get(3));
    let late = set_passwords(&cluster.nodes, "late");
    all_log_in("late");
    cluster.nodes.iter().for_each(|node| assert_eq!(holds(node.dir(), &late), [false; 2]));

    restart_with(cluster.node(3), &key_file(dir.path(), "c"));
    becomes(serde_json::json!([3]), || health(cluster.get(1))["nodes_lacking_keys"].clone());
    assert_eq!((logs_in(&addresses[2], "late"), &health(cluster.get(1))["healthy"]), ([false; 2], &Value::Bool(false)));
}

#[test]
fn a_backup_gives_its_users_only_to_a_cluster_with_the_key() {
    let (dir, store) = (scratch_dir(), scratch_dir());
    let start = |digits| {
        let options = Options::default()
            .property("remote.log.storage.system.enable", true)
            .property("thalweg.remote.url", format!("file://{}", store.path().display()))
            .property(KEY_FILE, key_file(dir.path(), digits));
        let mut node = Broker::prepare(options);
        let address = add_listener(&mut node);
        node.restart();
        (Site::at(node.bootstrap()), node, address)
    };
    let (site, mut lost, _) = start("a");
    let secrets = set_passwords(std::slice::from_ref(&lost), "alice");
    let said = site.says("backup create last", "last");
    let cluster = said.split(' ').skip_while(|word| *word != "cluster").nth(1).unwrap();
    lost.kill9();
    assert_eq!([store.path(), lost.dir()].map(|dir| holds(dir, &secrets)), [[false; 2]; 2]);
    assert_eq!(holds(store.path(), &["alice".to_owned(), "thalweg-encrypted:".to_owned()]), [true; 2]);

    for (digits, has_key) in [("c", false), ("ca", true)] {
        let (site, _node, address) = start(digits);
        let said = site.says(&format!("cluster restore --backup last --cluster={cluster}"), "");
        assert_eq!(said.contains("passwords are left out: `alice`"), !has_key, "{said}");
        // A node's own settings are not restored.
        becomes([has_key, false], || logs_in(&address, "alice"));
    }

    let mut node = Broker::prepare(Options::default().property(KEY_FILE, key_file(dir.path(), "ax")));
    assert!(format!("{:?}", node.try_restart().unwrap_err()).contains("openssl rand -hex 32"));
}

#[test]
fn without_a_key_a_backup_keeps_scrams_keys_and_names_the_plain_passwords() {
    let store = scratch_dir();
    let start = || {
        let options = Options::default()
            .cores(1)
            .property("remote.log.storage.system.enable", true)
            .property("thalweg.remote.url", format!("file://{}", store.path().display()));
        let mut node = Broker::prepare(options);
        let address = add_listener(&mut node);
        node.restart();
        (Site::at(node.bootstrap()), node, address)
    };
    let (site, mut lost, _) = start();
    let secrets = set_passwords(std::slice::from_ref(&lost), "alice");
    site.refuses(&format!("config set broker default {JAAS}=secret"), "broker id must be specified");
    let said = site.says("backup create last", "last");
    let cluster = said.split(' ').skip_while(|word| *word != "cluster").nth(1).unwrap();
    lost.kill9();
    assert_eq!(holds(store.path(), &secrets), [true, false]);

    let (site, _node, address) = start();
    let said = site.says(&format!("cluster restore --backup last --cluster={cluster}"), "");
    assert!(said.contains(&format!("a password that must be set again: `{JAAS}`")), "{said}");
    becomes([true, false], || logs_in(&address, "alice"));
}

#[test]
fn other_users_can_read_no_file_with_a_password() {
    let wal = scratch_dir();
    let options =
        Options::default().cores(1).after_shell("umask 022").property("thalweg.wal.dir", wal.path().display());
    let mut node = Broker::prepare(options);
    add_listener(&mut node);
    node.restart();
    let [_, password] = set_passwords(std::slice::from_ref(&node), "alice");
    node.stop();

    let dirs = [node.data_dir(), wal.path().to_owned()];
    let open_files = || dirs.each_ref().map(|dir| open_files_with(dir, &password));
    assert_eq!(open_files(), [""; 2]);

    // Releases before 0.5.0 leave their files like this.
    assert!(Command::new("chmod").args(["-R", "o+rX"]).args(&dirs).status().unwrap().success());
    assert!(open_files().iter().all(|files| !files.is_empty()));
    node.restart();
    node.stop();
    assert_eq!(open_files(), [""; 2]);
}
