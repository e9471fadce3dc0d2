//! A keep-alive connection that costs less per request than the broker's HTTP listeners do.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

const LIMIT: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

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
        self.send_as("application/json", request, json)
    }

    pub(super) fn send_as(&mut self, media_type: &str, request: &str, json: &str) -> Result<()> {
        let length = json.len();
        let text = format!(
            "{request} HTTP/1.1\r\nHost: localhost\r\nContent-Type: {media_type}\r\nContent-Length: {length}\r\n\r\n{json}"
        );
        Ok(self.stream.get_mut().write_all(text.as_bytes())?)
    }

    /// Reads the next response into `self.body`, and returns its status.
    fn read_response(&mut self) -> Result<u16> {
        let (mut status, mut length) = (0, 0);
        loop {
            self.line.clear();
            ensure!(self.stream.read_line(&mut self.line)? > 0, "the broker closed the connection");
            match self.line.trim_end().split_once(' ') {
                Some(("HTTP/1.1", rest)) => status = rest.get(..3).unwrap_or(rest).parse()?,
                Some(("Content-Length:" | "content-length:", number)) => length = number.parse()?,
                Some(_) => {}
                None => break,
            }
        }
        self.body.resize(length, 0);
        self.stream.read_exact(&mut self.body)?;
        Ok(status)
    }

    fn body_of_success(&self, status: u16) -> Result<&[u8]> {
        ensure!(status == 200, "the broker answered {:.300}", String::from_utf8_lossy(&self.body));
        Ok(&self.body)
    }

    /// The body of the next response, which must be a success.
    pub(super) fn receive(&mut self) -> Result<&[u8]> {
        let status = self.read_response()?;
        self.body_of_success(status)
    }

    pub(super) fn ask(&mut self, request: &str, json: &str) -> Result<&[u8]> {
        self.send(request, json)?;
        self.receive()
    }

    /// Repeats the request after a server error, as the registry's clients do while it reads its topic.
    pub(super) fn ask_patiently(&mut self, request: &str, json: &str) -> Result<&[u8]> {
        let deadline = Instant::now() + LIMIT;
        loop {
            self.send(request, json)?;
            let status = self.read_response()?;
            if status < 500 || Instant::now() > deadline {
                return self.body_of_success(status);
            }
            std::thread::sleep(RETRY_PAUSE);
        }
    }
}
