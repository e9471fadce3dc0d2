//! `thalweg remote check`: every node tries the operations that the cluster relies on.

use bytes::Bytes;
use futures::future::join_all;
use thalweg_messages::remote::{NodeRequest, Probe, Report, StoreReply};
use thalweg_service::cluster::Cluster as _;
use thalweg_service::tasks::unless;

use crate::node::Shared;
use crate::{Error, Result, Site};

pub(crate) const FOLDER: &str = "checks";
/// All nodes move it at once, perhaps over a narrow link.
const OBJECT_BYTES: usize = 64 << 10;
/// Less than the time for which a node waits for its peer.
const TIME_MAX: std::time::Duration = std::time::Duration::from_secs(8);

async fn within<S: Site, T>(shared: &Shared<S>, work: impl Future<Output = Result<T>>) -> Result<T> {
    let late =
        || Err(Error::Unavailable(format!("the store has not answered in {TIME_MAX:?}; it is away, or very slow")));
    unless(shared.site.sleep(TIME_MAX), work).await.unwrap_or_else(late)
}

pub(crate) async fn run<S: Site>(shared: &Shared<S>) -> Result<Report> {
    let (site, bucket, mut report) = (&shared.site, &shared.bucket, Report::default());
    let path = format!("{FOLDER}/{}", site.unique_id().simple());
    if let Err(error) = within(shared, bucket.put(&path, vec![path.clone().into()])).await {
        return Ok(Report { faults: vec![format!("node {} cannot write: {error}", site.node())], ..report });
    }
    let ask = async |node| match shared.ask(node, NodeRequest::Probe { path: path.clone() }).await {
        Ok(StoreReply::Probe(probe)) => probe,
        other => Probe {
            node,
            fault: Some(other.err().unwrap_or_else(Error::unexpected_reply).to_string()),
            ..Probe::default()
        },
    };
    let up = site.members().await.up;
    report.probes = join_all(up.iter().copied().map(ask)).await;
    report
        .faults
        .extend(report.probes.iter().filter_map(|it| Some(format!("node {}: {}", it.node, it.fault.as_ref()?))));
    for writer in &report.probes {
        let lacks = |it: &&Probe| it.fault.is_none() && writer.keys.first().is_some_and(|key| !it.keys.contains(key));
        let lacking = report.probes.iter().find(lacks).map(|reader| reader.node);
        report
            .faults
            .extend(lacking.map(|node| format!("node {node} lacks the key that node {} encrypts with", writer.node)));
    }
    let image = site.image();
    let down = image.brokers.keys().filter(|node| !up.contains(node));
    report.remarks.extend(down.map(|node| format!("node {node} is down, and was not checked")));
    report.faults.extend(within(shared, bucket.delete([&path])).await.err().map(|error| error.to_string()));
    Ok(report)
}

/// `other` is an object that another node has written, and holds its own path.
pub(crate) async fn probe<S: Site>(shared: &Shared<S>, other: &str) -> Probe {
    let (site, bucket) = (&shared.site, &shared.bucket);
    let keys = site.keys().fingerprints().map(|key| format!("{key:08x}")).collect();
    let (mut probe, mut began) = (Probe { node: site.node(), keys, ..Probe::default() }, site.now());
    let mut passes = |step: &str, holds: bool, problem: &str| {
        let took = site.now() - std::mem::replace(&mut began, site.now());
        probe.steps.extend(holds.then(|| (step.to_owned(), took.as_secs_f64() * 1000.0)));
        holds.then_some(()).ok_or_else(|| Error::Unavailable(problem.to_owned()))
    };
    let name = site.unique_id().simple().to_string();
    let path = format!("{FOLDER}/{name}");
    let content: Bytes = (0..OBJECT_BYTES as u32 / 4).flat_map(u32::to_le_bytes).collect();
    let steps = async {
        let is_shared = bucket.get_text(other).await?.as_deref() == Some(other);
        passes("shared", is_shared, "it does not see what another node has written; all nodes need the same store")?;
        bucket.put(&path, vec![content.slice(..OBJECT_BYTES - 8), content.slice(OBJECT_BYTES - 8..)]).await?;
        passes("write", true, "")?;
        passes("read", bucket.get(&path, None).await? == content, "the store returns other bytes than were written")?;
        let range = bucket.get(&path, Some(1000..3000)).await?;
        passes("range", range == content.slice(1000..3000), "the store returns the wrong range of an object")?;
        passes(
            "list",
            bucket.list(FOLDER).await?.objects.iter().any(|stored| stored.name == name),
            "a listing lacks an object that was written",
        )?;
        bucket.delete([&path]).await?;
        passes("delete", bucket.get_text(&path).await?.is_none(), "an object can be read after its deletion")?;
        match shared.owner() {
            Ok(owner) => bucket.check_mark(owner).await,
            Err(_) => Ok(()),
        }
    };
    probe.fault = within(shared, steps).await.err().map(|error| error.to_string());
    probe
}
