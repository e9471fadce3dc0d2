//! The certificates in a PEM file.

use std::net::IpAddr;
use std::path::Path;

use serde::Serialize;
use x509_parser::extensions::GeneralName;
use x509_parser::pem::Pem;

use crate::cli::Global;
use crate::failure::Failure;
use crate::output::{Table, or_dash};
use crate::{files, time};

#[derive(Serialize)]
pub(super) struct Certificate {
    subject: String,
    issuer: String,
    hosts: Vec<String>,
    authority: bool,
    valid_from_ms: i64,
    expiry_ms: i64,
    #[serde(skip)]
    pub(super) public_key: Vec<u8>,
}

#[derive(Serialize)]
struct Contents<'a> {
    file: &'a Path,
    certificates: Vec<Certificate>,
}

pub(super) fn run(global: &Global, file: &Path) -> Result<(), Failure> {
    let certificates = parse(&files::read_lossy(file)?);
    if certificates.is_empty() {
        return Err(Failure::new(format!("{} has no certificate in PEM", file.display()))
            .hint("convert PKCS12 with `openssl pkcs12 -nokeys -in FILE`, and DER with `openssl x509 -in FILE`"));
    }
    global.output().emit(&Contents { file, certificates }, |contents| {
        let mut table = Table::new(["file", "subject", "issuer", "hosts", "expires"]);
        for it in &contents.certificates {
            let hosts = or_dash((!it.hosts.is_empty()).then(|| it.hosts.join(",")));
            table.row([file.display().to_string(), it.subject.clone(), it.issuer.clone(), hosts, expiry(it.expiry_ms)]);
        }
        table.render()
    })
}

/// The time, and the days until then.
pub(super) fn expiry(at_ms: i64) -> String {
    match at_ms - time::now_ms() {
        ..0 => format!("{} (expired)", time::format_ms(at_ms)),
        left_ms => format!("{} (in {} days)", time::format_ms(at_ms), left_ms / super::DAY_MS),
    }
}

/// Skips keys and other blocks.
pub(super) fn parse(text: &str) -> Vec<Certificate> {
    let blocks = Pem::iter_from_buffer(text.as_bytes()).map_while(Result::ok);
    let certificates = blocks.filter_map(|block| {
        let certificate = block.parse_x509().ok()?;
        let names = certificate.subject_alternative_name().ok().flatten();
        Some(Certificate {
            subject: certificate.subject().to_string(),
            issuer: certificate.issuer().to_string(),
            hosts: names.iter().flat_map(|names| &names.value.general_names).filter_map(host).collect(),
            authority: certificate.is_ca(),
            valid_from_ms: certificate.validity().not_before.timestamp() * 1000,
            expiry_ms: certificate.validity().not_after.timestamp() * 1000,
            public_key: certificate.public_key().raw.to_vec(),
        })
    });
    certificates.collect()
}

fn host(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(name) => Some(name.to_owned()),
        GeneralName::IPAddress(bytes) => {
            let address = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            address.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok().map(|it| it.to_string())
        }
        _ => None,
    }
}
