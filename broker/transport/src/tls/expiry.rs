//! The expiry of the certificates in use.

use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::own::Own;
use super::settings::{ClientAuth, TlsSettings};
use super::stores;

/// The earliest expiry in each store, in seconds after the Unix epoch.
#[derive(Clone, Copy, Debug)]
pub struct Expiry {
    pub key_store: Option<i64>,
    /// `None` if the listener checks no client certificates.
    pub trust_store: Option<i64>,
}

impl Expiry {
    pub(super) fn of(settings: &TlsSettings, own: &Own) -> Self {
        let trusted = if settings.client_auth == ClientAuth::None { None } else { stores::trusted(settings).ok() };
        Self { key_store: earliest(&own.certificate.cert), trust_store: trusted.as_deref().and_then(earliest) }
    }
}

fn earliest(certificates: &[CertificateDer<'_>]) -> Option<i64> {
    let parsed = certificates.iter().filter_map(|certificate| X509Certificate::from_der(certificate).ok());
    parsed.map(|(_, certificate)| certificate.validity().not_after.timestamp()).min()
}
