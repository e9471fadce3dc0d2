//! OffsetFetch
//!
//! Behaviour: queries each group's shard. With `require_stable`, the response waits for commits in flight (KIP-447).
//! Many offsets are read in several steps.
//!
//! Version notes:
//! - v8 several groups (KIP-709)
//! - v9 members of the consumer protocol, v10 topics by id (both KIP-848)

use thalweg_coordinator::group::{OffsetCursor, wire};
use thalweg_model::metadata::ClusterImage;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use thalweg_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
};
use thalweg_protocol::messages::{OffsetFetchRequest, OffsetFetchResponse};
use thalweg_protocol::{StrBytes, VersionRange};
use thalweg_reactor::{join_bounded, yield_if_due};

use super::topic_ids::{self, TOPIC_IDS_VERSION};
use crate::handlers::pieces::{self, Pieces, of_topic};
use crate::handlers::{groups, stepwise};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 10 };

/// The memory of one offset without its metadata: in the shard's form, in an older version's, and encoded.
const OFFSET_BYTES: usize = 2 * size_of::<OffsetFetchResponsePartitions>() + 24;

of_topic!(OffsetFetchRequestTopics, name & topic_id, partition_indexes: i32);
of_topic!(OffsetFetchResponseTopics, name & topic_id, partitions: OffsetFetchResponsePartitions);

pub(crate) async fn handle(context: Context, request: OffsetFetchRequest) -> OffsetFetchResponse {
    let version = context.version;
    let require_stable = request.require_stable;
    let listing = stepwise::apart(&context, move || {
        let asked = stepwise::once(wire::fetched_groups(&request, version), |group| &group.group_id.0);
        (asked.clone(), asked)
    });
    let (asked, wanted) = listing.await;

    let answers = join_bounded(wanted.into_iter().map(|group| fetch(&context, group, require_stable))).await;
    stepwise::apart(&context, move || wire::fetch_response(&asked, answers, version)).await
}

async fn fetch(
    context: &Context,
    mut group: OffsetFetchRequestGroup,
    require_stable: bool,
) -> OffsetFetchResponseGroup {
    let answer = OffsetFetchResponseGroup::default().with_group_id(group.group_id.clone());
    let mut named = group.topics.take().map(Pieces::new);
    let mut fetching = Fetching { context, group, require_stable, topics: Vec::new() };
    let fetched = match (context.check_group(Operation::Describe, &answer.group_id), &mut named) {
        (Err(code), _) => Err(code),
        (Ok(()), Some(pieces)) => fetching.read_named(pieces).await,
        (Ok(()), None) => fetching.read_all().await,
    };

    let topics = fetching.topics;
    let Err(code) = fetched else { return answer.with_topics(topics) };
    if !topics.is_empty() || named.as_ref().is_some_and(Pieces::is_long) {
        context.discard((named, topics)).await;
    }
    answer.with_error_code(code.code())
}

/// One group's part of a request, with the offsets that have been read.
struct Fetching<'a> {
    context: &'a Context,
    /// The group and its member, without topics.
    group: OffsetFetchRequestGroup,
    require_stable: bool,
    topics: Vec<OffsetFetchResponseTopics>,
}

impl Fetching<'_> {
    async fn read_named(&mut self, pieces: &mut Pieces<OffsetFetchRequestTopics>) -> Result<(), ErrorCode> {
        let by_id = self.context.version >= TOPIC_IDS_VERSION;
        while let Some(piece) = pieces.next_piece().await {
            let mut wanted = self.group.clone().with_topics(Some(piece));
            let refused = take_refused(self.context, &self.context.core.image(), &mut wanted, by_id);
            let answer = self.ask(wanted, None).await?;
            self.keep(answer)?;
            pieces::append(&mut self.topics, refused);
        }
        Ok(())
    }

    /// Omits the topics that the client may not describe.
    async fn read_all(&mut self) -> Result<(), ErrorCode> {
        let context = self.context;
        let mut after = None;
        loop {
            let mut answer = self.ask(self.group.clone(), after).await?;
            after = OffsetCursor::after(&answer);

            // A topic that only this node lacks would be omitted for want of its id.
            let is_unknown = |topic: &OffsetFetchResponseTopics| context.core.image().topic(&topic.name).is_none();
            if context.version >= TOPIC_IDS_VERSION && answer.topics.iter().any(is_unknown) {
                Box::pin(context.core.make_image_current()).await?;
            }
            answer.topics.retain(|topic| context.is_allowed(Operation::Describe, ResourceType::Topic, &topic.name));
            // The request's price covers only the partitions that it names.
            let size_bytes = |topic: &OffsetFetchResponseTopics| {
                2 * size_of_val(topic) + topic.name.len() + OFFSET_BYTES * topic.partitions.len()
            };
            context.allowance().pay(answer.topics.iter().map(size_bytes).sum())?;
            self.keep(answer)?;

            if after.is_none() {
                return Ok(());
            }
            yield_if_due().await;
        }
    }

    async fn ask(
        &self,
        wanted: OffsetFetchRequestGroup,
        after: Option<OffsetCursor>,
    ) -> Result<OffsetFetchResponseGroup, ErrorCode> {
        self.context.allowance().check()?;
        let require_stable = self.require_stable;
        let asked = groups::tell(self.context, &self.group.group_id, move |shard, caller, now| {
            shard.fetch_after(after, &wanted, require_stable, caller, now)
        });
        let answer = asked.await?;
        match answer.error_code {
            0 => Ok(answer),
            code => Err(ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError)),
        }
    }

    /// Pays for the offsets' metadata, which a repeated partition repeats.
    fn keep(&mut self, mut answer: OffsetFetchResponseGroup) -> Result<(), ErrorCode> {
        let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
        let metadata_bytes = partitions.map(|partition| partition.metadata.as_deref().map_or(0, str::len)).sum();
        self.context.allowance().pay(metadata_bytes)?;

        if self.context.version >= TOPIC_IDS_VERSION {
            topic_ids::identify_fetched(&self.context.core.image(), &mut answer);
        }
        pieces::append(&mut self.topics, answer.topics);
        Ok(())
    }
}

/// Removes unauthorized topics and unknown topic ids from the request, and returns their error responses.
fn take_refused(
    context: &Context,
    image: &ClusterImage,
    group: &mut OffsetFetchRequestGroup,
    by_id: bool,
) -> Vec<OffsetFetchResponseTopics> {
    let mut refused = Vec::new();
    group.topics.iter_mut().flatten().filter(|_| by_id).for_each(|topic| topic_ids::name_fetched(image, topic));
    group.topics.iter_mut().for_each(|topics| {
        topics.retain(|topic| {
            let checked = if by_id && topic.name.is_empty() {
                Err(ErrorCode::UnknownTopicId)
            } else {
                context.check_topic(Operation::Describe, &topic.name)
            };
            refused.extend(checked.err().map(|code| refusal(topic, code)));
            checked.is_ok()
        });
    });
    refused
}

fn refusal(topic: &OffsetFetchRequestTopics, code: ErrorCode) -> OffsetFetchResponseTopics {
    let partitions = topic.partition_indexes.iter().map(|index| {
        OffsetFetchResponsePartitions::default()
            .with_partition_index(*index)
            .with_committed_offset(-1)
            .with_committed_leader_epoch(-1)
            .with_metadata(Some(StrBytes::default()))
            .with_error_code(code.code())
    });
    OffsetFetchResponseTopics::default()
        .with_name(topic.name.clone())
        .with_topic_id(topic.topic_id)
        .with_partitions(partitions.collect())
}
