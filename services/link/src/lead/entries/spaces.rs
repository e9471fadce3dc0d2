//! Copies the spaces that have one of the link's mirrors. The metadata tells the copies from this cluster's own spaces.

use thalweg_messages::link::SET_ASIDE_SUFFIX;
use thalweg_messages::space::{Space, SpaceList};
use thalweg_model::metadata::{ClusterImage, ClusterLevel, Command, SpaceChange, Topic};
use thalweg_model::space_rules::{self, check_definition};

use crate::lead::Lead;
use crate::{Error, Result, Site, SourceCluster as _};

#[derive(Default)]
struct Plan {
    /// The names of the copies that the source has deleted.
    removals: Vec<String>,
    copies: Vec<Space>,
    /// The reason why a space is left out.
    omission: Option<String>,
}

/// One round. A space in trouble holds up no other.
pub(super) async fn follow<S: Site>(lead: &Lead<S>) -> Result<()> {
    let (site, link) = (&lead.site, lead.name());
    let list = lead.control.spaces().await?;
    let Plan { removals, copies, mut omission } = Plan::of(list, &site.image(), link, &lead.link.spec.prefix);

    // A space may take the prefix of one that is removed.
    for name in removals {
        let change = SpaceChange::DeleteCopy { link: link.to_owned(), name };
        site.submit(vec![Command::ChangeSpace { change }]).await?;
    }
    for space in copies {
        if let Err(why) = check(site, &space) {
            omission = Some(format!("this cluster cannot take `{:.100}`: {why}", space.name));
            continue;
        }
        let change = SpaceChange::Copy { link: link.to_owned(), space: space.into() };
        site.submit(vec![Command::ChangeSpace { change }]).await?;
    }
    omission.map_or(Ok(()), |why| Err(Error::Invalid(why)))
}

fn check(site: &impl Site, space: &Space) -> Result<(), String> {
    let image = site.image();
    if image.level < ClusterLevel::SAFEGUARDS {
        return Err("spaces need cluster level 7".to_owned());
    }
    check_definition(space, &site.settings().layers).map_err(|why| why.to_string())?;
    image.spaces.check_room_for(space).map_err(|why| why.to_string())
}

impl Plan {
    fn of(list: SpaceList, image: &ClusterImage, link: &str, prefix: &str) -> Self {
        let is_mirror = |topic: &Topic| topic.mirror.as_ref().is_some_and(|mirror| mirror.link == link);
        let mut plan = Self::default();
        let mut unlisted: Vec<&Space> =
            image.spaces.iter().filter(|info| info.is_copy_of(link)).map(|info| &*info.space).collect();
        let mut covered_mirrors = 0;

        for source in list.spaces.into_iter().map(|status| status.space) {
            let space = Space {
                name: format!("{prefix}{}", source.name),
                prefix: format!("{prefix}{}", source.prefix),
                ..source
            };
            let mirrors = image.topics_in(&space).filter(|topic| is_mirror(topic)).count();
            covered_mirrors += mirrors;
            unlisted.retain(|copy| copy.name != space.name);

            let is_copying = image.topics_in(&space).any(|topic| is_mirror(topic) && topic.active_mirror().is_some());
            let present = image.spaces.named(&space.name);
            let is_in_use = present.iter().map(|info| &*info.space).chain([&space]).any(|it| takes_writes(image, it));
            match present {
                Some(present) if *present.space == space => {}
                None if !is_copying => {}
                _ if present.is_none_or(|present| present.is_copy_of(link)) && is_in_use => {
                    let name = &space.name;
                    plan.omission = Some(format!("space `{name}` is left alone, because its topics take writes here"));
                }
                None => plan.copies.push(space),
                Some(present) if present.is_copy_of(link) => plan.copies.push(space),
                Some(_) if mirrors == 0 => {}
                Some(_) => {
                    let name = &space.name;
                    plan.omission = Some(format!(
                        "this cluster has another space `{name}`, which stays; delete it to get the source's"
                    ));
                }
            }
        }

        if !list.has_hidden {
            unlisted.retain(|copy| !takes_writes(image, copy));
            plan.removals = unlisted.into_iter().map(|copy| copy.name.clone()).collect();
        } else if covered_mirrors < image.mirrors(link).count() {
            let why = "the link's user may not see all of them; allow it to describe the cluster";
            plan.omission.get_or_insert_with(|| why.to_owned());
        }
        plan
    }
}

/// The rules stay with the topics that take writes here. A switch alone writes to a set-aside topic.
fn takes_writes(image: &ClusterImage, space: &Space) -> bool {
    image.topics_in(space).any(|topic| topic.active_mirror().is_none() && !topic.name.contains(SET_ASIDE_SUFFIX))
}

/// The first bound or budget that the link's mirrors break, and the number of the others.
pub(super) fn misfits<S: Site>(lead: &Lead<S>) -> Option<String> {
    let image = lead.site.image();
    let config = lead.site.settings();
    let is_mirror = |topic: &Topic| topic.active_mirror().is_some_and(|mirror| mirror.link == lead.name());

    let with_mirrors = image.spaces.iter().filter(|info| image.topics_in(&info.space).any(|topic| is_mirror(topic)));
    let mut all = with_mirrors.flat_map(|info| {
        info.why_full().into_iter().chain(space_rules::misfits(&image, &info.space, &config.layers, is_mirror))
    });
    let first = all.next()?;
    Some(match all.count() {
        0 => first,
        further => format!("{first} `thalweg space describe` lists {further} more."),
    })
}
