//! Producers repeat their last commits after a switch, as Flink's do.

use thalweg_protocol::messages::{DescribeTransactionsRequest, EndTxnRequest, TransactionalId};
use thalweg_protocol::{ErrorCode, StrBytes};

use super::site::transact;
use super::{Site, eventually, one};
use crate::wire;

/// The request that commits the present transaction of an id.
pub fn commit_of(site: &Site, id: &'static str) -> EndTxnRequest {
    let id = TransactionalId(StrBytes::from_static_str(id));
    let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![id.clone()]);
    let mut client = wire::Client::try_connect(&site.bootstrap).unwrap();
    let described = client.try_ask(0, &request).unwrap().transaction_states.remove(0);
    assert_eq!(described.error_code, 0);

    let request = EndTxnRequest::default().with_transactional_id(id).with_committed(true);
    request.with_producer_id(described.producer_id).with_producer_epoch(described.producer_epoch)
}

pub fn is_confirmed(site: &Site, commit: &EndTxnRequest) -> bool {
    eventually(|| {
        let mut client = wire::Client::try_connect(&site.bootstrap).unwrap();
        match ErrorCode::from_code(client.try_ask(3, commit).unwrap().error_code) {
            Some(ErrorCode::None) => Ok(true),
            Some(ErrorCode::InvalidProducerIdMapping) => Ok(false),
            other => Err(format!("{other:?}")),
        }
    })
}

#[test]
fn a_commit_can_be_repeated_where_all_its_records_are() {
    let (mut source, east) = one();
    let (_west, west) = one();
    east.run("topic create first second unlinked");
    west.run(&format!("link create east --from {} --topics first,second", east.bootstrap));
    let commit = |id, topics: &[&str], count| {
        let producer = east.transactional(id);
        (0..count).for_each(|_| transact(&producer, topics, id, Some(true)).unwrap());
        commit_of(&east, id)
    };
    let promoted = commit("promoted", &["first"], 2);
    let split = commit("split", &["first", "unlinked"], 1);
    let failed_over = commit("failed-over", &["second"], 1);
    let going_on = commit("going-on", &["second"], 2);
    let open = east.transactional("open");
    transact(&open, &["second"], "open", None).unwrap();
    let prepared = commit_of(&east, "open");

    west.refuses("link promote east", "--accept open-transactions");
    west.run("link promote east --topics first --quiet 0s");
    assert!(is_confirmed(&west, &promoted));
    assert!(!is_confirmed(&west, &split));

    west.await_cut();
    source.kill9();
    let said = west.run("link failover east");
    assert!(said.contains("the open transaction `open` of producer"), "{said}");
    assert_eq!(west.read("second.set-aside", 0), ["open"]);
    assert!(is_confirmed(&west, &failed_over) && is_confirmed(&west, &promoted));
    // Its next transaction would have had the same epoch.
    assert!(!is_confirmed(&west, &going_on));
    assert!(!is_confirmed(&west, &prepared));
}
