//! The alerts' runbooks, for the problems that the console shows.

use crate::ui::Notice;

const RUNBOOKS: &str = include_str!("../../../../monitoring/runbooks.md");

/// Adds the runbook of an alert: its explanation, and its steps to unfold.
pub(super) fn explained(notice: Notice, alert: &str) -> Notice {
    let Some([meaning, look, act]) = parts(alert) else { return notice };
    notice.more(format!("Runbook: {alert}"), vec![("Meaning", meaning), ("Look", look), ("Do", act)])
}

pub(super) fn parts(alert: &str) -> Option<[String; 3]> {
    let section = RUNBOOKS.split_once(&format!("### {alert}\n"))?.1.split("\n#").next()?;
    let (meaning, steps) = section.split_once("- **Look:**")?;
    let (look, act) = steps.split_once("- **Do:**")?;
    Some([meaning, look, act].map(plain))
}

/// One line without emphasis. A link's target follows its text.
fn plain(markdown: &str) -> String {
    let line = markdown.split_whitespace().collect::<Vec<_>>().join(" ").replace('*', "");
    line.replace("](../", " (").replace("](", " (").replace('[', "")
}
