//! The listener, and requests that do not behave.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};

use thalweg_testkit::{StartError, free_ports};

use super::*;

/// The status of the response to raw bytes.
fn status(broker: &Broker, head: &str, body: &[u8]) -> String {
    status_at(broker.registry(), head, body)
}

fn status_at(address: &str, head: &str, body: &[u8]) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let head = format!("{head}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n", body.len());
    let _ = stream.write_all(&[head.as_bytes(), body].concat());
    let mut start = [0; 12];
    stream.read_exact(&mut start).unwrap();
    String::from_utf8_lossy(&start[9..]).into_owned()
}

#[test]
fn bad_requests_are_refused_and_silent_ones_hold_up_nobody() {
    let broker = Broker::start(options());
    let post = "POST /subjects/s/versions HTTP/1.1\r\nContent-Type: application/json";
    let silent = |_| {
        let mut stream = TcpStream::connect(broker.registry()).unwrap();
        write!(stream, "{post}\r\nContent-Length: 8000000\r\n\r\n{{").map(|()| stream).unwrap()
    };
    let _silent: Vec<_> = (0..50).map(silent).collect();
    let good = record("R", "").to_string().into_bytes();
    let deep = format!(r#"{{"metadata":{}"#, "[".repeat(100_000)).into_bytes();
    for (head, body, expected) in [
        (post, &b"{"[..], "400"),
        (post, b"", "422"),
        (post, b"[]", "400"),
        (post, b"{\"schema\":\"\xff\"}", "400"),
        (post, &deep, "400"),
        (post, &vec![b' '; 9 << 20], "413"),
        ("POST /subjects/s/versions HTTP/1.1\r\nContent-Type: text/plain", &good, "415"),
        ("POST /subjects/s/versions HTTP/1.1\r\nHost: localhost\r\nOrigin: null", &good, "415"),
        ("GET /subjects HTTP/1.1\r\nAccept: text/html", b"", "406"),
        ("GET /subjects/%ff/versions HTTP/1.1", b"", "400"),
        ("GET /subjects?offset=-1 HTTP/1.1", b"", "400"),
        ("GET /schemas/ids/99999999999 HTTP/1.1", b"", "404"),
        ("nonsense", b"", "400"),
        (post, &[b"\xef\xbb\xbf", &good[..]].concat(), "200"),
    ] {
        assert_eq!(status(&broker, head, body), expected, "{head} with {} bytes", body.len());
    }
    // A read waits until the node has every acknowledged write, and a metric does not.
    assert_eq!(get(&broker, "/subjects/s/versions"), json!([1]));
    assert_eq!(broker.metric("thalweg_registry_versions"), 1);
}

#[test]
fn the_deepest_schemas_are_registered_compared_and_printed() {
    let broker = Broker::start(options());
    let nested =
        |open: &str, inner: &str, close: &str, depth| [open.repeat(depth), inner.into(), close.repeat(depth)].concat();
    for (format, [old, new]) in [
        ("AVRO", ["\"int\"", "\"long\""].map(|inner| nested(r#"{"type":"array","items":"#, inner, "}", 390))),
        (
            "JSON",
            [r#"{"type":"integer"}"#, r#"{"type":"number"}"#]
                .map(|it| nested(r#"{"type":"array","items":"#, it, "}", 240)),
        ),
        ("PROTOBUF", ["", "optional int32 a = 1;"].map(|inner| nested("message M {", inner, "}", 47))),
    ] {
        for schema in [old, new] {
            let id = register(&broker, format, &json!({ "schemaType": format, "schema": schema }));
            assert!(get(&broker, &format!("/schemas/ids/{id}?format=resolved"))["schema"].is_string(), "{format}");
        }
    }
}

#[test]
fn a_listener_that_was_asked_for_must_be_free() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let started =
        Broker::try_start(Options::default().property("thalweg.registry.listener", taken.local_addr().unwrap()));
    assert!(
        matches!(&started, Err(StartError::Exited { log, .. }) if log.contains("thalweg.registry.listener")),
        "{started:?}"
    );
}

#[test]
fn a_browser_gets_in_only_under_a_known_name_and_a_program_under_any() {
    let [port] = free_ports();
    let everywhere = options().property("thalweg.proxy.listener", format!("0.0.0.0:{port}"));
    let broker = Broker::start(everywhere.property("thalweg.http.host.names", "ops.example"));
    let proxy = format!("127.0.0.1:{port}");
    for (address, path) in [(broker.registry(), "/schemas/types"), (broker.admin(), "/ready"), (&proxy, "/topics")] {
        for (headers, expected) in [
            ("Host: page.example:1\r\nOrigin: http://page.example:1", "403"),
            ("Host: page.example\r\nUser-Agent: Mozilla/5.0", "403"),
            ("Host: page.example\r\nUser-Agent: curl/8\r\nAccept-Language: en", "403"),
            ("Host: page.example", "200"),
            ("Host: OPS.example:1\r\nUser-Agent: Mozilla/5.0", "200"),
            ("Host: [::1]:1\r\nUser-Agent: Mozilla/5.0", "200"),
        ] {
            assert_eq!(
                status_at(address, &format!("GET {path} HTTP/1.1\r\n{headers}"), b""),
                expected,
                "{path} {headers}"
            );
        }
    }
}

#[test]
fn a_change_is_answered_after_its_client_has_closed_the_sending_side() {
    let [port] = free_ports();
    let proxy = format!("127.0.0.1:{port}");
    let broker = Broker::start(options().property("thalweg.proxy.listener", &proxy));
    for (address, path, body) in [
        (broker.registry(), "/subjects/s/versions", r#"{"schema": "\"string\""}"#),
        (&proxy, "/topics/orders/raw", "1"),
    ] {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        let head = format!("POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json");
        write!(stream, "{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).unwrap();
        stream.shutdown(Shutdown::Write).unwrap();

        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        assert!(response.starts_with("HTTP/1.1 200"), "{path}: {response}");
    }
}
