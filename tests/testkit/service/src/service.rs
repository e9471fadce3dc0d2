//! A service that acts for any user. It listens on `TEST_SERVICE_ADDRESS`, and answers each line of JSON with another.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde::Deserialize;
use serde_json::json;
use thalweg_model::security::Principal;
use thalweg_service::{Broker, Caller};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::commands::Command;

#[derive(Deserialize)]
struct Order {
    user: String,
    command: Command,
}

pub(crate) fn start(broker: Broker) -> Result<(), String> {
    let bind = || {
        let listener = std::net::TcpListener::bind(std::env::var("TEST_SERVICE_ADDRESS").unwrap_or_default())?;
        listener.set_nonblocking(true)?;
        thalweg_service::spawn("test-service", async move {
            let Ok(listener) = TcpListener::from_std(listener) else { return };
            while let Ok((stream, address)) = listener.accept().await {
                tokio::spawn(serve(broker.clone(), stream, address));
            }
        })
    };
    bind().map_err(|error| format!("cannot start the test service: {error}"))
}

/// A user keeps its client for the life of the connection.
async fn serve(broker: Broker, mut stream: TcpStream, address: SocketAddr) -> std::io::Result<()> {
    let (input, mut output) = stream.split();
    let (mut lines, mut clients) = (BufReader::new(input).lines(), BTreeMap::new());
    while let Some(line) = lines.next_line().await? {
        let Order { user, command } = serde_json::from_str(&line)?;
        let caller = Caller { principal: Principal::user(&user), address };
        let client = clients.entry(user).or_insert_with(|| broker.client("test", caller));
        let answer = command.run(client).await.unwrap_or_else(|error| json!({ "error": error.to_string() }));
        output.write_all(format!("{answer}\n").as_bytes()).await?;
    }
    Ok(())
}
