//! Large bodies on each HTTP listener.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use thalweg_testkit::free_ports;

use super::*;

/// Above the limit of each listener.
const TOO_LARGE_BYTES: usize = 17 << 20;
/// Below the time for which a listener waits for a body.
const AT_ONCE: Duration = Duration::from_secs(30);

struct Listeners {
    broker: Broker,
    console: String,
    proxy: String,
}

impl Listeners {
    fn start() -> Self {
        let [console, proxy] = free_ports().map(|port| format!("127.0.0.1:{port}"));
        let options =
            options().property("thalweg.console.listener", &console).property("thalweg.proxy.listener", &proxy);
        Self { broker: Broker::start(options), console, proxy }
    }
}

/// Sends a head that announces `length` and then `body`, and reads until the listener ends the connection.
fn post(address: &str, path: &str, headers: &str, length: usize, body: &[u8]) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(AT_ONCE)).unwrap();
    let head = format!("POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n{headers}");
    stream.write_all(format!("{head}Content-Length: {length}\r\n\r\n").as_bytes()).unwrap();
    stream.write_all(body).unwrap();

    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap_or_else(|error| panic!("{path} {headers}: {error}"));
    response
}

#[test]
fn a_body_that_announces_too_much_is_refused_at_once_on_every_listener() {
    let Listeners { broker, console, proxy } = &Listeners::start();
    let whole = vec![b' '; TOO_LARGE_BYTES];
    for (address, path) in [
        (broker.admin(), "/metrics"),
        (console.as_str(), "/create-topic"),
        (broker.registry(), "/subjects/s/versions"),
        (proxy.as_str(), "/topics/orders"),
    ] {
        // Some clients wait for permission, and others send everything before they read.
        for (headers, body) in [("", &[][..]), ("Expect: 100-continue\r\n", &[]), ("", &whole)] {
            let response = post(address, path, headers, TOO_LARGE_BYTES, body);
            assert!(response.starts_with("HTTP/1.1 413"), "{path} {headers}: {response}");
            assert!(response.to_lowercase().contains("connection: close"), "{path} {headers}: {response}");
        }
    }
}

#[test]
fn a_refused_request_with_a_small_body_keeps_its_connection() {
    let Listeners { broker, console, proxy } = &Listeners::start();
    let next = "GET /missing HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    for address in [broker.admin(), console, broker.registry(), proxy] {
        let responses = post(address, "/missing", "", 2, format!("{{}}{next}").as_bytes());
        assert_eq!(responses.matches("HTTP/1.1 404").count(), 2, "{responses}");
    }
}

#[test]
fn the_console_refuses_a_form_that_no_page_could_repeat() {
    let listeners = Listeners::start();
    let form = format!("schema={}", "\"".repeat(3 << 20));
    let response = post(&listeners.console, "/register-schema", "Connection: close\r\n", form.len(), form.as_bytes());
    assert!(response.starts_with("HTTP/1.1 413"), "{response:.200}");
}
