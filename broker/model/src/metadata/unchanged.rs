//! Makes a change of settings, of a space or of a delegation token depend on the state that it was computed from.
//!
//! Any node plans such a change, from its own image. Without the condition, one APPEND could overwrite another,
//! and a renewal could revive a token that has just been expired.

use super::{ClusterImage, Command, Outcome, Rejection, SecurityChange, SpaceChange};
use crate::config::Overrides;

impl ClusterImage {
    /// Wraps a change, so that it is rejected if its subject differs from this image's by then. Requires cluster level 7.
    pub fn if_unchanged(&self, change: Command) -> Command {
        Command::IfUnchanged { checksum: self.checksum_before(&change), change: Box::new(change) }
    }

    pub(super) fn apply_if_unchanged(&mut self, checksum: u32, change: Command) -> Result<Outcome, Rejection> {
        if self.checksum_before(&change) == checksum { self.execute(change) } else { Err(Rejection::SettingsChanged) }
    }

    /// The checksum of the state on which a command depends.
    fn checksum_before(&self, change: &Command) -> u32 {
        let settings = match change {
            Command::SetTopicConfigs { id, .. } => {
                return self.topic_by_id(*id).map_or(0, |topic| checksum(&topic.configs_with_marks()));
            }
            Command::SetBrokerConfigs { node_id, .. } => self.broker_configs.get(node_id),
            Command::SetGroupConfigs { group, .. } => self.group_configs.get(group.as_str()),
            Command::SetClientMetrics { name, .. } => self.client_metrics.get(name.as_str()),
            Command::ChangeSecurity { change: SecurityChange::RenewToken { token_id, .. } } => {
                let token = self.security.tokens.get(token_id.as_str());
                return token.map_or(0, |token| crc32c::crc32c(&token.expiry_timestamp_ms.to_be_bytes()));
            }
            Command::ChangeSecurity { change: SecurityChange::SetToken { token } } => {
                let user = token.owner.strip_prefix("User:");
                return user.and_then(|user| self.security.incarnation_of(user)).map_or(0, u32::from);
            }
            Command::ChangeSpace { change: SpaceChange::Set { space } } => {
                let json = self.spaces.named(&space.name).and_then(|info| serde_json::to_vec(&*info.space).ok());
                return json.map_or(0, |json| crc32c::crc32c(&json));
            }
            _ => None,
        };
        settings.map_or(0, |settings| checksum(settings))
    }
}

/// Part of the log's format: see `docs/internals/formats/controller-log.md`.
fn checksum(settings: &Overrides) -> u32 {
    let texts = settings.iter().flat_map(|(key, value)| [key, value]);
    texts.fold(0, |sum, text| crc32c::crc32c_append(crc32c::crc32c_append(sum, text.as_bytes()), &[0xff]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(value: &str) -> Command {
        let set = [("list".to_owned(), value.to_owned())].into();
        Command::SetGroupConfigs { group: "group".to_owned(), set, unset: Vec::new() }
    }

    #[test]
    fn only_the_first_of_two_changes_from_one_image_applies() {
        let mut image = ClusterImage::default();
        let [first, second] = ["a", "b"].map(|value| image.if_unchanged(set(value)));
        let version = image.version;

        assert_eq!(image.apply(first), Ok(Outcome::Done));
        assert_eq!(image.apply(second), Err(Rejection::SettingsChanged));
        assert_eq!(image.apply(image.if_unchanged(set("a,b"))), Ok(Outcome::Done));
        assert_eq!(image.version, version + 3);
    }
}
