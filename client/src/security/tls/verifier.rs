//! The verification of a broker's certificate and handshake signature.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{self, CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, PeerMisbehaved, SignatureScheme};

use super::{Properties, algorithms, trust};
use crate::Result;

#[derive(Debug)]
pub(super) struct Verifier {
    /// `None` accepts every certificate.
    chain: Option<Arc<WebPkiServerVerifier>>,
    checks_names: bool,
    schemes: Vec<SignatureScheme>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    pub(super) fn read(properties: &Properties, provider: &Arc<CryptoProvider>) -> Result<Self> {
        Ok(Self {
            chain: properties.checks_certificates().then(|| chain_verifier(properties, provider)).transpose()?,
            checks_names: properties.checks_names(),
            schemes: algorithms::signature_schemes(properties, provider)?,
            algorithms: provider.signature_verification_algorithms,
        })
    }

    fn check_scheme(&self, signature: &DigitallySignedStruct) -> Result<(), PeerMisbehaved> {
        let is_allowed = self.schemes.contains(&signature.scheme);
        is_allowed.then_some(()).ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)
    }
}

/// Revocation follows OpenSSL's `X509_V_FLAG_CRL_CHECK`: the broker's own certificate needs a current list of its issuer.
fn chain_verifier(properties: &Properties, provider: &Arc<CryptoProvider>) -> Result<Arc<WebPkiServerVerifier>> {
    WebPkiServerVerifier::builder_with_provider(Arc::new(trust::roots(properties)?), Arc::clone(provider))
        .with_crls(trust::revocation_lists(properties)?)
        .only_check_end_entity_revocation()
        .enforce_revocation_expiration()
        .build()
        .map_err(|error| properties.invalid(&error.to_string()))
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Some(chain) = &self.chain else { return Ok(ServerCertVerified::assertion()) };
        match chain.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now) {
            Err(rustls::Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if !self.checks_names => Ok(ServerCertVerified::assertion()),
            checked => checked,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.check_scheme(signature)?;
        crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.check_scheme(signature)?;
        crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.schemes.clone()
    }
}
