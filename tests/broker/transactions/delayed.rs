//! librdkafka behind a relay that delays a batch until its transaction is aborted and the next one has begun.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::error::KafkaError;
use rdkafka::producer::{BaseRecord, Producer as _};
use thalweg_testkit::{Broker, await_output, eventually, operate};

use super::clients::{PATIENCE, Transactional, options};

const TOPIC: &str = "orders";
const PRODUCE_KEY: [u8; 2] = [0, 0];
/// The time for the producer to notice its closed connection. It retries the batch only after its longer backoff.
const NOTICE_TIME: Duration = Duration::from_secs(1);

/// The fate of the first Produce request.
enum Delay {
    Ahead,
    Held { frame: Vec<u8>, upstream: TcpStream },
    Over,
}

/// Relays one connection. It cuts the client off at the first Produce request, and delivers that before the second.
fn relay(mut client: TcpStream, broker: &str, delay: &Mutex<Delay>) -> io::Result<()> {
    let mut upstream = TcpStream::connect(broker)?;
    let (mut responses, mut to_client) = (upstream.try_clone()?, client.try_clone()?);
    std::thread::spawn(move || io::copy(&mut responses, &mut to_client));

    loop {
        let mut length = [0; 4];
        client.read_exact(&mut length)?;
        let mut request = vec![0; u32::from_be_bytes(length) as usize];
        client.read_exact(&mut request)?;
        let frame = [&length[..], &request].concat();

        if request.starts_with(&PRODUCE_KEY) {
            let mut delay = delay.lock().unwrap();
            match std::mem::replace(&mut *delay, Delay::Over) {
                Delay::Ahead => {
                    *delay = Delay::Held { frame, upstream };
                    return client.shutdown(Shutdown::Both);
                }
                Delay::Held { frame, upstream: mut old } => {
                    old.write_all(&frame)?;
                    await_output(broker, &format!("consume {TOPIC} -e --uncommitted"), "aborted\n");
                }
                Delay::Over => {}
            }
        }
        upstream.write_all(&frame)?;
    }
}

fn begin_with(producer: &Transactional, value: &str) {
    producer.begin_transaction().unwrap();
    producer.send(BaseRecord::<(), str>::to(TOPIC).payload(value)).map_err(|(error, _)| error).unwrap();
}

#[test]
fn a_delayed_batch_neither_commits_nor_ends_librdkafka() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let broker = Broker::start(options().property("advertised.listeners", format!("PLAINTEXT://{address}")));
    let delay = Arc::new(Mutex::new(Delay::Ahead));
    let (bootstrap, shared) = (broker.bootstrap().to_owned(), Arc::clone(&delay));
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let (bootstrap, delay) = (bootstrap.clone(), Arc::clone(&shared));
            std::thread::spawn(move || relay(client, &bootstrap, &delay));
        }
    });
    operate(&address, &format!("topic create {TOPIC} -p 1"));

    let producer: Transactional = ClientConfig::new()
        .set("bootstrap.servers", &address)
        .set("transactional.id", "shop")
        .set("retry.backoff.ms", "2500")
        .set("retry.backoff.max.ms", "2500")
        .create()
        .unwrap();
    producer.init_transactions(PATIENCE).unwrap();

    begin_with(&producer, "aborted");
    eventually(|| match *delay.lock().unwrap() {
        Delay::Ahead => Err("no batch has arrived".to_owned()),
        Delay::Held { .. } | Delay::Over => Ok(()),
    });
    std::thread::sleep(NOTICE_TIME);
    producer.abort_transaction(PATIENCE).unwrap();

    begin_with(&producer, "next");
    match producer.commit_transaction(PATIENCE) {
        // The retry was quicker than the abort, so nothing was delayed.
        Ok(()) => {}
        Err(KafkaError::Transaction(error)) if error.txn_requires_abort() => {
            println!("the transaction must abort: {error}");
            producer.abort_transaction(PATIENCE).unwrap();
            begin_with(&producer, "next");
            producer.commit_transaction(PATIENCE).unwrap();
        }
        Err(error) => panic!("the producer cannot continue: {error}"),
    }
    await_output(&address, &format!("consume {TOPIC} -e"), "next\n");
}
