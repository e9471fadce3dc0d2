//! Lists, describes and changes spaces.

use thalweg_cluster::controller::propose;
use thalweg_messages::admin::AdminReply;
use thalweg_messages::link::LinkState;
use thalweg_messages::space::{Space, SpaceContents, SpaceList, SpaceReport, SpaceRequest, SpaceStatus};
use thalweg_model::metadata::{Command, SpaceChange, Topic};
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_model::selection::Selection;
use thalweg_model::space_rules::{check_definition, misfits};
use thalweg_protocol::Quoted;
use thalweg_protocol::error::ErrorCode;

use super::{check_level, may_see};
use crate::accounting;
use crate::handlers::changes::{catch_up, make_current};
use crate::refused::{Refused, SETTINGS_CHANGED};
use crate::request::{Context, View};

/// The sentences in one report.
const MISFITS_MAX: usize = 100;

/// The right on the cluster that a request needs, if any.
pub(crate) const fn operation(request: &SpaceRequest) -> Option<Operation> {
    match request {
        SpaceRequest::List | SpaceRequest::Describe { .. } | SpaceRequest::Contents { .. } => None,
        SpaceRequest::Set { .. } | SpaceRequest::Delete { .. } => Some(Operation::Alter),
    }
}

pub(crate) async fn answer(context: &Context, request: SpaceRequest) -> Result<AdminReply, Refused> {
    match request {
        SpaceRequest::List => {
            Ok(AdminReply::Spaces(context.compute(context.core.image().spaces.iter().count(), list).await))
        }
        SpaceRequest::Describe { name } => describe(context, name).await.map(|report| AdminReply::Space(report.into())),
        SpaceRequest::Contents { name, missing_topics } => {
            let space = find(context, &name).await?.space;
            Ok(AdminReply::SpaceContents(context.apart(move |view| contents(view, &space, missing_topics)).await))
        }
        SpaceRequest::Set { space, previous, is_dry } => {
            set(context, *space, previous, is_dry).await.map(|report| AdminReply::Space(report.into()))
        }
        SpaceRequest::Delete { name } => delete(context, name).await.map(|()| AdminReply::Done),
    }
}

fn list(view: &View) -> SpaceList {
    let mut list = SpaceList::default();
    for info in view.image.spaces.iter() {
        if may_see(view, &info.space, Operation::Describe) {
            list.spaces.push(info.status());
        } else {
            list.has_hidden = true;
        }
    }
    list
}

async fn find(context: &Context, name: &str) -> Result<SpaceStatus, Refused> {
    let find = |view: &View| {
        let info = view.image.spaces.named(name).filter(|info| may_see(view, &info.space, Operation::Describe));
        info.map(|info| info.status())
    };
    if find(&context.view()).is_none() {
        catch_up(&context.core).await;
    }
    find(&context.view()).ok_or_else(|| unknown(name))
}

fn contents(view: &View, space: &Space, mut missing_topics: Vec<String>) -> SpaceContents {
    let image = &view.image;
    let mut contents = SpaceContents::default();
    for topic in image.topics_in(space).filter(|topic| topic.active_mirror().is_some()) {
        if view.is_allowed(Operation::Describe, ResourceType::Topic, &topic.name) {
            contents.mirrors.push(topic.name.to_string());
        }
    }

    let active = || image.links.values().filter(|link| link.state == LinkState::Active);
    contents.has_linked_schemas = active().any(|link| link.spec.follows.schemas);

    missing_topics.retain(|name| space.contains(name));
    for link in active().filter(|link| link.spec.follows.topics) {
        let Ok(selection) = Selection::parse(&link.spec.topics) else { continue };
        let is_selected = |name: &mut String| name.strip_prefix(&link.spec.prefix).is_some_and(|it| selection.has(it));
        contents.awaited_topics.extend(missing_topics.extract_if(.., is_selected));
    }

    let copying = active().filter(|link| link.spec.follows.offsets);
    let selections: Vec<_> = copying.filter_map(|link| Selection::parse(&link.spec.groups).ok()).collect();
    for group in image.group_configs.keys().filter(|group| space.contains(group)) {
        if !view.is_allowed(Operation::DescribeConfigs, ResourceType::Group, group) {
            continue;
        }
        contents.configured_groups.push(group.to_string());
        if selections.iter().any(|selection| selection.has(group)) {
            contents.linked_groups.push(group.to_string());
        }
    }
    contents
}

async fn describe(context: &Context, name: String) -> Result<SpaceReport, Refused> {
    let status = find(context, &name).await?;

    let _turn = context.core.shared.usage.asking.lock().await;
    let stored = accounting::spaces::measure(&context.core, vec![status.space.prefix.clone()]).await.pop();
    let stored = stored.filter(|stored| stored.partitions as u64 == status.partitions);
    let report = context.apart(move |view| report(view, status)).await;
    Ok(SpaceReport { stored_bytes: stored.map(|stored| stored.size_bytes), ..report })
}

async fn set(
    context: &Context,
    space: Space,
    previous: Option<Box<Space>>,
    is_dry: bool,
) -> Result<SpaceReport, Refused> {
    make_current(&context.core).await?;
    let wanted = space.clone();
    // The command would take the space from its link.
    let is_unchanged = previous.as_deref() == Some(&space);
    let (command, report) = context.apart(move |view| plan(view, space, previous.as_deref())).await?;
    if is_dry || is_unchanged {
        return Ok(report);
    }

    match propose::change(&context.core, command).await.map_err(Refused::from) {
        Ok(_) => Ok(report),
        Err(refused) if refused.code == SETTINGS_CHANGED => {
            // The command may have been repeated after a lost response.
            let image = context.core.image();
            let is_done = image.spaces.named(&wanted.name).is_some_and(|info| *info.space == wanted);
            if is_done { Ok(report) } else { Err(changed_meanwhile(&wanted.name)) }
        }
        Err(refused) => Err(refused),
    }
}

fn plan(view: &View, space: Space, previous: Option<&Space>) -> Result<(Command, SpaceReport), Refused> {
    let image = &view.image;
    check_level(image)?;
    check_definition(&space, &view.config.layers)
        .map_err(|why| Refused::new(ErrorCode::InvalidConfig, why.to_string()))?;

    let present = image.spaces.named(&space.name);
    match (present.map(|info| &*info.space), previous) {
        (present, previous) if present == previous => {}
        (Some(_), None) => {
            return Err(Refused::new(ErrorCode::DuplicateResource, format!("Space `{}` exists already.", space.name)));
        }
        _ => return Err(changed_meanwhile(&space.name)),
    }
    image.spaces.check_room_for(&space)?;
    if previous.is_some_and(|previous| previous.is_protected && space.is_protected && !space.contains(&previous.prefix))
    {
        let message =
            format!("Space `{}` is protected, and its present names would not be with this prefix.", space.name);
        return Err(Refused::new(ErrorCode::PolicyViolation, message));
    }

    let partitions = image.topics_in(&space).map(|topic| topic.partitions.len() as u64).sum();
    let command = Command::ChangeSpace { change: SpaceChange::Set { space: Box::new(space.clone()) } };
    let is_full = present.is_some_and(|info| info.stays_full_as(&space));
    Ok((image.if_unchanged(command), report(view, SpaceStatus { space, partitions, is_full })))
}

async fn delete(context: &Context, name: String) -> Result<(), Refused> {
    make_current(&context.core).await?;
    let image = context.core.image();
    let info = image.spaces.named(&name).ok_or_else(|| unknown(&name))?;
    if info.space.is_protected {
        let message = format!("Space `{name}` is protected; `thalweg space alter {name} --unprotect` ends that.");
        return Err(Refused::new(ErrorCode::PolicyViolation, message));
    }
    propose::change(&context.core, Command::ChangeSpace { change: SpaceChange::Delete { name } }).await?;
    Ok(())
}

/// It quotes only the settings that the client may read.
fn report(view: &View, status: SpaceStatus) -> SpaceReport {
    let is_readable = |topic: &Topic| view.is_allowed(Operation::DescribeConfigs, ResourceType::Topic, &topic.name);
    let mut all = misfits(&view.image, &status.space, &view.config.layers, is_readable);
    let misfits = all.by_ref().take(MISFITS_MAX).collect();
    let further_misfits = all.count();
    SpaceReport { status, stored_bytes: None, misfits, further_misfits }
}

fn unknown(name: &str) -> Refused {
    Refused::new(ErrorCode::ResourceNotFound, format!("There is no space `{}`.", Quoted(name)))
}

fn changed_meanwhile(name: &str) -> Refused {
    Refused::new(SETTINGS_CHANGED, format!("Space `{name}` was changed or deleted meanwhile: try again."))
}
