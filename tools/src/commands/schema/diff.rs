//! `thalweg schema diff`

use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;
use thalweg_schema::{Rigor, Roles, Schema};
use thalweg_text::diff;

use super::check::{Reason, cannot_read, lines};
use super::show::pretty;
use super::submission::{Options, Submission};
use crate::cli::Global;
use crate::escape::printable;
use crate::failure::Failure;
use crate::registry::{Among, Definition, Registry, Selector, Version};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  thalweg schema diff orders-value                      the latest version with the one before
  thalweg schema diff orders-value:1 orders-value:3
  thalweg schema diff orders-value --file order.avsc")]
pub(super) struct Arguments {
    /// The old side. Alone, it is compared with the version before it
    #[arg(value_name = "SUBJECT[:VERSION]")]
    first: Selector,
    /// The new side
    #[arg(value_name = "SUBJECT[:VERSION]", conflicts_with_all = ["file", "kind", "reference", "import_path"])]
    second: Option<Selector>,
    /// The new side is this file (`-` is stdin)
    #[arg(short, long)]
    file: Option<PathBuf>,
    #[command(flatten)]
    options: Options,
    /// Exit with 1 if there are differences
    #[arg(long)]
    exit_code: bool,
}

#[derive(Serialize)]
struct Compared {
    old: String,
    new: String,
    /// In the unified format, and empty for equal schemas.
    diff: String,
    /// The reasons why the new schema cannot read the old one's records.
    backward: Vec<Reason>,
    forward: Vec<Reason>,
}

struct Side {
    name: String,
    definition: Definition,
    schema: Schema,
}

pub(super) fn run(global: &Global, registry: &Registry, arguments: &Arguments) -> Result<(), Failure> {
    let first = fetch(registry, &arguments.first)?;
    let side = |version: Version| {
        let (name, schema) = (version.selector().to_string(), registry.parse(&version)?);
        Ok::<_, Failure>(Side { name, definition: version.definition, schema })
    };
    let (new, old) = match (&arguments.second, &arguments.file) {
        (Some(second), _) => (side(fetch(registry, second)?)?, side(first)?),
        (None, Some(path)) => (file_side(registry, &first, path, &arguments.options)?, side(first)?),
        (None, None) => (side(first.clone())?, side(previous(registry, &first)?)?),
    };
    let [old_text, new_text] = [&old, &new].map(|side| side.text(arguments.options.normalize));
    let (old_text, new_text) = (old_text?, new_text?);
    let names = [&old.name, &new.name].map(|name| printable(name));
    let compared = Compared {
        diff: diff::unified(&names[0], &names[1], &diff::hunks(&old_text, &new_text, None)),
        backward: cannot_read(&new.schema, &old.schema, Roles::BACKWARD, None)?,
        forward: cannot_read(&old.schema, &new.schema, Roles::FORWARD, None)?,
        old: old.name,
        new: new.name,
    };
    global.output().emit(&compared, text_of)?;
    if arguments.exit_code && !compared.diff.is_empty() {
        return Err(Failure::new("the schemas differ").hint("`thalweg schema register` adds a file as a new version"));
    }
    Ok(())
}

/// A number finds a soft-deleted version too.
fn fetch(registry: &Registry, selector: &Selector) -> Result<Version, Failure> {
    let found = registry.named(selector, Among::with_deleted(selector.version.is_some_and(|number| number > 0)));
    let is_file = Path::new(&selector.subject).is_file();
    found.map_err(|failure| if is_file { failure.hint(format!("for the file: --file {selector}")) } else { failure })
}

fn previous(registry: &Registry, of: &Version) -> Result<Version, Failure> {
    let numbers = registry.numbers(&of.subject, Among::Live)?;
    let number = numbers.into_iter().rfind(|number| *number < of.version).ok_or_else(|| {
        Failure::new(format!("`{}` has no version before it", of.selector()))
            .hint("name another version, or --file FILE")
    })?;
    fetch(registry, &Selector { version: Some(number), ..of.selector() })
}

fn file_side(registry: &Registry, old: &Version, path: &Path, options: &Options) -> Result<Side, Failure> {
    let submission = Submission::read(registry, &old.subject, path, options)?;
    let schema = submission.parse(registry, &submission.main, Rigor::Stored)?;
    let mut definition = submission.main.definition;
    // A new version inherits these.
    definition.metadata = definition.metadata.or_else(|| old.definition.metadata.clone());
    definition.rule_set = definition.rule_set.or_else(|| old.definition.rule_set.clone());
    Ok(Side { name: submission.main.origin, definition, schema })
}

impl Side {
    /// The stored form, so that a file's layout and comments make no difference.
    fn text(&self, normalize: bool) -> Result<String, Failure> {
        let Definition { kind, references, metadata, rule_set, .. } = &self.definition;
        let stored = if normalize { self.schema.normalized() } else { Ok(self.schema.text().to_owned()) };
        let stored = stored.map_err(|error| Failure::new(format!("cannot normalize {}: {error}", self.name)))?;
        let mut text = pretty(kind, &stored);
        text.extend(references.iter().map(|reference| format!("reference {}\n", printable(&reference.to_string()))));
        text.extend(metadata.iter().map(|metadata| format!("metadata {metadata:#}\n")));
        text.extend(rule_set.iter().map(|rule_set| format!("rule set {rule_set:#}\n")));
        Ok(text)
    }
}

fn text_of(compared: &Compared) -> String {
    if compared.diff.is_empty() {
        return printable(&format!("no differences between {} and {}", compared.old, compared.new));
    }
    let verdict = |direction: &str, reasons: &[Reason]| {
        format!("{}{direction} compatible\n{}", if reasons.is_empty() { "" } else { "not " }, lines(reasons))
    };
    format!("{}\n{}{}", compared.diff, verdict("backward", &compared.backward), verdict("forward", &compared.forward))
}
