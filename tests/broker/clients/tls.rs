//! Clients over TLS, who show certificates of their own: librdkafka with OpenSSL, and Java.

use std::fmt::Write as _;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use thalweg_testkit::certificates::{Authority, write};
use thalweg_testkit::{Broker, Options, free_ports};

/// A broker that listens with TLS only, and the files of a client that has a certificate.
pub struct Served {
    pub broker: Broker,
    pub address: String,
    pub authority: PathBuf,
    client: PathBuf,
    pub dir: tempfile::TempDir,
}

/// `protocol` is SSL or SASL_SSL.
pub fn serve(protocol: &str, options: Options) -> Served {
    let (vouching, dir) = (Authority::new("authority"), tempfile::tempdir().unwrap());
    let authority = write(dir.path(), "authority.pem", vouching.pem());
    let server = write(dir.path(), "server.pem", &vouching.vouch_for("server").pem());
    let client = write(dir.path(), "client.pem", &vouching.vouch_for("client").pem());
    let [port] = free_ports();
    let address = format!("127.0.0.1:{port}");
    let options = options
        .property("listeners", format!("{protocol}://{address}"))
        .property("ssl.keystore.type", "PEM")
        .property("ssl.keystore.location", server.display())
        .property("ssl.truststore.type", "PEM")
        .property("ssl.truststore.location", authority.display())
        .property("group.initial.rebalance.delay.ms", 0);
    Served { broker: Broker::start(options), address, authority, client, dir }
}

/// Serves nobody without a certificate.
fn serve_certified() -> Served {
    serve("SSL", Options::default().property("ssl.client.auth", "required"))
}

/// Runs it to its end with this input; gives what it printed.
pub fn said(command: &mut Command, input: &[u8]) -> Vec<u8> {
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(input).unwrap();
    drop(stdin);
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", output.status);
    output.stdout
}

/// So many lines of this length and a little more, each another.
fn lines(count: usize, length: usize) -> Vec<u8> {
    let (mut text, filling) = (String::new(), ".".repeat(length));
    for line in 0..count {
        writeln!(text, "{filling}{line}").unwrap();
    }
    text.into_bytes()
}

impl Served {
    fn kcat(&self, arguments: &[&str]) -> Command {
        let mut kcat = Command::new("timeout");
        // Tests run with the way to their own librdkafka, which has no TLS.
        kcat.env_remove("LD_LIBRARY_PATH");
        kcat.args(["60", "kcat", "-q", "-b", &self.address, "-X", "security.protocol=ssl"]);
        for (key, file) in [("ca", &self.authority), ("certificate", &self.client), ("key", &self.client)] {
            kcat.arg("-X").arg(format!("ssl.{key}.location={}", file.display()));
        }
        kcat.args(arguments);
        kcat
    }

    fn moves(&self) -> u64 {
        self.broker.metric("thalweg_connections_moved_total")
    }
}

pub fn kcat() {
    let mut served = serve_certified();
    // Requests and answers of several megabytes.
    let large = lines(24, 900_000);
    said(&mut served.kcat(&["-P", "-t", "large", "-X", "topic.metadata.propagation.max.ms=10000"]), &large);
    let all_at_once = ["-X", "fetch.message.max.bytes=30000000", "-X", "fetch.max.bytes=50000000"];
    let consume = [&["-C", "-e", "-o", "beginning", "-t", "large"][..], &all_at_once].concat();
    assert!(said(&mut served.kcat(&consume), b"") == large, "not what was produced");
    // Many small ones, over connections that go where their partition is.
    let small = lines(3_000, 20);
    for topic in 0..20 {
        let topic = format!("small-{topic}");
        let one_by_one =
            ["-X", "linger.ms=0", "-X", "batch.num.messages=5", "-X", "topic.metadata.propagation.max.ms=10000"];
        said(&mut served.kcat(&[&["-P", "-t", &topic][..], &one_by_one].concat()), &small);
        let consume = ["-C", "-e", "-o", "beginning", "-t", &topic, "-X", "fetch.message.max.bytes=2000"];
        assert!(said(&mut served.kcat(&consume), b"") == small, "not what was produced");
        if topic != "small-0" && served.moves() > 2 {
            break;
        }
    }
    assert!(served.moves() > 2, "no connection moved to another core");
    served.broker.stop();
}

pub fn java(libs: &Path) {
    let mut served = serve_certified();
    let settings = format!(
        "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location={}\nssl.keystore.type=PEM\n\
         ssl.keystore.location={}\n",
        served.authority.display(),
        served.client.display()
    );
    let settings = write(served.dir.path(), "client.properties", &settings);
    let java = |class: &str, arguments: &[&str]| {
        let mut java = crate::jvm::short_lived();
        java.arg("-cp").arg(format!("{}/*", libs.display())).arg(class).args(["--bootstrap-server", &served.address]);
        java.arg("--command-config").arg(&settings).args(arguments);
        java
    };
    let text = lines(10_000, 500);
    said(&mut java("org.apache.kafka.tools.ConsoleProducer", &["--topic", "t"]), &text);
    let consume = ["--topic", "t", "--from-beginning", "--max-messages", "10000"];
    assert!(said(&mut java("org.apache.kafka.tools.consumer.ConsoleConsumer", &consume), b"") == text);
    served.broker.stop();
}
