//! Certificates for a test: authorities, and those they vouch for, as PEM files.

use std::fs;
use std::path::{Path, PathBuf};

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

pub struct Authority {
    pem: String,
    issuer: Issuer<'static, KeyPair>,
}

/// A certificate and its key.
pub struct Identity {
    pub certificate: String,
    pub key: String,
}

pub const HERE: &[&str] = &["localhost", "127.0.0.1"];

fn params(name: &str, hosts: &[&str]) -> CertificateParams {
    let hosts: Vec<_> = hosts.iter().map(|host| (*host).to_owned()).collect();
    let mut params = CertificateParams::new(hosts).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

impl Authority {
    pub fn new(name: &str) -> Self {
        let mut params = params(name, HERE);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let pem = params.self_signed(&key).unwrap().pem();
        Self { pem, issuer: Issuer::new(params, key) }
    }

    pub fn pem(&self) -> &str {
        &self.pem
    }

    pub fn vouch_for(&self, name: &str) -> Identity {
        self.vouch_for_host(name, HERE)
    }

    pub fn vouch_for_host(&self, name: &str, hosts: &[&str]) -> Identity {
        let mut params = params(name, hosts);
        params.distinguished_name.push(DnType::OrganizationName, "Thalweg");
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        Identity { certificate: certificate.pem(), key: key.serialize_pem() }
    }
}

impl Identity {
    /// Key and certificate in one file, as `ssl.keystore.location` wants them.
    pub fn pem(&self) -> String {
        format!("{}{}", self.key, self.certificate)
    }
}

/// Replaces a file at once, as whoever renews certificates should.
pub fn write(dir: &Path, name: &str, text: &str) -> PathBuf {
    let (path, draft) = (dir.join(name), dir.join("draft"));
    fs::write(&draft, text).unwrap();
    fs::rename(draft, &path).unwrap();
    path
}
