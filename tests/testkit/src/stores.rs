//! Real S3 servers, and a proxy that puts faults between a broker and one of them.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::{Options, cache_dir, eventually, free_ports, scratch_dir, skip};

const BUCKET: &str = "records";
const USER: &str = "thalweg-test";
const SECRET: &str = "not-a-real-secret";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Server {
    Minio,
    /// It ignores conditions and checksums, and does not sort its listings.
    Rclone,
}

/// The proxy's treatment of requests.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum StoreFault {
    #[default]
    None,
    /// Connections are closed at once.
    Away,
    /// Each response comes this much later.
    Slow(Duration),
    /// Writes are refused.
    Full,
    /// Objects are acknowledged, and not stored.
    DropsWrites,
    /// Objects are stored, and the answer is lost.
    LosesAnswers,
    /// The next write of an object is never answered.
    HangsOnce,
    /// One byte of each object that is read is changed.
    ChangesReads,
}

#[derive(Default)]
struct State {
    fault: StoreFault,
    /// The first line of each request.
    requests: Vec<String>,
}

pub struct ObjectStore {
    server: Child,
    dir: tempfile::TempDir,
    proxy: String,
    state: Arc<Mutex<State>>,
}

impl ObjectStore {
    /// `None` if the server is not installed. The suite is then [skipped](skip), and the calling test must return.
    pub fn start(server: Server) -> Option<Self> {
        let program = cache_dir().join("stores/bin").join(if server == Server::Minio { "minio" } else { "rclone" });
        if !program.exists() {
            skip("remote", "without MinIO and rclone, which .ci/toolchains.sh installs");
            return None;
        }
        let (dir, [port]) = (scratch_dir(), free_ports());
        let (data, address, mut command) =
            (dir.path().join("data"), format!("127.0.0.1:{port}"), Command::new(program));
        std::fs::create_dir_all(data.join(BUCKET)).unwrap();
        command.env_clear().env("HOME", dir.path()).env("MINIO_UPDATE", "off").env("MINIO_BROWSER", "off");
        match server {
            Server::Minio => {
                command.envs([("MINIO_ROOT_USER", USER), ("MINIO_ROOT_PASSWORD", SECRET)]).args(["server", "--address"])
            }
            Server::Rclone => command.args(["serve", "s3", "--auth-key", &format!("{USER},{SECRET}"), "--addr"]),
        };
        let server = command.arg(&address).arg(data).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let (listener, state) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::<Mutex<State>>::default());
        let store = Self { server, dir, proxy: listener.local_addr().unwrap().to_string(), state };
        // A request without a signature is refused once the server is ready.
        eventually(|| {
            crate::get(&address, "/").ok().filter(|(status, _)| *status != 503).ok_or("no server".to_owned())
        });
        let state = Arc::downgrade(&store.state);
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let (Some(state), address) = (state.upgrade(), address.clone()) else { return };
                // An error closes the connection.
                std::thread::spawn(move || forward(client, &address, &state));
            }
        });
        Some(store)
    }

    /// Adds the settings of a broker that uses this store through the proxy.
    pub fn configure(&self, options: Options) -> Options {
        options
            .property("thalweg.remote.url", format!("s3://{BUCKET}/site"))
            .property("thalweg.remote.endpoint", format!("http://{}", self.proxy))
            .property("thalweg.remote.access.key.id", USER)
            .property("thalweg.remote.secret.access.key", SECRET)
            .env("NO_PROXY", "127.0.0.1")
    }

    /// The server's directory for the clusters' folders.
    pub fn root(&self) -> PathBuf {
        self.dir.path().join("data").join(BUCKET).join("site")
    }

    pub fn set_fault(&self, fault: StoreFault) {
        self.state.lock().unwrap().fault = fault;
    }

    /// The number of requests for objects with this method, since the last call.
    pub fn take_count(&self, method: &str) -> usize {
        let requests = std::mem::take(&mut self.state.lock().unwrap().requests);
        requests.iter().filter(|line| line.starts_with(method) && line.contains("/objects/")).count()
    }
}

impl Drop for ObjectStore {
    fn drop(&mut self) {
        let _ = (self.server.kill(), self.server.wait(), TcpStream::connect(&self.proxy));
    }
}

/// Serves one request, and closes the connection.
fn forward(mut client: TcpStream, server: &str, state: &Mutex<State>) -> io::Result<()> {
    let mut input = BufReader::new(client.try_clone()?);
    let head: Vec<_> = input.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
    let (mut body, line) = (vec![0; length.unwrap_or(0)], head.first().cloned().unwrap_or_default());
    input.read_exact(&mut body)?;
    let (is_put, is_object) = (line.starts_with("PUT"), line.contains("/objects/"));
    let fault = {
        let mut state = state.lock().unwrap();
        state.requests.push(line);
        if state.fault == StoreFault::HangsOnce && is_put && is_object {
            std::mem::take(&mut state.fault)
        } else {
            state.fault
        }
    };
    let answer = |status: &str, body: &str| {
        format!("HTTP/1.1 {status}\r\netag: \"0\"\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len())
    };
    match fault {
        StoreFault::Away => return Ok(()),
        StoreFault::HangsOnce if is_put && is_object => return input.read(&mut [0]).map(drop),
        StoreFault::DropsWrites if is_put && is_object => return client.write_all(answer("200 OK", "").as_bytes()),
        StoreFault::Full if is_put => {
            let error = "<Error><Code>XMinioStorageFull</Code><Message>no free space</Message></Error>";
            return client.write_all(answer("507 Insufficient Storage", error).as_bytes());
        }
        StoreFault::Slow(delay) => std::thread::sleep(delay),
        _ => {}
    }
    let (mut upstream, mut response) = (TcpStream::connect(server)?, Vec::new());
    upstream.write_all(&[head.join("\r\n").as_bytes(), b"\r\nconnection: close\r\n\r\n", &body].concat())?;
    upstream.read_to_end(&mut response)?;
    match fault {
        StoreFault::LosesAnswers if is_put && is_object => return Ok(()),
        StoreFault::ChangesReads if !is_put && is_object => response.last_mut().into_iter().for_each(|byte| *byte ^= 1),
        _ => {}
    }
    client.write_all(&response)
}
