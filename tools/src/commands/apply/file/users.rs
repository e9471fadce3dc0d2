//! The section `users`.

use std::cell::OnceCell;
use std::path::{Path, PathBuf};

use thalweg_admin::access::users::MECHANISMS;
use thalweg_protocol::scram::Mechanism;

use super::node::{Member, Node};
use super::{FileLine, Map, Result, Tree};
use crate::files;

pub(crate) struct User {
    pub(crate) location: FileLine,
    /// Without one, the user must exist, and keeps its password.
    pub(crate) password: Option<Password>,
    /// Empty if the file names none.
    pub(crate) mechanisms: Vec<Mechanism>,
}

pub(crate) struct Password {
    location: FileLine,
    source: PasswordSource,
    /// A pipe can be read only once.
    text: OnceCell<String>,
}

enum PasswordSource {
    File(PathBuf),
    Variable(String),
}

pub(super) fn read(Member { key: name, location, node }: &Member, folder: &Path) -> Result<User> {
    let fields = node.fields(&["password", "mechanisms", "pattern"])?;
    if !fields.is_literal()? && name.starts_with("User:") {
        return Err(location.fail("write a user's name without `User:`"));
    }
    if i16::try_from(name.len()).is_err() {
        return Err(location.fail("a user's name has at most 32 767 bytes"));
    }
    let known = MECHANISMS.map(|(mechanism, _)| mechanism);
    Ok(User {
        location: location.clone(),
        password: fields.optional("password", |node| read_password(node, folder))?,
        mechanisms: fields.each("mechanisms", |node| node.one_of(&known, Mechanism::name))?,
    })
}

/// The message never repeats the value, which may be the password itself.
fn read_password(node: &Node, folder: &Path) -> Result<Password> {
    let source = match node.members() {
        Ok([only]) if only.key == "file" => PasswordSource::File(folder.join(only.node.name()?)),
        Ok([only]) if only.key == "env" => PasswordSource::Variable(only.node.name()?),
        _ => {
            return Err(node
                .location
                .fail("a password never stands in this file: write {file: PATH} or {env: VARIABLE}"));
        }
    };
    Ok(Password { location: node.location.clone(), source, text: OnceCell::new() })
}

impl Password {
    pub(crate) fn reveal(&self) -> Result<&str> {
        if let Some(text) = self.text.get() {
            return Ok(text);
        }
        let text = match &self.source {
            PasswordSource::File(path) => files::read_text(path).map_err(self.location.blame())?,
            PasswordSource::Variable(name) => {
                std::env::var(name).map_err(|_| self.location.fail(format_args!("the variable {name} is not set")))?
            }
        };
        let line = text.trim_end_matches(['\r', '\n']);
        crate::password::check(line).map_err(|why| self.location.fail(why))?;
        Ok(self.text.get_or_init(|| line.to_owned()))
    }
}

pub(crate) fn write(name: &str, mechanisms: &[Mechanism]) -> Tree {
    let mut fields = Map::default();
    if name.starts_with("User:") {
        fields.put_literal();
    }
    fields.put("mechanisms", mechanisms.iter().map(|mechanism| mechanism.name()).collect::<Vec<_>>());
    Tree::Map(fields)
}
