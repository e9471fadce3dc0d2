//! The admin API's requests for this node's quarantine. A path is only ever compared with those of the entries.

use std::future::ready;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use thalweg_messages::loss::{Consent, Losses};
use thalweg_messages::quarantine::{QuarantineReply, QuarantineRequest, Quarantined};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::{KafkaOffset, PartitionIndex};
use thalweg_raft_types::GroupId;
use thalweg_reactor::join_all;
use thalweg_replica::replication::reconcile::is_best_copy;
use thalweg_replica::replication::recovery::has_leader;
use thalweg_storage::StorageError;
use thalweg_storage::io::{Disk, OpenMode, direct_disk};
use thalweg_storage::quarantine::{self, Entry, span_of};
use uuid::Uuid;

use crate::cores::Core;
use crate::refused::Refused;
use crate::request::Context;

const PAGE_ENTRIES_MAX: usize = 100;
const PIECE_BYTES: usize = 512 << 10;

/// The right to the cluster. An entry may stem from an earlier topic of its name, so the topic's right is not enough.
pub(super) const fn operation(request: &QuarantineRequest) -> Operation {
    match request {
        QuarantineRequest::List { .. } | QuarantineRequest::Pending | QuarantineRequest::DeadDrives => {
            Operation::Describe
        }
        _ => Operation::Alter,
    }
}

pub(super) async fn answer(context: &Context, request: QuarantineRequest) -> Result<QuarantineReply, Refused> {
    let shared = &context.core.shared;
    if shared.config.authorizer.is_some() && !shared.ready.load(Ordering::Acquire) {
        return Err(Refused::new(ErrorCode::BrokerNotAvailable, "this node has not loaded its ACLs yet"));
    }
    let disk = direct_disk();
    let disk = disk.as_ref();

    match request {
        QuarantineRequest::List { after } => list(context, disk, after.as_deref()).await.map(QuarantineReply::Entries),
        QuarantineRequest::Pending => count_fenced(&context.core).await.map(QuarantineReply::Pending),
        QuarantineRequest::DeadDrives => {
            let dirs = shared.config.lost_dirs.iter().map(|dir| dir.display().to_string());
            Ok(QuarantineReply::DeadDrives(dirs.collect()))
        }
        QuarantineRequest::Segments { path } => {
            let entry = find_entry(context, disk, &path, Operation::Read).await?;
            let bases = entry.segments(disk).await.map_err(failed)?;
            Ok(QuarantineReply::Segments(bases.into_iter().map(|base| base.0).collect()))
        }
        QuarantineRequest::Read { path, segment, position } => {
            let entry = find_entry(context, disk, &path, Operation::Read).await?;
            context.expect_response(2 * PIECE_BYTES).await;
            let piece = read(disk, &entry.segment_path(KafkaOffset(segment)), position).await.map_err(failed)?;
            Ok(QuarantineReply::Piece(piece))
        }
        QuarantineRequest::Offer { path } => offer(context, disk, &path).await.map(QuarantineReply::Offered),
        QuarantineRequest::Delete { path, size_bytes, accept } => {
            delete(context, disk, &path, size_bytes, &accept).await.map(|()| QuarantineReply::Done)
        }
    }
}

async fn count_fenced(core: &Core) -> Result<usize, Refused> {
    let counts = core.cores().map(|owner| core.on(owner, |owner| ready(owner.replicas.fenced_count())));
    let total: Result<usize, _> = join_all(counts).await.into_iter().sum();
    total.map_err(|stopping| Refused::new(ErrorCode::BrokerNotAvailable, stopping.to_string()))
}

enum Item {
    Entry(Entry),
    /// A file of a write-ahead log, or the state of a returned drive.
    Unreplayed(PathBuf),
}

impl Item {
    fn path(&self) -> &Path {
        match self {
            Self::Entry(entry) => &entry.dir,
            Self::Unreplayed(file) => file,
        }
    }

    async fn describe(&self, context: &Context, disk: &dyn Disk) -> Result<Quarantined, StorageError> {
        let mut described = Quarantined {
            path: self.path().to_string_lossy().into_owned(),
            topic: None,
            partition: None,
            start_offset: None,
            end_offset: None,
            epoch: None,
            size_bytes: 0,
            is_offered: false,
            is_topic_gone: false,
        };
        let Self::Entry(entry) = self else {
            described.size_bytes = quarantine::unreplayed_bytes(disk, self.path()).await?;
            return Ok(described);
        };

        described.topic = Some(topic_of(entry));
        described.partition = entry.partition().map(|(_, partition)| partition);
        described.size_bytes = entry.size_bytes(disk).await?;
        described.is_offered = entry.is_offered();
        described.is_topic_gone = is_topic_gone(context, disk, entry).await;
        if let Some(span) = span_of(disk, &entry.dir).await? {
            described.start_offset = Some(span.start.0);
            described.end_offset = Some(span.end.0);
            described.epoch = Some(span.epoch.0);
        }
        Ok(described)
    }

    fn authorize(&self, context: &Context, operation: Operation) -> Result<(), Refused> {
        let Self::Entry(entry) = self else { return Ok(()) };
        let denied = |code| Refused::new(code, "this needs the same right to the entry's topic");
        context.check_topic(operation, &topic_of(entry)).map_err(denied)
    }
}

fn topic_of(entry: &Entry) -> String {
    match entry.partition() {
        Some((topic, _)) => topic.to_owned(),
        None => entry.dir.file_name().unwrap_or_default().to_string_lossy().into_owned(),
    }
}

async fn is_topic_gone(context: &Context, disk: &dyn Disk, entry: &Entry) -> bool {
    match entry.topic_id(disk).await {
        Some(id) => context.core.image().topic_by_id(Uuid::from_bytes(id)).is_none(),
        None => context.core.image().topic(&topic_of(entry)).is_none(),
    }
}

/// In the order of their paths.
async fn items(context: &Context, disk: &dyn Disk) -> Result<Vec<Item>, Refused> {
    let log_dirs = &context.core.shared.config.log_dirs;
    let entries = quarantine::list(disk, log_dirs).await.map_err(failed)?;
    let files = quarantine::unreplayed_files(disk, log_dirs).await.map_err(failed)?;

    let mut items: Vec<Item> = entries.into_iter().map(Item::Entry).collect();
    items.extend(files.into_iter().map(Item::Unreplayed));
    items.sort_by(|one, other| one.path().cmp(other.path()));
    Ok(items)
}

async fn list(context: &Context, disk: &dyn Disk, after: Option<&str>) -> Result<Vec<Quarantined>, Refused> {
    let is_due = |item: &Item| after.is_none_or(|after| item.path() > Path::new(after));
    let mut page = Vec::new();
    for item in items(context, disk).await?.into_iter().filter(is_due).take(PAGE_ENTRIES_MAX) {
        page.push(item.describe(context, disk).await.map_err(failed)?);
    }
    Ok(page)
}

async fn find(context: &Context, disk: &dyn Disk, path: &str, operation: Operation) -> Result<Item, Refused> {
    let found = items(context, disk).await?.into_iter().find(|item| item.path() == Path::new(path));
    let item = found.ok_or_else(|| invalid("this node's quarantine has no such entry"))?;
    item.authorize(context, operation)?;
    Ok(item)
}

async fn find_entry(context: &Context, disk: &dyn Disk, path: &str, operation: Operation) -> Result<Entry, Refused> {
    match find(context, disk, path, operation).await? {
        Item::Entry(entry) => Ok(entry),
        Item::Unreplayed(_) => Err(invalid("this file has records of many topics: run `thalweg log dump` on its host")),
    }
}

async fn read(disk: &dyn Disk, path: &Path, position: u64) -> Result<String, StorageError> {
    if position >= quarantine::file_bytes(disk, path).await? {
        return Ok(String::new());
    }
    let file = disk.open(path, OpenMode::default()).await.map_err(StorageError::io("open", path))?;
    let piece = file.read_in_background(position, PIECE_BYTES).await.map_err(StorageError::io("read", path))?;
    Ok(STANDARD.encode(piece))
}

/// Returns the entry's new path.
async fn offer(context: &Context, disk: &dyn Disk, path: &str) -> Result<String, Refused> {
    let entry = find_entry(context, disk, path, Operation::Alter).await?;
    if is_topic_gone(context, disk, &entry).await {
        return Err(invalid("the entry's topic no longer exists: read the entry instead"));
    }

    let core = &context.core;
    let image = core.image();
    let (name, index) = entry.partition().ok_or_else(|| invalid("the entry's name lacks its partition"))?;
    let topic = image.topic(name).ok_or_else(|| invalid("there is no such topic"))?;
    let info = topic.partition(PartitionIndex(index)).ok_or_else(|| invalid("there is no such partition"))?;
    if has_leader(core, info) {
        return Err(invalid("the partition has a leader, so it cannot be recovered: read the entry instead"));
    }
    if topic.origin.is_some() {
        return Err(invalid("a restored topic continues from the remote store: read the entry instead"));
    }
    if !info.holders().contains(&core.shared.config.node_id.0) {
        return Err(invalid("a recovery can keep only a node that has a replica: read the entry instead"));
    }
    check_usable(context, disk, &entry, info.group).await?;

    let offered = quarantine::offer(disk, &entry).await.map_err(failed)?;
    Ok(offered.dir.to_string_lossy().into_owned())
}

/// Fails if a recovery would ignore the entry.
async fn check_usable(context: &Context, disk: &dyn Disk, entry: &Entry, group: GroupId) -> Result<(), Refused> {
    let span = span_of(disk, &entry.dir).await.map_err(failed)?;
    let span = span.ok_or_else(|| invalid("the entry has no intact batch"))?;
    if entry.has_hole(disk).await.map_err(failed)? {
        return Err(invalid("the entry has a hole, because the partition had those segments: read the entry instead"));
    }

    let core = &context.core;
    let compared = core.on(core.owner(group), move |core| async move { is_best_copy(&core, group, span).await });
    let is_best = compared.await.map_err(|_| Refused::new(ErrorCode::BrokerNotAvailable, "this node is stopping"))?;
    if !is_best.map_err(failed)? {
        return Err(invalid(
            "this node has a replica or other segments that start earlier, or have a later epoch or end: read the \
             entry instead",
        ));
    }
    Ok(())
}

async fn delete(
    context: &Context,
    disk: &dyn Disk,
    path: &str,
    size_bytes: u64,
    accept: &Consent,
) -> Result<(), Refused> {
    let item = find(context, disk, path, Operation::Delete).await?;
    let described = item.describe(context, disk).await.map_err(failed)?;
    if described.size_bytes != size_bytes {
        return Err(invalid("the entry has changed since it was listed: try again"));
    }
    let losses = Losses::from_iter([described.loss()]);
    losses.check(accept).map_err(|unaccepted| Refused::new(ErrorCode::PolicyViolation, unaccepted.to_string()))?;

    tracing::warn!(path = %item.path().display(), size_bytes, "an operator deletes this entry of the quarantine");
    match item {
        Item::Entry(entry) => quarantine::remove(disk, &entry).await.map_err(failed),
        Item::Unreplayed(file) => quarantine::remove_unreplayed(disk, &file).await.map_err(failed),
    }
}

fn invalid(message: &'static str) -> Refused {
    Refused::new(ErrorCode::InvalidRequest, message)
}

fn failed(error: StorageError) -> Refused {
    Refused::new(ErrorCode::KafkaStorageError, error.to_string())
}
