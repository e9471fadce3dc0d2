#![expect(clippy::unwrap_used, reason = "tests")]

use thalweg_messages::link::Follows;

use super::*;
use crate::metadata::{ImageRecord, Outcome};

const TOPIC: Uuid = Uuid::from_u128(7);

fn create(id: u128) -> LinkChange {
    let spec = LinkSpec {
        name: "east".to_owned(),
        from: "east:9092".to_owned(),
        topics: ".*".to_owned(),
        groups: ".*".to_owned(),
        prefix: String::new(),
        follows: Follows::default(),
        bandwidth: None,
        replication_factor: None,
    };
    let (id, source_cluster, state) = (Uuid::from_u128(id), "c".to_owned(), LinkState::Active);
    let link = Link { id, spec, login: None, source_cluster, is_thalweg: true, has_cuts: true, state };
    LinkChange::Create { link, producer_ids: 1 << 50 }
}

fn new_mirror() -> NewMirror {
    NewMirror { name: "t".to_owned(), id: TOPIC, source_id: TOPIC, ..NewMirror::default() }
}

fn add() -> LinkChange {
    let mirror = NewMirror { assignments: vec![vec![1]], ..new_mirror() };
    LinkChange::AddMirror { link: "east".to_owned(), mirror }
}

fn advance(from: Stage, to: Stage) -> LinkChange {
    advance_as_of(from, to, None)
}

fn advance_as_of(from: Stage, to: Stage, as_of: Option<MetadataVersion>) -> LinkChange {
    let topics = vec![(TOPIC, vec![End { offset: 9, stable: 4 }])];
    LinkChange::Advance {
        link: "east".to_owned(),
        topics,
        from: vec![from],
        to,
        quiet_ms: 0,
        as_of,
        fences_source: false,
        keeps_transactions: false,
    }
}

fn history() -> [LinkChange; 7] {
    [
        create(1),
        add(),
        LinkChange::Extend { id: TOPIC, existing: 1, assignments: vec![vec![1]], may_skip_to: vec![3] },
        LinkChange::Stop { id: TOPIC, partition: 1, stop: Stop::Overtaken { end: 1, source_start: 5 } },
        LinkChange::Settle { id: TOPIC, offsets: vec![(1, 2)] },
        advance(Stage::Following, Stage::Abandoned),
        advance(Stage::Abandoned, Stage::Promoted),
    ]
}

fn as_stored<T: Serialize + serde::de::DeserializeOwned>(value: &T) -> T {
    serde_json::from_str(&serde_json::to_string(value).unwrap()).unwrap()
}

#[test]
fn no_repeated_change_undoes_a_promotion_and_a_snapshot_has_all_of_it() {
    let mut image = ClusterImage::default();
    for change in history() {
        assert_eq!(image.apply(as_stored(&change.into())), Ok(Outcome::Done));
    }
    let topic = Arc::clone(image.topic("t").unwrap());
    assert!(topic.active_mirror().is_none() && topic.mirror.as_ref().unwrap().partitions.len() == 2);
    for change in history() {
        assert_eq!(image.apply(change.into()), Ok(Outcome::Done));
        assert_eq!(image.topic("t"), Some(&topic));
    }
    let mut restored = ClusterImage::default();
    image.records().for_each(|record| restored.restore(as_stored::<ImageRecord>(&record)));
    assert!(restored.topics == image.topics && restored.links == image.links && restored.has_had_links());
    assert_eq!(
        restored.apply(Command::AllocateProducerIds { node_id: 1, count: 1 }),
        Ok(Outcome::ProducerIds(1 << 50))
    );
}

#[test]
fn a_link_keeps_its_name_and_goes_only_with_its_mirrors() {
    let mut image = ClusterImage::default();
    [create(1), add()].into_iter().for_each(|change| _ = image.apply(change.into()).unwrap());
    assert!(image.apply(create(2).into()).is_err());
    let delete = |with_mirrors| LinkChange::Delete { link: "east".to_owned(), with_mirrors }.into();
    assert!(image.apply(delete(false)).is_err());
    assert!(image.apply(delete(true)).is_ok() && image.topics.is_empty() && image.links.is_empty());
}

fn at_level_6(changes: impl IntoIterator<Item = LinkChange>) -> ClusterImage {
    let mut image = ClusterImage { level: ClusterLevel::IDENTITIES, ..ClusterImage::default() };
    let node =
        Command::RegisterBroker { node_id: 1, endpoints: Vec::new(), rack: None, rpc: None, directory_id: Uuid::nil() };
    image.apply(node).unwrap();
    apply_all(&mut image, changes);
    image
}

fn apply_all(image: &mut ClusterImage, changes: impl IntoIterator<Item = LinkChange>) {
    for change in changes {
        assert_eq!(image.apply(as_stored(&change.into())), Ok(Outcome::Done));
    }
}

fn stage(image: &ClusterImage) -> Stage {
    image.topic("t").unwrap().mirror.as_ref().unwrap().stage
}

#[test]
fn below_level_6_a_snapshot_has_only_the_fields_of_release_0_3() {
    let mut image = ClusterImage::default();
    apply_all(&mut image, history());

    let text = serde_json::to_string(&image.records().collect::<Vec<_>>()).unwrap();
    for field in ["succession", "began", "changed", "is_resumed", r#""settings":{"#] {
        assert!(!text.contains(field), "{field} in {text}");
    }
}

#[test]
fn a_verdict_on_a_cancelled_promotion_does_not_seal_the_next() {
    let mut image = at_level_6([create(1), add(), advance(Stage::Following, Stage::Draining)]);
    let seal = |image: &ClusterImage| advance_as_of(Stage::Draining, Stage::Sealed, image.version_for_links());
    let late = seal(&image);

    apply_all(&mut image, [advance(Stage::Draining, Stage::Following), advance(Stage::Following, Stage::Draining)]);
    apply_all(&mut image, [late]);
    assert_eq!(stage(&image), Stage::Draining);

    let timely = seal(&image);
    apply_all(&mut image, [timely]);
    assert_eq!(stage(&image), Stage::Sealed);
}

#[test]
fn a_generation_outlasts_its_link_and_a_late_follow_undoes_no_failover() {
    let mut image = at_level_6([create(1), add(), LinkChange::Learn { id: TOPIC, generation: TopicGeneration(4) }]);
    let follow = LinkChange::Follow {
        link: Link::clone(image.links.get("east").unwrap()),
        mirrors: vec![NewMirror { is_returning: true, ..new_mirror() }],
        as_of: MetadataVersion(image.version),
    };

    apply_all(&mut image, [advance(Stage::Following, Stage::Cutting), advance(Stage::Cutting, Stage::Promoted)]);
    apply_all(&mut image, [follow, LinkChange::Delete { link: "east".to_owned(), with_mirrors: false }]);

    let expected = Succession {
        generation: TopicGeneration(5),
        copy_end: Some(9),
        has_failed_over: true,
        ..Succession::default()
    };
    assert_eq!(image.topic("t").unwrap().succession, expected);
}

#[test]
fn a_fence_obeys_only_the_last_word_of_its_own_link() {
    let mut image = at_level_6([]);
    let (name, configs) = ("t".to_owned(), BTreeMap::new());
    image
        .apply(Command::CreateTopic { name, id: TOPIC, internal: false, assignments: vec![vec![1]], configs })
        .unwrap();

    // The link, its version, its generation, its wish, and the fence's owner afterwards.
    for (link, as_of, generation, is_on, owner) in [
        (1, 20, 0, false, None),
        (1, 10, 0, true, None),
        (1, 30, 1, true, None),
        (1, 30, 0, true, Some(1)),
        (1, 20, 0, false, Some(1)),
        (2, 99, 0, true, Some(1)),
        (2, 99, 0, false, Some(1)),
        (1, 40, 0, false, None),
        (2, 5, 0, true, Some(2)),
    ] {
        let claim = Claim { link: Uuid::from_u128(link), as_of: MetadataVersion(as_of) };
        let fence = is_on.then(|| Fence { link: "east".to_owned(), at_ms: 0, keeps_transactions: false });
        let _ =
            image.apply(LinkChange::Claim { claim, topics: vec![(TOPIC, TopicGeneration(generation))], fence }.into());

        let found = image.topic("t").unwrap().fence_owner().and_then(|owner| owner.link);
        assert_eq!(found, owner.map(Uuid::from_u128), "link {link} at version {as_of}");
    }
}

#[test]
fn a_mirrors_own_setting_lasts_until_the_source_changes_it() {
    let pairs = |all: &[(&str, &str)]| all.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
    let source = |all: &[(&str, &str)]| LinkChange::Configure { id: TOPIC, settings: pairs(all) };
    let mut image = at_level_6([create(1), add(), source(&[("a", "1"), ("b", "1"), ("c", "1")])]);

    let set = pairs(&[("a", "own"), ("b", "own"), ("d", "own")]);
    image.apply(Command::SetTopicConfigs { id: TOPIC, set, unset: Vec::new() }).unwrap();
    apply_all(&mut image, [source(&[("a", "1"), ("b", "2")])]);
    assert_eq!(image.topic("t").unwrap().configs, pairs(&[("a", "own"), ("b", "2"), ("d", "own")]));
}

#[test]
fn a_topic_becomes_no_mirror_by_a_decision_from_before_a_followers_announcement() {
    let returning =
        |image: &ClusterImage| NewMirror { is_returning: true, as_of: image.version_for_links(), ..new_mirror() };
    let failback = |image: &ClusterImage| LinkChange::AddMirror { link: "east".to_owned(), mirror: returning(image) };
    let follow = |image: &ClusterImage| LinkChange::Follow {
        link: Link::clone(image.links.get("east").unwrap()),
        mirrors: vec![returning(image)],
        as_of: MetadataVersion(image.version),
    };

    for decide in [&failback as &dyn Fn(&ClusterImage) -> LinkChange, &follow] {
        let mut image = at_level_6([create(1), add(), advance(Stage::Following, Stage::Promoted)]);
        apply_all(&mut image, [LinkChange::Delete { link: "east".to_owned(), with_mirrors: false }, create(2)]);

        let late = decide(&image);
        apply_all(&mut image, [LinkChange::Announce { topics: vec![TOPIC] }]);
        assert!(image.apply(late.into()).is_err());
        assert_eq!(image.topic("t").unwrap().mirror, None);

        let timely = decide(&image);
        apply_all(&mut image, [timely]);
        assert_eq!(stage(&image), Stage::Returning);
    }
}

#[test]
fn a_late_failback_does_not_end_a_link_that_follows() {
    let image =
        at_level_6([create(1), add(), LinkChange::SetState { link: "east".to_owned(), state: LinkState::Turned }]);
    assert_eq!(image.links.get("east").unwrap().state, LinkState::Active);
}

#[test]
fn full_metadata_admits_the_link_of_a_failback_and_the_set_aside_topic_of_a_switch() {
    let topic = |name: &str, partitions| Command::CreateTopic {
        name: name.to_owned(),
        id: Uuid::nil(),
        internal: false,
        assignments: vec![vec![1]; partitions],
        configs: [].into(),
    };
    assert_eq!(ClusterImage::default().growth_bytes(&create(1).into()), 0);

    let mut image = at_level_6([create(1), add()]);
    assert!(image.growth_bytes(&topic("t.set-aside", 1)) > 0);

    apply_all(&mut image, [advance(Stage::Following, Stage::Abandoned), advance(Stage::Abandoned, Stage::Cutting)]);
    assert_eq!(image.growth_bytes(&topic("t.set-aside", 1)), 0);
    assert!(image.growth_bytes(&topic("t.set-aside", 2)) > 0);
    assert!(image.growth_bytes(&topic("s.set-aside", 1)) > 0);
}

fn at_level_7(changes: impl IntoIterator<Item = LinkChange>) -> ClusterImage {
    let mut image = ClusterImage { level: ClusterLevel::SAFEGUARDS, ..ClusterImage::default() };
    let directory_id = Uuid::nil();
    image
        .apply(Command::RegisterBroker { node_id: 1, endpoints: Vec::new(), rack: None, rpc: None, directory_id })
        .unwrap();
    for change in changes {
        image.apply(change.into()).unwrap();
    }
    image
}

#[test]
fn a_promoted_topic_that_is_deleted_gets_no_mirror_until_it_is_readmitted() {
    let mut image = at_level_7([create(1), add(), advance(Stage::Following, Stage::Promoted)]);
    image.apply(Command::DeleteTopic { id: TOPIC }).unwrap();

    let mut restored = ClusterImage::default();
    image.records().for_each(|record| restored.restore(record));
    restored.apply(add().into()).unwrap();
    assert!(restored.topic("t").is_none());
    assert!(!Reservations::of(&restored).has("t"), "its application may create it again");
    assert!(Reservations::of(&restored).has("t.set-aside"), "it would get the default retention");

    restored.apply(LinkChange::Readmit { link: "east".to_owned(), topics: vec!["t".to_owned()] }.into()).unwrap();
    restored.apply(add().into()).unwrap();
    restored.apply(Command::DeleteTopic { id: TOPIC }).unwrap();
    assert!(!restored.has_moved("east", "t"), "a deleted mirror is copied again");
}

#[test]
fn only_a_failover_that_says_so_owes_a_fence() {
    let owed = |image: &ClusterImage| image.unfenced_sources("east").count();
    let failover = |fences_source| LinkChange::Advance {
        link: "east".to_owned(),
        topics: vec![(TOPIC, Vec::new())],
        from: vec![Stage::Following],
        to: Stage::Abandoned,
        quiet_ms: 0,
        as_of: None,
        fences_source,
        keeps_transactions: false,
    };
    assert_eq!(owed(&at_level_7([create(1), add(), failover(false)])), 0);

    let mut image = at_level_7([create(1), add(), failover(true), advance(Stage::Abandoned, Stage::Promoted)]);
    let settle = |as_of| LinkChange::SetSourceFence { topics: vec![TOPIC], fence: None, as_of: MetadataVersion(as_of) };
    image.apply(settle(1).into()).unwrap();
    assert_eq!(owed(&image), 1, "it was decided before this failover");
    image.apply(settle(image.version).into()).unwrap();
    assert_eq!(owed(&image), 0);
}

#[test]
fn a_deleted_topic_owes_its_fence_until_that_is_set_or_the_link_has_another_source() {
    let owed = |image: &ClusterImage| image.unfenced_sources("east").map(|source| source.left).collect::<Vec<_>>();
    let mut image = at_level_7([create(1), add(), advance(Stage::Following, Stage::Abandoned)]);
    image.apply(advance(Stage::Abandoned, Stage::Promoted).into()).unwrap();
    let since = MetadataVersion(image.version);
    let owe =
        LinkChange::SetSourceFence { topics: vec![TOPIC], fence: Some(SourceFence::Owed { since }), as_of: since };
    image.apply(owe.into()).unwrap();
    let before = owed(&image);
    assert_eq!(before.len(), 1);

    image.apply(Command::DeleteTopic { id: TOPIC }).unwrap();
    let mut restored = ClusterImage::default();
    image.records().for_each(|record| restored.restore(record));
    assert_eq!(owed(&restored), before);

    let settle = |as_of| LinkChange::SetMovedFence {
        link: "east".to_owned(),
        topics: vec!["t".to_owned()],
        fence: SourceFence::Settled,
        as_of,
    };
    restored.apply(settle(MetadataVersion(1)).into()).unwrap();
    assert_eq!(owed(&restored), before, "it was decided before this failover");
    restored.apply(settle(since).into()).unwrap();
    assert!(owed(&restored).is_empty());

    let link = Link { id: Uuid::from_u128(2), ..Link::clone(image.links.get("east").unwrap()) };
    image.apply(LinkChange::Follow { link, mirrors: Vec::new(), as_of: since }.into()).unwrap();
    assert!(owed(&image).is_empty());
}

#[test]
fn a_topic_that_is_deleted_during_its_failover_owes_its_fence() {
    for stage in [Stage::Abandoned, Stage::Cutting] {
        let mut image = at_level_7([create(1), add(), advance(Stage::Following, stage)]);
        let since = MetadataVersion(image.version);
        let owed = SourceFence::Owed { since };
        apply_all(&mut image, [LinkChange::SetSourceFence { topics: vec![TOPIC], fence: Some(owed), as_of: since }]);
        image.apply(Command::DeleteTopic { id: TOPIC }).unwrap();

        let left = LeftSource { id: TOPIC, generation: TopicGeneration(0), is_handed_on: false, fence: owed };
        assert_eq!(image.unfenced_sources("east").map(|source| source.left).collect::<Vec<_>>(), [left]);
        assert_eq!(image.moved_names("east").collect::<Vec<_>>(), [("t", MovedBy::Failover)]);
    }
}

#[test]
fn a_fence_keeps_open_transactions_until_a_claim_gives_them_up() {
    let mut image = at_level_7([]);
    let name = "t".to_owned();
    let configs = BTreeMap::new();
    image
        .apply(Command::CreateTopic { name, id: TOPIC, internal: false, assignments: vec![vec![1]], configs })
        .unwrap();

    let mut keeps_after_claim = |keeps_transactions| {
        let claim = Claim { link: Uuid::from_u128(1), as_of: MetadataVersion(5) };
        let fence = Some(Fence { link: "east".to_owned(), at_ms: 0, keeps_transactions });
        apply_all(&mut image, [LinkChange::Claim { claim, topics: vec![(TOPIC, TopicGeneration(0))], fence }]);
        image.topic("t").unwrap().fence.as_ref().unwrap().keeps_transactions
    };
    assert!(keeps_after_claim(true));
    assert!(!keeps_after_claim(false));
    assert!(!keeps_after_claim(true), "the first claim has arrived again");
}
