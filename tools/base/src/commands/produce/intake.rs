//! The topic's rules, applied before a record is sent.

use std::collections::BTreeMap;

use thalweg_admin::topic_settings;
use thalweg_client::metadata::Topic;
use thalweg_client::producer::Config;
use thalweg_messages::loss::LossKind;
use thalweg_protocol::records::Compression;
use thalweg_text::files::intake::{Admitted, Intake, Rules, Timestamps};
use thalweg_text::files::key_order::{Arrival, KeyOrder};
use thalweg_text::files::{Record, Written};

use super::Arguments;
use crate::cluster::{Cluster, wait};
use crate::failure::Failure;
use crate::{progress, time};

pub(super) struct Gate {
    intake: Intake,
    accepts_expired: bool,
    accepts_json: bool,
}

impl Gate {
    /// Without the topic's settings, only the broker can refuse a record.
    pub(super) fn look_up(
        cluster: &mut Cluster,
        topic: &Topic,
        arguments: &Arguments,
        config: &Config,
        is_finite: bool,
    ) -> Self {
        let settings = wait(topic_settings::if_allowed(cluster.brokers(), &topic.name, &Rules::SETTINGS));
        let warn = |failure: &Failure| progress::note(format!("warning: the records are not checked first: {failure}"));
        let has_timestamps = arguments.json_lines || matches!(arguments.timestamp, Some(Timestamps::At(_)));
        if has_timestamps && settings.as_ref().is_ok_and(BTreeMap::is_empty) && !arguments.quiet {
            progress::note(
                "warning: you may not read the topic's settings, so the records' age and order are not checked",
            );
        }

        let mut rules = Rules::of(&settings.inspect_err(warn).unwrap_or_default());
        if config.codec != Compression::None.into() {
            rules.batch_bytes_max = None;
        }
        if rules.replaces_timestamps && has_timestamps && !arguments.quiet {
            progress::note("warning: the topic has LogAppendTime, so the broker replaces the records' timestamps");
        }

        let intake = Intake {
            topic: topic.name.clone(),
            partitions: topic.partitions.len(),
            may_grow: !is_finite,
            rules,
            placement: arguments.partitions,
            timestamps: arguments.timestamp.unwrap_or_default(),
        };
        let accepts_expired = arguments.accept.consent().accepts(LossKind::ExpiredRecords);
        Self { intake, accepts_expired, accepts_json: arguments.as_json }
    }

    /// An earlier run may have written the record, so later ones must not replace it with older ones either.
    pub(super) fn skip(&self, record: &Record, order: &mut KeyOrder) {
        let _ = order.check(Arrival::of(record, &self.intake));
    }

    pub(super) fn admit(&self, mut record: Record, order: &mut KeyOrder) -> Result<Record, Failure> {
        if matches!(record.written, Written::AsJsonOnly { .. }) && !self.accepts_json {
            return Err(Failure::new("it was decoded with a schema, and would be written as JSON text")
                .hint("--schema encodes it again, and --as-json writes the text"));
        }
        order.check(Arrival::of(&record, &self.intake))?;

        let admitted = self
            .intake
            .admit(&mut record, time::now_ms())
            .map_err(|flaw| Failure::from(flaw).or_hint("give each record a key with -k, -K or --key-field"))?;
        if admitted == Admitted::Expired && !self.accepts_expired {
            return Err(Failure::new("it is older than the topic's retention.ms, so it may be deleted at once").hint(
                "--timestamp now gives the records the present time, and --accept expired-records keeps theirs",
            ));
        }
        Ok(record)
    }
}
