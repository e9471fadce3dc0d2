//! The file that keeps a node's ledger across restarts. `docs/internals/formats/accounts.md` describes it.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::ledger::{Ledger, Unsaved};

const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Saved<L> {
    version: u32,
    saved_ms: i64,
    /// The node stopped after this write, so nothing is missing.
    is_final: bool,
    ledger: L,
}

pub(super) struct LedgerFile {
    path: PathBuf,
}

impl LedgerFile {
    pub(super) fn in_dir(log_dir: &Path) -> Self {
        Self { path: log_dir.join("thalweg/accounts.json") }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// `None` if there is no file.
    fn load(&self) -> io::Result<Option<Saved<Ledger>>> {
        let file = match File::open(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened?,
        };
        let saved: Saved<Ledger> = serde_json::from_reader(BufReader::new(file))?;
        if saved.version != VERSION {
            return Err(io::Error::new(io::ErrorKind::InvalidData, format!("it has version {}", saved.version)));
        }
        Ok(Some(saved))
    }

    /// Keeps an unreadable file for its operator.
    fn set_aside(&self) -> io::Result<()> {
        fs::rename(&self.path, self.path.with_extension("unreadable"))
    }

    /// Replaces the file atomically, and returns its size. It creates no directory, because the drive may be gone.
    pub(super) fn save(&self, ledger: &Ledger, saved_ms: i64, is_final: bool) -> io::Result<u64> {
        let temporary = self.path.with_extension("new");
        let written = write(&temporary, &Saved { version: VERSION, saved_ms, is_final, ledger });
        let size_bytes = written.inspect_err(|_| drop(fs::remove_file(&temporary)))?;
        fs::rename(&temporary, &self.path)?;
        self.path.parent().map_or(Ok(()), |dir| File::open(dir)?.sync_all())?;
        Ok(size_bytes)
    }
}

/// The newest ledger in any of the data directories, because their order can change.
pub(super) fn load(log_dirs: &[PathBuf], node_id: i32, now_ms: i64) -> Ledger {
    let mut found = Vec::new();
    let mut has_lost = false;
    for file in log_dirs.iter().map(|dir| LedgerFile::in_dir(dir)) {
        match file.load() {
            Ok(saved) => found.extend(saved),
            Err(error) => {
                tracing::error!(path = %file.path().display(), %error, "cannot read the accounts; they are set aside");
                let _ = file.set_aside();
                has_lost = true;
            }
        }
    }

    let mut ledger = Ledger::default();
    if let Some(saved) = found.into_iter().max_by_key(|saved| saved.saved_ms) {
        ledger = saved.ledger;
        if !saved.is_final {
            ledger.note_gap(saved.saved_ms, now_ms, format!("node {node_id} did not stop cleanly"));
        }
        ledger.note_unsaved(Unsaved::Figures);
    }
    if has_lost {
        ledger.note_loss(format!("node {node_id} could not read its accounts"), now_ms);
    }
    ledger
}

fn write(path: &Path, saved: &Saved<&Ledger>) -> io::Result<u64> {
    let mut writer = BufWriter::new(File::create(path)?);
    serde_json::to_writer(&mut writer, saved)?;
    let file = writer.into_inner()?;
    file.sync_data()?;
    Ok(file.metadata()?.len())
}
