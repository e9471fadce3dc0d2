//! Spaces as entries. A link copies those that have one of its mirrors, and changes only what it has written itself.

use std::collections::BTreeMap;

use thalweg_messages::space::{Space, SpaceList};
use thalweg_model::metadata::{ClusterImage, ClusterLevel, Command, SpaceChange, Topic};
use thalweg_model::space_rules::{self, check_definition};

use super::Baseline;
use crate::lead::Lead;
use crate::{Edit, Entries, Error, Result, Site, SourceCluster as _, Subject};

fn entry_of(space: &Space) -> (String, String) {
    (space.name.clone(), serde_json::json!(space).to_string())
}

pub(super) fn read_own(image: &ClusterImage) -> Entries {
    image.spaces.iter().map(|info| entry_of(&info.space)).collect()
}

/// The spaces to follow, and the reason if one is left out.
pub(super) async fn read_source<S: Site>(lead: &Lead<S>, baseline: &Baseline) -> Result<(Entries, Option<Error>)> {
    let list = lead.control.spaces().await?;
    let known: BTreeMap<&str, Option<&String>> = baseline.of(Subject::Spaces).collect();
    let (entries, omission) = choose(list, &known, &lead.site.image(), lead.name(), &lead.link.spec.prefix);
    Ok((entries, omission.map(Error::Invalid)))
}

fn choose(
    list: SpaceList,
    known: &BTreeMap<&str, Option<&String>>,
    image: &ClusterImage,
    link: &str,
    prefix: &str,
) -> (Entries, Option<String>) {
    let is_mirror = |topic: &Topic| topic.mirror.as_ref().is_some_and(|mirror| mirror.link == link);
    let own = read_own(image);
    let mut entries = Entries::new();
    let mut omission = None;
    let mut covered_mirrors = 0;

    for source in list.spaces.into_iter().map(|status| status.space) {
        let space =
            Space { name: format!("{prefix}{}", source.name), prefix: format!("{prefix}{}", source.prefix), ..source };
        let mirrors = image.topics_in(&space).filter(|topic| is_mirror(topic)).count();
        covered_mirrors += mirrors;

        let (name, wanted) = entry_of(&space);
        let present = own.get(&name);
        // An entry without a value is being written, or was shared before a failback.
        let is_links = match known.get(name.as_str()) {
            Some(written) => written.is_none() || present.is_none() || present == *written,
            None => mirrors > 0 && present.is_none(),
        };
        if is_links {
            entries.insert(name, wanted);
        } else if mirrors > 0 && present != Some(&wanted) {
            omission =
                Some(format!("this cluster has another space `{name}`, which stays; delete it to get the source's"));
        }
    }

    // A copy that was changed here is neither replaced nor removed.
    for (name, written) in known {
        if let Some(written) = written
            && own.get(*name).is_some_and(|present| present != *written)
        {
            entries.insert((*name).to_owned(), (*written).clone());
        }
    }

    if list.has_hidden {
        // A space that has left the list may only be hidden.
        for (name, value) in known {
            if let Some(value) = value.or_else(|| own.get(*name)) {
                entries.entry((*name).to_owned()).or_insert_with(|| value.clone());
            }
        }
        if covered_mirrors < image.mirrors(link).count() {
            omission.get_or_insert_with(|| {
                "the link's user may not see all of them; allow it to describe the cluster".to_owned()
            });
        }
    }
    (entries, omission)
}

pub(super) async fn edit(site: &impl Site, edits: &[Edit]) -> Result<()> {
    if site.image().level < ClusterLevel::SAFEGUARDS {
        return Err(Error::Invalid("they need cluster level 7 here".to_owned()));
    }

    // A space may take the prefix of one that is removed.
    let (removals, others): (Vec<&Edit>, Vec<&Edit>) = edits.iter().partition(|edit| edit.is_removal);
    for Edit { key, value, is_removal } in removals.into_iter().chain(others) {
        let change = if *is_removal {
            SpaceChange::Delete { name: key.clone() }
        } else {
            let refused = |why: String| Error::Invalid(format!("this cluster cannot take `{key:.100}`: {why}"));
            let space: Box<Space> = serde_json::from_str(value).map_err(|why| refused(why.to_string()))?;
            check_definition(&space, &site.settings().layers).map_err(|why| refused(why.to_string()))?;
            site.image().spaces.check_room_for(&space).map_err(|why| refused(why.to_string()))?;
            SpaceChange::Set { space }
        };
        site.submit(vec![Command::ChangeSpace { change }]).await?;
    }
    Ok(())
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
