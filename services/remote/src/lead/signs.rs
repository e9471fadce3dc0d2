//! Signs of life, by which copies of one cluster notice each other (docs/internals/adr/0056-collection.md).
//!
//! A sign's random token is committed to the metadata before its file is written. So a file with an unknown token is
//! from another copy of the cluster, or from a time that this one has forgotten.

use thalweg_messages::remote::Report;
use thalweg_model::metadata::{ClusterImage, RemoteCommand};
use thalweg_replica::orders::remote::may_be_uploaded;
use thalweg_service::cluster::Cluster as _;
use thalweg_storage::io::PlantedBug;
use uuid::Uuid;

use super::{Lead, current_image};
use crate::layout::{File, Kind, folder_name};
use crate::node::Shared;
use crate::{Error, Result, Site};

const ADVICE: &str = "stop any other copy, and run `thalweg remote claim` in the cluster that stays";

/// The label of a sign's file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Sign {
    generation: u32,
    number: u64,
    token: Uuid,
}

/// The meaning of a foreign sign, in rising severity.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, thiserror::Error)]
enum Rivalry {
    #[error("another copy of this cluster has written a sign of life to the store, so nothing is deleted: {ADVICE}")]
    Foreign,
    /// The other copy is not behind this one, so it takes cuts and writes heads too.
    #[error("another copy of this cluster writes to the store beside this one, so nothing is deleted: {ADVICE}")]
    Level,
    /// This cluster's cuts would hide the better ones.
    #[error(
        "the store has a newer sign of life than this cluster, which may run on older copies of its drives, so it \
         deletes nothing and takes no cuts: {ADVICE}"
    )]
    Newer,
}

/// The signs in a folder.
#[derive(Default)]
struct Signs {
    own: Vec<File>,
    foreign: Vec<File>,
    rivalry: Option<Rivalry>,
}

#[derive(Default)]
pub(super) struct Signer {
    /// A token whose file may be missing. Retries use it again, because the metadata remembers only a few.
    unwritten: Option<Uuid>,
}

impl From<Rivalry> for Error {
    fn from(rivalry: Rivalry) -> Self {
        Self::Invalid(rivalry.to_string())
    }
}

impl Sign {
    fn label(self) -> String {
        format!("{}-{}-{}", self.generation, self.number, self.token.simple())
    }

    fn parse(label: &str) -> Option<Self> {
        let mut fields = label.split('-');
        Some(Self {
            generation: fields.next()?.parse().ok()?,
            number: fields.next()?.parse().ok()?,
            token: fields.next()?.parse().ok()?,
        })
    }
}

/// `None` for a sign of this cluster.
fn judge(label: &str, image: &ClusterImage) -> Option<Rivalry> {
    let Some(sign) = Sign::parse(label) else { return Some(Rivalry::Foreign) };
    let own = &image.remote.signs;
    if own.tokens.contains(&sign.token) {
        return None;
    }

    // A fresh copy can be one sign ahead of its original. A recovery of the metadata has given up later signs.
    Some(if sign.generation < image.generation.number || sign.number + 1 < own.number {
        Rivalry::Foreign
    } else if sign.number > own.number + 1 {
        Rivalry::Newer
    } else {
        Rivalry::Level
    })
}

async fn read<S: Site>(shared: &Shared<S>, owner: u64) -> Result<Signs> {
    let files = shared.bucket.files(owner, Kind::Signs).await?;
    let mut image = shared.site.image();
    let is_unexplained =
        |file: &File| judge(&file.label, &image).is_some() && !shared.foreign_signs.borrow().contains(file);
    if files.iter().any(is_unexplained) {
        // This node may just lag behind the controller. Finding out costs a command, so it is done once for each sign.
        image = current_image(shared).await?;
    }

    let mut signs = Signs::default();
    for file in files {
        match judge(&file.label, &image) {
            None => signs.own.push(file),
            Some(_) if PlantedBug::CollectedUnnamed.is_planted() => {}
            rivalry => {
                signs.foreign.push(file);
                signs.rivalry = signs.rivalry.max(rivalry);
            }
        }
    }

    shared.foreign_signs.replace(signs.foreign.clone());
    Ok(signs)
}

/// Fails if the folder has a foreign sign. Nothing in it may be deleted then.
pub(crate) async fn check_alone<S: Site>(shared: &Shared<S>, owner: u64) -> Result<()> {
    read(shared, owner).await?.rivalry.map_or(Ok(()), |rivalry| Err(rivalry.into()))
}

/// Fails if the folder has a newer sign. This cluster's cuts and heads would then hide better ones.
/// Otherwise returns whether another copy writes beside it.
pub(crate) async fn check_not_behind<S: Site>(shared: &Shared<S>, owner: u64) -> Result<bool> {
    match read(shared, owner).await?.rivalry {
        Some(Rivalry::Newer) => Err(Rivalry::Newer.into()),
        Some(Rivalry::Level) => Ok(true),
        Some(Rivalry::Foreign) | None => Ok(false),
    }
}

/// Whether the folder's heads may be those of another copy with other records.
pub(crate) async fn is_disputed<S: Site>(shared: &Shared<S>, owner: u64) -> Result<bool> {
    Ok(read(shared, owner).await?.rivalry >= Some(Rivalry::Level))
}

impl Signer {
    pub(super) async fn sign<S: Site>(&mut self, shared: &Shared<S>, owner: u64) -> Result<()> {
        let site = &shared.site;
        shared.bucket.check_mark(owner).await?;

        // One stays, so the folder never lacks a sign.
        let Signs { mut own, rivalry, .. } = read(shared, owner).await?;
        let image = site.image();
        let has_file = |token: &&Uuid| own.iter().any(|file| has_token(file, **token));
        if let Some(newest) = image.remote.signs.tokens.iter().rfind(has_file)
            && let Some(position) = own.iter().rposition(|file| has_token(file, *newest))
        {
            own.remove(position);
        }
        shared.bucket.delete(&own).await?;

        // Rivals keep their numbers, so the older copy never catches up.
        let number = image.remote.signs.number + u64::from(rivalry.is_none());
        let token = *self.unwritten.get_or_insert_with(|| site.unique_id());
        site.submit(vec![RemoteCommand::Sign { token, number }.into()]).await?;

        let sign = Sign { generation: image.generation.number, number: site.image().remote.signs.number, token };
        let file = File { label: sign.label(), ..File::new(owner, Kind::Signs, site.date_ms().unsigned_abs()) };
        shared.bucket.put(&file, vec![format!("node {}", site.node()).into()]).await?;
        self.unwritten = None;
        Ok(())
    }
}

fn has_token(file: &File, token: Uuid) -> bool {
    Sign::parse(&file.label).is_some_and(|sign| sign.token == token)
}

/// A recovery takes the store's records beside a copy that is behind, such as the nodes that a recovery of the metadata
/// gave up. After a claim it takes only those that a leader has listed again.
async fn check_all_led<S: Site>(shared: &Shared<S>) -> Result<()> {
    let members = shared.site.members().await;
    let image = shared.site.image();
    for topic in image.topics.values().filter(|topic| may_be_uploaded(topic)) {
        if let Some(index) = topic.partitions.iter().position(|info| !members.has_leader_of(info)) {
            return Err(Error::Invalid(format!(
                "{}-{index} has no leader, and after a claim its recovery could not take its records from the store; \
                 bring it back or recover it first",
                topic.name
            )));
        }
    }
    Ok(())
}

impl<S: Site> Lead<S> {
    /// Removes the foreign signs. A copy that still runs writes another.
    pub(super) async fn claim(&self) -> Result<Report> {
        let _exclusive = self.take_turn().await?;
        let shared = &self.shared;
        let owner = shared.owner()?;
        let folder = folder_name(owner);
        let Signs { foreign, rivalry, .. } = read(shared, owner).await?;
        let Some(last) = foreign.last() else {
            let remark = format!("the folder {folder} has no sign of life of another copy of this cluster");
            return Ok(Report { remarks: vec![remark], ..Report::default() });
        };

        if rivalry == Some(Rivalry::Foreign) {
            check_all_led(shared).await?;
        }

        let mut round = 0;
        for kind in [Kind::Cuts, Kind::Backups] {
            round = round.max(shared.bucket.files(owner, kind).await?.last().map_or(0, |file| file.round));
        }
        shared.site.submit(vec![RemoteCommand::Claim { round }.into()]).await?;
        shared.bucket.delete(&foreign).await?;

        let age_seconds = shared.site.date_ms().unsigned_abs().saturating_sub(last.round) / 1000;
        let remarks = vec![
            format!("this cluster has claimed the folder {folder}; the other copy's last sign was {age_seconds} s old"),
            "the objects that only the other copy names stay until `thalweg remote expire-unnamed`".to_owned(),
            "its last cut stays until it expires; see `thalweg remote cuts`, and `thalweg topic restore --at`"
                .to_owned(),
        ];
        Ok(Report { remarks, ..Report::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sign_is_ours_only_if_the_metadata_has_its_token() {
        let mut image = ClusterImage::default();
        image.generation.number = 1;
        image.remote.signs.number = 5;
        image.remote.signs.tokens = [4, 5].map(Uuid::from_u128).into();

        for (name, generation, number, token, expected) in [
            ("the last one", 1, 5, 5, None),
            ("one before a recovery", 0, 4, 4, None),
            ("of an older copy", 1, 2, 9, Some(Rivalry::Foreign)),
            ("of a fresh copy", 1, 6, 9, Some(Rivalry::Level)),
            ("of the original", 1, 7, 9, Some(Rivalry::Newer)),
            ("of the lost majority", 0, 7, 9, Some(Rivalry::Foreign)),
            ("of a recovered copy", 2, 3, 9, Some(Rivalry::Foreign)),
        ] {
            let sign = Sign { generation, number, token: Uuid::from_u128(token) };
            assert_eq!(judge(&sign.label(), &image), expected, "{name}");
        }
        assert_eq!(judge("of-a-later-release", &image), Some(Rivalry::Foreign));
    }
}
