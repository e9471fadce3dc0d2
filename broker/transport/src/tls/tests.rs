//! All store formats, as written by openssl and keytool, and the errors for invalid stores. The password is `secret`.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::path::Path;
use std::sync::Arc;

use thalweg_model::config::{BrokerLayers, Overrides};
use thalweg_model::security::{Principal, SecurityProtocol};

use super::settings::{ClientAuth, TlsSettings};
use super::{ListenerTls, NodeTls, stores};

const KEY: &str = include_str!("testdata/key.pem");
const CERTIFICATE: &str = include_str!("testdata/certificate.pem");

fn file(name: &str) -> String {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tls/testdata").join(name).display().to_string()
}

fn layers(settings: &[(&str, &str)]) -> BrokerLayers {
    let fixed: Overrides = settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    BrokerLayers { fixed: Arc::new(fixed), ..BrokerLayers::default() }
}

fn made(settings: &[(&str, &str)]) -> Result<ListenerTls, String> {
    let settings = TlsSettings::of_listener(&layers(settings), "CLIENTS", SecurityProtocol::Ssl);
    settings.and_then(|settings| ListenerTls::make(&settings, SecurityProtocol::Ssl)).map_err(|error| error.to_string())
}

fn store<'a>(kind: &'a str, file: &'a str) -> [(&'a str, &'a str); 2] {
    [("ssl.keystore.type", kind), ("ssl.keystore.location", file)]
}

#[test]
fn key_stores_of_all_kinds_are_read() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: String| {
        let path = dir.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    };
    let encrypted = include_str!("testdata/encrypted.pem");
    let (plain, encrypted) =
        (write("a", format!("{KEY}{CERTIFICATE}")), write("b", format!("{CERTIFICATE}{encrypted}")));
    let password = ("ssl.keystore.password", "secret");
    for settings in [
        store("PEM", &plain).to_vec(),
        [&store("PEM", &encrypted)[..], &[("ssl.key.password", "secret")]].concat(),
        [&store("PKCS12", &file("openssl.p12"))[..], &[password]].concat(),
        [&store("PKCS12", &file("keytool.p12"))[..], &[password]].concat(),
        // As Java does it: what keytool writes today is PKCS12, whatever it is called.
        [&store("JKS", &file("keytool.p12"))[..], &[password]].concat(),
        vec![
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.key", &KEY.replace('\n', " ")),
            ("ssl.keystore.certificate.chain", CERTIFICATE),
        ],
    ] {
        let read = TlsSettings::of_listener(&layers(&settings), "CLIENTS", SecurityProtocol::Ssl).unwrap();
        let identity = stores::identity(&read).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(identity.chain, stores::certificates(CERTIFICATE).unwrap());
        made(&settings).unwrap_or_else(|error| panic!("{error}"));
    }
}

#[test]
fn trust_stores_are_read() {
    let (pem, keytool) = (file("certificate.pem"), file("trusted.p12"));
    for settings in [
        vec![("ssl.truststore.type", "PEM"), ("ssl.truststore.location", &*pem)],
        vec![("ssl.truststore.location", &*keytool), ("ssl.truststore.password", "secret")],
        vec![("ssl.truststore.type", "PEM"), ("ssl.truststore.certificates", CERTIFICATE)],
    ] {
        let read = TlsSettings::of_listener(&layers(&settings), "CLIENTS", SecurityProtocol::Ssl).unwrap();
        assert_eq!(stores::trusted(&read).unwrap(), stores::certificates(CERTIFICATE).unwrap());
    }
}

#[test]
fn of_a_chain_with_its_key_only_the_first_certificate_is_trusted() {
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = |name: &str| {
        let made = rcgen::CertificateParams::new(vec![name.to_owned()]).unwrap().self_signed(&key).unwrap();
        p12_keystore::Certificate::from_der(made.der()).unwrap()
    };
    let [own, authority, friend] = ["own", "authority", "friend"].map(certificate);
    let mut keys = p12_keystore::KeyStore::new();
    let private = p12_keystore::PrivateKey::from_der(&key.serialize_der()).unwrap();
    let chain = p12_keystore::PrivateKeyChain::new("id", private, [own.clone(), authority]);
    keys.add_entry("key", p12_keystore::KeyStoreEntry::PrivateKeyChain(chain));
    keys.add_entry("friend", p12_keystore::KeyStoreEntry::Certificate(friend.clone()));
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("store.p12");
    std::fs::write(&path, keys.writer("secret").write().unwrap()).unwrap();

    let path = path.display().to_string();
    let settings = [("ssl.truststore.location", &*path), ("ssl.truststore.password", "secret")];
    let read = TlsSettings::of_listener(&layers(&settings), "CLIENTS", SecurityProtocol::Ssl).unwrap();
    let mut trusted: Vec<_> = stores::trusted(&read).unwrap().iter().map(|it| it.to_vec()).collect();
    trusted.sort();
    let mut expected = [own, friend].map(|it| it.as_der().to_vec());
    expected.sort();
    assert_eq!(trusted, expected);
}

#[test]
fn certificates_that_end_are_warned_of() {
    let mut params = rcgen::CertificateParams::new(vec!["host".to_owned()]).unwrap();
    params.not_before = rcgen::date_time_ymd(2030, 1, 1);
    params.not_after = rcgen::date_time_ymd(2031, 1, 1);
    let certificate = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
    let doubt = |year, month, day| {
        let now = rcgen::date_time_ymd(year, month, day).unix_timestamp();
        super::own::doubt(certificate.der(), now).unwrap_or_default()
    };
    assert!(doubt(2029, 12, 31).contains("not valid before Jan  1"), "{}", doubt(2029, 12, 31));
    assert_eq!(doubt(2030, 12, 1), "");
    assert!(doubt(2030, 12, 12).contains("expires in 20 days"), "{}", doubt(2030, 12, 12));
    assert!(doubt(2031, 1, 2).contains("expired on Jan  1"), "{}", doubt(2031, 1, 2));
}

#[test]
fn what_is_wrong_is_named_by_its_key() {
    let (keytool, encrypted) = (file("keytool.p12"), file("encrypted.pem"));
    let inline =
        [("ssl.keystore.type", "PEM"), ("ssl.keystore.key", KEY), ("ssl.keystore.certificate.chain", CERTIFICATE)];
    let with = |more: (&'static str, &'static str)| [&inline[..], &[more]].concat();
    let other_key = include_str!("testdata/other-key.pem");
    for (settings, expected) in [
        (store("PKCS12", &keytool).to_vec(), "ssl.keystore.password must be set"),
        ([&store("PKCS12", &keytool)[..], &[("ssl.keystore.password", "wrong")]].concat(), "the right one?"),
        (store("PEM", &keytool).to_vec(), "is its type PKCS12?"),
        (store("PKCS12", &encrypted).to_vec(), "set ssl.keystore.type to PEM"),
        (store("PEM", &encrypted).to_vec(), "there is no certificate in it"),
        (with(("ssl.keystore.key", other_key)), "ssl.keystore.key (listener CLIENTS): the private key does not match"),
        (with(("ssl.keystore.location", "a")), "ssl.keystore.location is set too"),
        (with(("ssl.keystore.password", "a")), "a PEM store has no password"),
        (with(("ssl.client.auth", "required")), "ssl.truststore.location (listener CLIENTS): it must name"),
        (with(("listener.name.clients.ssl.client.auth", "yes")), "yes is invalid"),
        (with(("ssl.cipher.suites", "TLS_RSA_WITH_AES_128_CBC_SHA")), "choose from: TLS_AES_256_GCM_SHA384"),
        (inline[..2].to_vec(), "set it together with"),
    ] {
        let Err(error) = made(&settings) else { panic!("taken, in spite of: {expected}") };
        assert!(error.contains(expected), "{error}");
        assert!(!error.contains("BEGIN") && !error.contains("wrong"), "a secret: {error}");
    }
}

#[test]
fn clients_of_a_sasl_listener_show_certificates_only_where_it_says_so_itself() {
    let asked = |settings: &[(&str, &str)]| {
        TlsSettings::of_listener(&layers(settings), "CLIENTS", SecurityProtocol::SaslSsl).unwrap().client_auth
    };
    assert_eq!(asked(&[("ssl.client.auth", "required")]), ClientAuth::None);
    assert_eq!(asked(&[("listener.name.clients.ssl.client.auth", "required")]), ClientAuth::Required);
}

#[test]
fn a_certificate_becomes_a_principal() {
    let inline =
        [("ssl.keystore.type", "PEM"), ("ssl.keystore.key", KEY), ("ssl.keystore.certificate.chain", CERTIFICATE)];
    let certificate = &stores::certificates(CERTIFICATE).unwrap()[0];
    let principal = |rules, certificate| {
        let tls = made(&[&inline[..], &[("ssl.principal.mapping.rules", rules)]].concat()).unwrap();
        tls.principal(certificate).map(|principal| principal.to_string())
    };
    assert_eq!(principal("DEFAULT", Some(certificate)).unwrap(), "User:CN=test,O=Thalweg");
    assert_eq!(principal("RULE:^CN=(.*?),.*$/$1/U", Some(certificate)).unwrap(), "User:TEST");
    assert_eq!(principal("RULE:^nobody$/a/", None).unwrap(), "User:ANONYMOUS");
    assert!(principal("RULE:^nobody$/a/", Some(certificate)).unwrap_err().contains("no rule"));
}

fn node(settings: &[(&str, &str)], super_users: &[&str]) -> Result<NodeTls, String> {
    let inline =
        [("ssl.keystore.type", "PEM"), ("ssl.keystore.key", KEY), ("ssl.keystore.certificate.chain", CERTIFICATE)];
    let settings = TlsSettings::of_listener(&layers(&[&inline, settings].concat()), "rpc", SecurityProtocol::Ssl);
    let super_users = super_users.iter().map(|user| Principal::parse(user).unwrap()).collect();
    settings.and_then(|settings| NodeTls::make(&settings, &Arc::new(super_users))).map_err(|error| error.to_string())
}

#[test]
fn nodes_are_who_is_listed() {
    let trusted = [("ssl.truststore.type", "PEM"), ("ssl.truststore.certificates", CERTIFICATE)];
    let with = |more: (&'static str, &'static str)| [&trusted[..], &[more]].concat();
    let listed = node(&trusted, &["User:admin", "User:CN=test,O=Thalweg"]).unwrap_or_else(|error| panic!("{error}"));
    listed.check(stores::certificates(CERTIFICATE).unwrap().first()).unwrap();
    let other = stores::certificates(include_str!("testdata/names.pem")).unwrap();
    assert!(listed.check(other.get(1)).unwrap_err().contains("list it in super.users"));
    assert!(listed.check(None).is_err());
    let mapped = with(("ssl.principal.mapping.rules", "RULE:^CN=(.*?),.*$/$1/"));
    node(&mapped, &["User:test"]).unwrap_or_else(|error| panic!("{error}"));
    for (settings, super_users, expected) in [
        (trusted.to_vec(), "User:CN=test", "super.users (listener rpc): User:CN=test,O=Thalweg is not accepted"),
        (mapped, "User:CN=test,O=Thalweg", "super.users (listener rpc): User:test is not accepted"),
        (with(("ssl.principal.mapping.rules", "RULE:.*//")), "User:", "must have a subject"),
        (vec![], "User:CN=test,O=Thalweg", "ssl.truststore.location (listener rpc): it must name"),
        (with(("ssl.endpoint.identification.algorithm", "ldaps")), "User:CN=test,O=Thalweg", "use https, or an empty"),
    ] {
        let Err(error) = node(&settings, &[super_users]) else { panic!("taken, in spite of: {expected}") };
        assert!(error.contains(expected), "{error}");
    }
}
