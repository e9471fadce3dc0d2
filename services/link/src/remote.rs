//! A link's requests to a Thalweg source.

use std::collections::BTreeSet;
use std::io::ErrorKind;

use thalweg_client::metadata;
use thalweg_client::offsets::Moment;
use thalweg_messages::link::{
    Claim, ClaimRequest, FencedEnds, LinkReply, MetadataVersion, Offer, OfferRequest, RemoteRequest, Roles, Stage,
    TopicGeneration,
};
use thalweg_model::metadata::{Link, Topic};
use thalweg_protocol::{ErrorCode, LeaderEpoch};
use uuid::Uuid;

use crate::level::TooOld;
use crate::{Error, Result, Site, SourceCluster};

pub(crate) const LATEST: Moment = Moment::Latest { read_committed: false };

/// The code with which a cluster has refused a request.
pub(crate) const fn code_of(error: &Error) -> Option<ErrorCode> {
    match error {
        Error::Client(error) | Error::Admin(thalweg_admin::Error::Client(error)) => error.code(),
        Error::Admin(thalweg_admin::Error::Refused { code, .. }) => Some(*code),
        Error::Invalid(_) => Some(ErrorCode::InvalidRequest),
        _ => None,
    }
}

pub(crate) const fn is_forbidden(error: &Error) -> bool {
    use ErrorCode::{ClusterAuthorizationFailed, GroupAuthorizationFailed, TopicAuthorizationFailed};

    matches!(code_of(error), Some(ClusterAuthorizationFailed | GroupAuthorizationFailed | TopicAuthorizationFailed))
}

/// Whether the same request would fail again.
pub(crate) fn is_final(error: &Error) -> bool {
    code_of(error).is_some_and(|code| code != ErrorCode::BrokerNotAvailable && !code.is_retriable())
}

/// Whether the source may serve its other clients, although a request has failed with this error.
pub(crate) fn may_serve(error: &Error) -> bool {
    use thalweg_client::Error::{Connect, NoBootstrap, NoResponse, Tls};

    match error {
        Error::Client(error) | Error::Admin(thalweg_admin::Error::Client(error)) => match error {
            Connect { .. } | NoBootstrap => false,
            // rustls reports either side's rejection of a certificate as invalid data. Other kinds come from the
            // socket, which a dying process or a load balancer without brokers accepts and then closes.
            Tls { error, .. } | NoResponse { error, .. } => error.kind() == ErrorKind::InvalidData,
            _ => true,
        },
        Error::NoLoginKey { .. } => true,
        _ => is_final(error),
    }
}

/// A client for each of the link's own addresses, and for each of the source's other known brokers.
/// A silent address then delays no other, and hides no error.
pub(crate) fn each_address<S: Site>(site: &S, link: &Link) -> impl Iterator<Item = S::Source> {
    let own = link.spec.from.split(',').map(str::to_owned);
    let own_with_ports = metadata::addresses(&link.spec.from);
    let others = site.known_brokers(link).into_iter().filter(move |broker| !own_with_ports.contains(broker));
    own.chain(others).map(|address| {
        let mut link = link.clone();
        link.spec.from = address;
        site.source(&link)
    })
}

/// Sends a request that every source of a link must know.
pub(crate) async fn ask(source: &impl SourceCluster, request: RemoteRequest) -> Result<LinkReply> {
    match source.ask(request).await? {
        LinkReply::Unsupported => Err(TooOld::Source.into()),
        reply => Ok(reply),
    }
}

/// `None` for Kafka, and if the link's user may not read them.
pub(crate) async fn roles(source: &impl SourceCluster, link: &Link, with_ends: bool) -> Result<Option<Roles>> {
    if !link.is_thalweg {
        return Ok(None);
    }
    match ask(source, RemoteRequest::Roles { with_ends }).await {
        Ok(LinkReply::Roles(roles)) => Ok(Some(roles)),
        Ok(_) => Err(Error::unexpected_reply()),
        Err(error) if is_forbidden(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

/// The offset at which the source's partition has left the history of this epoch. `None` also if it cannot tell.
pub(crate) async fn fork_after(
    source: &impl SourceCluster,
    link: &Link,
    topic: Uuid,
    partition: i32,
    epoch: LeaderEpoch,
) -> Result<Option<i64>> {
    if !link.is_thalweg {
        return Ok(None);
    }
    match source.ask(RemoteRequest::Fork { topic, partition, epoch: epoch.0 }).await {
        Ok(LinkReply::Fork(offset)) => Ok(offset),
        Ok(LinkReply::Unsupported) => Ok(None),
        Ok(_) => Err(Error::unexpected_reply()),
        Err(error) if is_forbidden(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Like [`roles`], from a broker that has just caught up with its cluster. One that is cut off fails, instead of
/// reporting the roles of an earlier time. Later requests to the same broker see no older metadata either.
pub(crate) async fn current_roles(source: &impl SourceCluster, link: &Link) -> Result<Option<Roles>> {
    if !link.is_thalweg {
        return Ok(None);
    }
    // An announcement and a claim pass the source's controller, also if they name no topic. They need different rights.
    match source.ask(RemoteRequest::Announce { topics: Vec::new() }).await {
        Ok(LinkReply::Roles(roles)) => return Ok(Some(roles)),
        Ok(LinkReply::Unsupported) => return roles(source, link, false).await,
        Ok(_) => return Err(Error::unexpected_reply()),
        Err(error) if is_forbidden(&error) => {}
        Err(error) => return Err(error),
    }
    match FenceOrder::new(link, &[], None, MetadataVersion::default(), true).send(source, link).await {
        Ok(()) => roles(source, link, false).await,
        Err(error) if is_forbidden(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

/// The entries that a source which has taken over from this cluster got from it. Their removals there must travel back.
pub(crate) async fn copied_entries(
    site: &impl Site,
    source: &impl SourceCluster,
    link: &Link,
) -> Result<BTreeSet<String>> {
    if !link.has_cuts || !link.spec.prefix.is_empty() {
        return Ok(BTreeSet::new());
    }
    match ask(source, RemoteRequest::CopiedEntries { cluster: site.cluster_id() }).await? {
        LinkReply::Entries(keys) => Ok(keys),
        _ => Err(Error::unexpected_reply()),
    }
}

pub(crate) fn generation(roles: Option<&Roles>, topic: &str) -> TopicGeneration {
    roles.and_then(|roles| roles.get(topic)).map(|role| role.generation).unwrap_or_default()
}

pub(crate) async fn offer(source: &impl SourceCluster, request: OfferRequest) -> Result<Offer> {
    match ask(source, RemoteRequest::Offer(request)).await? {
        LinkReply::Offer(offer) => Ok(offer),
        _ => Err(Error::unexpected_reply()),
    }
}

/// A link's word on the fences of some topics of its source.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct FenceOrder {
    /// A version at which the mirrors were in the stage that calls for it.
    pub(crate) as_of: MetadataVersion,
    pub(crate) topics: Vec<Claimed>,
    pub(crate) is_on: bool,
    /// Some of the fences may have no recorded owner.
    pub(crate) has_ownerless: bool,
    /// The source must not abort the transactions that are open in these topics.
    pub(crate) keeps_transactions: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Claimed {
    name: String,
    id: Uuid,
    generation: TopicGeneration,
}

impl FenceOrder {
    pub(crate) fn new(
        link: &Link,
        mirrors: &[&Topic],
        roles: Option<&Roles>,
        as_of: MetadataVersion,
        is_on: bool,
    ) -> Self {
        let source_id = |topic: &Topic| topic.mirror.as_ref().map_or(topic.id, |mirror| mirror.source_id);
        Self::of_sources(link, mirrors.iter().map(|topic| (&*topic.name, source_id(topic))), roles, as_of, is_on)
    }

    /// `sources` has each topic's name in this cluster, and its id at the source.
    pub(crate) fn of_sources<'a>(
        link: &Link,
        sources: impl Iterator<Item = (&'a str, Uuid)>,
        roles: Option<&Roles>,
        as_of: MetadataVersion,
        is_on: bool,
    ) -> Self {
        let mut order =
            Self { as_of, topics: Vec::new(), is_on, has_ownerless: roles.is_none(), keeps_transactions: false };
        for (mirror, id) in sources {
            let name = link.source_name(mirror);
            order.topics.push(Claimed { name: name.to_owned(), id, generation: generation(roles, name) });

            let fence = roles.and_then(|roles| roles.get(name)?.fence.as_ref());
            order.has_ownerless |= fence.is_some_and(|fence| fence.link.is_none() && fence.name == link.spec.name);
        }
        order
    }

    pub(crate) async fn send(&self, source: &impl SourceCluster, link: &Link) -> Result<()> {
        let name = link.spec.name.clone();
        let claim = Claim { link: link.id, as_of: self.as_of };
        let topics = self.topics.iter().map(|topic| (topic.id, topic.generation)).collect();
        let request = ClaimRequest {
            name: name.clone(),
            claim,
            topics,
            is_on: self.is_on,
            keeps_transactions: self.keeps_transactions,
        };

        ask(source, RemoteRequest::Claim(request)).await?;
        if !self.is_on && self.has_ownerless {
            let topics = self.topics.iter().map(|topic| topic.name.clone()).collect();
            ask(source, RemoteRequest::Fence { link: name, topics, is_on: false }).await?;
        }
        Ok(())
    }
}

/// Lifts the link's fences of those mirrors that follow. Returns the names of all that follow.
pub(crate) async fn lift_fences(site: &impl Site, source: &impl SourceCluster, link: &Link) -> Result<Vec<String>> {
    let roles = roles(source, link, false).await?;
    let image = site.image();
    let following = image.mirrors(&link.spec.name).filter(|(_, mirror)| mirror.stage == Stage::Following);
    let following: Vec<&Topic> = following.map(|(topic, _)| &**topic).collect();

    if link.is_thalweg && !following.is_empty() {
        FenceOrder::new(link, &following, roles.as_ref(), MetadataVersion(image.version), false)
            .send(source, link)
            .await?;
    }
    Ok(following.iter().map(|topic| topic.name.to_string()).collect())
}

pub(crate) async fn fenced_ends(source: &impl SourceCluster, link: &Link, topics: Vec<String>) -> Result<FencedEnds> {
    match ask(source, RemoteRequest::Fenced { name: link.spec.name.clone(), link: link.id, topics }).await? {
        LinkReply::Fenced(ends) => Ok(ends),
        _ => Err(Error::unexpected_reply()),
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::Arc;

    use thalweg_client::Error::{Connect, Decode, NoResponse, Provider, Tls};

    use super::*;

    #[test]
    fn only_silence_counts_as_a_lost_source() {
        let text = String::new;
        let failure = |kind| Arc::new(io::Error::from(kind));
        let cases = [
            (Connect { peer: text(), error: failure(ErrorKind::ConnectionRefused) }, false),
            (Tls { peer: text(), error: failure(ErrorKind::UnexpectedEof) }, false),
            (NoResponse { peer: text(), request: text(), error: failure(ErrorKind::ConnectionReset) }, false),
            (Tls { peer: text(), error: failure(ErrorKind::InvalidData) }, true),
            (NoResponse { peer: text(), request: text(), error: failure(ErrorKind::InvalidData) }, true),
            (Provider { user: text(), problem: text(), is_retriable: true }, true),
            (Decode { request: text(), problem: text() }, true),
        ];

        for (error, expected) in cases {
            let error = Error::Client(error);
            assert_eq!(may_serve(&error), expected, "{error:?}");
        }
        assert!(may_serve(&Error::NoLoginKey { link: text() }));
    }
}
