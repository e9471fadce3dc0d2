//! The TLS configuration: trusted certificates and the client's own, both in PEM.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};

use super::Properties;
use crate::Result;

pub(super) fn client_config(properties: &Properties) -> Result<ClientConfig> {
    #[expect(deprecated, reason = "it has no post-quantum keys, and is built without CMake")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let roots = Arc::new(trusted(properties)?);
    let wrong = |error: &dyn std::fmt::Display| properties.invalid(&error.to_string());
    let verifier = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider));
    let verifier =
        Verifier { chain: verifier.build().map_err(|error| wrong(&error))?, names: properties.checks_names() };
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| wrong(&error))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    match own(properties)? {
        None => Ok(config.with_no_client_auth()),
        Some((chain, key)) => config.with_client_auth_cert(chain, key).map_err(|error| wrong(&error)),
    }
}

fn trusted(properties: &Properties) -> Result<RootCertStore> {
    let names = ["ssl.truststore.certificates", "ssl.ca.pem", "ssl.truststore.location", "ssl.ca.location"];
    let (name, pem) = properties.pem(&names)?.ok_or_else(|| {
        properties.invalid_with_hint(
            "with TLS, ssl.truststore.location must name a file of trusted certificates",
            "in PEM (ssl.truststore.type=PEM)",
        )
    })?;
    let mut roots = RootCertStore::empty();
    for certificate in certificates(properties, name, &pem)? {
        roots.add(certificate).map_err(|error| properties.invalid(&format!("{name}: {error}")))?;
    }
    Ok(roots)
}

type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

/// Certificate and key: in one file, or each for itself.
fn own(properties: &Properties) -> Result<Option<Identity>> {
    let chains =
        ["ssl.keystore.certificate.chain", "ssl.certificate.pem", "ssl.keystore.location", "ssl.certificate.location"];
    let keys = ["ssl.keystore.key", "ssl.key.pem", "ssl.keystore.location", "ssl.key.location"];
    let Some((name, chain)) = properties.pem(&chains)? else { return Ok(None) };
    let chain = certificates(properties, name, &chain)?;
    let (name, key) =
        properties.pem(&keys)?.ok_or_else(|| properties.invalid("ssl.keystore.key must be there, too"))?;
    let key = PrivateKeyDer::from_pem_slice(&key).map_err(|_| {
        properties.invalid_with_hint(
            &format!("{name} holds no private key in PEM"),
            "an encrypted key must be decrypted first",
        )
    })?;
    Ok(Some((chain, key)))
}

fn certificates(properties: &Properties, name: &str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>> {
    let read: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    read.ok().filter(|found| !found.is_empty()).ok_or_else(|| {
        let hint = "other stores become PEM with `keytool -exportcert -rfc` or `openssl pkcs12`";
        properties.invalid_with_hint(&format!("{name} holds no certificates in PEM"), hint)
    })
}

/// Verifies the certificate chain, and the host name if `names` is set.
#[derive(Debug)]
struct Verifier {
    chain: Arc<WebPkiServerVerifier>,
    names: bool,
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
        match self.chain.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now) {
            Err(rustls::Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if !self.names => Ok(ServerCertVerified::assertion()),
            checked => checked,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chain.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chain.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chain.supported_verify_schemes()
    }
}
