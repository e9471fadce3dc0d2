//! Soft and hard deletes. A hard delete needs a soft one first.

use thalweg_model::security::acl::Operation;

use super::request::context_named;
use super::{Call, Response};
use crate::error::{Error, Result, refuse};
use crate::model::{Deleted, Record, Subject, Version, VersionKey};

pub(super) fn answer_subject(call: &mut Call<'_>) -> Result<Response> {
    let (subject, is_hard) = (call.subject(Operation::Delete)?, call.request.flag("permanent"));
    let numbers = call.delete_subject(&subject, is_hard)?;
    call.note("versions", format_args!("{numbers:?}"));
    call.note("permanent", is_hard);
    Response::json(&numbers)
}

pub(super) fn version(call: &mut Call<'_>) -> Result<Response> {
    let (subject, wanted) = (call.subject(Operation::Delete)?, call.request.version()?);
    let is_hard = call.request.flag("permanent");
    let Some(version) = call.state.version(&subject, wanted, Deleted::Included).cloned() else {
        return Err(call.missing(&subject, Deleted::Included, Error::no_version(wanted)));
    };
    let number = version.number;
    if version.is_deleted && !is_hard {
        refuse!(
            VersionSoftDeleted,
            "Subject '{subject}' Version {number} was soft deleted. Set permanent=true to delete permanently"
        );
    }
    call.require_writable(&subject)?;
    call.require_unprotected(&subject)?;
    if is_hard {
        call.require_unassociated(&subject)?;
    } else if call.state.live_versions(&subject).nth(1).is_none() && call.require_unassociated(&subject).is_err() {
        refuse!(NoLiveVersion, "Subject '{subject}' has an association, and must keep one version");
    }
    call.require_unreferenced(&(subject.clone(), number), counted(is_hard), None)?;
    if !is_hard {
        call.write(Record::Version(subject, Version { is_deleted: true, ..version }));
    } else if version.is_deleted {
        call.write(Record::HardDelete((subject.clone(), number)));
        call.drop_settings_if_empty(&subject);
    } else {
        refuse!(
            VersionNotSoftDeleted,
            "Subject '{subject}' Version {number} was not deleted first before being permanently deleted"
        );
    }
    call.note("version", number);
    call.note("permanent", is_hard);
    Response::json(&number)
}

pub(super) fn context(call: &mut Call<'_>) -> Result<Response> {
    call.require_operator()?;
    let context = context_named(call.request.parameter(0))?;
    if call.state.version_keys_in(&context, Deleted::Included).next().is_some() {
        refuse!(ContextNotEmpty, "The specified context '{}' is not empty.", context.context_name());
    }
    if call.state.contexts().contains(&context) {
        call.write(Record::Context(context, false));
    }
    Ok(Response::NO_CONTENT)
}

/// The versions that a delete removes, and whose references prevent it.
const fn counted(is_hard: bool) -> Deleted {
    if is_hard { Deleted::Included } else { Deleted::Hidden }
}

impl Call<'_> {
    pub(super) fn delete_subject(&mut self, subject: &Subject, is_hard: bool) -> Result<Vec<i32>> {
        let Some(last) = self.state.versions(subject).last().map(|version| version.number) else {
            return Err(Error::no_subject(subject));
        };
        let is_live = self.state.has_subject(subject, Deleted::Hidden);
        if !is_live && !is_hard {
            refuse!(
                SubjectSoftDeleted,
                "Subject '{subject}' was soft deleted. Set permanent=true to delete permanently"
            );
        }
        self.require_writable(subject)?;
        self.require_unprotected(subject)?;
        self.require_unassociated(subject)?;
        let versions =
            self.state.versions(subject).iter().filter(|version| counted(is_hard).admits(version.is_deleted));
        let numbers: Vec<i32> = versions.map(|version| version.number).collect();
        for number in &numbers {
            self.require_unreferenced(&(subject.clone(), *number), counted(is_hard), Some(subject))?;
        }
        if !is_hard {
            // Compaction keeps only this record, so it must also cover the versions of earlier deletes.
            self.write(Record::DeleteSubject((subject.clone(), last)));
        } else if is_live {
            refuse!(
                SubjectNotSoftDeleted,
                "Subject '{subject}' was not deleted first before being permanently deleted"
            );
        } else {
            self.write_all(numbers.iter().rev().map(|number| Record::HardDelete((subject.clone(), *number))))?;
            self.drop_settings_if_empty(subject);
        }
        Ok(numbers)
    }

    /// References from within `going`, a subject or context that is deleted as a whole, do not count.
    pub(super) fn require_unreferenced(
        &self,
        version_key: &VersionKey,
        deleted: Deleted,
        going: Option<&Subject>,
    ) -> Result<()> {
        let stays = |subject: &Subject| going.is_none_or(|going| !going.covers(subject));
        if self
            .state
            .referrers(version_key)
            .any(|(subject, version)| deleted.admits(version.is_deleted) && stays(subject))
        {
            let (subject, version) = version_key;
            refuse!(
                Referenced,
                "One or more references exist to the schema {{magic=1,keytype=SCHEMA,subject={subject},version={version}}}."
            );
        }
        Ok(())
    }

    pub(super) fn require_unprotected(&self, subject: &Subject) -> Result<()> {
        if let Err(protection) = self.setting.spaces.check_deletion("subject", subject.name()) {
            refuse!(NotPermitted, "{protection}");
        }
        Ok(())
    }

    fn require_unassociated(&self, subject: &Subject) -> Result<()> {
        if self.state.associations().keys().any(|key| key.subject == *subject) {
            refuse!(SubjectAssociated, "An association already exists for subject '{subject}'");
        }
        Ok(())
    }

    fn drop_settings_if_empty(&mut self, subject: &Subject) {
        // A mirrored schema can have a context's name as its subject.
        if self.state.has_subject(subject, Deleted::Included) || subject.is_context() {
            return;
        }
        if self.state.modes().contains_key(subject) {
            self.write(Record::Mode(subject.clone(), None));
        }
        if self.state.configs().contains_key(subject) {
            self.write(Record::Config(subject.clone(), None));
        }
    }
}
