//! Restores a cluster or a topic (ADR 0058). The job finds a cut and writes it as a *seed*. The metadata names
//! the seed until the restore is finished, so any later leader can finish it.
//!
//! | module | job |
//! |---|---|
//! | `wanted`, `search`, `inspect` | find the newest cut that fits the request, its losses, and a whole one to offer instead |
//! | `prepare`, `inherit`, `omissions` | adapt it to this cluster, and name what it lacks |
//! | `losses`, `rules` | find the losses that need the operator's consent |
//! | `spaces` | decides which spaces are restored, and names the topics that do not fit theirs |
//! | `finish` | creates the topics and groups; each partition's leader then takes its list from the seed |
//! | `outcome` | reports what `finish` had to leave out |

mod commits;
mod finish;
mod inherit;
pub(super) mod inspect;
mod losses;
pub(super) mod omissions;
mod outcome;
mod prepare;
mod rules;
mod search;
mod spaces;
mod wanted;

use std::collections::BTreeSet;

use thalweg_messages::loss::Losses;
use thalweg_messages::remote::Report;
use thalweg_model::internal_topics::{OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
use thalweg_model::metadata::{OWN_PRODUCER_IDS, RemoteCommand};
use thalweg_protocol::TimestampMs;
use thalweg_replica::orders::remote::may_be_uploaded;
use thalweg_replica::replication::cut::coordinator_of;
use thalweg_service::cluster::Cluster as _;
use thalweg_service::cut::partitions;
use thalweg_storage::object::ObjectWriter;

use self::finish::{SCHEMAS_TOPIC, TopicIds, placing};
use self::outcome::LeftOut;
pub(crate) use self::search::list_cuts;
use self::search::{Found, Search};
pub(super) use self::wanted::{Scope, Wanted};
use super::collect::holds::unprotected_folders;
use super::{FencingToken, Lead};
use crate::bucket::{File, Kind};
use crate::point::Point;
use crate::{Error, Result, Site};

const READ_ONLY_SOURCE: &str = "the source is read-only, and the restored topics read their old records from it; \
    an old cluster that still runs keeps those objects only if it has cluster level 6 and this cluster's store";

impl<S: Site> Lead<S> {
    pub(super) async fn restore(&self, wanted: Wanted, is_dry: bool) -> Result<Report> {
        wanted.check_name()?;

        // A search can take minutes, so cuts and other jobs go on meanwhile.
        let mut search = Search::new(self, &wanted);
        self.patiently(async || search.check_unique().await).await?;
        let found = self.patiently(async || search.newest().await).await?;
        if is_dry {
            return self.patiently(async || self.plan_restore(&mut found.clone(), &wanted).await).await;
        }

        self.show("waiting for its turn");
        let exclusive = self.take_turn().await?;
        let consent = wanted.source.full_consent();
        let mut found_before = Some(found);
        let attempt = async || {
            let fencing = self.begin().await?;
            let mut found = match found_before.take() {
                Some(found) => found,
                None => search.newest().await?,
            };
            let mut report = self.plan_restore(&mut found, &wanted).await?;
            if let Err(unaccepted) = report.losses.check(&consent) {
                let choice = found.choice.map(|choice| format!("; {choice}")).unwrap_or_default();
                return Err(Error::Invalid(format!("{unaccepted}{choice}")));
            }
            assert!(wanted.is_cluster() || found.point.records.is_empty(), "a topic's restore changes no ACL");
            self.check_coordinators(&found.point).await?;
            self.check_majorities(&found.point).await?;
            if !self.hold(fencing, &found.point).await? {
                report.remarks.push(READ_ONLY_SOURCE.to_owned());
            }
            self.check_kept(&found.file).await?;
            self.commit_seed(fencing, found).await?;
            Ok((fencing.round, report))
        };
        let (seed, mut report) = self.patiently(attempt).await?;

        let mut ids = TopicIds::new();
        let mut left_out = LeftOut::default();
        self.patiently(async || self.apply_seed(seed, &mut ids, &mut left_out).await).await?;
        self.patiently(async || self.end_restore(seed).await).await?;
        left_out.add_to(&mut report, &consent);

        // The seed has the objects by now, and the census counts an unseeded partition as unknown.
        drop(exclusive);
        // An error would hide the offsets that the operator must set.
        if let Err(error) = self.patiently(async || self.await_serving(seed).await).await {
            report.faults.push(error.to_string());
        }
        Ok(report)
    }

    /// Adapts the cut to this cluster, and describes the restore. It changes nothing outside.
    async fn plan_restore(&self, found: &mut Found, wanted: &Wanted) -> Result<Report> {
        let site = &self.shared.site;
        let mut remarks = found.remarks.clone();
        let mut losses = found.losses.clone();
        remarks.extend(prepare::adapt(&mut found.point, &site.image(), &site.settings(), &mut losses));
        remarks.extend(omissions::of(&found.point, wanted.is_cluster(), &site.settings()));
        self.check_room(&found.point, wanted.is_cluster()).await?;

        remarks.extend(found.choice.clone());
        losses.extend(self.losses_of_groups(&found.point).await?);
        losses.extend(rules::unenforced(&found.point, &wanted.scope, &site.image(), &site.settings()));
        remarks.extend(spaces::fit(
            &mut found.point,
            wanted.is_cluster(),
            &site.image(),
            &site.settings(),
            &mut losses,
        ));
        if !wanted.is_cluster() {
            found.point.records.clear();
        }

        // This cluster's own cuts name only objects on which it relies already.
        if site.image().remote.owner != Some(found.file.owner) {
            if !wanted.is_cluster() {
                found.point.topics.iter_mut().for_each(prepare::mark_as_copied);
            }
            let folders = unprotected_folders(&self.shared, &found.point).await?;
            losses.extend(folders.into_iter().map(losses::of_source));
        }

        let backup = (found.file.kind == Kind::Backups).then(|| found.file.label.clone());
        Ok(Report { cut: Some(found.point.summary(backup)), remarks, losses, ..Report::default() })
    }

    async fn losses_of_groups(&self, point: &Point) -> Result<Losses> {
        let site = &self.shared.site;
        let share_groups = point.surroundings.iter().flat_map(|surroundings| surroundings.share_groups.keys());
        let names: BTreeSet<&str> = point.groups.keys().chain(share_groups).map(String::as_str).collect();
        if names.is_empty() {
            return Ok(Losses::default());
        }

        let existing = site.groups_in_use(|group| names.contains(group)).await?;
        Ok(losses::of_groups(point, &existing, &site.image()))
    }

    /// A restore that has begun stops all cuts until these coordinators have answered.
    async fn check_coordinators(&self, point: &Point) -> Result<()> {
        let (site, image) = (&self.shared.site, self.shared.site.image());
        let share_groups = || point.surroundings.iter().flat_map(|surroundings| surroundings.share_groups.keys());
        let groups = point.groups.keys().chain(share_groups());

        let mut needed: Vec<_> = partitions(&image, TRANSACTIONS_TOPIC).collect();
        needed.extend(groups.filter_map(|group| coordinator_of(&image, group)));
        if share_groups().next().is_some() {
            needed.extend(partitions(&image, SHARE_STATE_TOPIC));
        }

        let members = site.members().await;
        let leaderless = needed.into_iter().find(|info| !members.has_leader_of(info));
        match leaderless.and_then(|info| image.groups.get(&info.group)) {
            Some((topic, index)) => Err(Error::Unavailable(format!(
                "nothing is restored, because the coordinator of {topic}-{index} has no leader; recover it first"
            ))),
            None => Ok(()),
        }
    }

    /// New replicas are placed on nodes that are down too, if the others are too few.
    async fn check_majorities(&self, point: &Point) -> Result<()> {
        let (site, image) = (&self.shared.site, self.shared.site.image());
        let has_share_groups = point.surroundings.iter().any(|surroundings| !surroundings.share_groups.is_empty());
        let has_groups = has_share_groups || !point.groups.is_empty();

        let mut wanted: Vec<_> =
            point.topics.iter().map(|topic| (topic.name.as_str(), topic.replication_factor)).collect();
        for (topic, is_needed) in [(OFFSETS_TOPIC, has_groups), (SHARE_STATE_TOPIC, has_share_groups)] {
            if is_needed && image.topic(topic).is_none() {
                let replication_factor = site.settings().replication_factor_of(topic).among(image.brokers.len());
                wanted.push((topic, replication_factor));
            }
        }

        let up = site.members().await.up.len();
        match wanted.into_iter().find(|(_, replication_factor)| up <= replication_factor / 2) {
            Some((topic, replication_factor)) => Err(Error::Unavailable(format!(
                "nothing is restored, because too few nodes are up for a majority of the {replication_factor} \
                 replicas of {topic}; start or replace the others first"
            ))),
            None => Ok(()),
        }
    }

    async fn check_room(&self, point: &Point, is_cluster: bool) -> Result<()> {
        let (site, image) = (&self.shared.site, self.shared.site.image());
        for topic in image.topics.values().filter(|topic| is_cluster && may_be_uploaded(topic)) {
            if *topic.name != *SCHEMAS_TOPIC || !site.is_empty(&topic.name).await? {
                let hint = "restore into an empty cluster, or use `thalweg topic restore`";
                return Err(Error::Invalid(format!("this cluster has a topic `{}`; {hint}", topic.name)));
            }
        }

        // The registry creates its topic by itself, so an empty one is replaced.
        let has_schemas = point.topics.iter().any(|topic| topic.name == SCHEMAS_TOPIC);
        let replaces_schemas =
            is_cluster || has_schemas && image.topic(SCHEMAS_TOPIC).is_some() && site.is_empty(SCHEMAS_TOPIC).await?;
        let wanted = point.topics.iter().filter(|topic| !replaces_schemas || topic.name != SCHEMAS_TOPIC).map(placing);
        let refusal = site.place(wanted.collect()).await?.into_iter().find_map(Result::err);
        refusal.map_or(Ok(()), |why| {
            Err(Error::Invalid(format!("{why} `--as NAME` restores a topic under another name.")))
        })
    }

    /// Writes the seed, and begins the restore in the metadata.
    async fn commit_seed(&self, fencing: FencingToken, found: Found) -> Result<()> {
        let Found { file, mut point, .. } = found;
        let shared = &self.shared;
        let site = &shared.site;
        if point.topics.iter().flat_map(|topic| &topic.partitions).any(|saved| !saved.open.is_empty()) {
            let mut markers = ObjectWriter::new(shared.new_object(fencing.owner), &site.keys());
            for (index, saved) in point.topics.iter_mut().flat_map(|topic| topic.partitions.iter_mut().enumerate()) {
                prepare::abort_open(saved, index, &mut markers, TimestampMs(point.taken_ms));
            }
            shared.bucket.put_object(markers).await?;
        }
        shared.write_point(&File::new(fencing.owner, Kind::Seeds, fencing.round), &point).await?;

        // The old cluster's producers may still be running, with their ids.
        let random = site.unique_id().as_u64_pair().1 % (OWN_PRODUCER_IDS.end - OWN_PRODUCER_IDS.start).unsigned_abs();
        let producer_ids = (file.owner != fencing.owner).then_some(OWN_PRODUCER_IDS.start + random.cast_signed());
        let restore = || vec![RemoteCommand::Restore { token: fencing.token, producer_ids }.into()];
        self.jobs.forbid_cancelling();
        // The command may have been applied although its answer was lost.
        self.patiently(async || Ok(site.submit(restore()).await?)).await
    }
}
