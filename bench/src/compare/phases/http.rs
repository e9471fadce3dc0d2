//! A keep-alive connection that costs less per request than the registry and the console do.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

const LIMIT: Duration = Duration::from_secs(60);

pub(super) struct Http {
    stream: BufReader<TcpStream>,
    line: String,
    body: Vec<u8>,
}

impl Http {
    pub(super) fn open(address: &str) -> Result<Self> {
        let stream = TcpStream::connect(address).with_context(|| format!("cannot reach {address}"))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(LIMIT))?;
        Ok(Self { stream: BufReader::new(stream), line: String::new(), body: Vec::new() })
    }

    /// `request` is a method and a path.
    pub(super) fn send(&mut self, request: &str, json: &str) -> Result<()> {
        let length = json.len();
        let text = format!(
            "{request} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\r\n{json}"
        );
        Ok(self.stream.get_mut().write_all(text.as_bytes())?)
    }

    /// The body of the next response, which must be a success.
    pub(super) fn receive(&mut self) -> Result<&[u8]> {
        let (mut is_success, mut length) = (false, 0);
        loop {
            self.line.clear();
            ensure!(self.stream.read_line(&mut self.line)? > 0, "the broker closed the connection");
            match self.line.trim_end().split_once(' ') {
                Some(("HTTP/1.1", status)) => is_success = status.starts_with("200"),
                Some(("Content-Length:", number)) => length = number.parse()?,
                Some(_) => {}
                None => break,
            }
        }
        self.body.resize(length, 0);
        self.stream.read_exact(&mut self.body)?;
        ensure!(is_success, "the broker answered {:.300}", String::from_utf8_lossy(&self.body));
        Ok(&self.body)
    }

    pub(super) fn ask(&mut self, request: &str, json: &str) -> Result<&[u8]> {
        self.send(request, json)?;
        self.receive()
    }
}
