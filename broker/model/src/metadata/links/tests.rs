#![expect(clippy::unwrap_used, reason = "tests")]

use thalweg_protocol::link::Follows;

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

fn add() -> LinkChange {
    let mirror = NewMirror {
        name: "t".to_owned(),
        id: TOPIC,
        source_id: TOPIC,
        assignments: vec![vec![1]],
        configs: BTreeMap::new(),
        partitions: Vec::new(),
        is_returning: false,
    };
    LinkChange::AddMirror { link: "east".to_owned(), mirror }
}

fn advance(from: Stage, to: Stage) -> LinkChange {
    let topics = vec![(TOPIC, vec![End { offset: 9, stable: 4 }])];
    LinkChange::Advance { link: "east".to_owned(), topics, from: vec![from], to, quiet_ms: 0 }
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
