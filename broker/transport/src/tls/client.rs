//! The TLS client configuration for peer connections. As in [`super::verifier`], a certificate that is itself in the
//! trust store needs no trusted issuer.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use super::own::Own;
use super::settings::TlsSettings;
use super::{TlsError, stores, verifier};

#[derive(Debug)]
struct TrustStore {
    certificates: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
    /// Whether to verify the host name.
    checks_host: bool,
}

pub(super) fn client_config(settings: &TlsSettings, own: &Own) -> Result<Arc<ClientConfig>, TlsError> {
    let location = "ssl.truststore.location";
    let certificates = stores::trusted(settings)?;
    if certificates.is_empty() {
        return Err(settings.error(location, "it must name a file with the trusted certificates for other nodes"));
    }
    let trusted = TrustStore {
        roots: verifier::roots(&certificates).map_err(|why| settings.error(location, why))?,
        certificates,
        algorithms: own.provider.signature_verification_algorithms,
        checks_host: checks_host(settings)?,
    };
    let mut config = ClientConfig::builder_with_provider(Arc::clone(&own.provider))
        .with_protocol_versions(&own.versions)
        .map_err(|error| settings.error("ssl.cipher.suites", error.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(trusted))
        .with_client_cert_resolver(own.shown());
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}

fn checks_host(settings: &TlsSettings) -> Result<bool, TlsError> {
    match settings.endpoint_identification.as_deref() {
        None => Ok(false),
        Some(https) if https.eq_ignore_ascii_case("https") => Ok(true),
        Some(other) => {
            let why = format!("{other} is not supported: use https, or an empty value to skip host name verification");
            Err(settings.error("ssl.endpoint.identification.algorithm", why))
        }
    }
}

impl ServerCertVerifier for TrustStore {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let certificate = ParsedCertificate::try_from(end_entity)?;
        if !self.certificates.iter().any(|trusted| trusted == end_entity) {
            let algorithms = self.algorithms.all;
            verify_server_cert_signed_by_trust_anchor(&certificate, &self.roots, intermediates, now, algorithms)?;
        }
        if self.checks_host {
            verify_server_name(&certificate, server_name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
