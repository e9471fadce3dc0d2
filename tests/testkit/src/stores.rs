//! Real object stores, and a proxy that puts faults between a broker and one of them.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use ring::hmac;

use crate::{Options, cache_dir, eventually, free_ports, scratch_dir, skip};

const BUCKET: &str = "records";
const USER: &str = "thalweg-test";
const SECRET: &str = "not-a-real-secret";
const AZURITE: &str = "azurite@3.35.0";
/// The proxy reads a body in steps of this size.
const STEP_BYTES: usize = 64 << 10;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Server {
    /// It has the KMS key `test`.
    Minio,
    /// It ignores conditions and checksums, and does not sort its listings.
    Rclone,
    /// Google's XML interface is close enough to S3 that rclone can stand in for it, without authentication.
    RcloneAsGoogle,
    /// Azure's emulator. Its first start installs it from npm.
    Azurite,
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
    /// A listing of a folder's objects gets no answer.
    HangsObjectListings,
    /// One byte of each object that is read is changed.
    ChangesReads,
    /// All uploads share a link of this rate.
    Narrow { bytes_per_second: u32 },
    /// An upload without a checksum is refused, as with Object Lock.
    NeedsChecksums,
    /// Checksums and bulk deletions are not implemented.
    Basic,
    /// Requests whose path or prefix has this text are denied.
    Forbids(&'static str),
}

#[derive(Default)]
struct State {
    fault: StoreFault,
    /// The head of each request.
    requests: Vec<String>,
    /// The time at which a narrow link has carried all that it has taken.
    free_at: Option<Instant>,
}

pub struct ObjectStore {
    kind: Server,
    server: Child,
    dir: tempfile::TempDir,
    proxy: String,
    state: Arc<Mutex<State>>,
}

impl ObjectStore {
    /// `None` if the server is not installed. The suite is then [skipped](skip), and the calling test must return.
    pub fn start(kind: Server) -> Option<Self> {
        let program = match kind {
            Server::Minio => cache_dir().join("stores/bin/minio"),
            Server::Rclone | Server::RcloneAsGoogle => cache_dir().join("stores/bin/rclone"),
            Server::Azurite => install_azurite(),
        };
        if !program.exists() {
            skip("remote", "without MinIO, rclone and npm, which .ci/toolchains.sh installs");
            return None;
        }

        let dir = scratch_dir();
        let [port] = free_ports();
        let address = format!("127.0.0.1:{port}");
        let server = launch(kind, &program, dir.path(), port);
        let (listener, state) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::<Mutex<State>>::default());
        let store = Self { kind, server, dir, proxy: listener.local_addr().unwrap().to_string(), state };
        // A request without a signature is refused once the server is ready.
        eventually(|| {
            crate::get(&address, "/").ok().filter(|(status, _)| *status != 503).ok_or("no server".to_owned())
        });
        if kind == Server::Azurite {
            create_container(&address);
        }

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
        let file = self.dir.path().join("credentials");
        let with_file = |options: Options, scheme: &str, content: &str| {
            std::fs::write(&file, content).unwrap();
            let options = options.property("thalweg.remote.url", format!("{scheme}://{BUCKET}/site"));
            options.property("thalweg.remote.credentials.file", file.display())
        };

        let options = self.configure_without_credentials(options);
        match self.kind {
            Server::Minio | Server::Rclone => options
                .property("thalweg.remote.access.key.id", USER)
                .property("thalweg.remote.secret.access.key", SECRET),
            Server::RcloneAsGoogle => {
                let account = r#"{"private_key": "", "private_key_id": "", "client_email": "", "disable_oauth": true}"#;
                with_file(options, "gs", account)
            }
            Server::Azurite => {
                let options = options.property("thalweg.remote.endpoint", format!("http://{}/{USER}", self.proxy));
                with_file(options, "az", &format!("AccountName={USER};AccountKey={}", BASE64_STANDARD.encode(SECRET)))
            }
        }
    }

    /// Also hides the credentials of the user who runs the tests.
    pub fn configure_without_credentials(&self, options: Options) -> Options {
        let nothing = self.dir.path().join("nothing");
        options
            .property("thalweg.remote.url", format!("s3://{BUCKET}/site"))
            .property("thalweg.remote.endpoint", format!("http://{}", self.proxy))
            .env("NO_PROXY", "127.0.0.1")
            .env("AWS_ACCESS_KEY_ID", "")
            .env("AWS_PROFILE", "default")
            .env("AWS_SHARED_CREDENTIALS_FILE", nothing.display())
            .env("AWS_CONFIG_FILE", nothing.display())
    }

    /// The bucket's name, and the server's URL, user and secret, for another client.
    pub fn access(&self) -> [String; 4] {
        [BUCKET.to_owned(), format!("http://{}", self.proxy), USER.to_owned(), SECRET.to_owned()]
    }

    /// The lines of a profile that an S3 server accepts.
    pub fn profile() -> String {
        format!("aws_access_key_id = {USER}\naws_secret_access_key = {SECRET}\n")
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
        self.take_heads(method).iter().filter(|head| head.contains("/objects/")).count()
    }

    /// The heads of the requests with this method, since the last call.
    pub fn take_heads(&self, method: &str) -> Vec<String> {
        let mut heads = std::mem::take(&mut self.state.lock().unwrap().requests);
        heads.retain(|head| head.starts_with(method));
        heads
    }
}

impl Drop for ObjectStore {
    fn drop(&mut self) {
        let _ = (self.server.kill(), self.server.wait(), TcpStream::connect(&self.proxy));
    }
}

/// Returns the program's path. The program is missing if npm has failed.
fn install_azurite() -> PathBuf {
    let dir = cache_dir().join("azurite");
    let program = dir.join("node_modules/.bin/azurite-blob");
    if !program.exists() {
        let flags = ["--silent", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix"];
        let _ = Command::new("npm").args(["install", AZURITE]).args(flags).arg(dir).status();
    }
    program
}

fn launch(kind: Server, program: &Path, dir: &Path, port: u16) -> Child {
    let data = dir.join("data");
    let address = format!("127.0.0.1:{port}");
    std::fs::create_dir_all(data.join(BUCKET)).unwrap();

    let mut command = Command::new(program);
    command.env_clear().env("HOME", dir);
    match kind {
        Server::Minio => command
            .envs([("MINIO_UPDATE", "off"), ("MINIO_BROWSER", "off")])
            .envs([("MINIO_ROOT_USER", USER), ("MINIO_ROOT_PASSWORD", SECRET)])
            .env("MINIO_KMS_SECRET_KEY", format!("test:{}", BASE64_STANDARD.encode([7; 32])))
            .args(["server", "--address", &address]),
        Server::Rclone => command.args(["serve", "s3", "--auth-key", &format!("{USER},{SECRET}"), "--addr", &address]),
        Server::RcloneAsGoogle => command.args(["serve", "s3", "--addr", &address]),
        Server::Azurite => command
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .env("AZURITE_ACCOUNTS", format!("{USER}:{}", BASE64_STANDARD.encode(SECRET)))
            .args(["--disableTelemetry", "--blobHost", "127.0.0.1", "--blobPort", &port.to_string(), "--location"]),
    };
    command.arg(data).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
}

/// Signs with Azure's scheme SharedKey, whose eleven standard headers are empty here.
fn create_container(address: &str) {
    let version = "x-ms-version:2023-11-03";
    let signed = format!("PUT{}{version}\n/{USER}/{USER}/{BUCKET}\nrestype:container", "\n".repeat(12));
    let key = hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes());
    let signature = BASE64_STANDARD.encode(hmac::sign(&key, signed.as_bytes()));

    let mut stream = TcpStream::connect(address).unwrap();
    let request = format!(
        "PUT /{USER}/{BUCKET}?restype=container HTTP/1.1\r\nhost: {address}\r\n{version}\r\n\
         authorization: SharedKey {USER}:{signature}\r\nconnection: close\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).unwrap();
    let answer = io::read_to_string(stream).unwrap();
    assert!(answer.starts_with("HTTP/1.1 201"), "{answer}");
}

impl State {
    /// The time until the link has carried these bytes.
    fn carry(&mut self, bytes: usize) -> Duration {
        let StoreFault::Narrow { bytes_per_second } = self.fault else { return Duration::ZERO };
        let now = Instant::now();
        let through = self.free_at.unwrap_or(now).max(now) + Duration::from_secs(bytes as u64) / bytes_per_second;
        self.free_at = Some(through);
        through - now
    }
}

/// Serves one request, and closes the connection.
fn forward(mut client: TcpStream, server: &str, state: &Mutex<State>) -> io::Result<()> {
    let mut input = BufReader::new(client.try_clone()?);
    let head: Vec<_> = input.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
    let (mut body, line) = (vec![0; length.unwrap_or(0)], head.first().cloned().unwrap_or_default());
    for step in body.chunks_mut(STEP_BYTES) {
        input.read_exact(step)?;
        let wait = state.lock().unwrap().carry(step.len());
        std::thread::sleep(wait);
    }

    let has_checksum = head.iter().any(|line| line.starts_with("x-amz-checksum-"));
    let (is_put, is_object) = (line.starts_with("PUT"), line.contains("/objects/"));
    let fault = {
        let mut state = state.lock().unwrap();
        state.requests.push(head.join("\n"));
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
        StoreFault::HangsObjectListings if line.contains("list-type=2") && line.contains("objects") => {
            return input.read(&mut [0]).map(drop);
        }
        StoreFault::DropsWrites if is_put && is_object => return client.write_all(answer("200 OK", "").as_bytes()),
        StoreFault::Full if is_put => {
            let error = "<Error><Code>XMinioStorageFull</Code><Message>no free space</Message></Error>";
            return client.write_all(answer("507 Insufficient Storage", error).as_bytes());
        }
        StoreFault::NeedsChecksums if is_put && !has_checksum => {
            return client.write_all(answer("400 Bad Request", "<Code>InvalidRequest</Code>").as_bytes());
        }
        StoreFault::Basic if has_checksum || line.starts_with("POST") => {
            return client.write_all(answer("400 Bad Request", "<Code>NotImplemented</Code>").as_bytes());
        }
        StoreFault::Forbids(text) if line.contains(text) => {
            return client.write_all(answer("403 Forbidden", "<Code>AccessDenied</Code>").as_bytes());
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
