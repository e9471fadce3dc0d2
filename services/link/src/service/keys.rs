//! The keys that encrypt the links' logins in the metadata.
//!
//! Each login has a random key. Every node keeps it in a file of each data directory, and a node that lacks it asks the
//! others. The controller's log, its snapshots and debug bundles therefore hold no secret.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use futures::future::join_all;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use ring::rand::{SystemRandom, generate};
use thalweg_messages::link::{Key, LinkReply, Login, NodeRequest};
use thalweg_model::metadata::{ClusterImage, Link, SealedLogin};
use thalweg_service::cluster::Cluster as _;
use uuid::Uuid;

use super::local::Local;
use crate::limits::LOGIN_BYTES_MAX;
use crate::{Error, Result};

/// A key's file is written before its link is in the metadata.
const UNUSED_TIME_MAX: Duration = Duration::from_secs(600);
const KEEP_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Keys {
    known: RefCell<BTreeMap<Uuid, Key>>,
    kept_at: Cell<Option<Instant>>,
    unused_since: RefCell<BTreeMap<PathBuf, Instant>>,
}

fn dirs(site: &Local) -> Vec<PathBuf> {
    site.settings().log_dirs.iter().map(|dir| dir.join("thalweg").join("link-keys")).collect()
}

/// A key seals one text, so its nonce is constant.
fn cipher(key: &Key) -> Option<(LessSafeKey, Nonce)> {
    Some((LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, &key.0).ok()?), Nonce::assume_unique_for_key([0; 12])))
}

pub(super) fn read(site: &Local, id: Uuid) -> Option<Key> {
    let known = site.keys.known.borrow().get(&id).cloned();
    known.or_else(|| {
        dirs(site).iter().find_map(|dir| Some(Key(fs::read(dir.join(id.to_string())).ok()?.try_into().ok()?)))
    })
}

pub(super) fn write(site: &Local, id: Uuid, key: &Key) -> Result<()> {
    let write = |dir: &Path| -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        let mut file =
            OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(dir.join(id.to_string()))?;
        file.write_all(&key.0)?;
        file.sync_all()?;
        dir.ancestors().take(2).try_for_each(|dir| File::open(dir)?.sync_all())
    };
    let written = dirs(site).iter().map(|dir| write(dir)).reduce(Result::or).unwrap_or(Ok(()));
    written.map_err(|error| Error::Unavailable(format!("cannot store a link's key: {error}")))?;
    site.keys.known.borrow_mut().insert(id, key.clone());
    Ok(())
}

/// Returns when a majority of the nodes has the key.
pub(super) async fn seal(site: &Local, login: &Login) -> Result<Option<SealedLogin>> {
    if login.values.is_empty() {
        return Ok(None);
    }
    let failed = || Error::Unavailable("cannot encrypt the login".to_owned());
    let mut text = serde_json::to_vec(login).map_err(|_| failed())?;
    if text.len() > LOGIN_BYTES_MAX {
        return Err(Error::Invalid(
            "the client properties and their files are too large; trust only the source's CA".to_owned(),
        ));
    }
    let (id, key) = (site.unique_id(), Key(generate(&SystemRandom::new()).map_err(|_| failed())?.expose()));
    let (cipher, nonce) = cipher(&key).ok_or_else(failed)?;
    cipher.seal_in_place_append_tag(nonce, Aad::empty(), &mut text).map_err(|_| failed())?;
    let put = |node| site.ask_node(node, NodeRequest::PutKey { id, key: key.clone() });
    let stored = join_all(site.members().await.up.into_iter().map(put)).await.iter().flatten().count();
    if stored <= site.image().brokers.len() / 2 {
        return Err(Error::Unavailable("too few nodes are up to keep the login's key".to_owned()));
    }
    Ok(Some(SealedLogin { key: id, text: BASE64_STANDARD.encode(text) }))
}

fn open(sealed: &SealedLogin, key: &Key) -> Option<Login> {
    let ((cipher, nonce), mut text) = (cipher(key)?, BASE64_STANDARD.decode(&sealed.text).ok()?);
    serde_json::from_slice(cipher.open_in_place(nonce, Aad::empty(), &mut text).ok()?).ok()
}

pub(super) async fn unseal(site: &Local, link: &Link) -> Result<Login> {
    let Some(sealed) = &link.login else { return Ok(Login::default()) };
    if let Some(login) = read(site, sealed.key).and_then(|key| open(sealed, &key)) {
        return Ok(login);
    }
    for node in site.members().await.up.into_iter().filter(|node| *node != site.node()) {
        if let Ok(LinkReply::Key(Some(key))) = site.ask_node(node, NodeRequest::GetKey { id: sealed.key }).await
            && let Some(login) = open(sealed, &key)
        {
            // A full drive must not stop the link.
            let _ = write(site, sealed.key, &key);
            return Ok(login);
        }
    }
    Err(Error::NoLoginKey { link: link.spec.name.clone() })
}

/// Fetches the keys that this node lacks, and deletes those that no link uses.
pub(super) async fn keep(site: &Local, image: &ClusterImage) {
    if !image.has_had_links() || site.keys.kept_at.get().is_some_and(|at| at.elapsed() < KEEP_INTERVAL) {
        return;
    }
    site.keys.kept_at.set(Some(Instant::now()));
    let mut used = Vec::new();
    for link in image.links.values() {
        used.extend(link.login.as_ref().map(|sealed| sealed.key));
        // The link's status reports a failure.
        let _ = unseal(site, link).await;
    }
    site.keys.known.borrow_mut().retain(|id, _| used.contains(id));

    let unused_before = site.keys.unused_since.take();
    for entry in dirs(site).iter().filter_map(|dir| fs::read_dir(dir).ok()).flatten().flatten() {
        if used.iter().any(|id| entry.file_name() == *id.to_string()) {
            continue;
        }

        let path = entry.path();
        let since = unused_before.get(&path).copied().unwrap_or_else(Instant::now);
        if since.elapsed() > UNUSED_TIME_MAX {
            let _ = fs::remove_file(&path);
        }
        site.keys.unused_since.borrow_mut().insert(path, since);
    }
}
