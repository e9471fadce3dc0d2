//! The remote store's tasks on one node, and the state that they share.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use thalweg_messages::remote::{NodeRequest, NodeStatus, PartitionStatus, StoreReply, StoreRequest, StoreStatus};
use thalweg_raft_types::remote::{ObjectId, PageRef, RemoteSegment, SegmentList};
use thalweg_replica::orders::remote::Standing;
use thalweg_service::cluster::Cluster as _;
use thalweg_service::figures::{Counters, StoreGauges};
use thalweg_service::tasks::Task;
use thalweg_storage::log::{AbortedTransaction, WantedBlock};
use thalweg_storage::object::ObjectError;

use crate::bucket::{Bucket, File, folder_name};
use crate::error::Lost;
use crate::lead::collect::Journal;
use crate::lead::{Lead, check, folders, restore};
use crate::limits::{SCAN_INTERVAL, Sizes};
use crate::pages::{Pager, Pages};
use crate::point::{FileError, Point};
use crate::reader::Reader;
use crate::recovery::{self, Recoveries};
use crate::settings::RemoteSettings;
use crate::upload::{Auditor, Uploader, Wish};
use crate::{Error, Result, Site};

/// The subject of the problem of a node whose status is missing.
const NO_ANSWER: &str = "no answer";

pub struct Node<S: Site> {
    shared: Rc<Shared<S>>,
    reader: Rc<Reader<S>>,
    uploader: Rc<Uploader<S>>,
    auditor: Rc<Auditor<S>>,
    pager: Rc<Pager<S>>,
    lead: RefCell<Option<(Rc<Lead<S>>, Task)>>,
    /// The result of the last scan.
    led: RefCell<Vec<Standing>>,
}

pub(crate) struct Shared<S> {
    pub(crate) site: S,
    pub(crate) bucket: Rc<Bucket<S>>,
    pub(crate) sizes: Sizes,
    pub(crate) pages: Pages<S>,
    pub(crate) recoveries: Recoveries,
    pub(crate) journal: Journal,
    pub(crate) gauges: RefCell<StoreGauges>,
    /// The time of the newest cut in the store, as the controller's leader knows it.
    pub(crate) cut_ms: Cell<Option<i64>>,
    /// The signs of life that were foreign at the last listing.
    pub(crate) foreign_signs: RefCell<Vec<File>>,
    /// By subject.
    problems: RefCell<BTreeMap<&'static str, String>>,
    node: RefCell<std::rc::Weak<dyn Answers>>,
}

/// Lets a node's tasks ask the node itself.
trait Answers {
    fn answer_boxed(
        self: Rc<Self>,
        request: NodeRequest,
    ) -> futures::future::LocalBoxFuture<'static, Result<StoreReply>>;
}

impl<S: Site> Answers for Node<S> {
    fn answer_boxed(
        self: Rc<Self>,
        request: NodeRequest,
    ) -> futures::future::LocalBoxFuture<'static, Result<StoreReply>> {
        Box::pin(async move { self.answer_node(request).await })
    }
}

impl<S: Site> Shared<S> {
    pub(crate) fn owner(&self) -> Result<u64> {
        let none = || Error::Unavailable("the cluster has not reached the store yet".to_owned());
        self.site.image().remote.owner.ok_or_else(none)
    }

    pub(crate) fn new_object(&self, owner: u64) -> ObjectId {
        ObjectId { owner, serial: self.site.unique_id().into_bytes() }
    }

    pub(crate) async fn read_point(&self, file: &File) -> Result<Point> {
        Point::open(&self.site.keys(), &self.bucket.get(file, None).await?).map_err(Error::unreadable(file))
    }

    /// The outer error is one that an operator can mend, such as a missing key. The inner one is the file's own.
    pub(crate) async fn read_point_unless_lost(&self, file: &File) -> Result<Result<Point, Lost>> {
        let bytes = match self.bucket.get(file, None).await {
            Err(error) if !error.is_passing() => return Ok(Err(Lost(error))),
            bytes => bytes?,
        };
        match Point::open(&self.site.keys(), &bytes) {
            Err(error @ FileError::Sealed(ObjectError::UnknownKey(_))) => Err(Error::unreadable(file)(error)),
            opened => Ok(opened.map_err(|error| Lost(Error::unreadable(file)(error)))),
        }
    }

    /// Removes files from the end until one opens. Returns its round with it.
    pub(crate) async fn take_newest_intact(&self, files: &mut Vec<File>) -> Result<Option<(u64, Point)>> {
        while let Some(file) = files.pop() {
            match self.read_point_unless_lost(&file).await? {
                Ok(point) => return Ok(Some((file.round, point))),
                Err(Lost(error)) => tracing::warn!(%error, "an earlier cut stands in for this one"),
            }
        }
        Ok(None)
    }

    /// For a recovery, which never chooses an earlier cut by itself.
    pub(crate) async fn take_newest(&self, files: &mut Vec<File>) -> Result<Option<(u64, Point)>> {
        let Some(file) = files.pop() else { return Ok(None) };
        match self.read_point_unless_lost(&file).await? {
            Ok(point) => Ok(Some((file.round, point))),
            Err(Lost(error)) => Err(Error::Invalid(format!("{error}; delete it to continue from an earlier cut"))),
        }
    }

    pub(crate) async fn write_point(&self, file: &File, point: &Point) -> Result<()> {
        self.bucket.put(file, point.seal(&self.site.keys(), self.new_object(file.owner))).await
    }

    pub(crate) async fn ask(&self, node: i32, request: NodeRequest) -> Result<StoreReply> {
        if node != self.site.node() {
            return self.site.ask_peer(node, request).await;
        }
        let own = self.node.borrow().upgrade().ok_or(Error::Moved)?;
        own.answer_boxed(request).await
    }

    /// Has the nodes check their partitions' objects soon. One that does not answer keeps to its interval.
    pub(crate) async fn request_audits(&self) {
        let nodes = self.site.members().await.up;
        join_all(nodes.into_iter().map(|node| self.ask(node, NodeRequest::Audit))).await;
    }

    pub(crate) async fn status_of(&self, node: i32, topic: Option<&str>) -> Result<NodeStatus> {
        match self.ask(node, NodeRequest::Status { topic: topic.map(str::to_owned) }).await? {
            StoreReply::Node(status) => Ok(status),
            _ => Err(Error::unexpected_reply()),
        }
    }

    /// The status of each node that is up. That of a node without an answer is empty, except for this problem.
    pub(crate) async fn statuses(&self, topic: Option<&str>) -> Vec<NodeStatus> {
        let ask = async |node| match self.status_of(node, topic).await {
            Ok(status) => status,
            Err(error) => NodeStatus { node, problems: vec![format!("{NO_ANSWER}: {error}")], ..NodeStatus::default() },
        };
        join_all(self.site.members().await.up.into_iter().map(ask)).await
    }

    /// Keeps a problem for the status until it is `None`, and logs its beginning and its end.
    pub(crate) fn tell(&self, subject: &'static str, problem: Option<String>) {
        let mut problems = self.problems.borrow_mut();
        match problem {
            Some(problem) if !problems.contains_key(subject) => {
                tracing::warn!(problem, "the remote store has a problem with {subject}");
                problems.insert(subject, problem);
            }
            Some(problem) => drop(problems.insert(subject, problem)),
            None if problems.remove(subject).is_some() => tracing::info!("the remote store's {subject} work again"),
            None => {}
        }
    }
}

impl<S: Site> Node<S> {
    pub fn new(site: S) -> Rc<Self> {
        let (bucket, sizes) = (Rc::new(Bucket::new(site.clone())), Sizes::of(site.settings().service()));
        let reader = Rc::new(Reader::new(site.clone(), Rc::clone(&bucket), sizes));
        Rc::new_cyclic(|node: &std::rc::Weak<Self>| {
            let shared = Rc::new(Shared {
                pages: Pages::new(Rc::clone(&bucket), sizes),
                site,
                bucket,
                sizes,
                recoveries: Recoveries::default(),
                journal: Journal::default(),
                gauges: RefCell::default(),
                cut_ms: Cell::default(),
                foreign_signs: RefCell::default(),
                problems: RefCell::default(),
                node: RefCell::new(node.clone() as _),
            });
            let uploader = Rc::new(Uploader::new(Rc::clone(&shared)));
            let auditor = Rc::new(Auditor::new(Rc::clone(&uploader)));
            let pager = Rc::new(Pager::new(Rc::clone(&shared), Rc::clone(&uploader)));
            Self { shared, reader, uploader, auditor, pager, lead: RefCell::default(), led: RefCell::default() }
        })
    }

    pub async fn run(&self) {
        let site = &self.shared.site;
        loop {
            self.reader.tidy();
            if site.settings().remote.is_enabled {
                self.reconcile(site.members().await.controller == Some(site.node()));
                if let Ok(led) = site.scan(None).await {
                    if self.shared.owner().is_ok() {
                        self.uploader.start_due(&led);
                        self.pager.start_due(&led);
                        self.auditor.start_due(&led);
                        recovery::start_due(&self.shared, &led);
                    }
                    self.led.replace(led);
                }
            }
            site.sleep(SCAN_INTERVAL).await;
        }
    }

    fn reconcile(&self, leads: bool) {
        let mut current = self.lead.borrow_mut();
        if leads != current.is_some() {
            if let Some((lead, _)) = current.take() {
                lead.resign();
            }
            *current = leads.then(|| {
                let lead = Rc::new(Lead::new(Rc::clone(&self.shared)));
                (Rc::clone(&lead), Task::spawn(&*self.shared.site, lead.run()))
            });
        }
    }

    /// # Errors
    /// When the store fails, or the object is unreadable.
    pub async fn block(&self, wanted: WantedBlock) -> Result<Option<Bytes>> {
        self.note_read(self.reader.block(wanted).await)
    }

    /// # Errors
    /// As [`Self::block`].
    pub async fn aborted(&self, segment: RemoteSegment) -> Result<Vec<AbortedTransaction>> {
        self.note_read(self.reader.index(segment).await.map(|index| index.aborted.clone()))
    }

    /// # Errors
    /// As [`Self::block`].
    pub async fn page(&self, page: &PageRef) -> Result<Arc<SegmentList>> {
        self.note_read(self.shared.pages.open(page).await)
    }

    fn note_read<T>(&self, outcome: Result<T>) -> Result<T> {
        self.shared.tell("reads", outcome.as_ref().err().map(Error::to_string));
        outcome
    }

    /// Reports a problem that the host has found.
    pub fn tell(&self, subject: &'static str, problem: Option<String>) {
        self.shared.tell(subject, problem);
    }

    /// By [`thalweg_service::figures::Operation`].
    pub fn counters(&self) -> [Counters; 4] {
        self.shared.bucket.counters()
    }

    pub fn gauges(&self) -> StoreGauges {
        *self.shared.gauges.borrow()
    }

    /// The memory of uploads, and that of reads.
    pub fn used_bytes(&self) -> (usize, usize) {
        (self.uploader.used_bytes(), self.reader.used_bytes() + self.shared.pages.used_bytes())
    }

    /// The caller has checked the user's rights.
    ///
    /// # Errors
    /// The reason for a refusal.
    pub async fn answer(&self, request: StoreRequest) -> Result<StoreReply> {
        let shared = &self.shared;
        match request {
            StoreRequest::Status { topic } => Ok(StoreReply::Status(self.cluster_status(topic.as_deref()).await)),
            StoreRequest::Clusters => folders::all(shared).await.map(StoreReply::Clusters),
            StoreRequest::Backups { cluster } => {
                folders::backups(shared, cluster.as_deref()).await.map(StoreReply::Backups)
            }
            StoreRequest::Check => check::run(shared).await.map(StoreReply::Report),
            StoreRequest::Cuts { cluster } => restore::list_cuts(shared, cluster).await.map(StoreReply::Cuts),
            StoreRequest::Stored { partitions, with_offsets: true } => {
                let found = recovery::preview_offsets(shared, partitions.first()).await?;
                Ok(found.map_or(StoreReply::Stored(Vec::new()), StoreReply::Offsets))
            }
            StoreRequest::Stored { partitions, with_offsets: false } => {
                recovery::preview(shared, partitions).await.map(StoreReply::Stored)
            }
            StoreRequest::UnknownTopics { folder } => {
                recovery::preview_topics(shared, folder).await.map(StoreReply::UnknownTopics)
            }
            StoreRequest::UnknownOffsets { folder } => {
                recovery::preview_all_offsets(shared, folder).await.map(StoreReply::UnknownOffsets)
            }
            StoreRequest::Start(_) | StoreRequest::Poll { .. } | StoreRequest::Jobs | StoreRequest::Cancel { .. } => {
                let nobody = || Error::Unavailable("the controller has no leader".to_owned());
                let leader = shared.site.members().await.controller.ok_or_else(nobody)?;
                shared.ask(leader, NodeRequest::Lead(Box::new(request))).await
            }
            StoreRequest::Node(request) => self.answer_node(request).await,
        }
    }

    async fn answer_node(&self, request: NodeRequest) -> Result<StoreReply> {
        match request {
            NodeRequest::Lead(_) if !self.shared.site.settings().remote.is_enabled => {
                Err(Error::Invalid("set remote.log.storage.system.enable=true on all nodes first".to_owned()))
            }
            NodeRequest::Lead(request) => {
                let site = &self.shared.site;
                self.reconcile(site.members().await.controller == Some(site.node()));
                let lead = self.lead.borrow().as_ref().map(|(lead, _)| Rc::clone(lead));
                lead.ok_or_else(|| Error::Unavailable("the controller's leader is changing".to_owned()))?
                    .answer(*request)
            }
            NodeRequest::Status { topic: None } => {
                self.led.replace(self.shared.site.scan(None).await?);
                Ok(StoreReply::Node(self.status()))
            }
            NodeRequest::Status { topic: Some(topic) } => {
                let led = self.shared.site.scan(Some(&topic)).await?;
                let partitions = led.iter().map(partition_status).collect();
                Ok(StoreReply::Node(NodeStatus { partitions, ..self.status_of(&led) }))
            }
            NodeRequest::Save { round, ends } => {
                self.uploader.start_catalog(round, Wish::Cut(ends));
                Ok(StoreReply::Started(round))
            }
            NodeRequest::Census { round } => {
                self.uploader.start_catalog(round, Wish::Census);
                Ok(StoreReply::Started(round))
            }
            NodeRequest::Catalog { round, position } => self.uploader.catalog(round, position),
            NodeRequest::Probe { path } => {
                self.auditor.request();
                Ok(StoreReply::Probe(check::probe(&self.shared, &path).await))
            }
            NodeRequest::Audit => {
                self.auditor.request();
                Ok(StoreReply::Started(0))
            }
        }
    }

    /// As of the last scan.
    pub fn status(&self) -> NodeStatus {
        self.status_of(&self.led.borrow())
    }

    fn status_of(&self, led: &[Standing]) -> NodeStatus {
        let site = &self.shared.site;
        let seeded = |is_waiting| led.iter().filter(|it| it.seed.is_some_and(|(_, waits)| waits == is_waiting)).count();
        let has_cuts = site.settings().remote.cut_interval.is_some();
        let uploaded = led.iter().filter(|it| it.is_saved() && has_cuts || it.policy.is_tiered);
        let noted_ms = site.image().remote.cut.map(|cut| cut.taken_ms);
        NodeStatus {
            node: site.node(),
            remote_bytes: led.iter().map(|it| it.remote_bytes).sum(),
            segments: led.iter().map(|it| it.segments as u64).sum(),
            waiting_bytes: uploaded.map(|it| it.waiting_bytes).sum(),
            restored: seeded(false),
            restoring: seeded(true),
            unnamed_objects: self.gauges().unnamed_objects,
            unnamed_bytes: self.gauges().unnamed_bytes,
            wants_cuts: has_cuts,
            cut_age_ms: self.shared.cut_ms.get().or(noted_ms).map(|at| site.date_ms().abs_diff(at)),
            problems: self.shared.problems.borrow().iter().map(|(subject, why)| format!("{subject}: {why}")).collect(),
            partitions: Vec::new(),
        }
    }

    /// On the controller's leader: the age of the newest cut, or else the time for which it has led without one.
    pub fn unsaved_for(&self) -> Option<Duration> {
        let (site, began) = (&self.shared.site, self.lead.borrow().as_ref()?.0.began);
        let age = self.shared.cut_ms.get().map(|at| Duration::from_millis(site.date_ms().abs_diff(at)));
        Some(age.unwrap_or_else(|| site.now() - began))
    }

    async fn cluster_status(&self, topic: Option<&str>) -> StoreStatus {
        let (site, nodes) = (&self.shared.site, self.shared.statuses(topic).await);
        let (image, settings) = (site.image(), site.settings());
        let has_answered = |node: &NodeStatus| !node.problems.iter().any(|problem| problem.starts_with(NO_ANSWER));
        let answering: Vec<i32> = nodes.iter().filter(|node| has_answered(node)).map(|node| node.node).collect();
        let topics = image.topics.values().filter(|it| topic.is_none_or(|wanted| *it.name == *wanted));
        let mut leaders = topics.flat_map(|topic| &topic.partitions).map(|info| info.leadership.leader().node);
        StoreStatus {
            is_partial: leaders.any(|leader| leader.is_none_or(|leader| !answering.contains(&leader.0))),
            url: settings.service::<RemoteSettings>().url.as_ref().map(ToString::to_string).unwrap_or_default(),
            is_enabled: settings.remote.is_enabled,
            folder: image.remote.owner.map(folder_name),
            cut_interval_ms: settings.remote.cut_interval.map(|interval| interval.as_millis() as u64),
            cut_age_ms: nodes.iter().filter_map(|node| node.cut_age_ms).min(),
            paused: image.paused_topics(topic),
            nodes,
        }
    }
}

const fn partition_status(standing: &Standing) -> PartitionStatus {
    PartitionStatus {
        partition: standing.partition.0,
        local_start: standing.local_start.0,
        remote_end: standing.remote_end.0,
        local_bytes: standing.local_bytes,
        remote_bytes: standing.remote_bytes,
        waiting_bytes: standing.waiting_bytes,
    }
}
