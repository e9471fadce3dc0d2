//! Moves mirrors from one stage to the next, once all their leaders have finished it.

use thalweg_model::metadata::LinkChange;
use thalweg_protocol::link::{Cut, End, LinkStatus, Stage};
use uuid::Uuid;

use super::offsets::Offsets;
use crate::node::Running;
use crate::{Error, Result, Site, status};

/// The stage that some mirrors are in only while they switch.
pub(super) fn due<S: Site>(run: &Running<S>) -> Option<Stage> {
    let image = run.site.image();
    let mut stages = image.mirrors(run.name()).map(|(_, mirror)| mirror.stage);
    stages.find(|stage| matches!(stage, Stage::Returning | Stage::Sealed | Stage::Abandoned | Stage::Cutting))
}

pub(super) async fn step<S: Site>(run: &Running<S>, stage: Stage, offsets: &mut Offsets) -> Result<()> {
    let status = status(&run.site, &run.link).await;
    let image = run.site.image();
    let mut topics = Vec::new();
    for mirror in status.mirrors.iter().filter(|mirror| mirror.stage == stage) {
        if let Some(late) = mirror.partitions.iter().find(|partition| partition.finished != Some(stage)) {
            let problem = late.problem.as_ref().map(|why| format!("{}-{}: {why}", mirror.name, late.partition));
            return problem.map_or(Ok(()), |problem| Err(Error::Unavailable(problem)));
        }
        let ends = mirror.partitions.iter().map(|partition| partition.end.unwrap_or_default()).collect();
        topics.extend(image.topic(&mirror.name).map(|topic| (topic.id, ends)));
    }
    match stage {
        Stage::Returning => advance(run, topics, stage, Stage::Following).await,
        Stage::Sealed => {
            offsets.finish(run, &status).await?;
            advance(run, topics, stage, Stage::Promoted).await
        }
        Stage::Abandoned => match offsets.finish_at_cut(run, &status).await? {
            Some(cut) => advance(run, ends_in(run, &cut, &status), stage, Stage::Cutting).await,
            None => advance(run, topics, stage, Stage::Promoted).await,
        },
        _ => advance(run, topics, stage, Stage::Promoted).await,
    }
}

/// A partition that the cut lacks was created after it.
fn ends_in<S: Site>(run: &Running<S>, cut: &Cut, status: &LinkStatus) -> Vec<(Uuid, Vec<End>)> {
    let image = run.site.image();
    let abandoned = status.mirrors.iter().filter(|mirror| mirror.stage == Stage::Abandoned);
    let ends = abandoned.filter_map(|mirror| {
        let topic = cut.topics.get(run.link.source_name(&mirror.name));
        let end =
            |index: usize| topic.and_then(|topic| topic.partitions.get(index)).map(|it| it.end).unwrap_or_default();
        Some((image.topic(&mirror.name)?.id, (0..mirror.partitions.len()).map(end).collect()))
    });
    ends.collect()
}

pub(super) async fn advance<S: Site>(
    run: &Running<S>,
    topics: Vec<(Uuid, Vec<End>)>,
    from: Stage,
    to: Stage,
) -> Result<()> {
    tracing::info!(link = run.name(), topics = topics.len(), stage = ?to, "mirrors enter another stage");
    let change = LinkChange::Advance { link: run.name().to_owned(), topics, from: vec![from], to, quiet_ms: 0 };
    run.site.submit(vec![change.into()]).await
}
