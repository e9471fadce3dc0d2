//! A certificate authority in a directory. Keys are ECDSA P-256.

use std::path::Path;
use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData,
};

use crate::failure::Failure;
use crate::{files, time};

pub(crate) const CERTIFICATE_FILE: &str = "authority.pem";
const KEY_FILE: &str = "authority.key";
pub(crate) const AUTHORITY_DAYS: u32 = 3650;
pub(crate) const LEAF_DAYS: u32 = 730;
/// A certificate is valid this long before its creation, for hosts whose clocks are behind.
const BACKDATING: Duration = Duration::from_secs(3600);

pub(crate) struct Authority {
    pub(crate) pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// Fails if the directory has an authority.
    pub(crate) fn create(dir: &Path, name: &str, days: u32) -> Result<Self, Failure> {
        let mut params = params(name, &[], days)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate().map_err(failure)?;
        let pem = params.self_signed(&key).map_err(failure)?.pem();
        files::create_private_dir(dir)?;
        files::create(&dir.join(CERTIFICATE_FILE), &pem, 0o644)?;
        files::create_private(&dir.join(KEY_FILE), &key.serialize_pem())?;
        Ok(Self { pem, issuer: Issuer::new(params, key) })
    }

    pub(super) fn load(dir: &Path) -> Result<Self, Failure> {
        let hint = "--authority DIR names the directory from `thalweg cert authority` or `thalweg cluster init`";
        let read = |name| files::read_lossy(&dir.join(name)).map_err(|failure| failure.hint(hint));
        let pem = read(CERTIFICATE_FILE)?;
        let key = KeyPair::from_pem(&read(KEY_FILE)?).map_err(|error| failure(error).hint(hint))?;
        // The wrong key would sign certificates that nobody can verify.
        if super::show::parse(&pem).first().is_none_or(|first| first.public_key != key.subject_public_key_info()) {
            return Err(Failure::new(format!("{KEY_FILE} is not the key of {CERTIFICATE_FILE}")).hint(hint));
        }
        Ok(Self { issuer: Issuer::from_ca_cert_pem(&pem, key).map_err(failure)?, pem })
    }

    /// A key and its certificate in one PEM text, as `ssl.keystore.location` takes them. Without hosts, it is a client's.
    pub(crate) fn issue(&self, name: &str, hosts: &[String], days: u32) -> Result<String, Failure> {
        let mut params = params(name, hosts, days)?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        params.extended_key_usages.extend((!hosts.is_empty()).then_some(ExtendedKeyUsagePurpose::ServerAuth));
        let key = KeyPair::generate().map_err(failure)?;
        Ok(key.serialize_pem() + &params.signed_by(&key, &self.issuer).map_err(failure)?.pem())
    }
}

/// A DNS name or an IP address, without a port.
pub(crate) fn parse_host(text: &str) -> Result<String, &'static str> {
    let is_label = |label: &str| !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    let is_valid = text.parse::<std::net::IpAddr>().is_ok() || text.trim_start_matches("*.").split('.').all(is_label);
    is_valid.then(|| text.to_owned()).ok_or("expected a host name or an IP address, without a port")
}

fn params(name: &str, hosts: &[String], days: u32) -> Result<CertificateParams, Failure> {
    let mut params = CertificateParams::new(hosts).map_err(failure)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    let now = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_millis(time::now_ms().unsigned_abs());
    (params.not_before, params.not_after) = (now - BACKDATING, now + Duration::from_secs(86_400) * days);
    Ok(params)
}

fn failure(error: rcgen::Error) -> Failure {
    Failure::new(format!("cannot make the certificate: {error}"))
}
