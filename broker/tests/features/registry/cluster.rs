//! Three nodes: one order of writes, and reads that see it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use super::*;

fn three() -> Cluster {
    let cluster = Cluster::start::<3>(options());
    (1..=3).for_each(|node| cluster.get(node).await_brokers(3));
    cluster
}

#[test]
fn a_write_is_read_on_every_node() {
    let cluster = three();
    for round in 0..30 {
        let [writer, reader, third] = [0, 1, 2].map(|step| cluster.get((round + step) % 3 + 1));
        let id = register(writer, "s", &record("R", &round.to_string()));
        assert_eq!(get(reader, "/subjects/s/versions/latest")["id"], id);
        assert_eq!(get(third, &format!("/schemas/ids/{id}"))["subject"], "s");
        ask(writer, "DELETE /subjects/s", &Value::Null);
        assert_eq!(get(third, &format!("/schemas/ids/{id}"))["subject"], "s");
        ask(reader, "DELETE /subjects/s?permanent=true", &Value::Null);
        assert_eq!(get(third, &format!("/schemas/ids/{id}"))["error_code"], 40403);
    }
}

#[test]
fn registrations_through_dying_nodes_lose_no_schema_and_repeat_no_id() {
    let mut cluster = three();
    let addresses = [1, 2, 3].map(|node| cluster.get(node).registry().to_owned());
    let (acknowledged, is_over) = (Mutex::new(Vec::new()), AtomicBool::new(false));
    let deadline = Instant::now() + 5 * PATIENCE;
    let write = |writer: usize| {
        for number in (0..).take_while(|_| !is_over.load(Ordering::Relaxed) && Instant::now() < deadline) {
            let body = record("R", &format!("{writer} {number}"));
            match try_ask(&addresses[writer % 3], &format!("POST /subjects/s{}/versions", number % 20), &body) {
                Some((200, answer)) => acknowledged.lock().unwrap().push((format!("s{}", number % 20), answer)),
                Some((status, answer)) => assert!(status >= 500, "{answer}"),
                None => std::thread::sleep(Duration::from_millis(20)),
            }
        }
    };
    let await_progress = || {
        let before = acknowledged.lock().unwrap().len();
        soon(|| (acknowledged.lock().unwrap().len() > before + 40).then_some(()));
    };
    std::thread::scope(|scope| {
        (0..6).for_each(|writer| drop(scope.spawn(move || write(writer))));
        for node in [1, 2, 3, 1, 2, 3] {
            await_progress();
            cluster.node(node).kill9();
            await_progress();
            cluster.node(node).restart();
        }
        await_progress();
        is_over.store(true, Ordering::Relaxed);
    });
    let acknowledged = acknowledged.into_inner().unwrap();
    let ids: BTreeSet<_> = acknowledged.iter().map(|(_, answer)| answer["id"].as_i64().unwrap()).collect();
    assert_eq!(ids.len(), acknowledged.len());
    for broker in [1, 2, 3].map(|node| cluster.get(node)) {
        let page = |number| soon(|| get(broker, &format!("/schemas?offset={}", number * 1000)).as_array().cloned());
        let stored = (0..1000).map(page).take_while(|page| !page.is_empty()).flatten();
        let by_id: BTreeMap<_, _> = stored.map(|version| (version["id"].as_i64().unwrap(), version)).collect();
        for (subject, answer) in &acknowledged {
            let found = &by_id[&answer["id"].as_i64().unwrap()];
            let place = |it: &Value| (it["schema"].clone(), it["version"].clone());
            assert_eq!((place(found), found["subject"].as_str()), (place(answer), Some(subject.as_str())));
        }
        assert_eq!(broker.metric("thalweg_registry_skipped_records_total"), 0);
    }
}

#[test]
fn a_node_without_a_majority_serves_its_schemas_and_denies_none() {
    let mut cluster = three();
    let id = register(cluster.get(1), "s", &record("R", ""));
    assert_eq!(get(cluster.get(3), "/subjects"), json!(["s"]));
    [1, 2].into_iter().for_each(|node| cluster.node(node).kill9());
    let survivor = cluster.get(3);
    soon(|| (get(survivor, "/schemas/ids/99")["error_code"] == 50001).then_some(()));
    assert_eq!(get(survivor, &format!("/schemas/ids/{id}"))["subject"], "s");
    assert_eq!(ask(survivor, "POST /subjects/s", &record("R", ""))["id"], id);
    // Another node may have deleted the subject.
    assert_eq!(ask(survivor, "POST /subjects/s/versions", &record("R", ""))["error_code"], 50001);
    assert!(survivor.metric("thalweg_registry_stale_reads_total") > 0);
}
