//! Starts the brokers: Thalweg with its defaults, Kafka with the values of its shipped configuration.

use std::fmt::Write as _;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::disk::Disk;
use super::interrupt::Interrupt;
use super::memory_cap::MemoryCap;
use super::process::output;
use super::programs::Programs;
use super::systems::{Kind, System};
use crate::ready::ReadyCheck;

/// These are below Linux's ephemeral ports.
const PORTS: std::ops::Range<u16> = 25_000..31_000;

const CONTROLLERS_MAX: usize = 3;

/// The flags that kafka-server-start.sh and kafka-run-class.sh ship.
const JVM: [&str; 6] = [
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-Djava.awt.headless=true",
];
const SERVER_LOG: &str = include_str!("../../kafka/log4j2-server.properties");
/// The logging configuration of Kafka's tools.
pub const TOOLS_LOG: &str = include_str!("../../kafka/log4j2-tools.properties");
/// Any 16 bytes in base64 will do.
const CLUSTER_ID: &str = "dGhhbHdlZy1iZW5jaC0wMA";
const FORMAT_LIMIT: Duration = Duration::from_secs(120);

/// Deleted topics free their space at once. Kafka's default of 60 s would move that work into a later measurement.
const DELETE_DELAY: (&str, &str) = ("log.segment.delete.delay.ms", "200");

/// A phase's requirements of its brokers.
#[derive(Clone)]
pub struct Setup {
    /// Names the setup in the warm-up's table.
    pub(super) description: &'static str,
    /// The number of brokers.
    pub nodes: u16,
    /// The number of data directories of each Thalweg node.
    pub drives: u32,
    /// The brokers' settings. Those of the system override them.
    pub settings: Vec<(&'static str, &'static str)>,
    /// The broker's CPUs; by default, those of the comparison.
    pub(super) broker_cores: Option<Vec<usize>>,
    /// The load's CPUs; by default, those of the comparison.
    pub(super) load_cores: Option<Vec<usize>>,
    pub(super) memory_cap: Option<Rc<MemoryCap>>,
    /// The file system for the data, instead of the work directory.
    pub(super) disk: Option<Rc<Disk>>,
    /// A PEM file with key and certificate, beside the certificate's `.crt`. It adds a TLS listener, and TLS between brokers.
    pub(super) key_store: Option<PathBuf>,
    /// Thalweg serves its `registry`, `console` or `proxy`. That excludes TLS, whose port it takes.
    pub(super) service: Option<&'static str>,
    /// Thalweg takes that port for a listener that it advertises at this address, where a proxy delays the traffic.
    pub far: Option<String>,
}

impl Setup {
    /// One broker with its defaults.
    pub const fn single(description: &'static str) -> Self {
        Self {
            description,
            nodes: 1,
            drives: 1,
            settings: Vec::new(),
            broker_cores: None,
            load_cores: None,
            memory_cap: None,
            disk: None,
            key_store: None,
            service: None,
            far: None,
        }
    }

    /// One Thalweg that serves its `registry`, `console` or `proxy`.
    pub fn with_service(description: &'static str, service: &'static str) -> Self {
        Self { service: Some(service), ..Self::single(description) }
    }
}

/// Plain text, then Thalweg's admin listener or Kafka's controller, then Thalweg's RPC listener, then TLS or a service.
type Ports = [u16; 4];

/// A broker of a cluster. The first three are also controllers.
#[derive(Clone)]
struct Member {
    node: u16,
    /// The controllers' ports, by node id from 1.
    peers: Vec<u16>,
}

impl Member {
    fn addresses(&self) -> Vec<String> {
        self.peers.iter().map(|port| format!("127.0.0.1:{port}")).collect()
    }
}

/// A broker's directory, ports and settings. A restart reuses them.
pub struct Launch {
    pub(super) kind: Kind,
    pub(super) dir: PathBuf,
    ports: Ports,
    pub(super) setup: Setup,
    /// Set for the brokers of a cluster.
    member: Option<Member>,
    /// The settings of the phase and of the system.
    settings: Vec<(String, String)>,
    /// See [`System::program`].
    program: Option<PathBuf>,
}

/// The phase's settings, then the system's, which override them.
fn settings_of(system: &System, setup: &Setup) -> Vec<(String, String)> {
    let key_store = setup.key_store.as_ref().map(|path| path.display().to_string());
    let tls =
        key_store.iter().flat_map(|path| [("ssl.keystore.type", "PEM"), ("ssl.keystore.location", path.as_str())]);
    let phase = std::iter::once(DELETE_DELAY).chain(setup.settings.iter().copied());
    let owned = |(key, value): (&str, &str)| (key.to_owned(), value.to_owned());
    let phase = phase.map(owned).chain(tls.map(owned));
    phase.chain(peer_tls(system, setup)).chain(system.settings.iter().cloned()).collect()
}

/// TLS for the replication in a cluster.
fn peer_tls(system: &System, setup: &Setup) -> Vec<(String, String)> {
    let Some(key_store) = setup.key_store.as_ref().filter(|_| setup.nodes > 1) else { return Vec::new() };
    let certificate = key_store.with_extension("crt").display().to_string();
    let mut settings = vec![("ssl.truststore.type", "PEM"), ("ssl.truststore.location", &certificate)];
    if system.is_thalweg() {
        settings.extend([("security.inter.broker.protocol", "SSL"), ("super.users", "User:CN=thalweg-bench")]);
    } else {
        settings.push(("inter.broker.listener.name", "SSL"));
    }
    settings.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

impl Launch {
    /// Creates the directory of a single broker, and chooses its ports.
    pub fn new(kind: Kind, system: &System, dir: &Path, setup: &Setup) -> Result<Self> {
        let ports = free_ports(1)?.into_iter().next().context("no ports are assigned to the broker")?;
        Self::at(kind, system, dir, ports, setup)
    }

    fn at(kind: Kind, system: &System, dir: &Path, ports: Ports, setup: &Setup) -> Result<Self> {
        std::fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        Ok(Self {
            kind,
            dir: dir.to_owned(),
            ports,
            member: None,
            setup: setup.clone(),
            settings: settings_of(system, setup),
            program: system.program.clone(),
        })
    }

    /// The launches of a cluster's brokers, each with its own directory.
    pub(super) fn cluster(kind: Kind, system: &System, dir: &Path, setup: &Setup) -> Result<Vec<Self>> {
        let places = (1..=setup.nodes).zip(free_ports(usize::from(setup.nodes))?);
        let mut launches: Vec<Self> = places
            .map(|(node, ports)| Self::at(kind, system, &dir.join(node.to_string()), ports, setup))
            .collect::<Result<_>>()?;
        let peers: Vec<u16> = launches.iter().take(CONTROLLERS_MAX).map(Self::peer_port).collect();
        for (node, launch) in (1..).zip(&mut launches) {
            launch.member = Some(Member { node, peers: peers.clone() });
        }
        Ok(launches)
    }

    /// The port on which the broker listens for the other members.
    fn peer_port(&self) -> u16 {
        let [_, second, third, _] = self.ports;
        match self.kind {
            Kind::Thalweg | Kind::ThalwegCached => third,
            Kind::Kafka | Kind::KafkaDurable => second,
        }
    }

    pub(super) fn bootstrap(&self) -> String {
        let [port, ..] = self.ports;
        format!("127.0.0.1:{port}")
    }

    pub(super) fn tls_bootstrap(&self) -> Option<String> {
        let [.., port] = self.ports;
        self.setup.key_store.is_some().then(|| format!("127.0.0.1:{port}"))
    }

    pub(super) fn admin_address(&self) -> String {
        let [_, port, ..] = self.ports;
        format!("127.0.0.1:{port}")
    }

    pub(super) fn service_address(&self) -> Option<String> {
        let [.., port] = self.ports;
        self.setup.service.map(|_| format!("127.0.0.1:{port}"))
    }

    /// The address for the proxy of [`Setup::far`].
    pub fn far_address(&self) -> String {
        let [.., port] = self.ports;
        format!("127.0.0.1:{port}")
    }

    fn client_listeners(&self) -> String {
        let tls = self.tls_bootstrap().map_or_else(String::new, |address| format!(",SSL://{address}"));
        format!("PLAINTEXT://{}{tls}", self.bootstrap())
    }

    pub(super) fn log(&self) -> PathBuf {
        self.dir.join("broker.log")
    }

    /// The broker's readiness check.
    pub(super) fn ready_check(&self) -> ReadyCheck {
        match self.kind {
            Kind::Thalweg | Kind::ThalwegCached => ReadyCheck::Http(self.admin_address()),
            Kind::Kafka | Kind::KafkaDurable => ReadyCheck::Metadata(self.bootstrap()),
        }
    }

    /// The broker's command line. Before Kafka's first start, this also formats its directory.
    pub(super) fn command(&self, programs: &Programs, interrupt: &Interrupt) -> Result<Command> {
        match self.kind {
            Kind::Thalweg | Kind::ThalwegCached => Ok(self.thalweg(programs)),
            Kind::Kafka | Kind::KafkaDurable => self.kafka(programs, interrupt),
        }
    }

    fn thalweg(&self, programs: &Programs) -> Command {
        let [_, _, rpc, _] = self.ports;
        let mut command = Command::new(self.program.as_ref().unwrap_or(&programs.thalwegd));
        let mut set = |key: &str, value: String| {
            command.args(["--override", &format!("{key}={value}")]);
        };
        let far = |address: &str| self.setup.far.as_ref().map_or_else(String::new, |_| format!(",FAR://{address}"));
        set("listeners", self.client_listeners() + &far(&self.far_address()));
        set("advertised.listeners", self.client_listeners() + &far(self.setup.far.as_deref().unwrap_or_default()));
        if self.setup.far.is_some() {
            set("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,FAR:PLAINTEXT".to_owned());
        }
        set("thalweg.admin.listener", self.admin_address());
        set("thalweg.rpc.listener", format!("127.0.0.1:{rpc}"));
        set("log.dirs", self.data_dirs());
        if let Some((service, address)) = self.setup.service.zip(self.service_address()) {
            set(&format!("thalweg.{service}.listener"), address);
        }
        if let Some(member) = &self.member {
            set("node.id", member.node.to_string());
            set("controller.quorum.bootstrap.servers", member.addresses().join(","));
        }
        for (key, value) in &self.settings {
            set(key, value.clone());
        }
        command
    }

    fn data_dirs(&self) -> String {
        let first = self.dir.join("data").display().to_string();
        let others = (1..self.setup.drives).map(|number| format!(",{first}-{number}"));
        std::iter::once(first.clone()).chain(others).collect()
    }

    fn kafka(&self, programs: &Programs, interrupt: &Interrupt) -> Result<Command> {
        let properties = self.dir.join("server.properties");
        let log_config = self.dir.join("log4j2-server.properties");
        if !self.dir.join("data/meta.properties").exists() {
            std::fs::write(&properties, self.server_properties())?;
            std::fs::write(&log_config, SERVER_LOG)?;
            let mut format = tool(programs, &self.dir, "kafka.tools.StorageTool")?;
            format.args(["format", "-t", CLUSTER_ID, "-c"]).arg(&properties);
            // A cluster's voters are static, from its settings.
            format.args(self.member.is_none().then_some("--standalone"));
            output(&mut format, "kafka-storage format", &self.dir, FORMAT_LIMIT, interrupt)?;
        }
        let mut command = java(&programs.libs, "1G", &log_config);
        command.arg("-Xms1G").arg("kafka.Kafka").arg(&properties);
        Ok(command)
    }

    /// A combined broker and controller with the values of the shipped server.properties.
    fn server_properties(&self) -> String {
        let [_, controller, ..] = self.ports;
        let listeners = self.client_listeners();
        let node = self.member.as_ref().map_or(1, |member| member.node);
        let quorum = match &self.member {
            None => format!("controller.quorum.bootstrap.servers=127.0.0.1:{controller}"),
            Some(member) => {
                let voters = (1..).zip(member.addresses()).map(|(node, address): (u16, _)| format!("{node}@{address}"));
                format!("controller.quorum.voters={}", voters.collect::<Vec<_>>().join(","))
            }
        };
        let mut text = format!(
            "process.roles=broker,controller
node.id={node}
{quorum}
listeners={listeners},CONTROLLER://127.0.0.1:{controller}
advertised.listeners={listeners},CONTROLLER://127.0.0.1:{controller}
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL
inter.broker.listener.name=PLAINTEXT
controller.listener.names=CONTROLLER
num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
log.dirs={}
num.partitions=1
log.initial.task.delay.ms=1000
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
",
            self.dir.join("data").display()
        );
        if self.kind == Kind::KafkaDurable {
            // For the topics of its coordinators.
            text.push_str("log.flush.interval.messages=1\n");
        }
        for (key, value) in &self.settings {
            let _ = writeln!(text, "{key}={value}");
        }
        text
    }
}

/// A JVM with the flags of Kafka's scripts, and the jars in `libs`.
pub fn java(libs: &Path, heap: &str, log_config: &Path) -> Command {
    let mut java = Command::new("java");
    java.arg(format!("-Xmx{heap}")).args(JVM);
    java.arg(format!("-Dlog4j2.configurationFile={}", log_config.display()));
    java.arg("-cp").arg(libs.join("*"));
    java
}

/// One of Kafka's command line tools.
pub(super) fn tool(programs: &Programs, dir: &Path, class: &str) -> Result<Command> {
    let log_config = dir.join("log4j2-tools.properties");
    std::fs::write(&log_config, TOOLS_LOG).with_context(|| format!("cannot write {}", log_config.display()))?;
    let mut java = java(&programs.libs, "512M", &log_config);
    java.arg(class);
    Ok(java)
}

/// Finds this many sets of four free ports on loopback.
pub fn free_ports(wanted: usize) -> Result<Vec<Ports>> {
    let count = PORTS.end - PORTS.start;
    // Concurrent runs start their search at different ports.
    let first = u16::try_from(std::process::id().wrapping_mul(31) % u32::from(count))?;
    let free: Vec<u16> = (0..count)
        .map(|step| PORTS.start + (first + step) % count)
        .filter(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok())
        .take(4 * wanted)
        .collect();
    let sets: Vec<Ports> = free.as_chunks().0.to_vec();
    ensure!(sets.len() == wanted, "no {} ports are free from {} to {}", 4 * wanted, PORTS.start, PORTS.end);
    Ok(sets)
}
