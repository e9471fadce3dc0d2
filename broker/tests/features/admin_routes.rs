//! The admin listener's statuses and headers, on which probes and scrapers rely.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use thalweg_testkit::{Broker, Options};

const PLAIN: &str = "content-type: text/plain; charset=utf-8";

fn respond_to(broker: &Broker, line: &str) -> String {
    let request = format!("{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    let mut stream = TcpStream::connect(broker.admin()).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    stream.write_all(request.as_bytes()).unwrap();

    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

#[test]
fn each_route_has_its_status_header_and_body() {
    let broker = Broker::start(Options::default());
    for (line, status, header, expected_body) in [
        ("GET /ready?unknown", 200, PLAIN, "ready\n"),
        ("HEAD /ready", 200, "content-length: 6", ""),
        ("HEAD /metrics", 200, "content-type: text/plain; version=0.0.4", ""),
        ("GET /metrics?detail=%6eode", 400, PLAIN, "the detail must be node, topic or partition\n"),
        ("POST /in-sync", 405, "allow: GET,HEAD", ""),
        ("OPTIONS /metrics", 405, "allow: GET,HEAD", ""),
        ("GET /ready/", 404, "content-length: 0", ""),
        ("GET /%72eady", 404, "content-length: 0", ""),
        ("POST /", 404, "content-length: 0", ""),
    ] {
        let response = respond_to(&broker, line);
        let (head, body) = response.split_once("\r\n\r\n").unwrap();

        assert!(head.starts_with(&format!("HTTP/1.1 {status} ")), "{line}: {head}");
        assert!(head.lines().any(|found| found == header), "{line}: {head}");
        assert_eq!(head.contains("content-type"), matches!(status, 200 | 400), "{line}: {head}");
        assert_eq!(body, expected_body, "{line}");
    }
}
