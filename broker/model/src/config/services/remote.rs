//! The settings of the remote store that the node itself acts on, and the rules for a tiered topic's settings.

use std::time::Duration;

use crate::config::reader::{Built, Reader};
use crate::config::{BrokerLayers, TopicConfig};

const ENABLE: &str = "remote.log.storage.system.enable";
const URL: &str = "thalweg.remote.url";
/// The value by which a local retention follows the topic's.
const AS_TOPIC: i64 = -2;

/// How the node uses the remote store. The service `remote` reads the store's address and its other settings.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RemoteUse {
    /// Without it, a store is only probed and read.
    pub is_enabled: bool,
    /// Whether `thalweg.remote.url` is set.
    pub has_url: bool,
    /// `None` if no cuts are taken.
    pub cut_interval: Option<Duration>,
    pub fetch_wait: Duration,
}

impl Reader<'_> {
    pub(in crate::config) fn remote(&self) -> Built<RemoteUse> {
        Ok(RemoteUse {
            is_enabled: self.boolean(ENABLE)?,
            has_url: self.optional_text(URL)?.is_some(),
            cut_interval: self.optional_millis("thalweg.remote.upload.interval.ms")?,
            fetch_wait: self.millis("remote.fetch.max.wait.ms")?,
        })
    }
}

impl TopicConfig {
    /// In milliseconds and in bytes; negative for no limit.
    pub fn local_retention(&self) -> (i64, i64) {
        let or_topic = |local, total| if local == AS_TOPIC { total } else { local };
        (
            or_topic(self.local_retention_ms, self.retention_ms),
            or_topic(self.local_retention_bytes, self.retention_bytes),
        )
    }

    /// In milliseconds and in bytes; negative if that lag never starts an upload.
    pub fn remote_copy_lag(&self) -> (i64, i64) {
        let ((ms, bytes), or_local) = (self.local_retention(), |lag, local| if lag < 0 { local } else { lag });
        (or_local(self.remote_copy_lag_ms, ms), or_local(self.remote_copy_lag_bytes, bytes))
    }

    /// The rules of Kafka's `LogConfig.validateTopicLogConfigValues`.
    pub(in crate::config) fn check_tiering(&self, was_tiered: bool, layers: &BrokerLayers) -> Result<(), String> {
        if !self.remote_storage_enable {
            let advice = "Turning remote.storage.enable off deletes the records that only the remote store has. Set \
                          remote.log.delete.on.disable=true with it, or keep them with remote.log.copy.disable=true.";
            return if was_tiered && !self.remote_delete_on_disable { Err(advice.to_owned()) } else { Ok(()) };
        }
        if !layers.text(ENABLE).is_some_and(|text| text.trim().eq_ignore_ascii_case("true")) {
            return Err(format!(
                "remote.storage.enable needs a remote store: set {ENABLE}=true and {URL} on all nodes"
            ));
        }
        if self.cleanup_policy.compact {
            return Err(
                "A compacted topic cannot be tiered. Backups include it without remote.storage.enable.".to_owned()
            );
        }
        let ((local_ms, local_bytes), (lag_ms, lag_bytes)) = (self.local_retention(), self.remote_copy_lag());
        let units =
            [("ms", self.retention_ms, local_ms, lag_ms), ("bytes", self.retention_bytes, local_bytes, lag_bytes)];
        for (unit, total, local, lag) in units {
            if total >= 0 && !(0..=total).contains(&local) {
                return Err(format!("local.retention.{unit} ({local}) must be at most retention.{unit} ({total})"));
            }
            if self.remote_copy_disable && local != total {
                return Err(format!(
                    "With remote.log.copy.disable, local.retention.{unit} must equal retention.{unit}"
                ));
            }
            if local >= 0 && lag > local {
                return Err(format!("remote.copy.lag.{unit} ({lag}) must be at most local.retention.{unit} ({local})"));
            }
        }
        Ok(())
    }
}
