//! A TLS client that speaks just enough Kafka to know that it was understood.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use crate::certificates::{Authority, Identity};
use bytes::Buf as _;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, ProtocolVersion, RootCertStore, StreamOwned, SupportedProtocolVersion};
use thalweg_client::frame;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::ApiVersionsRequest;

pub const PATIENCE: Duration = Duration::from_secs(20);

pub struct Client {
    stream: StreamOwned<ClientConnection, TcpStream>,
}

pub fn tcp(address: &str) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream.set_write_timeout(Some(PATIENCE)).unwrap();
    stream.set_nodelay(true).unwrap();
    stream
}

/// ApiVersions version 0, whose answer begins with the same number.
pub fn request(correlation: i32) -> Vec<u8> {
    frame::encode(&ApiVersionsRequest::default(), 0, correlation, &StrBytes::default()).unwrap().into()
}

/// The correlation id of the next answer.
pub fn answer(stream: &mut impl Read) -> io::Result<i32> {
    Ok(frame::read(stream)?.get_i32())
}

impl Client {
    /// Shakes hands and asks one question; an error of either is the server's refusal.
    pub fn connect(address: &str, trusts: &Authority, shows: Option<&Identity>) -> io::Result<Self> {
        Self::with_versions(address, trusts, shows, rustls::ALL_VERSIONS)
    }

    pub fn with_versions(
        address: &str,
        trusts: &Authority,
        shows: Option<&Identity>,
        versions: &[&'static SupportedProtocolVersion],
    ) -> io::Result<Self> {
        let mut client = Self::open(address, trusts, shows, versions)?;
        // With TLS 1.3 a refusal of the client's certificate comes only now.
        client.ask(1)?;
        Ok(client)
    }

    /// Says nothing yet: hands are shaken with the first word.
    pub fn open(
        address: &str,
        trusts: &Authority,
        shows: Option<&Identity>,
        versions: &[&'static SupportedProtocolVersion],
    ) -> io::Result<Self> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(trusts.pem().as_bytes()).unwrap()).unwrap();
        #[expect(deprecated, reason = "as the broker")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider).with_protocol_versions(versions).unwrap();
        let builder = builder.with_root_certificates(roots);
        let config = match shows {
            None => builder.with_no_client_auth(),
            Some(identity) => {
                let certificate = CertificateDer::from_pem_slice(identity.certificate.as_bytes()).unwrap();
                let key = PrivateKeyDer::from_pem_slice(identity.key.as_bytes()).unwrap();
                builder.with_client_auth_cert(vec![certificate], key).unwrap()
            }
        };
        let name = ServerName::try_from("localhost").unwrap();
        let session = ClientConnection::new(Arc::new(config), name).map_err(io::Error::other)?;
        Ok(Self { stream: StreamOwned::new(session, tcp(address)) })
    }

    pub fn ask(&mut self, correlation: i32) -> io::Result<()> {
        self.send(&request(correlation))?;
        assert_eq!(answer(&mut self.stream)?, correlation);
        Ok(())
    }

    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes)?;
        self.stream.flush()
    }

    pub fn stream(&mut self) -> &mut StreamOwned<ClientConnection, TcpStream> {
        &mut self.stream
    }

    pub fn version(&self) -> ProtocolVersion {
        self.stream.conn.protocol_version().unwrap()
    }

    /// What the server showed.
    pub fn server(&self) -> CertificateDer<'static> {
        self.stream.conn.peer_certificates().unwrap()[0].clone()
    }
}
