#![expect(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;

use thalweg_messages::link::{
    Bounds, CutTopic, FenceOwner, Follows, LinkSpec, PartitionStatus, Progress, Role, Roles, Stop,
};
use thalweg_model::metadata::{Command, Link, NewMirror};

use super::*;
use crate::limits::OBSTACLE_PATIENCE;

const LINK: &str = "east";

/// A cluster with a link, whose mirrors have one partition each.
pub(crate) struct Standby {
    pub(crate) image: ClusterImage,
    /// The leaders' reports. A mirror without one has no leader.
    pub(crate) reports: BTreeMap<String, PartitionStatus>,
    pub(crate) now: Instant,
}

pub(crate) fn id_of(topic: &str) -> Uuid {
    Uuid::from_u128(topic.bytes().fold(0, |id, byte| id << 8 | u128::from(byte)))
}

pub(crate) const fn end(offset: i64) -> End {
    End { offset, stable: offset }
}

impl Standby {
    pub(crate) fn new(topics: &[&str], offset: i64) -> Self {
        let spec = LinkSpec {
            name: LINK.to_owned(),
            from: "east:9092".to_owned(),
            topics: ".*".to_owned(),
            groups: ".*".to_owned(),
            prefix: String::new(),
            follows: Follows::default(),
            bandwidth: None,
            replication_factor: None,
        };
        let (id, source_cluster, state) = (id_of(LINK), "c".to_owned(), LinkState::Active);
        let link = Link { id, spec, login: None, source_cluster, is_thalweg: true, has_cuts: true, state };

        let mut standby = Self { image: ClusterImage::default(), reports: BTreeMap::new(), now: Instant::now() };
        standby.image.level = ClusterLevel::IDENTITIES;
        let node = Command::RegisterBroker {
            node_id: 1,
            endpoints: Vec::new(),
            rack: None,
            rpc: None,
            directory_id: Uuid::nil(),
        };
        standby.image.apply(node).unwrap();
        standby.apply(LinkChange::Create { link, producer_ids: 1 << 50 });
        for topic in topics {
            let (name, id) = ((*topic).to_owned(), id_of(topic));
            let mirror = NewMirror { name, id, source_id: id, assignments: vec![vec![1]], ..NewMirror::default() };
            standby.apply(LinkChange::AddMirror { link: LINK.to_owned(), mirror });
            standby.copy(topic, offset);
        }
        standby
    }

    pub(crate) fn apply(&mut self, change: LinkChange) {
        self.image.apply(change.into()).unwrap();
    }

    pub(crate) fn copy(&mut self, topic: &str, offset: i64) {
        let status = PartitionStatus { end: Some(end(offset)), confirmed_epoch: Some(0), ..PartitionStatus::default() };
        self.reports.insert(topic.to_owned(), status);
    }

    pub(crate) fn stop(&mut self, topic: &str) {
        self.apply(LinkChange::Stop { id: id_of(topic), partition: 0, stop: Stop::Diverged { offset: 5 } });
    }

    /// Each leader has finished its stage.
    pub(crate) fn view(&self) -> View {
        let reports = self.reports.iter().map(|(topic, status)| {
            (topic.clone(), vec![PartitionStatus { finished: Some(self.stage(topic)), ..status.clone() }])
        });
        let progress = Progress { partitions: reports.collect(), ..Progress::default() };
        View::new(Arc::new(self.image.clone()), self.image.links.get(LINK).unwrap(), &[progress], self.now, 0)
    }

    fn stage(&self, topic: &str) -> Stage {
        self.image.topic(topic).unwrap().mirror.as_ref().unwrap().stage
    }

    pub(crate) fn enter(&mut self, from: Stage, to: Stage) {
        let view = self.view();
        self.apply(advance(&view, view.mirrors().map(|seen| (seen.topic.id, Vec::new())).collect(), from, to));
    }

    /// Plays one round, and returns its actions other than changes of the metadata.
    fn round(&mut self, life: &mut Life, world: &mut dyn FnMut(&Action) -> Event) -> Vec<Action> {
        let (view, mut actions) = (self.view(), Vec::new());
        let mut next = life.begin(&view);
        while let Some(action) = next {
            let event = if let Action::Submit(changes) = action {
                changes.into_iter().for_each(|change| self.apply(change));
                Event::Done
            } else {
                actions.push(action);
                world(actions.last().unwrap())
            };
            next = life.handle(&view, event);
        }
        actions
    }
}

/// A source whose topics have these ends, and which sets and lifts fences as it is told.
struct FakeSource {
    ends: BTreeMap<&'static str, i64>,
    is_fenced: bool,
}

impl FakeSource {
    fn answer(&mut self, action: &Action) -> Event {
        match action {
            Action::Inspect { .. } => return Event::Inspected(self.inspection()),
            Action::CarryRest => return Event::Carried(None),
            Action::Fence(_) => self.is_fenced = true,
            Action::LiftFences => self.is_fenced = false,
            other => panic!("{other:?} in a promotion"),
        }
        Event::Done
    }

    fn inspection(&self) -> Inspection {
        let mut inspection = Inspection { roles: Some(Roles::new()), ..Inspection::default() };
        for (topic, end) in &self.ends {
            let partitions = vec![SourcePartition { end: Some(*end), stable: Some(*end), epoch: Some(0) }];
            inspection.topics.insert((*topic).to_owned(), Sight::Present { id: id_of(topic), partitions });

            let fence = self.is_fenced.then(|| FenceOwner { name: LINK.to_owned(), link: Some(id_of(LINK)) });
            inspection.roles.as_mut().unwrap().insert((*topic).to_owned(), Role { fence, ..Role::default() });
        }
        inspection
    }
}

fn promotion(source_end: i64) -> (Standby, FakeSource, Life) {
    let mut standby = Standby::new(&["a", "b"], 5);
    standby.enter(Stage::Following, Stage::Draining);
    (standby, FakeSource { ends: [("a", 5), ("b", source_end)].into(), is_fenced: false }, Life::default())
}

fn play(standby: &mut Standby, source: &mut FakeSource, life: &mut Life) -> Vec<Action> {
    (0..5).flat_map(|_| standby.round(life, &mut |action| source.answer(action))).collect()
}

#[test]
fn a_promotion_seals_all_its_mirrors_once_the_last_record_has_arrived() {
    let (mut standby, mut source, mut life) = promotion(6);
    play(&mut standby, &mut source, &mut life);
    assert!(source.is_fenced);
    assert_eq!([standby.stage("a"), standby.stage("b")], [Stage::Draining; 2]);

    standby.copy("b", 6);
    let actions = play(&mut standby, &mut source, &mut life);
    assert_eq!(actions.last(), Some(&Action::CarryRest));
    assert_eq!([standby.stage("a"), standby.stage("b")], [Stage::Promoted; 2]);
}

#[test]
fn a_promotion_fences_no_source_that_is_far_ahead() {
    let (mut standby, mut source, mut life) = promotion(1000);
    let behind = standby.reports.get_mut("b").unwrap();
    behind.source_end = Some(1000);
    behind.lag_ms = 600_000;
    play(&mut standby, &mut source, &mut life);
    assert!(!source.is_fenced);

    standby.copy("b", 999);
    play(&mut standby, &mut source, &mut life);
    assert!(source.is_fenced);
}

#[test]
fn an_obstacle_before_the_fence_leaves_the_source_writable() {
    let (mut standby, mut source, mut life) = promotion(5);
    standby.stop("b");

    let actions = play(&mut standby, &mut source, &mut life);
    assert!(!actions.iter().any(|action| matches!(action, Action::Fence(_))), "{actions:?}");
    assert_eq!(standby.stage("a"), Stage::Following);
}

#[test]
fn an_obstacle_after_the_fence_lifts_it_when_it_has_lasted() {
    let (mut standby, mut source, mut life) = promotion(6);
    play(&mut standby, &mut source, &mut life);
    standby.reports.remove("b");
    play(&mut standby, &mut source, &mut life);
    assert!(source.is_fenced);

    standby.now += OBSTACLE_PATIENCE;
    play(&mut standby, &mut source, &mut life);
    assert!(!source.is_fenced);
    assert_eq!(standby.stage("a"), Stage::Following);
    let [.., (_, cancelled)] = life.notes(standby.now);
    assert_eq!(cancelled.as_deref(), Some("b-0 has no leader here or at the source"));
}

#[test]
fn a_decision_of_an_earlier_promotion_does_not_seal_a_later_one() {
    let (mut standby, ..) = promotion(5);
    let late = advance(&standby.view(), vec![(id_of("a"), vec![end(5)])], Stage::Draining, Stage::Sealed);
    standby.enter(Stage::Draining, Stage::Following);
    standby.enter(Stage::Following, Stage::Draining);

    let _ = standby.image.apply(late.into());
    assert_eq!(standby.stage("a"), Stage::Draining);
}

#[test]
fn a_failover_goes_on_without_a_topic_that_has_no_leader() {
    let mut standby = Standby::new(&["a", "b"], 5);
    standby.reports.remove("b");
    standby.enter(Stage::Following, Stage::Abandoned);

    let topic = |name: &str| {
        let partitions = vec![Bounds { start: 0, end: end(5) }];
        (name.to_owned(), CutTopic { id: id_of(name), partitions, ..CutTopic::default() })
    };
    let cut = Rc::new(Cut { topics: [topic("a"), topic("b")].into(), ..Cut::default() });
    let mut world = |action: &Action| match action {
        Action::ChooseCut => Event::Cut(Some(Rc::clone(&cut))),
        _ => Event::Lowered(BTreeMap::new()),
    };

    let mut life = Life::default();
    let actions: Vec<_> = (0..3).flat_map(|_| standby.round(&mut life, &mut world)).collect();
    assert_eq!(actions, [Action::ChooseCut, Action::LowerPositions([("a".to_owned(), vec![5])].into())]);
    assert_eq!([standby.stage("a"), standby.stage("b")], [Stage::Promoted, Stage::Cutting]);
    let [(_, wait), ..] = life.notes(standby.now);
    assert_eq!(wait.as_deref(), Some("for b-0: it has no leader"));
}

#[test]
fn a_promotion_without_consent_is_cancelled_by_a_transaction_that_stays_open() {
    let (mut standby, mut source, mut life) = promotion(5);
    standby.apply(LinkChange::Advance {
        link: LINK.to_owned(),
        topics: vec![(id_of("a"), Vec::new()), (id_of("b"), Vec::new())],
        from: vec![Stage::Draining],
        to: Stage::Draining,
        quiet_ms: 0,
        as_of: None,
        fences_source: false,
        keeps_transactions: true,
    });
    let mut with_open_transaction = |action: &Action| {
        let mut event = source.answer(action);
        if let Event::Inspected(inspection) = &mut event
            && let Some(Sight::Present { partitions, .. }) = inspection.topics.get_mut("b")
        {
            partitions.first_mut().unwrap().stable = Some(4);
        }
        event
    };

    let actions = standby.round(&mut life, &mut with_open_transaction);
    assert!(actions.iter().any(|action| matches!(action, Action::Fence(order) if order.keeps_transactions)));
    assert_eq!(standby.stage("b"), Stage::Draining);

    standby.now += OBSTACLE_PATIENCE;
    standby.round(&mut life, &mut with_open_transaction);
    assert_eq!(standby.stage("b"), Stage::Following);
    assert!(!source.is_fenced);
}
