//! The topic that a change writes to, and what its review says of that.

use thalweg_admin::topic_settings;
use thalweg_messages::loss::{ACCEPT_OPTION, Loss, LossKind, Losses};
use thalweg_model::metadata::Topic;
use thalweg_model::security::acl::Operation;
use thalweg_text::files::Record;
use thalweg_text::files::intake::{Intake, Placement, Rules, Timestamps};

use crate::pages::topics;
use crate::problem::{Problem, Result};
use crate::ui::format::count;
use crate::ui::{Command, Field, Plan};
use crate::visit::{On, Visit};

const PLACEMENTS: [(Placement, &str); 3] = [
    (Placement::Auto, "as before if the number of partitions is the same, or else by key"),
    (Placement::Keep, "as before"),
    (Placement::ByKey, "by key"),
];
const TIMESTAMPS: [(&str, &str); 2] = [("", "as before"), ("now", "the present time")];

pub(super) struct Target {
    pub(super) intake: Intake,
    checks_schemas: bool,
}

impl Target {
    /// The choices for records that have a partition and a timestamp already.
    pub(super) fn fields() -> [Field; 2] {
        let placements = PLACEMENTS.map(|(placement, label)| (placement.name(), label));
        [Field::choice("partitions", "Partitions", placements), Field::choice("timestamps", "Timestamps", TIMESTAMPS)]
    }

    /// Fails if the broker would refuse every record.
    pub(super) async fn look_up(visit: &Visit, name: &str) -> Result<Self> {
        let topic = visit.topic(name)?;
        visit.require(Operation::Write, On::Topic(name))?;
        check_writable(&topic)?;

        // A producer learns these rules from the broker's refusals, so they need no right of their own.
        let settings = topic_settings::if_allowed(&mut visit.console.figures.client(), name, &Rules::SETTINGS).await?;
        let intake = Intake {
            topic: name.to_owned(),
            partitions: topic.partitions.len(),
            may_grow: false,
            rules: Rules::of(&settings),
            placement: visit.form.get("partitions").and_then(Placement::named).unwrap_or_default(),
            timestamps: visit.form.get("timestamps").map_or(Timestamps::Own, |_| Timestamps::Now),
        };
        let checks_schemas = topic.configs.iter().any(|(key, value)| key.ends_with(".validation") && value == "true");
        Ok(Self { intake, checks_schemas })
    }

    /// For a record without a timestamp.
    pub(super) fn admit_one(&self, mut record: Record) -> Result<Record> {
        self.intake.admit(&mut record, crate::now_ms()).map_err(|flaw| flaw.context("The record is refused"))?;
        Ok(record)
    }

    /// Adds the options of `thalweg produce` for the same choices. `expired` records are older than the retention.
    pub(super) fn command(&self, produce: Command, expired: u64) -> Command {
        let Intake { placement, timestamps, .. } = self.intake;
        produce
            .option("--partitions", (placement != Placement::Auto).then(|| placement.name()))
            .option("--timestamp", (timestamps == Timestamps::Now).then_some("now"))
            .option(ACCEPT_OPTION, (expired > 0).then_some(LossKind::ExpiredRecords))
    }

    /// The effects on records that were read from a topic with `topic_partitions`.
    pub(super) fn describe<'a>(&self, plan: Plan<'a>, topic_partitions: Option<usize>, expired: u64) -> Plan<'a> {
        let partitions = count(self.intake.partitions, "partition");
        let placement = match (self.intake.keeps_partitions_of(topic_partitions), topic_partitions) {
            (true, Some(_)) => "Each keeps its partition.".to_owned(),
            (true, None) => {
                "A record that names a partition goes there, and the keys choose for the others.".to_owned()
            }
            (false, _) => format!("The keys choose among its {partitions}, with the hash of Kafka's Java producer."),
        };
        let timestamps = match (self.intake.rules.replaces_timestamps, self.intake.timestamps) {
            (true, _) => "The topic has `LogAppendTime`, so all get the time at which they are written.",
            (false, Timestamps::Now) => "All get the present time.",
            (false, _) => "Those with a timestamp keep it.",
        };
        let schemas = "The broker checks each record's schema, and the writing stops at one that it refuses.";
        let may_reorder = self.intake.placement == Placement::ByKey && topic_partitions.is_some_and(|count| count > 1);
        let order = "A key's records from different partitions may be written out of their order.";
        let plan = plan.effect(placement).effects(may_reorder.then_some(order));
        let plan = plan.effect(timestamps).effects(self.checks_schemas.then_some(schemas));
        if expired == 0 {
            return plan;
        }

        let detail = "they are older than its retention, so they may be deleted at once";
        let loss = Loss::new(LossKind::ExpiredRecords, format!("topic {}", self.intake.topic), detail);
        // Their number grows while the visitor reads, so it is no part of what is confirmed.
        plan.effect("Some are older than the retention. Choose Edit to give all the present time.")
            .losses(Losses::from_iter([loss.of_records(expired)]))
    }
}

fn check_writable(topic: &Topic) -> Result<()> {
    let reason = match () {
        () if topics::is_internal(topic) => "only the cluster writes to it",
        () if topic.active_mirror().is_some() => "it is a mirror",
        () if topic.fence.is_some() => "another cluster has taken it over",
        () => return Ok(()),
    };
    Err(Problem::invalid(format!("Topic `{}` takes no records: {reason}.", topic.name)))
}
