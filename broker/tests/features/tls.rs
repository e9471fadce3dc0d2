//! TLS listeners of a real process: versions, certificates of both sides, and clients that do not behave.
//! Real Kafka clients over TLS are in `clients.rs`.

use std::io::{ErrorKind, Read as _, Write as _};
use std::path::Path;
use std::time::Duration;

use rustls::version::{TLS12, TLS13};
use thalweg_testkit::certificates::{Authority, write};
use thalweg_testkit::{Broker, Options, Signal, StartError, Stopwatch, free_ports};

use crate::tls_client::{Client, answer, request, tcp};

/// A broker that listens plainly and with TLS, and all who vouch for somebody.
pub(crate) struct Served {
    pub(crate) broker: Broker,
    pub(crate) address: String,
    pub(crate) authority: Authority,
    dir: tempfile::TempDir,
}

fn prepare(settings: &[(&str, &str)]) -> Served {
    let (authority, dir) = (Authority::new("authority"), tempfile::tempdir().unwrap());
    let store = write(dir.path(), "server.pem", &authority.vouch_for("server").pem());
    let trusted = write(dir.path(), "trusted.pem", authority.pem());
    let [port] = free_ports();
    let address = format!("127.0.0.1:{port}");
    let mut broker = Broker::prepare(Options::default().env("THALWEG_LOG", "info,thalweg_broker::net=debug"));
    let listeners = format!("PLAINTEXT://{},SSL://{address}", broker.bootstrap());
    let fixed = [
        ("listeners", listeners.as_str()),
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.location", store.to_str().unwrap()),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", trusted.to_str().unwrap()),
    ];
    for (key, value) in fixed.iter().chain(settings) {
        broker.options_mut().properties.push(((*key).to_owned(), (*value).to_owned()));
    }
    Served { broker, address, authority, dir }
}

pub(crate) fn serve(settings: &[(&str, &str)]) -> Served {
    let mut served = prepare(settings);
    served.broker.restart();
    served
}

#[test]
fn clients_speak_1_2_and_1_3_and_only_what_is_enabled() {
    let both = serve(&[]);
    for (version, name) in [(&TLS12, "TLSv1_2"), (&TLS13, "TLSv1_3")] {
        let mut client = Client::with_versions(&both.address, &both.authority, None, &[version]).unwrap();
        assert_eq!(format!("{:?}", client.version()), name);
        // Many at once, whose answers come in order.
        let many: Vec<u8> = (0..500).flat_map(request).collect();
        client.send(&many).unwrap();
        (0..500).for_each(|correlation| assert_eq!(answer(client.stream()).unwrap(), correlation));
    }
    let new = serve(&[("listener.name.ssl.ssl.enabled.protocols", "TLSv1.3")]);
    assert!(Client::with_versions(&new.address, &new.authority, None, &[&TLS12]).is_err());
    Client::with_versions(&new.address, &new.authority, None, &[&TLS13]).unwrap();
}

#[test]
fn a_client_is_who_its_certificate_says() {
    let rules = "RULE:^.*CN=([a-z]+).*$/$1/U";
    let mut served = serve(&[("ssl.client.auth", "required"), ("ssl.principal.mapping.rules", rules)]);
    let (known, stranger) = (served.authority.vouch_for("alice"), Authority::new("stranger").vouch_for("mallory"));
    for version in [&TLS12, &TLS13] {
        let connect = |shows| Client::with_versions(&served.address, &served.authority, shows, &[version]);
        connect(Some(&known)).unwrap();
        assert!(connect(None).is_err(), "nothing was shown");
        assert!(connect(Some(&stranger)).is_err(), "nobody vouches for it");
    }
    assert!(served.broker.log().contains("User:ALICE"), "{}", served.broker.log_tail());
    assert!(!served.broker.log().contains("MALLORY"));
    served.broker.stop();
}

#[test]
fn a_certificate_may_be_asked_for_and_not_shown() {
    let served = serve(&[("ssl.client.auth", "requested")]);
    Client::connect(&served.address, &served.authority, None).unwrap();
    Client::connect(&served.address, &served.authority, Some(&served.authority.vouch_for("alice"))).unwrap();
    let stranger = Authority::new("stranger").vouch_for("mallory");
    assert!(Client::connect(&served.address, &served.authority, Some(&stranger)).is_err());
    let log = served.broker.log();
    assert!(log.contains("User:ANONYMOUS") && log.contains("User:O=Thalweg,CN=alice"), "{}", served.broker.log_tail());
}

/// Reads until the other side closes; an error counts as that, but not silence.
fn wait_for_end(stream: &mut std::net::TcpStream) -> usize {
    let mut rest = Vec::new();
    if let Err(error) = stream.read_to_end(&mut rest) {
        assert!(!matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut), "it was not closed");
    }
    rest.len()
}

#[test]
fn those_who_do_not_shake_hands_are_sent_away_and_disturb_nobody() {
    let served = serve(&[("thalweg.request.receive.max.ms", "1000")]);
    let mut client = Client::connect(&served.address, &served.authority, None).unwrap();
    // Plain Kafka on the TLS port, garbage, and TLS on the plain port.
    for bytes in [request(1), vec![0x5a; 4096]] {
        let mut stream = tcp(&served.address);
        stream.write_all(&bytes).unwrap();
        wait_for_end(&mut stream);
    }
    assert!(Client::connect(served.broker.bootstrap(), &served.authority, None).is_err());
    // The beginning of a ClientHello, and nothing at all.
    let mut halves: Vec<_> = (0..50).map(|_| tcp(&served.address)).collect();
    let (silent, halting) = halves.split_at_mut(25);
    halting.iter_mut().for_each(|stream| stream.write_all(&[22, 3, 1, 1, 0, 1, 0]).unwrap());
    client.ask(7).unwrap();
    Client::connect(&served.address, &served.authority, None).unwrap();
    let began = Stopwatch::start();
    for stream in silent.iter_mut().chain(halting) {
        wait_for_end(stream);
    }
    assert!(began.elapsed() < Duration::from_secs(10), "{:?}", began.elapsed());
    client.ask(8).unwrap();
    assert!(served.broker.log().contains("TLS: the handshake"), "{}", served.broker.log_tail());
}

#[test]
fn an_end_is_announced() {
    let mut served = serve(&[("connections.max.idle.ms", "1000")]);
    let mut client = Client::connect(&served.address, &served.authority, None).unwrap();
    // Without a close_notify this would be an error: UnexpectedEof.
    assert_eq!(client.stream().read(&mut [0; 16]).unwrap(), 0);
    let mut client = Client::connect(&served.address, &served.authority, None).unwrap();
    client.stream().conn.send_close_notify();
    client.stream().flush().unwrap();
    assert_eq!(client.stream().read(&mut [0; 16]).unwrap(), 0);
    served.broker.stop();
}

#[test]
fn certificates_are_replaced_while_clients_are_connected() {
    let served = serve(&[]);
    let mut before = Client::connect(&served.address, &served.authority, None).unwrap();
    write(served.dir.path(), "server.pem", "nothing that could be served");
    served.broker.await_log("ssl.keystore.location");
    let same = Client::connect(&served.address, &served.authority, None).unwrap();
    assert_eq!(same.server(), before.server());
    write(served.dir.path(), "server.pem", &served.authority.vouch_for("newer").pem());
    served.broker.await_log("new connections get the new TLS settings");
    let after = Client::connect(&served.address, &served.authority, None).unwrap();
    assert_ne!(after.server(), before.server());
    before.ask(9).unwrap();
}

#[test]
fn sighup_reloads_certificates_that_look_unchanged() {
    let served = serve(&[]);
    let replace = |name: &str| {
        let path = write(served.dir.path(), "next.pem", &format!("{:\n<4096}", served.authority.vouch_for(name).pem()));
        std::fs::File::open(&path).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
        std::fs::rename(path, served.dir.path().join("server.pem")).unwrap();
    };
    replace("first");
    served.broker.await_log("new connections get the new TLS settings");
    let mut before = Client::connect(&served.address, &served.authority, None).unwrap();
    replace("second");
    served.broker.signal(Signal::HangUp);
    served.broker.await_log("reloaded on SIGHUP");
    assert_ne!(Client::connect(&served.address, &served.authority, None).unwrap().server(), before.server());
    before.ask(9).unwrap();
}

/// Each mistake stops the start with one line that names the key.
#[test]
fn mistakes_stop_the_start() {
    let other = Authority::new("other").vouch_for("other");
    let dir = tempfile::tempdir().unwrap();
    let mixed =
        write(dir.path(), "mixed.pem", &format!("{}{}", Authority::new("a").vouch_for("b").key, other.certificate));
    for (key, value, expected) in [
        ("ssl.keystore.location", "/nowhere/server.pem", "No such file"),
        ("ssl.keystore.location", "", "must name a file"),
        ("ssl.keystore.location", mixed.to_str().unwrap(), "does not match the first certificate"),
        ("ssl.keystore.type", "BCFKS", "PEM or PKCS12"),
        ("ssl.enabled.protocols", "TLSv1.1", "TLSv1.2"),
        ("ssl.principal.mapping.rules", "RULE:a/b", "invalid rule"),
    ] {
        let Served { mut broker, dir: _dir, .. } = prepare(&[(key, value)]);
        let Err(StartError::Exited { log, .. }) = broker.try_restart() else { panic!("{key}={value} was taken") };
        let lines: Vec<_> = log.lines().filter(|line| line.starts_with("thalwegd: ")).collect();
        assert!(matches!(lines[..], [line] if line.contains(key) && line.contains(expected)), "{key}={value}: {log}");
    }
}

#[test]
fn a_store_that_only_java_reads_says_how_it_is_converted() {
    let dir = tempfile::tempdir().unwrap();
    let store: &Path = &dir.path().join("server.jks");
    std::fs::write(store, [0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 2]).unwrap();
    let settings = [("ssl.keystore.type", "JKS"), ("ssl.keystore.location", store.to_str().unwrap())];
    let Served { mut broker, dir: _dir, .. } = prepare(&settings);
    let Err(StartError::Exited { log, .. }) = broker.try_restart() else { panic!("it was taken") };
    assert!(log.contains("keytool -importkeystore"), "{log}");
}
