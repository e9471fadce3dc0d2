//! GSSAPI against MIT's KDC. Java's client is in `clients/kerberos.rs`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use thalweg_kerberos::{Client, Config, Contents, Credential, Name, TicketSource, Tickets, wall_clock};
use thalweg_protocol::messages::MetadataRequest;
use thalweg_testkit::kerberos::{AES, FAR, HOME, Kdc, MODULE, SERVICE, SHA1, SHA2};
use thalweg_testkit::{Broker, Need, Options, Program, eventually, have, operate, try_operate};

use crate::speaker::Speaker;
use crate::wire::{PATIENCE, Reply, frame};

const KCAT: Need = Need::tool(&["kcat", "-V"], "kcat");
const REFUSED: &str =
    "Authentication failed during authentication due to invalid credentials with SASL mechanism GSSAPI";

fn start(kdc: &Kdc, options: Options, ciphers: &[&str]) -> (Broker, String) {
    let (options, address) = kdc.configure(options, &kdc.add(SERVICE, ciphers));
    (Broker::start(options), address)
}

fn outcome(command: &mut Command) -> Result<String, String> {
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

fn thalweg(kdc: &Kdc, address: &str, line: &str) -> Result<String, String> {
    outcome(kdc.command(Program::CommandLine.path()).args(line.split(' ')).args(["-b", address]))
}

fn ticket(kdc: &Kdc, principal: &str, keytab: &Path) -> Credential {
    let (principal, contents) = (Name::parse(principal, Some(HOME)).unwrap(), Contents::File(keytab.to_owned()));
    let config = Config::parse(&std::fs::read_to_string(kdc.config()).unwrap());
    Tickets::new(TicketSource::Keytab { principal, contents }, config).for_service("kafka", "localhost").unwrap()
}

/// A whole login on this connection. Returns the session's lifetime in milliseconds.
fn log_in(speaker: &mut Speaker, (client, mut message): (Client, Vec<u8>)) -> Result<i64, String> {
    assert_eq!(speaker.shake_hands(1, "GSSAPI").unwrap().error_code, 0);
    let mut client = Some(client);
    while let Some(waiting) = client {
        (client, message) = waiting.respond(&speaker.say(&message)?.auth_bytes).unwrap();
    }
    speaker.say(&message).map(|answer| answer.session_lifetime_ms)
}

fn present(address: &str, credential: &Credential) -> Result<i64, String> {
    log_in(&mut Speaker::connect(address), Client::start(credential, wall_clock()))
}

#[test]
fn kcat_and_thalweg_log_in_with_each_aes_type() {
    let Some(kdc) = Kdc::start().filter(|_| have("kerberos", &[KCAT])) else { return };
    let (_broker, address) = start(&kdc, Options::default(), &[SHA1]);
    let (record, cached) = (kdc.path("record"), kdc.login("cached", "useTicketCache=true"));
    for (offset, cipher) in AES.into_iter().enumerate() {
        kdc.admin(HOME, &format!("setstr {SERVICE} session_enctypes {cipher}"));
        kdc.rotate(SERVICE, &[cipher], &kdc.path("kafka-localhost.keytab"));
        let (login, keytab) = (kdc.user(cipher, &[cipher]), kdc.path(&format!("{cipher}.keytab")));
        std::fs::write(&record, cipher).unwrap();
        thalweg(&kdc, &address, &format!("topic create t{offset} -p 1 --command-config {login}")).unwrap();
        kdc.kinit(cipher, &keytab);
        let produce = format!("produce t{offset} --file {} --command-config {cached}", record.display());
        thalweg(&kdc, &address, &produce).unwrap();
        let mut kcat = kdc.command("kcat");
        // Cargo's path leads to the tests' own librdkafka, which lacks GSSAPI.
        kcat.env_remove("LD_LIBRARY_PATH");
        kcat.args([
            "-C",
            "-e",
            "-q",
            "-b",
            &address,
            "-t",
            &format!("t{offset}"),
            "-X",
            "security.protocol=sasl_plaintext",
        ]);
        assert_eq!(outcome(kcat.args(["-X", "sasl.kerberos.min.time.before.relogin=0"])), Ok(format!("{cipher}\n")));
        let tickets = outcome(kdc.command("klist").arg("-e")).unwrap();
        assert!(tickets.contains(&format!("{cipher}, {cipher}")), "{tickets}");
    }
}

#[test]
fn a_failed_login_names_its_cause_in_the_log_and_not_to_the_client() {
    let Some(kdc) = Kdc::start() else { return };
    let (broker, address) = start(&kdc, Options::default(), &[SHA2]);
    let alice = ticket(&kdc, "alice", &kdc.add("alice", &[SHA2]));
    let refuse = |first: &[u8], cause: &str| {
        let mut speaker = Speaker::connect(&address);
        speaker.shake_hands(1, "GSSAPI").unwrap();
        assert_eq!(speaker.say(first).unwrap_err(), REFUSED);
        broker.await_log(cause);
    };
    let first = |credential: &Credential| Client::start(credential, wall_clock()).1;

    let (client, recorded) = Client::start(&alice, wall_clock());
    assert_eq!(log_in(&mut Speaker::connect(&address), (client, recorded.clone())), Ok(0));
    refuse(&recorded, "alice@HOME.TEST: replay");
    refuse(&Client::start(&alice, wall_clock() - Duration::from_secs(400)).1, "alice@HOME.TEST: clock skew");
    refuse(&recorded[..recorded.len() - 1], "the client's first message is malformed");
    let far = format!("bob@{FAR}");
    refuse(&first(&ticket(&kdc, &far, &kdc.add(&far, &[SHA1]))), "bob@FAR.TEST: no rule of sasl.kerberos.principal");

    let (keytab, elsewhere) = (kdc.path("alice.keytab"), kdc.path("elsewhere.keytab"));
    kdc.rotate(SERVICE, &[SHA2], &elsewhere);
    refuse(&first(&ticket(&kdc, "alice", &keytab)), "needs version 3 of the key of kafka/localhost@HOME.TEST");
    kdc.rotate(SERVICE, &["arcfour-hmac", SHA2], &elsewhere);
    refuse(&first(&ticket(&kdc, "alice", &keytab)), "the ticket uses RC4, which is refused");
}

#[test]
fn the_keytab_is_reloaded_and_keeps_older_tickets_valid() {
    let Some(kdc) = Kdc::start() else { return };
    let (broker, address) = start(&kdc, Options::default(), &[SHA1]);
    let (keytab, alice) = (kdc.path("kafka-localhost.keytab"), kdc.add("alice", &[SHA1]));
    let older = ticket(&kdc, "alice", &alice);
    kdc.rotate(SERVICE, &[SHA1], &keytab);
    let newer = ticket(&kdc, "alice", &alice);
    assert_eq!([&older, &newer].map(|it| present(&address, it)), [Ok(0), Ok(0)]);

    kdc.admin(HOME, &format!("ktremove -k {} {SERVICE} old", keytab.display()));
    assert_eq!([&older, &newer].map(|it| present(&address, it)), [Err(REFUSED.to_owned()), Ok(0)]);
    std::fs::write(&keytab, [5, 2, 0, 0, 9, 9]).unwrap();
    assert_eq!(present(&address, &newer), Ok(0));
    broker.await_log("the keytab's previous keys stay in use");
}

#[test]
fn a_broker_needs_a_key_of_its_service_and_takes_large_tickets() {
    let Some(kdc) = Kdc::start() else { return };
    let weak = kdc.add(SERVICE, &["arcfour-hmac"]);
    for (keytab, expected) in [(&weak, "no AES key of kafka/localhost@HOME.TEST"), (&kdc.path("none"), "cannot read")] {
        let Err(error) = Broker::try_start(kdc.configure(Options::default(), keytab).0) else { panic!("it started") };
        assert!(format!("{error:?}").contains(expected), "{error:?}");
    }
    kdc.rotate(SERVICE, &[SHA2], &weak);
    let (options, address) = kdc.configure(Options::default(), &weak);
    let unnamed = format!("{MODULE} keyTab=\"{}\";", weak.display());
    let _broker = Broker::start(options.property("listener.name.sasl_plaintext.gssapi.sasl.jaas.config", unnamed));

    // Addresses inflate a ticket, as groups do in Active Directory.
    let (config, alice) = (std::fs::read_to_string(kdc.config()).unwrap(), kdc.add("alice", &[SHA2]));
    let addresses: String =
        (0..4_000).map(|it| format!("extra_addresses = 127.0.{}.{}\n", it / 256, it % 256)).collect();
    std::fs::write(kdc.config(), format!("{config}[libdefaults]\nnoaddresses = false\n{addresses}")).unwrap();
    kdc.kinit("alice", &alice);
    let tickets = Tickets::new(TicketSource::Cache(Contents::File(kdc.path("cache"))), Config::parse(&config));
    let large = tickets.for_service("kafka", "localhost").unwrap();
    assert!(Client::start(&large, wall_clock()).1.len() > 60_000);
    assert_eq!(present(&address, &large), Ok(0));
}

#[test]
fn a_session_is_renewed_only_by_the_same_user_and_a_bare_login_works() {
    let Some(kdc) = Kdc::start() else { return };
    let (_broker, address) = start(&kdc, Options::default().property("connections.max.reauth.ms", 600_000), &[SHA2]);
    let [alice, bob] = ["alice", "bob"].map(|user| ticket(&kdc, user, &kdc.add(user, &[SHA2])));
    for (second, is_same) in [(&alice, true), (&bob, false)] {
        let mut speaker = Speaker::connect(&address);
        assert_eq!(log_in(&mut speaker, Client::start(&alice, wall_clock())), Ok(600_000));
        assert_eq!(log_in(&mut speaker, Client::start(second, wall_clock())).is_ok(), is_same);
    }

    let (mut speaker, (client, mut message)) = (Speaker::connect(&address), Client::start(&alice, wall_clock()));
    speaker.shake_hands(0, "GSSAPI").unwrap();
    let mut client = Some(client);
    while let Some(waiting) = client {
        speaker.wire.send(&frame(&message));
        let Reply::Answer(answer) = speaker.wire.reply(PATIENCE) else { panic!("no answer") };
        (client, message) = waiting.respond(&answer).unwrap();
    }
    speaker.wire.send(&frame(&message));
    assert_eq!(speaker.wire.ask(9, &MetadataRequest::default()).brokers.len(), 1);
}

#[test]
fn rules_and_the_audit_log_use_the_mapped_name_of_another_realms_user() {
    let Some(mut kdc) = Kdc::start() else { return };
    let options = Options::default()
        .property("sasl.kerberos.principal.to.local.rules", r"RULE:[1:far-$1@$0](.*@FAR.TEST)s/@.*///L,DEFAULT")
        .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .property("super.users", "User:admin");
    let (_broker, address) = start(&kdc, options, &[SHA1]);
    let (admin, bob) = (kdc.user("admin/ops", &[SHA2]), kdc.user(&format!("Bob@{FAR}"), &[SHA1]));
    let run = |login: &str, line: &str| thalweg(&kdc, &address, &format!("{line} --command-config {login}"));
    assert!(run(&bob, "topic create orders").unwrap_err().contains("AUTHORIZATION_FAILED"));
    run(&admin, "acl grant far-bob --topic orders --operation create,describe").unwrap();
    eventually(|| run(&bob, "topic create orders"));
    let has_event = |events: &String| events.lines().any(|it| it.contains("far-bob") && it.contains("Bob@FAR.TEST"));
    eventually(|| run(&admin, "audit --json").and_then(|it| Some(it.clone()).filter(has_event).ok_or(it)));

    let said = |kdc: &Kdc, address: &str, login: &str| {
        thalweg(kdc, address, &format!("topic list --timeout 2 --command-config {login}")).unwrap_err()
    };
    assert!(said(&kdc, &address.replace("localhost", "127.0.0.1"), &admin).contains("does not know this service"));
    assert!(said(&kdc, &address, &kdc.login("cached", "useTicketCache=true")).contains("run kinit"));
    kdc.rotate("admin/ops", &[SHA2], &kdc.path("elsewhere.keytab"));
    assert!(said(&kdc, &address, &admin).contains("export the keytab again"));
    kdc.stop();
    assert!(said(&kdc, &address, &bob).contains("cannot reach the KDC"));
}

#[test]
fn links_and_the_load_generator_log_in_with_a_keytab_or_a_cache() {
    let Some(kdc) = Kdc::start() else { return };
    let (_source, address) = start(&kdc, Options::default().property("connections.max.reauth.ms", 2_000), &[SHA2]);
    let logins = [kdc.user("alice", &[SHA2]), kdc.login("cached", "useTicketCache=true")];
    kdc.kinit("alice", &kdc.path("alice.keytab"));
    let other = kdc.login("other", "useTicketCache=true principal=bob");
    let refusal = thalweg(&kdc, &address, &format!("topic list --command-config {other}")).unwrap_err();
    assert!(refusal.contains("the ticket cache belongs to alice@"), "{refusal}");

    // The target's node has neither krb5.conf nor the keytab.
    let mut target = Broker::start(Options::default().env("KRB5_CONFIG", kdc.path("none").display()));
    for (number, login) in logins.iter().enumerate() {
        let topic = format!("t{number}");
        thalweg(&kdc, &address, &format!("topic create {topic} -p 1 --command-config {login}")).unwrap();
        let mut load = kdc.command(Program::Bench.path());
        load.args(["run", "--partitions", "1", "--bootstrap", &address, "--topic", &topic, "--command-config", login]);
        outcome(load.args(["--rate", "100", "--warmup", "0", "--duration", "3"])).unwrap();
        let create = format!("link create {topic} --from {address} --topics {topic} --from-config {login}");
        thalweg(&kdc, target.bootstrap(), &create).unwrap();
    }
    target.stop();
    let record = kdc.path("record");
    std::fs::write(&record, "last").unwrap();
    for topic in ["t0", "t1"] {
        thalweg(&kdc, &address, &format!("produce {topic} --file {} --command-config {}", record.display(), logins[0]))
            .unwrap();
    }
    ["alice.keytab", "cache"].iter().for_each(|file| std::fs::remove_file(kdc.path(file)).unwrap());
    target.restart();
    for topic in ["t0", "t1"] {
        let last = || try_operate(target.bootstrap(), &format!("consume {topic} --from -1 -e"));
        eventually(|| last().and_then(|last| if last == "last\n" { Ok(()) } else { Err(last) }));
    }
    assert!(!operate(target.bootstrap(), "link status --json").contains("alice"));
}
