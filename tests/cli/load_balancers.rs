//! Nodes behind HAProxy. It connects from 127.0.0.9, and the clients from 127.0.0.1.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::process::Child;

use thalweg_testkit::certificates::Authority;
use thalweg_testkit::{Broker, Cluster, Need, Options, await_mention, free_ports, get, have, repository, soon};

use crate::support::{Operator, PATIENCE, assert_says};

const HAPROXY: Need = Need::tool(&["haproxy", "-v"], "haproxy");
const DEFAULTS: &str = "defaults\n source 127.0.0.9\n";

struct Haproxy(Child);

impl Haproxy {
    fn start(operator: &Operator, config: &str, address: &str) -> Self {
        operator.save("haproxy.cfg", config);
        let running = Self(operator.command("haproxy").args(["-q", "-n", "200", "-f", "haproxy.cfg"]).spawn().unwrap());
        soon(|| TcpStream::connect(address).ok());
        running
    }
}

impl Drop for Haproxy {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

fn is_closed(mut stream: TcpStream) -> bool {
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let read = stream.read_exact(&mut [0]);
    read.is_err_and(|error| matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset))
}

#[test]
fn rules_and_quotas_see_the_client_behind_either_version_of_the_header() {
    if !have("load balancers", &[HAPROXY]) {
        return;
    }
    let [text, binary, bare, http] = free_ports().map(|port| format!("127.0.0.1:{port}"));
    let broker = Broker::start(Options::default().with_registry().settings(&[
        format!("advertised.listeners=PLAINTEXT://{binary}").as_str(),
        "thalweg.load.balancer.addresses=127.0.0.8/30",
        "thalweg.load.balancer.listeners=PLAINTEXT,registry",
        "max.connections.per.ip.overrides=127.0.0.9:0",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ]));
    let routes = [
        (&text, broker.bootstrap(), "send-proxy"),
        (&binary, broker.bootstrap(), "send-proxy-v2 proxy-v2-options crc32c"),
        (&bare, broker.bootstrap(), ""),
        (&http, broker.registry(), "send-proxy-v2"),
    ];
    let routes =
        routes.map(|(front, back, header)| format!("listen {front}\n bind {front}\n server node {back} {header}\n"));
    let operator = Operator::new(Some(&text));
    let _haproxy = Haproxy::start(&operator, &format!("{DEFAULTS}{}", routes.concat()), &http);
    let silent = TcpStream::connect(&bare).unwrap();

    operator.run("topic create own foreign").ok();
    operator.run("acl grant * --topic own --produce --consume --host 127.0.0.1").ok();
    operator.run("acl grant * --topic foreign --produce --consume --host 127.0.0.9").ok();
    operator.run("produce own x").ok();
    assert_says(operator.run("produce foreign x").failed(), &["AUTHORIZATION_FAILED"]);
    let status = |topic| {
        soon(|| get(&http, &format!("/subjects/{topic}-value/versions")).ok().filter(|(status, _)| *status < 500)).0
    };
    assert_eq!(["own", "foreign"].map(status), [404, 403]);

    // The header is demanded from the load balancer, and means nothing from anyone else.
    operator.run(&format!("topic list -b {bare} --timeout 2")).failed();
    broker.await_log("it has no PROXY header");
    assert!(is_closed(silent));
    let mut direct = TcpStream::connect(broker.bootstrap()).unwrap();
    direct.write_all(b"PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n").unwrap();
    assert!(is_closed(direct));

    operator.run("quota set --ip 127.0.0.1 --connections 1").ok();
    soon(|| {
        let _connection = TcpStream::connect(&binary).unwrap();
        (broker.metric("thalweg_connections_throttled_total") > 0).then_some(())
    });
}

/// The manual's configuration. The clients get a hosts file of their own.
#[test]
fn one_port_reaches_three_nodes_by_their_names() {
    if !have("load balancers", &[HAPROXY, Need::Mounts, Need::tool(&["kcat", "-V"], "kcat")]) {
        return;
    }
    let names = ["kafka.example.com", "kafka-1.example.com", "kafka-2.example.com", "kafka-3.example.com"];
    let operator = Operator::new(None);
    let authority = Authority::new("site");
    operator.save("hosts", format!("127.0.0.1 {}\n", names.join(" ")));
    operator.save("authority.pem", authority.pem());
    operator.save("node.pem", authority.vouch_for_host("node", &names).pem());
    operator.save("client", "security.protocol=SSL\nssl.ca.location=authority.pem\n");

    let [port, ports @ ..] = free_ports::<4>();
    let front = format!("127.0.0.1:{port}");
    let manual = std::fs::read_to_string(repository().join("docs/setup/load-balancers.md")).unwrap();
    let documented = manual.split("```haproxy\n").nth(1).unwrap().split("```").next().unwrap();
    let mut config = documented.replace("defaults\n", DEFAULTS).replace(":443", &front);

    let mut cluster = Cluster::prepare::<3>(Options::default().cores(1));
    for ((node, own_port), id) in cluster.nodes.iter_mut().zip(ports).zip(1..) {
        config = config.replace(&format!("10.0.0.1{id}:9095"), &format!("127.0.0.1:{own_port}"));
        let inside = format!("PLAINTEXT://{}", node.bootstrap());
        *node.options_mut() = node.options_mut().clone().settings(&[
            format!("listeners={inside},SSL://127.0.0.1:{own_port}").as_str(),
            &format!("advertised.listeners={inside},SSL://{}:{port}", names[id]),
            &format!("ssl.keystore.location={}", operator.path("node.pem").display()),
            "ssl.keystore.type=PEM",
            "thalweg.load.balancer.addresses=127.0.0.9",
        ]);
        node.spawn();
    }
    cluster.await_ready();
    assert!(!config.contains("10.0.0."), "{config}");
    let _haproxy = Haproxy::start(&operator, &config, &front);

    let script = format!(
        "mount --bind hosts /etc/hosts
        unset LD_LIBRARY_PATH # Cargo points it at a librdkafka without TLS.
        export THALWEG_BOOTSTRAP=kafka.example.com:{port} THALWEG_COMMAND_CONFIG=client
        \"$THALWEG\" topic create orders -p 3 -r 1 >&2
        for partition in 0 1 2; do echo $partition | kcat -F client -b $THALWEG_BOOTSTRAP -P -t orders -p $partition; done
        \"$THALWEG\" consume orders -e | sort"
    );
    let output =
        operator.command("timeout").args(["120", "unshare", "--mount", "sh", "-ec", &script]).output().unwrap();
    assert_eq!(output.stdout, b"0\n1\n2\n", "{output:?}");
    await_mention(&cluster.bootstrap(), "audit --action topic.create", "127.0.0.1");
    assert!(!cluster.get(1).log().contains("127.0.0.9"), "a health check is no event: {}", cluster.get(1).log_tail());
}
