//! A *hold* lists the objects that a restored cluster needs in another cluster's folder.
//!
//! It lies in that folder. If the holder may only read there, it lies among the holder's own *needs*.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use crc32c::crc32c;
use thalweg_model::metadata::ClusterLevel;
use thalweg_raft_types::remote::ObjectId;
use thalweg_service::cluster::Cluster as _;

use super::marks::MarksBuilder;
use super::sweep::Sweep;
use super::tracer::Tracer;
use super::unnamed::Review;
use crate::layout::{File, Kind, folder_name, forgotten_path, mark_path, reviewed_path};
use crate::lead::FencingToken;
use crate::node::Shared;
use crate::point::Point;
use crate::settings::RemoteSettings;
use crate::{Error, Result, Site, Store as _};

/// Begins a hold's header, which has the length of an id. Release 0.4.0 so takes it for one.
const MAGIC_AND_VERSION: &[u8; 12] = b"THALWEGN\x01\0\0\0";

fn header(ids: &[u8]) -> Vec<u8> {
    let count = (ids.len() / ObjectId::LEN) as u64;
    [MAGIC_AND_VERSION.as_slice(), &count.to_le_bytes(), &crc32c(ids).to_le_bytes()].concat()
}

/// Below level 7, a leader of release 0.4.0 may shrink the hold and keep its header.
fn encode<S: Site>(shared: &Shared<S>, ids: Bytes) -> Vec<Bytes> {
    if shared.site.image().level < ClusterLevel::SAFEGUARDS {
        return vec![ids];
    }
    vec![header(&ids).into(), ids]
}

/// The ids in a hold's file. `None` if it is damaged.
fn decode(file: &[u8]) -> Option<&[u8]> {
    let (first, rest) = file.split_at_checked(ObjectId::LEN)?;
    if !first.starts_with(MAGIC_AND_VERSION) {
        return Some(file);
    }
    (first == header(rest)).then_some(rest)
}

/// Holds the cut's objects in other folders. Returns false if one of those folders is read-only.
///
/// It skips an unreadable page. A restore has checked the cut, and gets here with one only if it accepts the loss.
pub(in crate::lead) async fn hold<S: Site>(shared: &Shared<S>, fencing: FencingToken, point: &Point) -> Result<bool> {
    let mut ids_by_folder = BTreeMap::<u64, Vec<u8>>::new();
    let mut note = |object: ObjectId| {
        if object.owner != fencing.owner {
            object.put(ids_by_folder.entry(object.owner).or_default());
        }
    };
    let mut tracer = Tracer::new(shared);
    for saved in point.topics.iter().flat_map(|topic| &topic.partitions) {
        tracer.trace(&saved.segments, &mut note).await?;
    }

    let mut are_writable = true;
    for (source, ids) in ids_by_folder {
        are_writable &= write(shared, fencing, source, ids.into()).await?;
    }
    Ok(are_writable)
}

/// The folders of `thalweg.remote.source.url` that have objects of the cut. Their clusters see no hold of this one.
pub(in crate::lead) async fn unprotected_folders<S: Site>(shared: &Shared<S>, point: &Point) -> Result<Vec<u64>> {
    if shared.site.settings().service::<RemoteSettings>().source_url.is_none() {
        return Ok(Vec::new());
    }

    let mut folders = BTreeSet::new();
    let mut note = |object: ObjectId| {
        folders.insert(object.owner);
    };
    let mut tracer = Tracer::new(shared);
    for saved in point.partitions() {
        tracer.trace(&saved.segments, &mut note).await?;
    }

    let mut unprotected = Vec::new();
    for folder in folders {
        if shared.site.store().is_in_source(&mark_path(folder)).await? {
            unprotected.push(folder);
        }
    }
    Ok(unprotected)
}

/// Returns false if the source's folder is read-only.
async fn write<S: Site>(shared: &Shared<S>, fencing: FencingToken, source: u64, ids: Bytes) -> Result<bool> {
    let hold = File { label: folder_name(fencing.owner), ..File::new(source, Kind::Holds, fencing.round) };
    match shared.bucket.put(&hold, encode(shared, ids.clone())).await {
        Err(Error::Denied(_)) => {
            let need = File { label: folder_name(source), ..File::new(fencing.owner, Kind::Needs, fencing.round) };
            shared.bucket.put(&need, encode(shared, ids)).await.map(|()| false)
        }
        written => written.map(|()| true),
    }
}

async fn other_folders<S: Site>(shared: &Shared<S>, owner: u64) -> Result<Vec<u64>> {
    let mut folders = shared.bucket.owners().await?;
    folders.retain(|folder| *folder != owner);
    Ok(folders)
}

/// The holds or needs in `folder` that concern the cluster of the folder `other`.
async fn files_about<S: Site>(shared: &Shared<S>, folder: u64, kind: Kind, other: u64) -> Result<Vec<File>> {
    let mut files = shared.bucket.files(folder, kind).await?;
    files.retain(|file| file.label == folder_name(other));
    Ok(files)
}

/// Returns the number of visits.
async fn visit_ids<S: Site>(shared: &Shared<S>, holds: &[File], visit: &mut dyn FnMut(ObjectId)) -> Result<usize> {
    let mut count = 0;
    for hold in holds {
        let file = shared.bucket.get(hold, None).await?;
        let ids = decode(&file).ok_or("it differs from its checksum").map_err(Error::unreadable(hold))?;
        for mut id in ids.chunks(ObjectId::LEN) {
            visit(ObjectId::take(&mut id).ok_or("it is truncated").map_err(Error::unreadable(hold))?);
            count += 1;
        }
    }
    Ok(count)
}

/// Visits the objects of this folder that other clusters hold. Returns the number of visits.
pub(super) async fn visit_held<S: Site>(
    shared: &Shared<S>,
    owner: u64,
    visit: &mut dyn FnMut(ObjectId),
) -> Result<usize> {
    // A listing during a hold's replacement may show neither file.
    let holds = holds_on(shared, owner).await?;
    if holds != holds_on(shared, owner).await? {
        return Err(Error::Unavailable("another cluster is changing its hold".to_owned()));
    }
    visit_ids(shared, &holds, visit).await
}

async fn holds_on<S: Site>(shared: &Shared<S>, owner: u64) -> Result<Vec<File>> {
    let mut holds = shared.bucket.files(owner, Kind::Holds).await?;
    for holder in other_folders(shared, owner).await? {
        holds.extend(files_about(shared, holder, Kind::Needs, owner).await?);
    }
    Ok(holds)
}

/// Takes the objects out of this cluster's holds that have been unnamed for their time.
pub(super) async fn shrink<S: Site>(sweep: &Sweep<'_, S>, review: &mut Review<'_>) -> Result<()> {
    for source in other_folders(sweep.shared, sweep.fencing.owner).await? {
        match shrink_in(sweep, source, review).await {
            Ok(()) | Err(Error::Denied(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

async fn shrink_in<S: Site>(sweep: &Sweep<'_, S>, source: u64, review: &mut Review<'_>) -> Result<()> {
    let Sweep { shared, fencing, .. } = *sweep;
    let mut is_holder = false;
    for (folder, kind, other) in [(fencing.owner, Kind::Needs, source), (source, Kind::Holds, fencing.owner)] {
        let mut holds = files_about(shared, folder, kind, other).await?;
        // The marks do not include a later restore.
        holds.retain(|hold| hold.round < fencing.round);
        let Some(first) = holds.first() else { continue };
        is_holder = true;

        let mut kept = Vec::new();
        let mut keep = |object| {
            if sweep.is_marked(object) || !review.note(object) {
                object.put(&mut kept);
            }
        };
        let count = visit_ids(shared, &holds, &mut keep).await?;
        if kept.len() == count * ObjectId::LEN {
            continue;
        }

        sweep.check_marks_hold().await?;
        if !kept.is_empty() {
            shared.bucket.put(&File { round: fencing.round, ..first.clone() }, encode(shared, kept.into())).await?;
        }
        shared.bucket.delete(&holds).await?;
    }

    if is_holder && shared.bucket.get_text(&forgotten_path(source)).await?.is_some() {
        sweep_forgotten(shared, source).await?;
    }
    Ok(())
}

/// Deletes a forgotten cluster's objects, and returns the number that holds keep. Without any, the whole folder goes.
pub(in crate::lead) async fn sweep_forgotten<S: Site>(shared: &Shared<S>, owner: u64) -> Result<usize> {
    assert_ne!(shared.site.image().remote.owner, Some(owner), "a cluster cannot forget itself");
    let bucket = &shared.bucket;
    let mut held = MarksBuilder::new(shared.site.unique_id().as_u64_pair().1);
    visit_held(shared, owner, &mut |object| held.insert(object)).await?;
    let held = held.finish();

    let mut from = None;
    loop {
        let page = bucket.objects_page(owner, from).await?;
        if !bucket.files(owner, Kind::Signs).await?.is_empty() {
            let problem = format!("the forgotten cluster of the folder {} is running", folder_name(owner));
            return Err(Error::Invalid(format!("{problem}; stop it, and repeat `thalweg remote forget`")));
        }
        bucket.delete(page.objects.iter().map(|object| object.id).filter(|id| !held.may_contain(*id))).await?;

        from = page.next;
        if from.is_none() {
            break;
        }
    }

    if held.count() == 0 {
        bucket.delete([reviewed_path(owner), mark_path(owner), forgotten_path(owner)]).await?;
    }
    Ok(held.count())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hold_opens_only_whole_and_one_without_a_header_as_it_is() {
        let ids = [7; 2 * ObjectId::LEN];
        let mut file = [header(&ids), ids.to_vec()].concat();
        assert!(file.starts_with(b"THALWEGN\x01\0\0\0\x02\0\0\0\0\0\0\0"));
        assert_eq!(decode(&file), Some(ids.as_slice()));
        assert_eq!(decode(&ids), Some(ids.as_slice()));

        assert!((0..file.len()).all(|len| decode(file.split_at(len).0).is_none()));
        file.pop();
        file.push(8);
        assert_eq!(decode(&file), None);
    }
}
