//! librdkafka's TLS properties in `-X`.

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DnType, IsCa, KeyIdMethod,
    KeyPair, RevokedCertParams, date_time_ymd,
};
use thalweg_testkit::certificates::write;
use thalweg_testkit::{Broker, Options};

use crate::support::{Outcome, thalweg};

/// One client key in several formats, written by openssl and keytool. The password is `secret`.
pub(crate) const KEYS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../broker/transport/src/tls/testdata");
const MORE_KEYS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/testdata");
const BROKER_SERIAL: u64 = 7;

/// A TLS broker with the topic `t`. Its certificate has a P-256 key and names only 127.0.0.1.
struct Setup {
    broker: Broker,
    authority: CertifiedIssuer<'static, KeyPair>,
    dir: tempfile::TempDir,
}

impl Setup {
    fn start(more: &[&str]) -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "authority");
        let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        params.serial_number = Some(BROKER_SERIAL.into());
        let (key, dir) = (KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(), tempfile::tempdir().unwrap());
        let store = key.serialize_pem() + &params.signed_by(&key, &authority).unwrap().pem();
        let store = format!("ssl.keystore.location={}", write(dir.path(), "broker.pem", &store).display());
        let settings: Vec<_> =
            [&["ssl.keystore.type=PEM", &store], more].concat().into_iter().map(String::from).collect();
        let setup =
            Self { broker: Broker::start(Options::default().protocol("SSL").settings(&settings)), authority, dir };
        let identity = format!("ssl.keystore.location={KEYS}/keytool.p12\nssl.keystore.password=secret");
        setup.run_with_file(&identity, &["topic", "create", "t"]).ok();
        setup
    }

    /// Writes a file and returns the property that names it.
    fn file(&self, key: &str, text: &str) -> String {
        format!("{key}={}", write(self.dir.path(), key, text).display())
    }

    fn run_with_file(&self, lines: &str, arguments: &[&str]) -> Outcome {
        let trust = self.file("ssl.ca.location", &self.authority.pem());
        let file = write(self.dir.path(), "client", &format!("security.protocol=SSL\n{trust}\n{lines}"));
        thalweg(self.broker.bootstrap(), &[arguments, &["--command-config", file.to_str().unwrap()]].concat())
    }

    fn produce(&self, properties: &[&str]) -> Outcome {
        let mut arguments = vec!["produce", "t", "v"];
        arguments.extend(properties.iter().flat_map(|property| ["-X", property]));
        self.run_with_file("", &arguments)
    }

    fn revoke(&self, serial: u64, expiry_year: i32) -> String {
        let issued = date_time_ymd(2020, 1, 1);
        let revoked = RevokedCertParams {
            serial_number: serial.into(),
            revocation_time: issued,
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: issued,
            next_update: date_time_ymd(expiry_year, 1, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: vec![revoked],
            key_identifier_method: KeyIdMethod::Sha256,
        };
        self.file("ssl.crl.location", &list.signed_by(&self.authority).unwrap().pem().unwrap())
    }
}

#[test]
fn encrypted_keys_and_pkcs12_stores_identify_the_client() {
    let trusted = format!("ssl.truststore.location={KEYS}/certificate.pem");
    let setup = Setup::start(&["ssl.client.auth=required", "ssl.truststore.type=PEM", &trusted]);
    setup.produce(&[]).failed();
    let certificate = format!("ssl.certificate.location={KEYS}/certificate.pem");
    for (kind, folder, file) in [
        ("key", KEYS, "encrypted.pem"),
        ("key", MORE_KEYS, "pkcs8-des3.pem"),
        ("key", MORE_KEYS, "traditional-des3.pem"),
        ("key", MORE_KEYS, "traditional-aes256.pem"),
        ("keystore", KEYS, "openssl.p12"),
    ] {
        let (location, password) = (format!("ssl.{kind}.location={folder}/{file}"), format!("ssl.{kind}.password"));
        let produce = |value: &str| setup.produce(&[&certificate, &location, &format!("{password}={value}")]);
        produce("secret").ok();
        for outcome in ["wrong", ""].map(produce) {
            assert!(outcome.failed().contains(&password), "{file}: {outcome}");
        }
    }
}

#[test]
fn the_brokers_certificate_is_verified_as_configured() {
    const EXEMPT: &str = "enable.ssl.certificate.verification=false";
    let setup = Setup::start(&[]);
    let stranger = format!("ssl.ca.location={KEYS}/certificate.pem");
    setup.produce(&[&stranger, EXEMPT]).ok();
    setup.run_with_file(EXEMPT, &["produce", "t", "v", "-X", &stranger]).failed();
    let stranger_text = std::fs::read_to_string(format!("{KEYS}/certificate.pem")).unwrap();
    setup.produce(&[&format!("ssl.ca.pem={stranger_text}")]).ok();

    let directory = format!("ssl.ca.location={}", setup.dir.path().display());
    setup.produce(&[&directory]).failed();
    write(setup.dir.path(), "5ed36f99.0", &setup.authority.pem());
    setup.produce(&[&directory]).ok();

    let other_name = format!("bootstrap.servers=SSL://{}", setup.broker.bootstrap().replace("127.0.0.1", "localhost"));
    assert!(setup.produce(&[&other_name]).failed().contains("not valid for name"));
    setup.produce(&[&other_name, "ssl.endpoint.identification.algorithm=none"]).ok();
    setup.produce(&[&other_name, "security.protocol=plaintext"]).failed();

    setup.produce(&[&setup.revoke(BROKER_SERIAL + 1, 2999)]).ok();
    assert!(setup.produce(&[&setup.revoke(BROKER_SERIAL + 1, 2021)]).failed().contains("expired"));
    setup.produce(&[&setup.file("ssl.crl.location", "no list")]).failed();
    let revoked = setup.revoke(BROKER_SERIAL, 2999);
    let outcome = setup.produce(&[&revoked, &other_name, "ssl.endpoint.identification.algorithm=none"]);
    assert!(outcome.failed().contains("Revoked"), "{outcome}");
    for outcome in [setup.produce(&[&revoked, EXEMPT]), setup.run_with_file(&revoked, &["topic", "list"])] {
        outcome.ok();
        assert!(outcome.stderr.contains("ssl.crl.location has no effect"), "{outcome}");
    }
}

#[test]
fn lists_of_algorithms_restrict_the_handshake() {
    let tls12 =
        Setup::start(&["ssl.enabled.protocols=TLSv1.2", "ssl.cipher.suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"]);
    let tls13 = Setup::start(&["ssl.enabled.protocols=TLSv1.3", "ssl.cipher.suites=TLS_AES_128_GCM_SHA256"]);
    for (setup, property, code) in [
        (&tls12, "ssl.cipher.suites=AES256-SHA:ECDHE-ECDSA-AES128-GCM-SHA256", 0),
        (&tls12, "ssl.cipher.suites=HIGH:!aNULL:!SHA256:@STRENGTH", 0),
        (&tls12, "ssl.cipher.suites=ALL:-AES:ECDHE+AESGCM", 0),
        (&tls12, "ssl.cipher.suites=DEFAULT@SECLEVEL=2", 0),
        (&tls12, "ssl.cipher.suites=!AES128:ALL", 1),
        (&tls12, "ssl.cipher.suites=ALL:-AES:+AES", 1),
        (&tls12, "ssl.cipher.suites=ECDHE+AES256", 1),
        (&tls12, "ssl.cipher.suites=DEFAULT@SECLEVEL=3", 1),
        (&tls13, "ssl.cipher.suites=AES256-SHA", 0),
        (&tls13, "ssl.cipher.suites=TLS_AES_128_GCM_SHA256", 0),
        (&tls13, "ssl.cipher.suites=TLS_AES_256_GCM_SHA384", 1),
        (&tls13, "ssl.curves.list=P-521:P-384", 0),
        (&tls13, "ssl.curves.list=P-521", 1),
        (&tls13, "ssl.sigalgs.list=RSA+SHA256:ECDSA+SHA256", 0),
        (&tls13, "ssl.sigalgs.list=ed25519", 1),
        (&tls13, "ssl.providers=fips", 2),
    ] {
        let outcome = setup.produce(&[property]);
        assert_eq!(outcome.code, Some(code), "{property}: {outcome}");
    }
}
