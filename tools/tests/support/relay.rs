//! A broker that advertises a relay, which counts what its clients exchange with it.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::{mem, thread};

use thalweg_testkit::{Broker, Options};

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cost {
    /// The times that a client has sent something after it had received something, and its first request.
    pub(crate) round_trips: usize,
    /// In both directions.
    pub(crate) bytes: usize,
}

#[derive(Default)]
struct Tally {
    cost: Cost,
    is_awaiting_response: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Requests,
    Responses,
}

/// The relay serves until the test program ends.
pub(crate) struct Relayed {
    pub(crate) broker: Broker,
    pub(crate) bootstrap: String,
    tally: Arc<Mutex<Tally>>,
}

impl Relayed {
    pub(crate) fn start(options: Options) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let bootstrap = listener.local_addr().unwrap().to_string();
        let broker = Broker::start(options.property("advertised.listeners", format!("PLAINTEXT://{bootstrap}")));

        let tally = Arc::<Mutex<Tally>>::default();
        let address = broker.bootstrap().to_owned();
        let shared = Arc::clone(&tally);
        thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                let Ok(broker) = TcpStream::connect(&address) else { continue };
                relay(&client, &broker, Direction::Requests, &shared);
                relay(&broker, &client, Direction::Responses, &shared);
            }
        });
        Self { broker, bootstrap, tally }
    }

    /// The cost since the previous call.
    pub(crate) fn take_cost(&self) -> Cost {
        mem::take(&mut *self.tally.lock().unwrap()).cost
    }
}

fn relay(from: &TcpStream, to: &TcpStream, direction: Direction, tally: &Arc<Mutex<Tally>>) {
    let from = from.try_clone().unwrap();
    let to = to.try_clone().unwrap();
    let tally = Arc::clone(tally);
    // An error ends the connection.
    thread::spawn(move || copy(from, to, direction, &tally));
}

fn copy(mut from: TcpStream, mut to: TcpStream, direction: Direction, tally: &Mutex<Tally>) -> io::Result<()> {
    to.set_nodelay(true)?;
    let mut buffer = vec![0; 1 << 20];
    loop {
        let bytes = from.read(&mut buffer)?;
        if bytes == 0 {
            return to.shutdown(Shutdown::Write);
        }
        // Before the other side can react to these bytes.
        tally.lock().unwrap().count(direction, bytes);
        to.write_all(&buffer[..bytes])?;
    }
}

impl Tally {
    fn count(&mut self, direction: Direction, bytes: usize) {
        let is_request = direction == Direction::Requests;
        self.cost.round_trips += usize::from(is_request && !self.is_awaiting_response);
        self.cost.bytes += bytes;
        self.is_awaiting_response = is_request;
    }
}
