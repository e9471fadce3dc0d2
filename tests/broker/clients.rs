//! Real clients, unmodified, against the real process: the outer door. See `clients/README.md`.
//!
//! Each test is one suite: a program in the client's own language under `clients/`, or, for the `rdkafka` crate, a
//! module here. With `THALWEG_TEST_BOOTSTRAP=host:port` the suites run against whatever listens there instead, which is
//! how their expectations are kept Kafka's: they pass against Apache Kafka.

mod compaction;
mod connect;
mod dump;
mod expiry;
mod kerberos;
mod manual;
mod members;
mod mirror;
mod mixed;
mod release;
mod rust;
mod sasl;
mod schemas;
mod share;
mod spaces;
mod streams;
mod telemetry;
mod tls;
mod transactions;

use std::process::Command;
use std::time::{Duration, SystemTime};

use thalweg_testkit::{Broker, Need, Options, have};

use crate::suite::Expected;
use crate::toolchain::{
    GO, JAVA, KCAT, MAVEN, NODE, NPM, PROTOC, PROTOC_IMPORTS, PYTHON, PYTHON_PROGRAM, install, maven, source_dir,
};

/// Many times what the longest takes by itself: others use the machine, too.
const TIMEOUT: Duration = Duration::from_secs(900);

/// Runs `body` with a bootstrap address and a prefix for names; the broker's whole life is around it.
fn with_broker(body: impl FnOnce(&str, &str)) {
    with_options(|options| options, body);
}

/// The same, with a broker that is not as all others.
fn with_options(adjust: impl FnOnce(Options) -> Options, body: impl FnOnce(&str, &str)) {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
    let prefix = format!("t{:x}-", since.as_millis());
    if let Ok(external) = std::env::var("THALWEG_TEST_BOOTSTRAP") {
        return body(&external, &prefix);
    }
    // Kafka waits three seconds for more members before a group's first assignment; there is only one here.
    let options = Options::default()
        .property("group.initial.rebalance.delay.ms", 0)
        // Members of consumer groups learn what changed with their heartbeats: every 5 s, unless told otherwise.
        .property("group.consumer.min.heartbeat.interval.ms", 200)
        .property("group.consumer.heartbeat.interval.ms", 200)
        .property("group.share.min.heartbeat.interval.ms", 200)
        .property("group.share.heartbeat.interval.ms", 200)
        // What a member of a share group holds too long is waited for.
        .property("group.share.min.record.lock.duration.ms", 1_000)
        // Some suites write records of long ago, which retention would take.
        .property("log.initial.task.delay.ms", 3_600_000)
        // A transaction that takes too long is waited for.
        .property("transaction.abort.timed.out.transaction.cleanup.interval.ms", 200);
    let mut broker = Broker::start(adjust(options));
    body(broker.bootstrap(), &prefix);
    // A client must not be able to leave the broker in a state that it cannot be stopped from.
    broker.stop();
}

/// One external suite, whose program is made by `command` once its tools are there and installed.
fn external(suite: &'static str, checks_min: usize, tools: &[Need], command: impl FnOnce() -> Command) {
    if have(suite, tools) {
        with_broker(|bootstrap, prefix| run_suite(suite, checks_min, command(), [bootstrap, prefix]));
    }
}

pub fn run_suite(suite: &'static str, checks_min: usize, mut command: Command, arguments: [&str; 2]) {
    command.args(arguments);
    crate::suite::run(Expected { suite, checks_min, timeout: TIMEOUT }, command, &crate::suite::log_path(suite));
}

fn java_installed() -> std::path::PathBuf {
    maven("java")
}

fn java_jars() -> crate::jvm::Jars {
    crate::jvm::Jars::in_folder(&java_installed())
}

/// A suite of Kafka's own frameworks, with brokers of its own that are killed.
fn ecosystem(suite: &str, run: impl FnOnce(&crate::jvm::Jars)) {
    if !have(suite, &[JAVA, MAVEN]) {
        return;
    }
    run(&crate::jvm::Jars::in_folder(&maven("ecosystem")));
}

#[test]
#[ignore = "long form: .ci/full java"]
fn streams_with_exactly_once_v2_through_kills() {
    if have("streams", &[JAVA, MAVEN]) {
        streams::classic(&java_jars());
    }
}

#[test]
#[ignore = "long form: .ci/full java"]
fn a_streams_group_with_exactly_once_v2_through_kills() {
    if have("streams-group", &[JAVA, MAVEN]) {
        streams::streams(&java_jars());
    }
}

#[test]
#[ignore = "long form: .ci/full java"]
fn a_streams_group_in_two_zones() {
    if have("streams-racks", &[JAVA, MAVEN]) {
        streams::racks(&java_jars());
    }
}

#[test]
fn kafka_says_of_itself_what_is_written_here() {
    if have("release", &[JAVA, MAVEN]) {
        release::run(&java_jars());
    }
}

#[test]
#[ignore = "long form: .ci/full java"]
fn connect_across_restarts() {
    if have("connect", &[JAVA, MAVEN]) {
        connect::run(&maven("connect"));
    }
}

#[test]
#[ignore = "long form: .ci/full java"]
fn mirror_maker_from_one_broker_to_another() {
    ecosystem("mirror", mirror::from_thalweg);
}

#[test]
#[ignore = "long form: .ci/full java"]
fn mirror_maker_from_apache_kafka() {
    ecosystem("mirror-kafka", mirror::from_kafka);
}

/// Needs a broker of its own, which is killed; Kafka's jars are there to read its segments with.
#[test]
#[ignore = "long form: .ci/full java"]
fn compacted_topic() {
    if !have("compaction", &[JAVA, MAVEN]) {
        return;
    }
    compaction::run(&java_installed().join("libs"));
}

/// Kafka's jars are there to read segments and their indexes with.
#[test]
fn transaction_index() {
    if !have("transaction-index", &[JAVA, MAVEN]) {
        return;
    }
    transactions::run(&java_installed().join("libs"));
}

/// Needs a broker of its own, whose files are read.
#[test]
fn dump_of_coordinators() {
    if !have("dump", &[JAVA, MAVEN]) {
        return;
    }
    dump::run(&java_jars());
}

/// Needs a broker of its own, which is killed.
#[test]
fn share_group_whose_broker_is_killed() {
    if have("share-restart", &[JAVA, MAVEN]) {
        share::run(&java_installed());
    }
}

/// Needs a broker of its own, which is killed.
#[test]
fn mixed_group_whose_broker_is_killed() {
    mixed::run();
}

/// Needs a broker of its own, which looks for expired offsets all the time.
#[test]
fn offsets_whose_time_is_over() {
    expiry::run();
}

/// What a Java client pushes is on the metrics page.
#[test]
fn client_telemetry() {
    if !have("telemetry", &[JAVA, MAVEN]) {
        return;
    }
    telemetry::run(&java_installed().join("libs"));
}

#[test]
fn java_client() {
    external("java-client", 156, &[JAVA, MAVEN], || java_jars().java("thalweg.clients.Main"));
}

#[test]
#[ignore = "long form: .ci/full java"]
fn admin_clients_show_the_sentence_of_a_violation() {
    if have("spaces", &[JAVA, MAVEN, PYTHON]) {
        spaces::run(&java_jars());
    }
}

/// What it asks in old versions, it is answered as ever.
#[test]
#[ignore = "long form: .ci/full java"]
fn oldest_java_client() {
    external("java-client-4.0", 8, &[JAVA, MAVEN], || {
        crate::jvm::Jars::in_folder(&maven("oldest")).java("thalweg.oldest.Main")
    });
}

#[test]
#[ignore = "long form: .ci/full java"]
fn java_command_line_tools() {
    let suite = "java-tools";
    if have(suite, &[JAVA, MAVEN]) {
        let mut bash = Command::new("bash");
        bash.arg(source_dir("tools").join("run.sh")).env("KAFKA_LIBS", java_installed().join("libs"));
        // Two, so that there is somewhere to move a replica to.
        let with_two = |options| Options { log_dirs: 2, ..options };
        with_options(with_two, |bootstrap, prefix| run_suite(suite, 50, bash, [bootstrap, prefix]));
    }
}

/// Whoever proves nothing may do everything: the broker has rules, and nobody to hold to them.
#[test]
#[ignore = "long form: .ci/full java"]
fn java_tools_of_security() {
    let suite = "java-tools-security";
    if have(suite, &[JAVA, MAVEN]) {
        let mut bash = Command::new("bash");
        bash.arg(source_dir("tools").join("security.sh")).env("KAFKA_LIBS", java_installed().join("libs"));
        let with_rules = |options: Options| {
            options
                .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
                .property("super.users", "User:ANONYMOUS")
                // As in Kafka, whose errors name them.
                .property("group.consumer.min.heartbeat.interval.ms", 5_000)
                .property("group.consumer.heartbeat.interval.ms", 5_000)
                .property("group.share.min.record.lock.duration.ms", 15_000)
        };
        with_options(with_rules, |bootstrap, prefix| run_suite(suite, 65, bash, [bootstrap, prefix]));
    }
}

/// Needs three brokers.
#[test]
#[ignore = "long form: .ci/full java"]
fn java_tools_of_a_cluster() {
    let suite = "java-tools-cluster";
    if !have(suite, &[JAVA, MAVEN]) {
        return;
    }
    let mut bash = Command::new("bash");
    bash.arg(source_dir("tools").join("cluster.sh")).env("KAFKA_LIBS", java_installed().join("libs"));
    // Replicas are where they were put.
    let cluster = thalweg_testkit::Cluster::start::<3>(Options::default().property("thalweg.balance.enable", false));
    run_suite(suite, 11, bash, [&cluster.bootstrap(), "c-"]);
}

#[test]
#[ignore = "long form: .ci/full java"]
fn java_tools_of_groups_and_transactions() {
    external("java-tools-frozen", 127, &[JAVA, MAVEN], || {
        let mut bash = Command::new("bash");
        bash.arg(source_dir("tools").join("groups.sh")).env("KAFKA_LIBS", java_installed().join("libs"));
        bash
    });
}

#[test]
fn kcat() {
    external("kcat", 13, &[KCAT], || {
        let mut bash = Command::new("bash");
        bash.arg(source_dir("kcat").join("run.sh"));
        bash
    });
}

#[test]
fn kcat_over_tls() {
    if have("kcat-tls", &[KCAT]) {
        tls::kcat();
    }
}

#[test]
fn java_over_tls() {
    if have("java-tls", &[JAVA, MAVEN]) {
        tls::java(&java_installed().join("libs"));
    }
}

/// Java's client fetches a token from a provider, whose keys the broker has.
#[test]
fn java_with_a_token() {
    if have("java-token", &[JAVA, MAVEN]) {
        sasl::token(&crate::jvm::Jars::in_folder(&java_installed()));
    }
}

#[test]
fn java_with_kerberos() {
    if have("java-kerberos", &[JAVA, MAVEN]) {
        kerberos::run(&crate::jvm::Jars::in_folder(&java_installed()));
    }
}

fn go_installed() -> std::path::PathBuf {
    install("go", &[GO], &["."], |dir| {
        let mut build = Command::new("go");
        // Unoptimised: the compiler takes longer than the suites.
        build
            .args(["build", "-gcflags=all=-N -l -dwarf=false", "-ldflags=-w", "-buildvcs=false", "-mod=readonly", "-o"])
            .arg(dir.join("suite"))
            .arg(".");
        build.current_dir(source_dir("go"));
        vec![build]
    })
}

fn go(suite: &'static str, client: &str, checks_min: usize) {
    external(suite, checks_min, &[GO], || {
        let mut program = Command::new(go_installed().join("suite"));
        program.arg(client);
        program
    });
}

#[test]
fn franz_go() {
    go("franz-go", "franz", 26);
}

#[test]
fn sarama() {
    go("sarama", "sarama", 21);
}

/// A program of the Python suites, in the environment that their clients are installed in.
pub fn python_program(program: &str) -> Command {
    let dir = install("python", &[PYTHON], &["requirements.txt"], |dir| {
        let mut venv = Command::new(PYTHON_PROGRAM);
        venv.args(["-m", "venv"]).arg(dir.join("venv"));
        let mut pip = Command::new(dir.join("venv/bin/pip"));
        pip.args(["install", "--quiet", "--only-binary=:all:", "--requirement"]);
        pip.arg(source_dir("python").join("requirements.txt"));
        vec![venv, pip]
    });
    let mut python = Command::new(dir.join("venv/bin/python"));
    // No compiled files beside the sources.
    python.args(["-B", "-u"]).arg(source_dir("python").join(program));
    python
}

fn python(suite: &'static str, program: &str, checks_min: usize) {
    external(suite, checks_min, &[PYTHON], || python_program(program));
}

#[test]
fn confluent_kafka_python() {
    python("confluent-kafka", "confluent.py", 21);
}

#[test]
fn kafka_python() {
    python("kafka-python", "kafka_python.py", 21);
}

#[test]
fn aiokafka() {
    python("aiokafka", "aio.py", 18);
}

fn node_program(program: &str) -> Command {
    let source = source_dir("node");
    let dir = install("node", &[NODE, NPM], &["package.json", "package-lock.json"], |dir| {
        for file in ["package.json", "package-lock.json"] {
            std::fs::copy(source.join(file), dir.join(file)).unwrap();
        }
        let mut npm = Command::new("npm");
        npm.args(["ci", "--no-audit", "--no-fund", "--ignore-scripts"]).current_dir(dir);
        vec![npm]
    });
    let mut node = Command::new("node");
    node.arg(source.join(program)).env("NODE_PATH", dir.join("node_modules"));
    node
}

#[test]
fn kafkajs() {
    external("kafkajs", 19, &[NODE, NPM], || node_program("main.js"));
}

/// Needs a broker of its own, and every client.
#[test]
#[ignore = "long form: .ci/full java"]
fn mixed_group_of_every_client() {
    if !have("members", &[JAVA, MAVEN, GO, PYTHON, NODE, NPM]) {
        return;
    }
    let member = |name, mut command: Command, arguments: &[&str]| {
        command.args(arguments);
        members::Program { name, command }
    };
    let java = |name, kind| {
        member(name, crate::jvm::Jars::in_folder(&java_installed()).java("thalweg.clients.Member"), &[kind])
    };
    let go = |name, kind| member(name, Command::new(go_installed().join("suite")), &[kind]);
    let python = |name| member(name, python_program("member.py"), &[name]);
    let programs = vec![
        python("confluent"),
        go("sarama", "member-sarama"),
        java("java-classic", "classic"),
        python("kafka-python"),
        member("kafkajs", node_program("member.js"), &[]),
        go("franz-go", "member-franz"),
        // From here on it is a consumer group (KIP-848), until both have left.
        java("java-consumer", "consumer"),
        python("confluent-modern"),
        python("aiokafka"),
    ];
    members::run(programs, vec![java("java-share", "share"), java("java-share-too", "share")]);
}

/// Needs a broker of its own, which knows its users and what they may do.
#[test]
fn logins_and_rules() {
    if !have("sasl", &[JAVA, MAVEN, GO, PYTHON, NODE, NPM]) {
        return;
    }
    let java = crate::jvm::Jars::in_folder(&java_installed());
    let mut go = Command::new(go_installed().join("suite"));
    go.arg("login");
    let programs = [
        ("sasl-java", 6, java.java("thalweg.clients.Logins")),
        ("sasl-franz-go", 3, go),
        ("sasl-python", 6, python_program("login.py")),
        ("sasl-kafkajs", 3, node_program("login.js")),
    ];
    sasl::run(&java, programs);
}

#[test]
fn arrow_reads_generated_values_from_parquet() {
    if have("columns", &[PYTHON]) {
        let broker = Broker::start(Options::default().with_registry());
        let mut python = python_program("columns.py");
        python
            .env("SCHEMAS_URL", format!("http://{}", broker.registry()))
            .env("THALWEG", thalweg_testkit::Program::CommandLine.path());
        run_suite("columns", 13, python, [broker.bootstrap(), "c-"]);
    }
}

/// Needs a broker of its own, with the schema registry.
#[test]
fn serializers_read_each_others_records() {
    if have("schemas", &[GO, PYTHON, NODE, NPM, PROTOC, PROTOC_IMPORTS]) {
        schemas::run();
    }
}

#[test]
#[ignore = "long form: .ci/full java"]
fn programs_of_the_manual() {
    if have("manual", &[JAVA, MAVEN, GO, PYTHON, NODE, NPM]) {
        manual::run(&java_jars());
    }
}

#[test]
fn librdkafka_through_the_rdkafka_crate() {
    with_broker(|bootstrap, prefix| {
        rust::run(Expected { suite: "rdkafka", checks_min: 32, timeout: TIMEOUT }, bootstrap, prefix);
    });
}
