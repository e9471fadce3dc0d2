//! Stands for the access rules of each site, and notices a link that brings a revoked one back.

use std::collections::BTreeMap;

use thalweg_link::{Edit, Entries, Subject};
use thalweg_model::metadata::Link;
use uuid::Uuid;

use crate::model::Verdict;

#[derive(Default)]
pub(super) struct SimEntries {
    /// By site and rule.
    rules: BTreeMap<(usize, String), Rule>,
    changes: u64,
    failure: Option<String>,
}

#[derive(Default)]
struct Rule {
    is_granted: bool,
    /// The number of its last change, among those of all rules.
    changed: u64,
    /// The link that has copied it last.
    copier: Option<Uuid>,
    is_revoked_by_operator: bool,
}

impl SimEntries {
    pub(super) fn of(&self, site: usize, subject: Subject) -> Entries {
        let granted = self.rules.iter().filter(|((at, _), rule)| *at == site && rule.is_granted);
        granted.filter(|_| subject == Subject::Rules).map(|((_, key), _)| (key.clone(), String::new())).collect()
    }

    fn change(&mut self, site: usize, key: &str, is_granted: bool) -> &mut Rule {
        self.changes += 1;
        let rule = self.rules.entry((site, key.to_owned())).or_default();
        rule.is_granted = is_granted;
        rule.is_revoked_by_operator = false;
        rule.changed = self.changes;
        rule
    }

    pub(super) fn grant(&mut self, site: usize) {
        self.change(site, &format!("rule-{}", self.changes), true);
    }

    pub(super) fn revoke(&mut self, site: usize, key: &str) {
        self.change(site, key, false).is_revoked_by_operator = true;
    }

    pub(super) fn copy(&mut self, site: usize, link: &Link, subject: Subject, edits: &[Edit]) {
        assert_eq!(subject, Subject::Rules, "no site has other entries");
        let source: usize = link.spec.from.parse().unwrap();

        for Edit { key, is_removal, .. } in edits {
            let source_changed = self.rules.get(&(source, key.clone())).map_or(0, |rule| rule.changed);
            let own = self.rules.get(&(site, key.clone())).filter(|rule| rule.copier == Some(link.id));
            let is_revived = own.is_some_and(|rule| rule.is_revoked_by_operator && rule.changed > source_changed);
            if is_revived && !is_removal {
                self.failure = Some(format!("the link of site {site} has brought the revoked {key} back"));
            }
            self.change(site, key, !is_removal).copier = Some(link.id);
        }
    }

    pub(super) fn verdict(&self) -> Verdict {
        self.failure.clone().map_or(Ok(()), Err)
    }
}
