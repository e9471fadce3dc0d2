//! The section `groups`.

use thalweg_messages::pattern::check_name;

use super::node::Member;
use super::settings::{self, Settings};
use super::{FileLine, Map, Result, Tree};
use crate::commands::config::Entry;

pub(crate) struct Group {
    pub(crate) location: FileLine,
    /// With `None`, the group's settings are left alone.
    pub(crate) config: Option<Settings>,
}

pub(super) fn read(Member { key: name, location, node }: &Member) -> Result<Group> {
    let fields = node.fields(&["config", "pattern"])?;
    if !fields.is_literal()? {
        check_name(name).map_err(|why| location.fail(why))?;
    }
    Ok(Group { location: location.clone(), config: fields.optional("config", settings::read)? })
}

pub(crate) fn write(name: &str, own: &[Entry]) -> Tree {
    let mut fields = Map::default();
    if check_name(name).is_err() {
        fields.put_literal();
    }
    fields.nest("config", settings::write(own));
    Tree::Map(fields)
}
