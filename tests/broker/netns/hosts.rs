//! Hosts, their links and what goes wrong with them, by `ip` and `nft`.

use std::io::Write as _;
use std::ops::RangeInclusive;
use std::process::{Command, Stdio};
use std::slice;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{PoisonError, RwLock};
use std::time::Duration;

use thalweg_testkit::{
    Broker, Need, Options, PROGRAMS_VARIABLE, Program, Signal, Target, have, scratch_dir, send, skip,
};

use crate::link::{self, Quality};

/// Names the network that the process is in; not set outside.
const INSIDE: &str = "THALWEG_NETNS_INSIDE";
/// Names the file that the process inside creates when the test's body has ended.
const DONE: &str = "THALWEG_NETNS_DONE";
const SUITE: &str = "netns";
const NEEDS: &[Need] = &[
    Need::Mounts,
    Need::Writable("/dev/net/tun"),
    Need::tool(&["ip", "-V"], "iproute2"),
    Need::tool(&["nft", "--version"], "nftables"),
];
/// Longer than any test here takes on a busy machine, and shorter than whoever waits for the whole program.
const TEST_TIME_MAX: Duration = Duration::from_secs(300);

/// A bridge in a namespace of its own, and so many hosts at it.
struct Network {
    name: String,
    hosts: usize,
}

impl Network {
    fn new(hosts: usize) -> Self {
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let network = Self { name: format!("thw{}-{number}", std::process::id()), hosts };
        let clients = namespace(&network.name, 0);
        ip(&["netns", "add", &clients]);
        ip(&["-n", &clients, "link", "set", "lo", "up"]);
        ip(&["-n", &clients, "link", "add", "bridge", "type", "bridge"]);
        ip(&["-n", &clients, "addr", "add", &format!("{}/24", address(254)), "dev", "bridge"]);
        ip(&["-n", &clients, "link", "set", "bridge", "up"]);
        for host in 1..=hosts {
            let (namespace, link) = (namespace(&network.name, host), link(host));
            ip(&["netns", "add", &namespace]);
            ip(&["-n", &namespace, "link", "set", "lo", "up"]);
            ip(&["-n", &clients, "link", "add", &link, "type", "veth", "peer", "name", "eth", "netns", &namespace]);
            ip(&["-n", &clients, "link", "set", &link, "master", "bridge", "up"]);
            ip(&["-n", &namespace, "addr", "add", &format!("{}/24", address(host)), "dev", "eth"]);
            ip(&["-n", &namespace, "link", "set", "eth", "up"]);
        }
        network
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for host in 0..=self.hosts {
            // Brokers whose test was killed: nobody else is in these namespaces.
            let left = Command::new("ip").args(["netns", "pids", &namespace(&self.name, host)]).output();
            let left = left.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default();
            left.split_whitespace()
                .filter_map(|pid| pid.parse().ok())
                .for_each(|pid| send(Signal::Kill, Target::Process(pid)));
            let _gone = Command::new("ip").args(["netns", "del", &namespace(&self.name, host)]).output();
        }
    }
}

fn namespace(network: &str, host: usize) -> String {
    format!("{network}-{host}")
}

fn address(host: usize) -> String {
    format!("10.89.0.{host}")
}

fn link(host: usize) -> String {
    format!("host{host}")
}

fn ip(arguments: &[&str]) {
    let output = Command::new("ip").args(arguments).output().unwrap();
    assert!(output.status.success(), "ip {}: {}", arguments.join(" "), String::from_utf8_lossy(&output.stderr));
}

/// Tests run beside each other, but for those that measure time.
static BESIDE: RwLock<()> = RwLock::new(());

/// Runs the calling test where its hosts are.
pub(crate) fn on_hosts(count: usize, test: impl FnOnce(Hosts)) {
    on_some_hosts(count, count, test);
}

/// The same where only the first hosts found the cluster. On the others nothing runs yet.
pub(crate) fn on_some_hosts(count: usize, founders: usize, test: impl FnOnce(Hosts)) {
    let _beside = BESIDE.read().unwrap_or_else(PoisonError::into_inner);
    run(count, slice::from_ref(&(1..=founders)), test);
}

/// The same with two clusters, on hosts 1 to 3 and 4 to 6.
pub(crate) fn on_two_sites(test: impl FnOnce(Hosts)) {
    let _beside = BESIDE.read().unwrap_or_else(PoisonError::into_inner);
    run(6, &[1..=3, 4..=6], test);
}

/// The same while no other test of this program runs.
pub(crate) fn alone_on_hosts(count: usize, test: impl FnOnce(Hosts)) {
    let _alone = BESIDE.write().unwrap_or_else(PoisonError::into_inner);
    run(count, slice::from_ref(&(1..=count)), test);
}

/// `clusters` has the founders of each. Further hosts belong to the first.
fn run(count: usize, clusters: &[RangeInclusive<usize>], test: impl FnOnce(Hosts)) {
    if let (Ok(network), Ok(done)) = (std::env::var(INSIDE), std::env::var(DONE)) {
        test(Hosts::new(network, count, clusters));
        return std::fs::write(done, "").unwrap();
    }
    if std::env::var("THALWEG_NETNS").is_ok_and(|value| value == "skip") {
        return skip(SUITE, "by THALWEG_NETNS=skip");
    }
    if have(SUITE, NEEDS) {
        run_again_inside(&Network::new(count));
    }
}

fn run_again_inside(network: &Network) {
    // libtest names a test's thread after it.
    let (thread, scratch) = (std::thread::current(), scratch_dir());
    let (name, done) = (thread.name().unwrap(), scratch.path().join("done"));
    let mut inside = Command::new("ip")
        .args(["netns", "exec", &namespace(&network.name, 0)])
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", name, "--include-ignored", "--nocapture", "--test-threads", "1"])
        .env(INSIDE, &network.name)
        .env(DONE, &done)
        // Built here, because no registry can be reached from there.
        .env(PROGRAMS_VARIABLE, Program::Bench.path().parent().unwrap())
        .spawn()
        .expect("ip netns exec");
    let until = std::time::Instant::now() + TEST_TIME_MAX;
    let status = loop {
        if let Some(status) = inside.try_wait().unwrap() {
            break status;
        }
        if std::time::Instant::now() > until {
            inside.kill().unwrap();
            inside.wait().unwrap();
            panic!("{name} still ran after {TEST_TIME_MAX:?}");
        }
        std::thread::sleep(Duration::from_millis(20));
    };
    assert!(status.success(), "{name} failed: what it says is above");
    assert!(done.exists(), "{name} did not run on its hosts");
}

/// A node on each host. `nodes[0]` is node 1, on host 1.
pub(crate) struct Hosts {
    network: String,
    pub(crate) nodes: Vec<Broker>,
}

impl Hosts {
    fn new(network: String, count: usize, clusters: &[RangeInclusive<usize>]) -> Self {
        let founders = *clusters.last().unwrap().end();
        let node = |host: usize| {
            let cluster = clusters.iter().find(|cluster| cluster.contains(&host)).unwrap_or(&clusters[0]);
            let servers: Vec<String> = cluster.clone().map(|host| format!("{}:9192", address(host))).collect();
            let options = Options {
                wrapper: ["ip", "netns", "exec", &namespace(&network, host)].map(str::to_owned).into(),
                address: Some(address(host)),
                ..Options::default().cores(1)
            };
            Broker::prepare(
                options
                    .property("node.id", host)
                    .property("broker.rack", format!("rack-{host}"))
                    .property("thalweg.rpc.listener", format!("{}:9192", address(host)))
                    .property("controller.quorum.bootstrap.servers", servers.join(","))
                    .property("auto.leader.rebalance.enable", false)
                    .property("default.replication.factor", 3)
                    .property("min.insync.replicas", 2)
                    // Each host's copy is read from that host.
                    .property("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"),
            )
        };
        let nodes = (1..=count).map(node).collect();
        let mut hosts = Self { network, nodes };
        hosts.nodes[..founders].iter_mut().for_each(Broker::spawn);
        for node in &mut hosts.nodes[..founders] {
            node.await_ready().unwrap_or_else(|error| panic!("{error}"));
        }
        hosts.nodes[..founders].iter().for_each(|node| node.await_brokers(founders / clusters.len()));
        hosts
    }

    pub(crate) fn ids(&self) -> Vec<usize> {
        (1..=self.nodes.len()).collect()
    }

    pub(crate) fn others(&self, than: usize) -> Vec<usize> {
        self.ids().into_iter().filter(|id| *id != than).collect()
    }

    pub(crate) fn bootstrap(&self) -> String {
        self.nodes.iter().map(Broker::bootstrap).collect::<Vec<_>>().join(",")
    }

    pub(crate) fn node(&self, host: usize) -> &Broker {
        &self.nodes[host - 1]
    }

    /// What `from` sends does not arrive at `at`. The other direction is as before.
    pub(crate) fn deafen(&self, at: usize, from: &[usize]) {
        let from: Vec<String> = from.iter().map(|host| address(*host)).collect();
        let from = from.join(", ");
        self.nft(
            at,
            &format!(
                "table inet cut {{\n chain in {{\n type filter hook input priority 0;\n ip saddr {{ {from} }} drop\n }}\n}}\n"
            ),
        );
    }

    /// Nothing passes between these hosts and all others; clients still reach everybody.
    pub(crate) fn isolate(&self, hosts: &[usize]) {
        for host in hosts {
            let others: Vec<usize> = self.others(*host).into_iter().filter(|other| !hosts.contains(other)).collect();
            self.deafen(*host, &others);
        }
        for other in self.ids().into_iter().filter(|id| !hosts.contains(id)) {
            self.deafen(other, hosts);
        }
    }

    /// Nothing comes from a host any more, and nothing reaches it.
    pub(crate) fn vanish(&self, host: usize) {
        let chain = |hook| format!("chain {hook} {{\n type filter hook {hook} priority 0; policy drop;\n }}\n");
        self.nft(host, &format!("table inet cut {{\n {}{}}}\n", chain("input"), chain("output")));
    }

    pub(crate) fn heal(&self) {
        self.ids().into_iter().for_each(|host| self.nft(host, "flush ruleset\n"));
    }

    /// From now on packets between hosts go over links of this quality; what is connected stays so. Clients notice nothing.
    pub(crate) fn degrade(&self, quality: Quality) {
        for (device, host) in link::devices(self.nodes.len(), quality).iter().zip(self.ids()) {
            let namespace = namespace(&self.network, host);
            ip(&["link", "set", device, "netns", &namespace]);
            ip(&["-n", &namespace, "link", "set", device, "up"]);
            for other in self.others(host) {
                let (to, from) = (format!("{}/32", address(other)), address(host));
                ip(&["-n", &namespace, "route", "add", &to, "dev", device, "src", &from]);
            }
        }
    }

    /// Takes a host's link away, and gives it back.
    pub(crate) fn plug(&self, host: usize, in_place: bool) {
        ip(&["link", "set", &link(host), if in_place { "up" } else { "down" }]);
    }

    fn nft(&self, host: usize, rules: &str) {
        let mut nft = Command::new("ip")
            .args(["netns", "exec", &namespace(&self.network, host), "nft", "-f", "-"])
            .stdin(Stdio::piped())
            .spawn()
            .expect("ip netns exec nft");
        nft.stdin.take().unwrap().write_all(rules.as_bytes()).unwrap();
        assert!(nft.wait().unwrap().success(), "nft refuses:\n{rules}");
    }
}
