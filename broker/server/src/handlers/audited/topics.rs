//! Events of the topic APIs.

use std::collections::HashMap;

use thalweg_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteRecordsRequest, DeleteTopicsRequest,
};
use thalweg_protocol::uuid_text;
use uuid::Uuid;

use super::configs::shown;
use super::{Audited, Codes, Entry, audit_partitions, topic_name};
use crate::request::View;

impl Audited for CreateTopicsRequest {
    fn is_audited(&self) -> bool {
        !self.validate_only
    }

    fn audit(&self, response: &Self::Response, view: &View) {
        let configs: HashMap<_, _> = self.topics.iter().map(|topic| (&topic.name, &topic.configs)).collect();
        let image = &view.image;
        for result in &response.topics {
            let mut entry = with_id(Entry::topic("topic.create", &result.name), result.topic_id);
            if let Some(topic) = image.topic_by_id(result.topic_id) {
                let factor = topic.partitions.first().map_or(0, |partition| partition.replicas.len());
                entry = entry.with("partitions", topic.partitions.len()).with("replication_factor", factor);
            }
            for config in configs.get(&result.name).copied().into_iter().flatten() {
                let value = shown(view, &config.name, config.value.as_deref().unwrap_or_default());
                entry = entry.with(&format!("set:{}", config.name.as_str()), value);
            }
            view.audit(entry.code(result.error_code));
        }
    }
}

impl Audited for DeleteTopicsRequest {
    fn audit(&self, response: &Self::Response, view: &View) {
        for result in &response.responses {
            let name = result.name.as_ref().map_or_else(|| topic_name(view, result.topic_id), |name| name.to_string());
            view.audit(with_id(Entry::topic("topic.delete", &name), result.topic_id).code(result.error_code));
        }
    }
}

impl Audited for CreatePartitionsRequest {
    fn is_audited(&self) -> bool {
        !self.validate_only
    }

    fn audit(&self, response: &Self::Response, view: &View) {
        let codes = Codes::new(0, response.results.iter().map(|result| (&result.name, result.error_code)));
        for topic in &self.topics {
            let entry = Entry::topic("topic.add_partitions", &topic.name).with("partitions", topic.count);
            view.audit(entry.code(codes.of(&topic.name)));
        }
    }
}

impl Audited for DeleteRecordsRequest {
    fn audit(&self, response: &Self::Response, view: &View) {
        for (asked, topic) in self.topics.iter().zip(&response.topics) {
            // A deletion before offset 0 changes nothing. Dry runs send one.
            let starts = asked.partitions.iter().zip(&topic.partitions);
            let starts = starts.filter(|(asked, it)| asked.offset != 0 || it.error_code != 0);
            let starts = starts.map(|(_, it)| (it.error_code, format!("{}:{}", it.partition_index, it.low_watermark)));
            audit_partitions(view, &Entry::topic("topic.delete_records", &topic.name), "start_offsets", starts);
        }
    }
}

fn with_id(entry: Entry, id: Uuid) -> Entry {
    if id.is_nil() { entry } else { entry.with("id", uuid_text(id.as_bytes())) }
}
