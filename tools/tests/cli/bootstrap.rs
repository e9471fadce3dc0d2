//! The first contact with a cluster.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::thread;

use crate::support::{broker, thalweg, unique};

const METADATA_KEY: [u8; 2] = [0, 3];

/// With its length.
fn read_frame(stream: &mut TcpStream) -> Vec<u8> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).unwrap();
    let mut body = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut body).unwrap();
    [&length[..], &body].concat()
}

/// Passes one connection on to the broker, and closes it at its first Metadata request.
fn relay_until_metadata(listener: &TcpListener, broker: &str) {
    let (mut client, _) = listener.accept().unwrap();
    let mut broker = TcpStream::connect(broker).unwrap();
    loop {
        let request = read_frame(&mut client);
        if request[4..6] == METADATA_KEY {
            return;
        }
        broker.write_all(&request).unwrap();
        client.write_all(&read_frame(&mut broker)).unwrap();
    }
}

#[test]
fn a_broker_that_stops_before_its_metadata_is_passed_over() {
    let broker = broker();
    let topic = unique("passed-over");
    thalweg(broker.bootstrap(), &["topic", "create", &topic]).ok();

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let bootstrap = format!("{},{}", listener.local_addr().unwrap(), broker.bootstrap());
    let address = broker.bootstrap().to_owned();
    let relay = thread::spawn(move || relay_until_metadata(&listener, &address));

    thalweg(&bootstrap, &["produce", &topic, "value"]).ok();
    relay.join().unwrap();
}
