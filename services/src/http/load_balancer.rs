//! Reads the PROXY header at the start of a load balancer's connection.

use std::io;
use std::net::SocketAddr;

use thalweg_protocol::proxy_header::{self, ARRIVAL_TIME_MAX, Parsed};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::time::timeout;

pub(super) async fn find_client(stream: &mut (impl AsyncRead + Unpin), balancer: SocketAddr) -> io::Result<SocketAddr> {
    timeout(ARRIVAL_TIME_MAX, read_header(stream, balancer)).await?
}

async fn read_header(stream: &mut (impl AsyncRead + Unpin), balancer: SocketAddr) -> io::Result<SocketAddr> {
    let mut header = Vec::new();
    loop {
        let mut more = match proxy_header::parse(&header) {
            Ok(Parsed::Needs(bytes)) => vec![0; bytes],
            Ok(Parsed::Client(address)) => return Ok(address),
            Ok(Parsed::Balancer) => return Ok(balancer),
            Err(error) => {
                tracing::warn!(client = %balancer, "HTTP connection refused: {error}");
                return Err(io::Error::other(error));
            }
        };
        stream.read_exact(&mut more).await?;
        header.append(&mut more);
    }
}
