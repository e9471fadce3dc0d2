//! The clusters in a store: finding their cuts and backups, and giving them up.

use thalweg_messages::remote::{Backup, Folder, Report, RestorePoint};
use thalweg_service::cluster::Cluster as _;

use super::Lead;
use super::collect::holds::sweep_forgotten;
use crate::layout::{File, Kind, folder_name, forgotten_path, mark_path};
use crate::node::Shared;
use crate::{Error, Result, Site};

/// A cluster with a cut or a sign of life of this age or less counts as running.
const ALIVE_MS: i64 = 10 * 60_000;
/// Stands for the cluster of a folder that this one may not read.
const DENIED: &str = "(access denied)";

pub(crate) async fn all<S: Site>(shared: &Shared<S>) -> Result<Vec<Folder>> {
    let mut folders = Vec::new();
    for owner in shared.bucket.owners().await? {
        let is_own = shared.owner().ok() == Some(owner);
        let unknown =
            Folder { folder: folder_name(owner), cluster: DENIED.to_owned(), is_own, newest_cut_ms: None, backups: 0 };
        match describe(shared, owner, unknown.clone()).await {
            // Clusters that share a prefix need not have rights to each other's folders.
            Err(Error::Denied(_)) if !is_own => folders.push(unknown),
            described => folders.extend(described?),
        }
    }
    Ok(folders)
}

/// `None` for a folder without a cluster's mark.
async fn describe<S: Site>(shared: &Shared<S>, owner: u64, unknown: Folder) -> Result<Option<Folder>> {
    let Some(cluster) = shared.bucket.get_text(&mark_path(owner)).await? else { return Ok(None) };
    let cuts = shared.bucket.files(owner, Kind::Cuts).await?;
    let newest_cut_ms = date_of_newest(shared, &cuts).await;
    let backups = shared.bucket.files(owner, Kind::Backups).await?.len();
    Ok(Some(Folder { cluster, newest_cut_ms, backups, ..unknown }))
}

/// The folder with this name or cluster id. Without one, it is the only other folder that has something to restore.
pub(super) async fn find<S: Site>(shared: &Shared<S>, cluster: Option<&str>) -> Result<u64> {
    let mut found = all(shared).await?;
    let is_useful = |it: &Folder| !it.is_own && (it.newest_cut_ms.is_some() || it.backups > 0);
    found.retain(|it| cluster.map_or(is_useful(it), |name| it.folder == name || it.cluster == name));
    if found.len() > 1 {
        // A cluster may have been set up again with its old id.
        found.retain(is_useful);
    }
    let problem = match (found.as_slice(), cluster) {
        ([only], _) => return u64::from_str_radix(&only.folder, 16).map_err(|_| Error::unexpected_reply()),
        ([], None) => "the store has no cut of another cluster; check thalweg.remote.url".to_owned(),
        ([], Some(name)) => format!("the store has no cluster `{name:.100}`"),
        _ => format!("{} clusters in the store fit; name one by its folder with --cluster", found.len()),
    };
    Err(Error::Invalid(format!("{problem}; `thalweg remote clusters` lists them")))
}

async fn named_or_own<S: Site>(shared: &Shared<S>, cluster: Option<&str>) -> Result<u64> {
    if cluster.is_some() { find(shared, cluster).await } else { shared.owner() }
}

pub(crate) async fn backups<S: Site>(shared: &Shared<S>, cluster: Option<&str>) -> Result<Vec<Backup>> {
    let files = shared.bucket.files(named_or_own(shared, cluster).await?, Kind::Backups).await?;
    let mut backups = Vec::with_capacity(files.len());
    for file in files {
        let taken_ms = date_of(shared, &file).await;
        backups.push(Backup { name: file.label, taken_ms });
    }
    Ok(backups)
}

pub(super) async fn date_of_newest<S: Site>(shared: &Shared<S>, files: &[File]) -> Option<i64> {
    Some(date_of(shared, files.last()?).await)
}

/// A file's round is its date, unless a clock was ahead: rounds never decrease. Only the content has the date then.
pub(super) async fn date_of<S: Site>(shared: &Shared<S>, file: &File) -> i64 {
    let round_ms = file.round.cast_signed();
    if round_ms <= shared.site.date_ms() {
        return round_ms;
    }

    // Another cluster's file may be encrypted with a key that this one lacks.
    shared.read_point(file).await.map_or(round_ms, |point| point.taken_ms)
}

/// The files that a source stands for, newest first: the named backup, or all cuts and backups.
pub(super) async fn candidates<S: Site>(shared: &Shared<S>, source: &RestorePoint, is_own: bool) -> Result<Vec<File>> {
    let cluster = source.cluster.as_deref();
    let owner = if is_own { named_or_own(shared, cluster).await? } else { find(shared, cluster).await? };
    let mut files = shared.bucket.files(owner, Kind::Backups).await?;
    match &source.backup {
        Some(name) => files.retain(|file| file.label == *name),
        None => files.extend(shared.bucket.files(owner, Kind::Cuts).await?),
    }
    files.sort_by_key(|file| std::cmp::Reverse(file.round));
    match (&source.backup, files.is_empty()) {
        (_, false) => Ok(files),
        (Some(name), _) => {
            Err(Error::Invalid(format!("there is no backup `{name:.100}`; `thalweg backup list` lists them")))
        }
        (None, _) => Err(Error::Invalid("that cluster has no cut and no backup in the store".to_owned())),
    }
}

impl<S: Site> Lead<S> {
    pub(super) async fn forget(&self, cluster: &str, is_forced: bool) -> Result<Report> {
        let exclusive = self.take_turn().await?;
        let bucket = &self.shared.bucket;
        let owner = find(&self.shared, Some(cluster)).await?;
        if owner == self.shared.owner()? {
            return Err(Error::Invalid(format!("`{cluster}` is this cluster")));
        }

        let cuts = bucket.files(owner, Kind::Cuts).await?;
        let newest_cut_ms = date_of_newest(&self.shared, &cuts).await;
        let signed_ms = bucket.files(owner, Kind::Signs).await?.last().map(|sign| sign.round.cast_signed());
        let age_ms = newest_cut_ms.max(signed_ms).map(|date_ms| self.shared.site.date_ms() - date_ms);
        if let Some(age_ms) = age_ms.filter(|age| *age < ALIVE_MS && !is_forced) {
            let problem = format!("that cluster wrote to the store {} s ago, and may be running", age_ms / 1000);
            return Err(Error::Invalid(format!("{problem}; if it is gone for good, repeat this with --force")));
        }
        // An earlier folder of this cluster has no hold for the objects that its partitions still list.
        if self.shared.site.image().remote.lost.contains(&owner) {
            return Err(Error::Invalid("that is an earlier folder of this cluster; delete it in the store".to_owned()));
        }

        bucket.put(&forgotten_path(owner), vec![self.shared.site.cluster_id().into()]).await?;
        bucket.delete(&cuts).await?;
        crate::recovery::delete_all_heads(&self.shared, owner).await?;
        for kind in [Kind::Backups, Kind::Seeds, Kind::Needs, Kind::Unnamed, Kind::Signs] {
            bucket.delete(bucket.files(owner, kind).await?).await?;
        }
        for other in bucket.owners().await? {
            let holds = bucket.files(other, Kind::Holds).await?;
            bucket.delete(holds.iter().filter(|hold| hold.label == folder_name(owner))).await?;
        }

        // The listing may take long, and cuts go on meanwhile.
        drop(exclusive);
        let held = sweep_forgotten(&self.shared, owner).await?;
        let remark =
            (held > 0).then(|| format!("{held} of its objects will stay for as long as restored topics use them"));
        Ok(Report { remarks: remark.into_iter().collect(), ..Report::default() })
    }

    pub(super) async fn reset(&self) -> Result<Report> {
        let _exclusive = self.take_turn().await?;
        let path = mark_path(self.shared.owner()?);
        if self.shared.bucket.get_text(&path).await?.is_some() {
            return Err(Error::Invalid(format!("the store has {path}, so it is the one that this cluster has used")));
        }
        let folder = folder_name(self.adopt().await?);
        let remark = format!("the cluster uploads the records on its drives again, into the folder {folder}");
        Ok(Report { remarks: vec![remark], ..Report::default() })
    }
}
