//! Runs the programs of docs/applications/writing.md, in plain text and with TLS and SCRAM.

#[path = "manual_snippet.rs"]
mod snippet;

use std::fs;
use std::path::Path;
use std::process::Command;

use thalweg_testkit::certificates::write;
use thalweg_testkit::{Broker, Options, Program};

use super::tls::{said, serve};
use crate::jvm::Jars;
use crate::toolchain::source_dir;

const PAGE: &str = include_str!("../../../docs/applications/writing.md");

/// The page's blocks in a language, joined.
fn code(language: &str) -> String {
    let blocks = PAGE.split("```").skip(1).step_by(2);
    blocks.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

/// Each program, and what it prints.
fn programs(java: &Jars, dir: &Path) -> [(Command, &'static str); 4] {
    let file = |name, language| write(dir, name, &code(language)).display().to_string();
    for name in ["go.mod", "go.sum"] {
        fs::copy(source_dir("go").join(name), dir.join(name)).unwrap();
    }
    let mut go = Command::new("go");
    go.args(["run", "-gcflags=all=-N -l -dwarf=false", "-buildvcs=false", &file("main.go", "go")]).current_dir(dir);
    [
        (java.java(&file("Hello.java", "java")), "hello\n"),
        (super::python_program(&file("hello.py", "python")), "hello\nHELLO\n"),
        (super::node_program(&file("hello.js", "js")), "hello\n"),
        (go, "hello\n"),
    ]
}

pub fn run(java: &Jars) {
    let dir = tempfile::tempdir().unwrap();
    let run_all = |address: &str, environment: &[(&str, &str)]| {
        for (mut program, expected) in programs(java, dir.path()) {
            let printed =
                said(program.arg(address).envs(environment.iter().copied()).env_remove("LD_LIBRARY_PATH"), b"");
            assert_eq!(String::from_utf8_lossy(&printed), expected, "{program:?}");
        }
    };
    let plain = Broker::start(Options::default().property("group.initial.rebalance.delay.ms", 0));
    run_all(plain.bootstrap(), &[]);
    assert_eq!(code("rust"), include_str!("manual_snippet.rs"));
    assert_eq!(futures::executor::block_on(snippet::hello(plain.bootstrap())).unwrap(), "hello");

    let plain_module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let options = Options::default()
        .property("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512")
        .property("listener.name.sasl_ssl.plain.sasl.jaas.config", format!("{plain_module} user_admin=\"secret\";"))
        .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .property("super.users", "User:admin");
    let served = serve("SASL_SSL", options);
    let authority = served.authority.display().to_string();
    let login = "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.username=admin\nsasl.password=secret";
    let login = write(dir.path(), "admin.properties", &format!("{login}\nssl.ca.location={authority}\n"));
    for line in code("").lines() {
        let mut thalweg = Command::new(Program::CommandLine.path());
        thalweg.args(line.replace('\'', "").split(' ').skip(1)).args(["-b", &served.address, "--command-config"]);
        said(thalweg.arg(&login), if line.contains("user create") { b"wonderland\n" } else { b"" });
    }
    run_all(&served.address, &[("KAFKA_USER", "alice"), ("KAFKA_PASSWORD", "wonderland"), ("KAFKA_CA", &authority)]);
}

#[test]
fn the_page_names_the_tested_versions() {
    let pins = [
        include_str!("python/requirements.txt"),
        include_str!("go/go.mod"),
        include_str!("node/package.json"),
        include_str!("../../../Cargo.toml"),
    ];
    let rows = PAGE.lines().map(|line| line.split('|').map(str::trim).collect::<Vec<_>>());
    let rows: Vec<_> =
        rows.filter(|row| row.len() == 5 && ["Python", "Go", "Node.js", "Rust"].contains(&row[1])).collect();
    assert_eq!(rows.len(), 10);
    for row in rows {
        let (client, version) = (row[2].split(',').next().unwrap(), row[3]);
        assert!(pins.concat().lines().any(|line| line.contains(client) && line.contains(version)), "{row:?}");
    }
    assert!(PAGE.contains(&format!("Streams | {};", include_str!("../../../protocol/kafka/version.txt").trim())));
}
