//! The section `groups`.

use super::node::Member;
use super::settings::{self, Settings};
use super::{Map, Place, Result, Tree};
use crate::commands::config::Entry;

pub(crate) struct Group {
    pub(crate) place: Place,
    /// With `None`, the group's settings are left alone.
    pub(crate) config: Option<Settings>,
}

pub(super) fn read(Member { place, node, .. }: &Member) -> Result<Group> {
    let fields = node.fields(&["config"])?;
    Ok(Group { place: place.clone(), config: fields.optional("config", settings::read)? })
}

pub(crate) fn write(own: &[Entry]) -> Tree {
    let mut fields = Map::default();
    fields.nest("config", settings::write(own));
    Tree::Map(fields)
}
