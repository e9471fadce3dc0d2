//! Writes a bundle as a `.tar.gz` file.

use std::fs::File;
use std::io;
use std::path::{Component, Path};

use flate2::Compression;
use flate2::write::GzEncoder;
use thalweg_messages::diagnostics::BundleFile;
use thalweg_protocol::redact::redact_urls;

use crate::time;

/// Writes the redacted files under the folder `root`, and returns the archive's size in bytes.
pub(super) fn write(archive: File, root: &str, files: &[BundleFile]) -> io::Result<u64> {
    let mut builder = tar::Builder::new(GzEncoder::new(archive, Compression::default()));
    for file in files {
        let text = redact_urls(&file.text);
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(time::now_ms().unsigned_abs() / 1000);
        builder.append_data(&mut header, format!("{root}/{}", file.path), text.as_bytes())?;
    }
    Ok(builder.into_inner()?.finish()?.metadata()?.len())
}

/// Whether a path from a node stays inside that node's folder.
pub(super) fn stays_inside(path: &str) -> bool {
    !path.is_empty() && Path::new(path).components().all(|part| matches!(part, Component::Normal(_)))
}
