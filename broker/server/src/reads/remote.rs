//! Reads that wait for the remote store.

use thalweg_protocol::KafkaOffset;
use thalweg_reactor::{spawn, yield_now};
use thalweg_storage::log::{LogRef, Warmth, warm_up};

use crate::cores::Core;

/// Whether the records at `from` are on their way from the store. The partition's watches fire when they are there.
pub(crate) fn awaits_store(core: &Core, log: &LogRef, from: KafkaOffset) -> bool {
    match warm_up(log, from) {
        Warmth::Warm => false,
        Warmth::Loading => true,
        Warmth::Cold(load) => {
            let (core, group) = (core.clone(), log.borrow().group());
            let task = async move {
                // The caller has borrowed the partition, and the store may respond before the load first waits.
                yield_now().await;
                load.await;
                core.with_partition(group, |partition| partition.watchers.wake());
            };
            spawn(task).detach();
            true
        }
    }
}
