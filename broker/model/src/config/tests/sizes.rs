//! The limits on a setting's value, and on all settings of a resource.

use super::{config, layers};
use crate::config::alter::{self, AlterError, AlterOp, Alteration, BrokerTarget, Change};
use crate::config::{Overrides, client_metrics, group};
use crate::limits::{RESOURCE_SETTINGS_MAX_BYTES, SETTING_VALUE_MAX_BYTES};

const RACKS: &str = "thalweg.leader.racks";

fn alteration(op: AlterOp, name: &str, value: &str) -> Vec<Alteration> {
    vec![Alteration { name: name.to_owned(), op, value: Some(value.to_owned()) }]
}

fn alter_racks(current: &str, op: AlterOp, value: &str) -> Result<Change, AlterError> {
    let current = Overrides::from([(RACKS.to_owned(), current.to_owned())]);
    alter::alter_topic(&current, &alteration(op, RACKS, value), &layers("", "", ""))
}

fn is_too_long<T>(outcome: Result<T, AlterError>) -> bool {
    matches!(outcome, Err(AlterError::InvalidConfig(message)) if message.contains("maximum value size of 32767"))
}

#[test]
fn no_resource_takes_a_value_beyond_kafkas_limit() {
    let longest = "r".repeat(SETTING_VALUE_MAX_BYTES);
    assert_eq!(alter_racks("a", AlterOp::Set, &longest).unwrap().set[RACKS], longest);

    let too_long = longest + "r";
    let none = Overrides::new();
    let layers = layers("", "", "");
    let entries = [(RACKS.to_owned(), Some(too_long.clone()))];
    let set = |name| alteration(AlterOp::Set, name, &too_long);
    assert!(is_too_long(alter_racks("a", AlterOp::Set, &too_long)));
    assert!(is_too_long(alter::new_topic(&entries, &layers)));
    assert!(is_too_long(alter::replace_topic(&none, &entries, &layers)));
    assert!(is_too_long(alter::alter_broker(BrokerTarget::This, &none, &set("ssl.key.password"), &config(""))));
    assert!(is_too_long(group::alter_group(&none, &set("share.auto.offset.reset"), &layers)));
    assert!(is_too_long(client_metrics::alter("all", &none, &set("metrics"))));
}

#[test]
fn a_list_does_not_grow_past_the_limit_step_by_step() {
    let nearly_full = "r".repeat(SETTING_VALUE_MAX_BYTES - 2);
    assert!(alter_racks(&nearly_full, AlterOp::Append, "a").is_ok());
    assert!(is_too_long(alter_racks(&nearly_full, AlterOp::Append, "ab")));
}

#[test]
fn the_longer_value_of_an_older_release_can_shrink() {
    let stored = "r".repeat(2 * RESOURCE_SETTINGS_MAX_BYTES);
    assert_eq!(alter_racks(&format!("{stored},a"), AlterOp::Subtract, "a").unwrap().set[RACKS], stored);
    assert_eq!(alter_racks(&stored, AlterOp::Set, "a").unwrap().set[RACKS], "a");
    assert_eq!(alter_racks(&stored, AlterOp::Delete, "").unwrap().unset, [RACKS]);
    assert!(is_too_long(alter_racks(&stored, AlterOp::Append, "a")));
}

#[test]
fn a_broker_does_not_collect_settings_for_ever_more_listeners() {
    let longest = "p".repeat(SETTING_VALUE_MAX_BYTES);
    let password =
        |listener| alteration(AlterOp::Set, &format!("listener.name.l{listener}.ssl.key.password"), &longest);
    let passwords: Vec<_> = (0..32).flat_map(password).collect();

    let refused = alter::alter_broker(BrokerTarget::This, &Overrides::new(), &passwords, &config("")).unwrap_err();
    assert!(refused.to_string().contains("at most 1048576 bytes"), "{refused}");
}
