//! The SCRAM users in the output of `kafka-dump-log.sh --cluster-metadata-decoder`.
//!
//! The dump has snapshots and log segments in any order. The users are those of the newest snapshot, changed by the
//! log's later records.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use thalweg_admin::access::users::{Credentials, MECHANISMS};
use thalweg_protocol::scram::Credential;
use thalweg_protocol::unicode;

use crate::failure::Failure;

/// The range that Kafka and the brokers accept.
const ITERATIONS: RangeInclusive<u32> = 4096..=16_384;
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
    /// By their end offsets.
    snapshots: BTreeMap<u64, Snapshot>,
    log: BTreeMap<u64, Record>,
    /// The last offset of each batch of the log, by its first.
    batches: BTreeMap<u64, u64>,
    /// The end offset of the snapshot that is being read. `None` in a segment.
    open_snapshot: Option<u64>,
}

#[derive(Default)]
struct Snapshot {
    records: Vec<Record>,
    has_footer: bool,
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
    /// `None` for a line that is cut short, and for one about users or offsets that cannot be read. Other lines are ignored.
    fn read(&mut self, line: &str) -> Option<()> {
        if let Some(rest) = line.strip_prefix("Snapshot end offset: ") {
            let end = leading_number(rest)?;
            self.snapshots.insert(end, Snapshot::default());
            self.open_snapshot = Some(end);
        } else if line.starts_with("Log starting offset: ") {
            self.open_snapshot = None;
        } else if let Some(rest) = line.strip_prefix("baseOffset: ") {
            let (first, last) = rest.split_once(" lastOffset: ")?;
            if self.open_snapshot.is_none() {
                self.batches.insert(leading_number(first)?, leading_number(last)?);
            }
        } else if let Some(end) = self.open_snapshot
            && line.contains(" headerKeys: [] SnapshotFooter ")
            && !line.contains(" payload: ")
        {
            self.snapshots.entry(end).or_default().has_footer = true;
        } else if line.contains(" payload: {") && !line.ends_with('}') {
            return None;
        } else if let Some((head, payload)) = line.split_once(" payload: ")
            && is_about_a_user(payload)
        {
            let record = serde_json::from_str(payload).ok()?;
            match self.open_snapshot {
                Some(end) => self.snapshots.entry(end).or_default().records.push(record),
                None => _ = self.log.insert(leading_number(head.strip_prefix("| offset: ")?)?, record),
            }
        }
        Some(())
    }

    /// Fails if changes may be missing, because an old password or a deleted user would return.
    fn into_history(mut self) -> Result<impl Iterator<Item = Record>, Failure> {
        let incomplete = |lack: String| Err(Failure::new(format!("it lacks {lack}")).hint(DUMP_HINT));
        let (snapshot_end, snapshot) = match self.snapshots.pop_last() {
            Some((_, snapshot)) if !snapshot.has_footer => {
                return incomplete("the end of its newest snapshot".to_owned());
            }
            newest => newest.unwrap_or_default(),
        };
        if self.batches.is_empty() {
            return incomplete("the metadata's log".to_owned());
        }

        let mut next = snapshot_end;
        for (first, last) in self.batches {
            if first > next {
                return incomplete(format!("the offsets from {next} to {first}"));
            }
            next = next.max(last.saturating_add(1));
        }
        Ok(snapshot.records.into_iter().chain(self.log.split_off(&snapshot_end).into_values()))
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
            iterations: Some(self.iterations).filter(|iterations| ITERATIONS.contains(iterations))?,
            stored_key: key(&self.stored_key)?,
            server_key: key(&self.server_key)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG: &str = "Log starting offset: 0";
    const FOOTER: &str = "| offset: 3 headerKeys: [] SnapshotFooter {}";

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
        let log = [LOG, "baseOffset: 9 lastOffset: 10", &set(9, "deleted"), &set(10, "later")];
        let newest = ["Snapshot end offset: 10, epoch: 1", &set(70, "kept"), FOOTER];
        let older = ["Snapshot end offset: 5, epoch: 1", &set(1, "outdated")];
        assert_eq!(names(&[&log[..], &newest, &older].concat()), Ok(vec!["kept".to_owned(), "later".to_owned()]));
    }

    #[test]
    fn a_dump_that_lacks_changes_is_refused() {
        let snapshot = "Snapshot end offset: 10, epoch: 1";
        let user = set(20, "alice");
        let truncated = user.trim_end_matches('}');
        let [first, last] = ["baseOffset: 8 lastOffset: 11", "baseOffset: 20 lastOffset: 20"];
        for (lines, reason) in [
            ([snapshot, &user, FOOTER, "", ""], "the metadata's log"),
            ([snapshot, &user, LOG, first, ""], "the end of its newest snapshot"),
            ([snapshot, FOOTER, LOG, last, &user], "from 10 to 20"),
            ([snapshot, FOOTER, LOG, first, last], "from 12 to 20"),
            (["", "", LOG, last, &user], "from 0 to 20"),
            (["", "", LOG, last, truncated], "line 5"),
            (["", LOG, last, &user, r#"| offset: 21 payload: {"type":"REMOVE_US"#], "line 5"),
            ([snapshot, FOOTER, LOG, first, ""], "no SCRAM user"),
        ] {
            assert!(names(&lines).is_err_and(|message| message.contains(reason)), "{reason}");
        }
    }
}
