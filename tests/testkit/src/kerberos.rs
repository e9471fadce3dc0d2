//! MIT's KDC on loopback, with two realms. The home realm trusts the far one.

use std::fmt::Write as _;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::{Need, Options, eventually, free_ports, have, scratch_dir};

pub const HOME: &str = "HOME.TEST";
pub const FAR: &str = "FAR.TEST";
/// The brokers' principal.
pub const SERVICE: &str = "kafka/localhost";
pub const MODULE: &str = "com.sun.security.auth.module.Krb5LoginModule required";
/// Active Directory's best encryption type, and FreeIPA's.
pub const SHA1: &str = "aes256-cts-hmac-sha1-96";
pub const SHA2: &str = "aes256-cts-hmac-sha384-192";
pub const AES: [&str; 4] = [SHA1, SHA2, "aes128-cts-hmac-sha1-96", "aes128-cts-hmac-sha256-128"];

const NEEDS: [Need; 3] = [
    Need::tool(&["test", "-x", "/usr/sbin/krb5kdc"], "krb5-kdc"),
    Need::tool(&["test", "-x", "/usr/sbin/kadmin.local"], "krb5-admin-server"),
    Need::tool(&["klist", "-V"], "krb5-user"),
];

pub struct Kdc {
    server: Option<Child>,
    dir: tempfile::TempDir,
}

impl Kdc {
    /// `None` if MIT's programs are not installed. The suite is then skipped, and the calling test must return.
    pub fn start() -> Option<Self> {
        if !have("kerberos", &NEEDS) {
            return None;
        }
        let (mut kdc, [port]) = (Self { server: None, dir: scratch_dir() }, free_ports());
        std::fs::write(kdc.config(), config(kdc.dir.path(), port)).unwrap();
        for realm in [HOME, FAR] {
            run(kdc.command("/usr/sbin/kdb5_util").args(["-r", realm, "-P", "master", "create", "-s", "-W"]));
            kdc.admin(realm, &format!("addprinc -pw trust krbtgt/{HOME}@{FAR}"));
        }
        let mut server = kdc.command("/usr/sbin/krb5kdc");
        kdc.server = Some(server.args(["-n", "-r", HOME, "-r", FAR]).stderr(Stdio::null()).spawn().unwrap());
        eventually(|| TcpStream::connect(("127.0.0.1", port)).map_err(|error| error.to_string()));
        Some(kdc)
    }

    /// `krb5.conf`, which is also the KDC's own file.
    pub fn config(&self) -> PathBuf {
        self.path("krb5.conf")
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// A program that sees only these realms, and no ticket cache but `cache` in this directory.
    pub fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new(program);
        command.env("KRB5_CONFIG", self.config()).env("KRB5_KDC_PROFILE", self.config());
        command.env("KRB5CCNAME", format!("FILE:{}", self.path("cache").display()));
        command
    }

    /// One command of `kadmin`, whose words are separated by single spaces.
    pub fn admin(&self, realm: &str, line: &str) {
        run(self.command("/usr/sbin/kadmin.local").args(["-r", realm]).args(line.split(' ')));
    }

    /// Creates a principal, and returns its keytab. A name without a realm is at home.
    pub fn add(&self, principal: &str, ciphers: &[&str]) -> PathBuf {
        let realm = principal.split_once('@').map_or(HOME, |(_, realm)| realm);
        self.admin(realm, &format!("addprinc -randkey +requires_preauth {principal}"));
        let keytab = self.path(&format!("{}.keytab", principal.replace('/', "-")));
        self.rotate(principal, ciphers, &keytab);
        keytab
    }

    /// Gives the principal new keys, and adds them to the keytab.
    pub fn rotate(&self, principal: &str, ciphers: &[&str], keytab: &Path) {
        let realm = principal.split_once('@').map_or(HOME, |(_, realm)| realm);
        let ciphers: Vec<_> = ciphers.iter().map(|cipher| format!("{cipher}:normal")).collect();
        self.admin(realm, &format!("ktadd -k {} -e {} {principal}", keytab.display(), ciphers.join(",")));
    }

    /// Fills the ticket cache.
    pub fn kinit(&self, principal: &str, keytab: &Path) {
        run(self.command("kinit").arg("-kt").arg(keytab).arg(principal));
    }

    /// Adds a Kerberos listener with a Kafka broker's settings. Also returns its address.
    pub fn configure(&self, options: Options, keytab: &Path) -> (Options, String) {
        let [port] = free_ports();
        let keytab = keytab.display();
        let module =
            format!("{MODULE} useKeyTab=true storeKey=true keyTab=\"{keytab}\" principal=\"{SERVICE}@{HOME}\";");
        let options = options
            .env("KRB5_CONFIG", self.config().display())
            .property("listeners", format!("SASL_PLAINTEXT://127.0.0.1:{port}"))
            .property("advertised.listeners", format!("SASL_PLAINTEXT://localhost:{port}"))
            .property("sasl.kerberos.service.name", "kafka")
            .property("connection.failed.authentication.delay.ms", 0)
            .property("listener.name.sasl_plaintext.gssapi.sasl.jaas.config", module);
        (options, format!("localhost:{port}"))
    }

    /// Writes a client's properties in Java's spelling, and returns their path. `options` are the login module's.
    pub fn login(&self, name: &str, options: &str) -> String {
        let text = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.kerberos.service.name=kafka\nsasl.jaas.config={MODULE} {options};\n"
        );
        let path = self.path(&format!("{name}.properties"));
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    }

    /// Creates a user, and returns the path of properties that log in with its keytab.
    pub fn user(&self, principal: &str, ciphers: &[&str]) -> String {
        let keytab = self.add(principal, ciphers);
        let options = format!("useKeyTab=true keyTab=\"{}\" principal=\"{principal}\"", keytab.display());
        self.login(keytab.file_stem().unwrap().to_str().unwrap(), &options)
    }

    pub fn stop(&mut self) {
        if let Some(mut server) = self.server.take() {
            let _ = (server.kill(), server.wait());
        }
    }
}

impl Drop for Kdc {
    fn drop(&mut self) {
        self.stop();
    }
}

fn run(command: &mut Command) {
    let output = command.stdin(Stdio::null()).output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Nothing is looked up in DNS, and only TCP is used.
fn config(dir: &Path, port: u16) -> String {
    let (dir, ciphers) = (dir.display(), AES.map(|cipher| format!("{cipher}:normal")).join(" "));
    let mut text = format!(
        "[libdefaults]\ndefault_realm = {HOME}\ndns_lookup_kdc = false\ndns_lookup_realm = false\nrdns = false\n\
         dns_canonicalize_hostname = false\nqualify_shortname = \"\"\nudp_preference_limit = 1\n\
         [domain_realm]\nlocalhost = {HOME}\n[logging]\ndefault = FILE:{dir}/kdc.log\n\
         [kdcdefaults]\nkdc_listen = \"\"\nkdc_tcp_listen = 127.0.0.1:{port}\n[realms]\n"
    );
    for realm in [HOME, FAR] {
        let files = format!("database_name = {dir}/{realm}\nkey_stash_file = {dir}/{realm}.key");
        writeln!(text, "{realm} = {{\nkdc = 127.0.0.1:{port}\n{files}\nsupported_enctypes = {ciphers}\n}}").unwrap();
    }
    text
}
