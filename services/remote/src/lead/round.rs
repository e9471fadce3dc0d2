//! Takes a cut, has the leaders upload up to it, and writes its file (ADR 0055).
//!
//! | module | job |
//! |---|---|
//! | `draft` | one attempt: each partition's bounds or trouble, and then its segments. Sans-IO. |
//! | `moment` | asks the nodes for starts, offsets and ends |
//! | `mirrors` | moves mirrors to their link's cut |
//! | `patience` | how long attempts are repeated. Sans-IO. |
//! | `content` | makes the file's content, and marks what it lacks. Sans-IO. |

mod commits;
mod content;
mod draft;
mod mirrors;
mod moment;
mod patience;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use futures::future::join_all;
use thalweg_messages::link::CutStep;
use thalweg_messages::remote::{NodeRequest, StoreReply};
use thalweg_model::internal_topics::SHARE_STATE_TOPIC;
use thalweg_model::metadata::{CutNote, RemoteCommand};
use thalweg_replica::replication::log_start::PAUSE_TIME_MAX;
use thalweg_service::cluster::Cluster as _;
use thalweg_service::cut::survey;
use thalweg_service::tasks::unless;
use thalweg_storage::io::PlantedBug;
use thalweg_text::time::format_ms;

use self::draft::Draft;
pub(super) use self::patience::{BACKUP_PATIENCE, CUT_PATIENCE};
use self::patience::{Patience, Wait};
use super::collect::Lineage;
use super::{FencingToken, Lead, signs};
use crate::bucket::{File, Kind};
use crate::limits::{POLL_INTERVAL, RETRY_MIN, SCAN_INTERVAL};
use crate::point::{Catalog, Point};
use crate::surroundings::Surroundings;
use crate::{Error, Result, Site};

pub(super) const PARTIAL_CUTS: &str = "partial cuts";

/// The further attempts after deletions have overtaken the uploads. Each uploads only what the one before it has not.
const PAUSED_ATTEMPTS_MAX: usize = 2;
/// One attempt so pauses deletions for about five minutes at most.
const PAUSE_RENEWALS_MAX: usize = 150;

/// The attempts at one cut.
struct Round<'a, S> {
    lead: &'a Lead<S>,
    fencing: FencingToken,
    patience: Patience,
}

impl<S: Site> Lead<S> {
    /// The caller holds the turn until it returns, so the objects of the catalogs stay.
    pub(super) async fn take_cut(&self, fencing: FencingToken, patience: Patience) -> Result<(File, Point)> {
        let shared = &self.shared;
        let has_rival = signs::check_not_behind(shared, fencing.owner).await?;
        shared.bucket.check_mark(fencing.owner).await?;

        let mut point = Round { lead: self, fencing, patience }.run().await?;
        point.has_rival = has_rival;

        // A deposed leader's cut may lack objects, so it must not become the newest.
        self.confirm(fencing).await?;
        let file = File::new(fencing.owner, Kind::Cuts, fencing.round);
        shared.write_point(&file, &point).await?;

        self.announce(fencing, &point).await?;
        self.confirm(fencing).await?;
        Ok((file, point))
    }

    /// Tells the operator and the other nodes about a cut that is in the store.
    async fn announce(&self, fencing: FencingToken, point: &Point) -> Result<()> {
        let shared = &self.shared;
        let earlier = shared.site.image().remote.cut;
        let whole_ms = match earlier {
            Some(earlier) if !point.is_whole() => earlier.oldest_ms,
            _ => point.taken_ms,
        };
        let problem = || format!("no cut after {} is whole: {}", format_ms(whole_ms), point.lacks().join("; "));
        shared.tell(PARTIAL_CUTS, (!point.is_whole()).then(problem));
        shared.cut_ms.set(Some(point.taken_ms));

        // A backup must not end the cuts that other nodes want.
        let own_interval_ms = shared.site.settings().remote.cut_interval.map(|interval| interval.as_millis() as u64);
        let note = CutNote {
            taken_ms: point.taken_ms,
            interval_ms: own_interval_ms.or(shared.site.image().remote.cut_interval_ms()),
            stale_partitions: point.lack_count(),
            oldest_ms: whole_ms,
        };
        Ok(shared.site.submit(vec![RemoteCommand::NoteCut { token: fencing.token, cut: Some(note) }.into()]).await?)
    }

    /// Has a node make a catalog with the request `start`, and fetches it.
    pub(super) async fn catalog_of(&self, node: i32, round: u64, start: NodeRequest) -> Result<Catalog> {
        let ask = async |request| {
            self.shared.ask(node, request).await.map_err(|error| Error::Unavailable(format!("node {node}: {error}")))
        };
        ask(start).await?;

        let mut bytes = Vec::new();
        let mut pause = POLL_INTERVAL / 4;
        loop {
            match ask(NodeRequest::Catalog { round, position: bytes.len() }).await? {
                StoreReply::Catalog { piece, is_last } => {
                    BASE64_STANDARD.decode_vec(piece, &mut bytes).map_err(|_| Error::unexpected_reply())?;
                    if is_last {
                        return Catalog::decode(&bytes).ok_or_else(Error::unexpected_reply);
                    }
                }
                _ => {
                    self.shared.site.sleep(pause).await;
                    pause = (pause * 3 / 2).min(SCAN_INTERVAL);
                }
            }
        }
    }
}

impl<S: Site> Round<'_, S> {
    async fn run(&self) -> Result<Point> {
        let site = &*self.lead.shared.site;
        let lineage = Lineage::of(&site.image());
        let known_fork = site.image().last_fork();
        let mut surroundings = self.surroundings().await;

        let draft = self.best_draft().await?;
        surroundings.follow_forks(&site.image(), known_fork);
        self.lead.troubled.replace(draft.troubles.keys().copied().collect());

        let mut plain = BTreeSet::new();
        if !draft.troubles.is_empty() {
            if PlantedBug::AllOrNothingCuts.is_planted() {
                return Err(Error::Unavailable("a partition is in trouble".to_owned()));
            }
            plain = moment::read_plain(site, &draft).await;
        }

        let commits = commits::of_whole_topics(&draft);
        let point = content::assemble(draft, &plain);
        Ok(Point { cluster: site.cluster_id(), lineage, surroundings: Some(surroundings), commits, ..point })
    }

    /// Share groups are read before the ends, like other groups.
    async fn surroundings(&self) -> Surroundings {
        let site = &*self.lead.shared.site;
        let image = site.image();

        let mut earlier = None;
        // An unreadable cut must not prevent the next one.
        if image.topic(SHARE_STATE_TOPIC).is_some()
            && let Ok(Some((round, previous))) = self.previous().await
        {
            earlier = previous.surroundings.map(|surroundings| (round, surroundings));
        }
        let earlier = earlier.as_ref();

        let is_known_trouble = earlier.is_some_and(|(_, earlier)| earlier.has_stale_share_groups);
        let is_patient = self.patience.is_for_known_trouble || !is_known_trouble;
        let deadline = site.now() + self.patience.time;
        loop {
            let read = Surroundings::read(site, earlier).await;
            if !read.has_stale_share_groups || !is_patient || site.now() >= deadline {
                return read;
            }
            site.sleep(RETRY_MIN).await;
        }
    }

    /// The newest cut or backup that is intact, with its round.
    async fn previous(&self) -> Result<Option<(u64, Point)>> {
        let shared = &self.lead.shared;
        let mut files = shared.bucket.cuts_and_backups(self.fencing.owner).await?;
        shared.take_newest_intact(&mut files).await
    }

    /// Makes attempts until one has no trouble that a further one could avoid.
    async fn best_draft(&self) -> Result<Draft> {
        let site = &*self.lead.shared.site;
        let mut wait: Option<Wait> = None;
        let mut overtaken = BTreeSet::new();
        let mut paused_attempts = 0;
        loop {
            let is_patient = wait.as_ref().is_none_or(|wait| !wait.is_over(site.now()));
            let draft = self.attempt_with_pause(&overtaken, is_patient).await?;

            if draft.overtaken().next().is_some() && paused_attempts < PAUSED_ATTEMPTS_MAX {
                overtaken.extend(draft.overtaken());
                paused_attempts += 1;
            } else if is_patient && self.waits_for_trouble(&draft) {
                let wait = wait.get_or_insert(Wait::new(self.patience, site.now()));
                wait.note_progress(draft.copy_progress, site.now());
                site.sleep(RETRY_MIN).await;
            } else {
                return Ok(draft);
            }
        }
    }

    fn waits_for_trouble(&self, draft: &Draft) -> bool {
        let known = self.lead.troubled.borrow();
        draft.troubles.keys().any(|group| self.patience.is_for_known_trouble || !known.contains(group))
    }

    /// Pauses deletions during the attempt, if they have `overtaken` the uploads of any Raft group before.
    async fn attempt_with_pause(&self, overtaken: &BTreeSet<u64>, is_patient: bool) -> Result<Draft> {
        if overtaken.is_empty() {
            return self.attempt(is_patient).await;
        }

        let site = &*self.lead.shared.site;
        let pause = async |is_paused| {
            let step = CutStep::PauseDeletion { is_paused, compacted: overtaken.iter().copied().collect() };
            survey(site, &site.members().await.up, step).await;
        };
        let renewals = async {
            for _ in 0..PAUSE_RENEWALS_MAX {
                site.sleep(PAUSE_TIME_MAX / 3).await;
                pause(true).await;
            }
            std::future::pending::<()>().await;
        };

        pause(true).await;
        let outcome = unless(renewals, self.attempt(is_patient)).await;
        pause(false).await;
        outcome.unwrap_or(Err(Error::Moved))
    }

    /// Uploads nothing if it `is_patient` and waits for some trouble, because a further attempt then follows.
    async fn attempt(&self, is_patient: bool) -> Result<Draft> {
        let site = &*self.lead.shared.site;
        let mut draft = moment::read(site).await?;
        if !PlantedBug::MirrorsAtEnds.is_planted() {
            mirrors::move_to_link_cuts(site, &mut draft).await;
        }
        if is_patient && self.waits_for_trouble(&draft) {
            return Ok(draft);
        }

        self.lead.show("uploading the records up to the cut");
        let round = self.fencing.round;
        let save =
            |node: &i32| self.lead.catalog_of(*node, round, NodeRequest::Save { round, ends: draft.ends(*node) });
        let catalogs = join_all(draft.nodes.iter().map(save)).await;
        draft.add_catalogs(catalogs)?;
        Ok(draft)
    }
}
