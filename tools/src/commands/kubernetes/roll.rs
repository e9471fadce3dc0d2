//! `thalweg kubernetes roll`: brings the pods to the StatefulSet's latest template.
//!
//! Each step follows from the present state of Kubernetes and of the cluster, so another run continues an interrupted one.

use thalweg_admin::health::Health;

use super::Release;
use super::api::{Api, Pod};
use super::patience::persist;
use super::shrink::surplus;
use crate::cli::Global;
use crate::cluster::{Cluster, wait};
use crate::commands::node::{decommission, forget};
use crate::failure::Failure;
use crate::output::commas;
use crate::progress;

/// The name of the StatefulSet's volume claim template.
const VOLUME: &str = "data";

/// The cluster's own view.
struct View {
    up: Vec<i32>,
    /// The reason why no running node may stop.
    problem: Option<String>,
}

#[derive(Debug)]
enum Step<'a> {
    /// The pod's broker does not run, so its restart harms nothing. This is how an upgrade repairs a bad one.
    Replace(&'a Pod),
    Restart(&'a Pod),
    Wait(String),
    Done,
}

pub(super) fn run(global: &Global, release: &Release) -> Result<(), Failure> {
    let api = Api::of_this_pod(global.timeout())?;
    while let Some(done) = persist(release.patience, || advance(global, &api, release))? {
        progress::note(done);
    }
    progress::note("all pods are up to date");
    Ok(())
}

/// Takes one step and describes it, or returns `None` at the end. An error is a reason to wait.
fn advance(global: &Global, api: &Api, release: &Release) -> Result<Option<String>, Failure> {
    let name = &release.stateful_set;
    let set = api.stateful_set(name)?.ok_or_else(|| Failure::new(format!("there is no StatefulSet {name}")))?;
    let revision = set.revision.ok_or_else(|| Failure::new("Kubernetes has not seen the new template yet"))?;
    let mut cluster = Cluster::connect(global);
    if let Ok(cluster) = &mut cluster {
        // Neither `kubectl scale` nor the hook of an earlier upgrade may remove a node on its own.
        let removed = surplus(cluster, release, set.replicas.max(release.replicas)).unwrap_or_default();
        if let Some(&node) = removed.first() {
            remove(cluster, api, release, node)?;
            return Ok(Some(format!("removed node {node} and its volume claim")));
        }
    }
    let view = cluster.and_then(|mut cluster| look(&mut cluster));
    let view = view.unwrap_or_else(|failure| View { up: Vec::new(), problem: Some(failure.to_string()) });
    let pods: Vec<_> = (0..set.replicas).map(|node| api.pod(&release.pod_name(node))).collect::<Result<_, _>>()?;
    match next_step(&pods, &revision, &view) {
        Step::Replace(pod) => api.delete_pod(pod).map(|()| Some(format!("replacing {}, which is down", pod.name))),
        Step::Restart(pod) => api.evict(pod).map(|()| Some(format!("restarting {}", pod.name))),
        Step::Wait(why) => Err(Failure::new(why)),
        Step::Done => Ok(None),
    }
}

/// The claim goes before the registration, which is the only reminder of it. A forgotten node cannot start with its data.
fn remove(cluster: &mut Cluster, api: &Api, release: &Release, node: i32) -> Result<(), Failure> {
    let pod = release.pod_name(node);
    if api.pod(&pod)?.is_some() {
        return Err(Failure::new(format!("{pod} has not ended yet")));
    }
    decommission::begin(cluster, node)?;
    decommission::finish(cluster, node)?;
    api.delete_claim(&format!("{VOLUME}-{pod}"))?;
    forget::unregister(cluster, node)?;
    // The next step may ask another node.
    persist(cluster.timeout().as_secs(), || match cluster.states()?.contains_key(&node) {
        true => Err(Failure::new(format!("node {node} is still registered"))),
        false => Ok(()),
    })
}

fn look(cluster: &mut Cluster) -> Result<View, Failure> {
    let health = wait(Health::gather(cluster.brokers()))?;
    Ok(View { up: cluster.running_nodes()?, problem: (!health.healthy).then(|| problem_of(&health)) })
}

fn problem_of(health: &Health) -> String {
    let nodes = health.conditions().map(|(condition, nodes)| format!("nodes {}: {}", condition.words(), commas(nodes)));
    let partitions = [
        ("without leader", health.without_leader.len()),
        ("under-replicated", health.under_replicated.len()),
        ("refusing writes", health.refusing_writes.len()),
    ];
    let partitions = partitions.iter().filter(|(_, count)| *count > 0).map(|(what, count)| format!("{what}: {count}"));
    let controller = health.controller.is_none().then(|| "no controller".to_owned());
    let ailments = health.each_concern().filter(|(_, concern)| concern.is_ailment);
    let ailments = ailments.map(|(node, concern)| format!("node {node}: {}", concern.subject));
    let problems: Vec<String> = nodes.chain(ailments).chain(partitions).chain(controller).collect();
    format!("the cluster is not healthy ({})", problems.join("; "))
}

/// `pods` is by node id, with `None` for a pod that does not exist.
fn next_step<'a>(pods: &'a [Option<Pod>], revision: &str, view: &View) -> Step<'a> {
    let existing = || (0..).zip(pods).filter_map(|(node, pod)| Some((node, pod.as_ref()?)));
    let outdated = || existing().filter(|(_, pod)| pod.revision != revision && !pod.is_terminating);
    if let Some((_, pod)) = outdated().find(|(node, pod)| !pod.is_started && !view.up.contains(node)) {
        return Step::Replace(pod);
    }
    let is_ready = |pod: &Option<Pod>| pod.as_ref().is_some_and(|pod| pod.is_ready && !pod.is_terminating);
    if let Some(node) = pods.iter().position(|pod| !is_ready(pod)) {
        return Step::Wait(format!("the pod of node {node} is not ready"));
    }
    match (outdated().last(), &view.problem) {
        (Some((_, pod)), None) => Step::Restart(pod),
        (next, Some(problem)) if next.is_some() || view.up.is_empty() => Step::Wait(problem.clone()),
        _ => Step::Done,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is a pod: its revision, and then a letter if it is lagging, crashing or terminating. `-` is missing.
    fn step(pods: &str, up: &[i32], is_healthy: bool) -> String {
        let pod = |(node, word): (usize, &str)| {
            let (revision, state) = word.split_once(':').unwrap_or((word, ""));
            (word != "-").then(|| Pod {
                name: node.to_string(),
                uid: String::new(),
                revision: revision.to_owned(),
                is_started: state != "c",
                is_ready: matches!(state, "" | "t"),
                is_terminating: state == "t",
            })
        };
        let pods: Vec<_> = pods.split(' ').enumerate().map(pod).collect();
        let view = View { up: up.to_vec(), problem: (!is_healthy).then(|| "unhealthy".to_owned()) };
        match next_step(&pods, "new", &view) {
            Step::Replace(pod) => format!("replace {}", pod.name),
            Step::Restart(pod) => format!("restart {}", pod.name),
            Step::Wait(_) => "wait".to_owned(),
            Step::Done => "done".to_owned(),
        }
    }

    #[test]
    fn a_running_node_restarts_only_while_all_pods_are_ready_and_the_cluster_is_healthy() {
        let all = &[0, 1, 2];
        assert_eq!(step("old old old", all, true), "restart 2");
        assert_eq!(step("old old new", all, true), "restart 1");
        assert_eq!(step("new new new", all, true), "done");
        assert_eq!(step("old old old", all, false), "wait");
        // The cluster notices a change later than Kubernetes.
        for pods in ["old old old:t", "old old -", "old old new:l", "old:l old old", "old old new:c", "new new new:l"] {
            assert_eq!(step(pods, all, true), "wait", "{pods}");
        }
    }

    #[test]
    fn an_outdated_pod_is_replaced_at_once_if_both_sides_call_it_down() {
        assert_eq!(step("new new old:c", &[0, 1], false), "replace 2");
        assert_eq!(step("new:c old:c old:c", &[], false), "replace 1");
        assert_eq!(step("old old old:c", &[0, 1, 2], true), "wait");
        assert_eq!(step("old old old", &[], false), "wait");
        assert_eq!(step("new new new", &[], false), "wait", "removed nodes may be left");
    }
}
