//! The driver of [`Life`].

use thalweg_messages::link::Stage;
use thalweg_model::metadata::{ClusterLevel, LinkChange};
use thalweg_service::tasks::unless;

use super::inspect::inspect;
use super::{Lead, commits, cuts, discover, entries, positions};
use crate::life::{Action, Event, Life};
use crate::limits::{DRAIN_INTERVAL, OFFSETS_INTERVAL, SWITCH_INTERVAL};
use crate::status::View;
use crate::{Result, Site, remote};

pub(super) async fn run<S: Site>(lead: &Lead<S>) {
    let site = &lead.site;
    let mut life = Life::default();
    let mut idle_rounds = 0;

    loop {
        let began = site.now();
        let version = site.image().version;
        if Life::is_due(&site.image(), lead.name()) {
            let view = lead.view().await;
            // The source may be gone. A round that waits for it gives way to a failover.
            unless(await_failover(lead, &view), round(lead, &mut life, &view)).await;
        } else {
            life.rest();
        }
        tell(lead, &life);

        // A switch that waits for an offline partition may do so for days.
        idle_rounds = if site.image().version == version { idle_rounds + 1 } else { 0 };
        let interval = match idle_rounds {
            _ if !Life::is_due(&site.image(), lead.name()) => OFFSETS_INTERVAL,
            0 => SWITCH_INTERVAL,
            _ if lead.has_mirror(|stage| stage == Stage::Draining) => DRAIN_INTERVAL.max(site.now() - began),
            _ => (SWITCH_INTERVAL * (1 + idle_rounds / 40).min(40)).min(OFFSETS_INTERVAL),
        };
        site.pause(interval).await;
    }
}

fn tell<S: Site>(lead: &Lead<S>, life: &Life) {
    for (problem, text) in life.notes(lead.site.now()) {
        lead.tell(problem, text);
    }
}

async fn await_failover<S: Site>(lead: &Lead<S>, view: &View) {
    let abandoned =
        || lead.site.image().mirrors(lead.name()).filter(|(_, mirror)| mirror.stage == Stage::Abandoned).count();
    let known = view.in_stage(Stage::Abandoned).len();
    while abandoned() <= known {
        lead.site.pause(OFFSETS_INTERVAL).await;
    }
}

async fn round<S: Site>(lead: &Lead<S>, life: &mut Life, view: &View) {
    let mut next = life.begin(view);
    while let Some(action) = next {
        // The status gives the reason for a cancellation as soon as it shows one.
        tell(lead, life);
        let event = execute(lead, view, action).await.unwrap_or_else(Event::Failed);
        next = life.handle(view, event);
    }
}

async fn execute<S: Site>(lead: &Lead<S>, view: &View, action: Action) -> Result<Event> {
    let Lead { control, run, .. } = lead;
    Ok(match action {
        Action::Submit(changes) => {
            for change in &changes {
                commits::prepare(lead, view, change).await?;
                if let LinkChange::Advance { topics, to, .. } = change {
                    tracing::info!(link = run.name(), topics = topics.len(), stage = ?to, "mirrors enter another stage");
                }
            }
            let image = run.site.image();
            let commands = changes.into_iter().map(|change| image.forking(change.into(), run.site.date_ms()));
            run.site.submit(commands.collect()).await.map(|()| Event::Done)?
        }
        Action::ChooseCut => Event::Cut(cuts::choose(lead, view).await?),
        Action::CarryRest => {
            if let Err(error) = cuts::store_last_ties(lead, view).await {
                tracing::info!(link = run.name(), %error, "the ties of a promotion's last commits stay unknown");
            }
            let unfinished_commits = commits::carry_last(lead).await;
            let unfinished_entries = entries::follow(lead).await.or(discover::carry_last(lead, view).await);
            Event::Carried(positions::carry_last(lead, view).await?.or(unfinished_entries).or(unfinished_commits))
        }
        Action::LowerPositions(ends) => {
            let returning = view.in_stage(Stage::Returning).into_iter().map(|seen| seen.status.name.clone());
            let returning: Vec<String> = returning.filter(|name| ends.contains_key(name)).collect();
            if view.image.level < ClusterLevel::SAFEGUARDS && !returning.is_empty() {
                run.site.abort_transactions(&returning).await?;
            }
            positions::restore(lead, &returning).await?;
            Event::Lowered(positions::lower(&run.site, &view.image, &ends).await?)
        }
        Action::Inspect { is_fenced } => {
            let skipped = run.notes.borrow().skipped.clone();
            Event::Inspected(inspect(control, view, &view.in_stage(Stage::Draining), &skipped, is_fenced).await?)
        }
        Action::Fence(order) => order.send(control, &view.link).await.map(|()| Event::Done)?,
        Action::LiftFences => remote::lift_fences(&run.site, control, &view.link).await.map(|_| Event::Done)?,
    })
}
