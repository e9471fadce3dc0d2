//! A proxy that makes a broker offer only Redpanda's versions of the requests for records, and none of the APIs that
//! Redpanda lacks.

use std::io::{self, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use thalweg_client::frame;
use thalweg_protocol::encode_response;
use thalweg_protocol::messages::{ApiKey, ApiVersionsRequest};

use crate::{Broker, Options};

/// The newest version on offer, or `None` for an API that is missing.
fn newest(api_key: i16) -> Option<i16> {
    match ApiKey::try_from(api_key).ok()? {
        ApiKey::Produce => Some(7),
        ApiKey::Fetch => Some(11),
        ApiKey::ListOffsets => Some(4),
        ApiKey::Metadata => Some(8),
        ApiKey::ElectLeaders | ApiKey::DescribeQuorum | ApiKey::DescribeCluster => None,
        // KIP-848 and all later APIs.
        _ if api_key >= ApiKey::ConsumerGroupHeartbeat as i16 => None,
        _ => Some(i16::MAX),
    }
}

/// A broker that advertises the proxy. The proxy serves until the test program ends.
pub struct OlderVersions {
    pub broker: Broker,
    pub bootstrap: String,
    refused: Arc<AtomicU64>,
}

impl OlderVersions {
    pub fn start(options: Options) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let bootstrap = listener.local_addr().unwrap().to_string();
        let broker = Broker::start(options.property("advertised.listeners", format!("PLAINTEXT://{bootstrap}")));
        let (address, refused) = (broker.bootstrap().to_owned(), Arc::new(AtomicU64::new(0)));
        let counter = Arc::clone(&refused);
        thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                let (address, counter) = (address.clone(), Arc::clone(&counter));
                // An error closes the connection.
                thread::spawn(move || forward(client, &address, &counter));
            }
        });
        Self { broker, bootstrap, refused }
    }

    /// The number of requests in a version that was not on offer.
    pub fn refused(&self) -> u64 {
        self.refused.load(Ordering::SeqCst)
    }
}

/// Every request must have a response.
fn forward(mut client: TcpStream, broker: &str, refused: &AtomicU64) -> io::Result<()> {
    let mut broker = TcpStream::connect(broker)?;
    let framed = |body: &[u8]| [&i32::try_from(body.len()).unwrap().to_be_bytes(), body].concat();
    loop {
        let request = frame::read(&mut client)?;
        let [api_key, version] = [0, 2].map(|at| i16::from_be_bytes([request[at], request[at + 1]]));
        if newest(api_key).is_none_or(|newest| version > newest) {
            refused.fetch_add(1, Ordering::SeqCst);
            return Ok(());
        }
        broker.write_all(&framed(&request))?;
        let response = frame::read(&mut broker)?;
        if api_key != ApiKey::ApiVersions as i16 {
            client.write_all(&framed(&response))?;
            continue;
        }
        let correlation_id = i32::from_be_bytes(*response.first_chunk().unwrap());
        let mut offer = frame::decode::<ApiVersionsRequest>(response, version, correlation_id).unwrap();
        offer.finalized_features.clear();
        offer.api_keys.retain_mut(|api| {
            newest(api.api_key).map(|newest| api.max_version = api.max_version.min(newest)).is_some()
        });
        client.write_all(&encode_response(correlation_id, version, &offer).unwrap())?;
    }
}
