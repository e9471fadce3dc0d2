//! The SCRAM users in the output of `kafka-dump-log.sh --cluster-metadata-decoder`.
//!
//! The dump has snapshots and log segments in any order. The users are those of the newest snapshot, changed by the
//! log's later records.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use thalweg_admin::access::users::{Credentials, MECHANISMS};
use thalweg_protocol::scram::Credential;
use thalweg_protocol::unicode;

use crate::failure::Failure;

const DUMP_HINT: &str = "dump all files `*.checkpoint` and `*.log` of Kafka's directory `__cluster_metadata-0`, \
                         with `kafka-dump-log.sh --cluster-metadata-decoder`";

#[derive(Deserialize)]
#[serde(tag = "type", content = "data")]
enum Record {
    #[serde(rename = "USER_SCRAM_CREDENTIAL_RECORD")]
    Set(Keys),
    #[serde(rename = "REMOVE_USER_SCRAM_CREDENTIAL_RECORD")]
    Remove { name: String, mechanism: i8 },
}

/// The salt and the keys are in Base64.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Keys {
    name: String,
    mechanism: i8,
    salt: String,
    stored_key: String,
    server_key: String,
    iterations: u32,
}

#[derive(Default)]
struct Dump {
    /// The records of each snapshot, by its end offset.
    snapshots: BTreeMap<u64, Vec<Record>>,
    log: BTreeMap<u64, Record>,
    /// The first offset of the oldest segment.
    log_start: Option<u64>,
    /// The end offset of the snapshot that is being read. `None` in a segment.
    open_snapshot: Option<u64>,
}

pub(super) fn users(text: &str) -> Result<BTreeMap<String, Credentials>, Failure> {
    let mut dump = Dump::default();
    for (number, line) in unicode::lines(text) {
        // The line has keys, so the message must not quote it.
        dump.read(line.trim()).ok_or_else(|| Failure::new(format!("line {number} is damaged")).hint(DUMP_HINT))?;
    }

    let mut users = BTreeMap::<String, Credentials>::new();
    for record in dump.into_history()? {
        match record {
            Record::Set(keys) => {
                let invalid = || Failure::new(format!("the keys of user `{}` are invalid", keys.name));
                let credential = keys.decode().ok_or_else(invalid)?;
                users.entry(keys.name).or_default().insert(keys.mechanism, credential);
            }
            Record::Remove { name, mechanism } => _ = users.entry(name).or_default().remove(&mechanism),
        }
    }
    users.retain(|_, credentials| !credentials.is_empty());
    if users.is_empty() {
        return Err(Failure::new("it has no SCRAM user").hint(DUMP_HINT));
    }
    Ok(users)
}

impl Dump {
    /// `None` for a line about users or offsets that cannot be read. Other lines are ignored.
    fn read(&mut self, line: &str) -> Option<()> {
        if let Some(rest) = line.strip_prefix("Snapshot end offset: ") {
            let end = leading_number(rest)?;
            self.snapshots.insert(end, Vec::new());
            self.open_snapshot = Some(end);
        } else if let Some(rest) = line.strip_prefix("Log starting offset: ") {
            let start = leading_number(rest)?;
            self.log_start = Some(self.log_start.map_or(start, |earlier| earlier.min(start)));
            self.open_snapshot = None;
        } else if let Some((head, payload)) = line.split_once(" payload: ")
            && is_about_a_user(payload)
        {
            let record = serde_json::from_str(payload).ok()?;
            match self.open_snapshot {
                Some(end) => self.snapshots.entry(end).or_default().push(record),
                None => _ = self.log.insert(leading_number(head.strip_prefix("| offset: ")?)?, record),
            }
        }
        Some(())
    }

    /// Fails if changes may be missing, because an old password or a deleted user would return.
    fn into_history(mut self) -> Result<impl Iterator<Item = Record>, Failure> {
        let (snapshot_end, snapshot) = self.snapshots.pop_last().unwrap_or_default();
        match self.log_start {
            None => Err(Failure::new("it has no segment of the metadata's log").hint(DUMP_HINT)),
            Some(start) if start > snapshot_end => {
                Err(Failure::new(format!("it lacks the offsets from {snapshot_end} to {start}")).hint(DUMP_HINT))
            }
            Some(_) => Ok(snapshot.into_iter().chain(self.log.split_off(&snapshot_end).into_values())),
        }
    }
}

/// Looks only at the type, which comes first: a name or a setting can contain any text.
fn is_about_a_user(payload: &str) -> bool {
    let kind = payload.strip_prefix(r#"{"type":""#).unwrap_or_default();
    kind.strip_prefix("REMOVE_").unwrap_or(kind).starts_with("USER_SCRAM")
}

fn leading_number(text: &str) -> Option<u64> {
    text.split([' ', ',']).next()?.parse().ok()
}

impl Keys {
    fn decode(&self) -> Option<Credential> {
        let (mechanism, _) = MECHANISMS.into_iter().find(|(_, number)| *number == self.mechanism)?;
        let key = |text: &str| STANDARD.decode(text).ok().filter(|key| key.len() == mechanism.key_len());
        Some(Credential {
            salt: STANDARD.decode(&self.salt).ok()?,
            iterations: self.iterations,
            stored_key: key(&self.stored_key)?,
            server_key: key(&self.server_key)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(offset: u64, name: &str) -> String {
        let key = STANDARD.encode([0; 32]);
        let keys = format!(r#""salt":"","storedKey":"{key}","serverKey":"{key}","iterations":4096"#);
        let data = format!(r#"{{"name":"{name}","mechanism":1,{keys}}}"#);
        format!(r#"| offset: {offset} payload: {{"type":"USER_SCRAM_CREDENTIAL_RECORD","version":0,"data":{data}}}"#)
    }

    fn names(lines: &[&str]) -> Result<Vec<String>, String> {
        let users = users(&lines.join("\n")).map_err(|failure| failure.text(false))?;
        Ok(users.into_keys().collect())
    }

    #[test]
    fn the_newest_snapshot_replaces_all_earlier_records() {
        let log = ["Log starting offset: 0", &set(9, "deleted"), &set(10, "later")];
        let newest = ["Snapshot end offset: 10, epoch: 1", &set(70, "kept")];
        let older = ["Snapshot end offset: 5, epoch: 1", &set(1, "outdated")];
        assert_eq!(names(&[&log[..], &newest, &older].concat()), Ok(vec!["kept".to_owned(), "later".to_owned()]));
    }

    #[test]
    fn a_dump_that_lacks_changes_is_refused() {
        let snapshot = "Snapshot end offset: 10, epoch: 1";
        let user = set(20, "alice");
        let truncated = user.trim_end_matches('}');
        for (lines, reason) in [
            ([snapshot, &user, ""], "no segment"),
            ([snapshot, "Log starting offset: 11", &user], "from 10 to 11"),
            (["", "Log starting offset: 11", &user], "from 0 to 11"),
            (["", "Log starting offset: 0", truncated], "line 3"),
            ([snapshot, "Log starting offset: 0", ""], "no SCRAM user"),
        ] {
            assert!(names(&lines).is_err_and(|message| message.contains(reason)), "{reason}");
        }
    }
}
