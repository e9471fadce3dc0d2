//! Somebody who gives out tokens, over HTTP: its keys at `/keys`, and at `/token` a token in the name of whoever asks.

use std::collections::HashMap;
use std::io::{BufRead as _, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};
use thalweg_client::security::stores::{certificates, private_keys};

use crate::certificates::Authority;

pub const ISSUER: &str = "https://tokens.example";
const PATIENCE: Duration = Duration::from_secs(5);

/// A key, and the name that it goes by.
pub struct Signer {
    name: &'static str,
    pair: EcdsaKeyPair,
}

impl Signer {
    pub fn new(name: &'static str) -> Self {
        let (algorithm, random) = (&ECDSA_P256_SHA256_FIXED_SIGNING, SystemRandom::new());
        let pair = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
        Self { name, pair: EcdsaKeyPair::from_pkcs8(algorithm, pair.as_ref(), &random).unwrap() }
    }

    pub fn sign(&self, claims: &Value) -> String {
        let encode = |part: &Value| URL_SAFE_NO_PAD.encode(part.to_string());
        let signed = format!("{}.{}", encode(&json!({ "alg": "ES256", "kid": self.name })), encode(claims));
        let signature = self.pair.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    /// Its half that everybody may know, as a set of keys.
    pub fn published(&self) -> Value {
        let point = self.pair.public_key().as_ref();
        let [x, y] = [&point[1..33], &point[33..]].map(|half| URL_SAFE_NO_PAD.encode(half));
        json!({ "keys": [{ "kty": "EC", "crv": "P-256", "use": "sig", "kid": self.name, "x": x, "y": y }] })
    }
}

/// What a good token of somebody says, to an audience called `kafka`, for an hour.
pub fn claims(who: &str) -> Value {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs();
    json!({ "iss": ISSUER, "sub": who, "aud": ["kafka"], "iat": now, "exp": now + 3_600 })
}

pub struct Provider {
    scheme: &'static str,
    address: String,
    signer: Arc<Mutex<Signer>>,
    is_over: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Provider {
    pub fn start(signer: Signer) -> Self {
        Self::serve(signer, None)
    }

    /// Over HTTPS, with a certificate from `authority`.
    pub fn start_with_tls(signer: Signer, authority: &Authority, needs_client_certificate: bool) -> Self {
        #[expect(deprecated, reason = "it has no post-quantum keys, and is built without CMake")]
        let cryptography = Arc::new(rustls::crypto::ring::default_provider());
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates(authority.pem()).unwrap());
        let clients = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&cryptography));
        let clients = if needs_client_certificate { clients } else { clients.allow_unauthenticated() };

        let identity = authority.vouch_for("provider");
        let key = private_keys(&identity.key, None).unwrap().next().unwrap().unwrap();
        let config = ServerConfig::builder_with_provider(cryptography)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_client_cert_verifier(clients.build().unwrap())
            .with_single_cert(certificates(&identity.certificate).unwrap(), key);
        Self::serve(signer, Some(Arc::new(config.unwrap())))
    }

    fn serve(signer: Signer, tls: Option<Arc<ServerConfig>>) -> Self {
        let scheme = if tls.is_some() { "https" } else { "http" };
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (signer, is_over) = (Arc::new(Mutex::new(signer)), Arc::new(AtomicBool::new(false)));
        let (signs, ends) = (Arc::clone(&signer), Arc::clone(&is_over));
        let thread = std::thread::spawn(move || {
            while let (Ok((stream, _)), false) = (listener.accept(), ends.load(Ordering::Acquire)) {
                // The client may have gone.
                let _ = stream.set_read_timeout(Some(PATIENCE)).and_then(|()| match &tls {
                    Some(tls) => {
                        answer(StreamOwned::new(ServerConnection::new(Arc::clone(tls)).unwrap(), stream), &signs)
                    }
                    None => answer(stream, &signs),
                });
            }
        });
        Self { scheme, address, signer, is_over, thread: Some(thread) }
    }

    pub fn url(&self, path: &str) -> String {
        format!("{}://{}{path}", self.scheme, self.address)
    }

    pub fn sign(&self, claims: &Value) -> String {
        self.signer.lock().unwrap().sign(claims)
    }

    pub fn change_keys(&self, signer: Signer) {
        *self.signer.lock().unwrap() = signer;
    }
}

impl Drop for Provider {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Release);
        let _ = TcpStream::connect(&self.address);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn answer(stream: impl Read + Write, signer: &Mutex<Signer>) -> std::io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut request = String::new();
    stream.read_line(&mut request)?;
    let mut headers = HashMap::new();
    let mut line = String::new();
    while stream.read_line(&mut line)? > 2 {
        let (name, value) = line.split_once(':').unwrap_or_default();
        headers.insert(name.to_ascii_lowercase(), value.trim().to_owned());
        line.clear();
    }
    let length = headers.get("content-length").and_then(|length| length.parse().ok()).unwrap_or(0);
    stream.by_ref().take(length).read_to_end(&mut Vec::new())?;
    let signer = signer.lock().unwrap();
    let body = match headers.get("authorization").and_then(|who| who.strip_prefix("Basic ")) {
        Some(who) if request.starts_with("POST /token ") => {
            let who = String::from_utf8(STANDARD.decode(who).unwrap()).unwrap();
            let token = signer.sign(&claims(who.split(':').next().unwrap()));
            json!({ "access_token": token, "token_type": "Bearer", "expires_in": 3_600 })
        }
        _ => signer.published(),
    }
    .to_string();
    let head = format!(
        "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close\r\nContent-Length: {}",
        body.len()
    );
    let mut stream = stream.into_inner();
    stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes())?;
    stream.flush()
}
