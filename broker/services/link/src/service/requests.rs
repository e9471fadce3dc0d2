//! Answers the admin API's requests for links.

use std::time::Duration;

use futures::future::join_all;
use thalweg_client::{Brokers as _, To};
use thalweg_model::metadata::{Link, LinkChange};
use thalweg_model::selection::Selection;
use thalweg_protocol::lean::LeanSort as _;
use thalweg_protocol::link::{
    Alteration, LinkReply, LinkRequest, LinkSpec, LinkState, Login, Plan, RemoteRequest, SharedTopic,
};
use thalweg_protocol::{ErrorCode, admin};
use thalweg_service::cluster::Cluster as _;
use thalweg_service::tasks::unless;

use super::kafka::{self, Kafka};
use super::local::Local;
use super::{drill, keys, store};
use crate::{Error, Result, Site as _, Source as _, cut, operate, status};

/// Less than the time for which the command line waits.
const PROBE_TIME_MAX: Duration = Duration::from_secs(7);

pub(super) async fn answer(site: &Local, request: LinkRequest) -> Result<LinkReply> {
    if !matches!(
        request,
        LinkRequest::Status { .. } | LinkRequest::Node(_) | LinkRequest::Remote(RemoteRequest::Cut { .. })
    ) {
        operate::catch_up(site).await?;
    }
    Ok(match request {
        LinkRequest::Status { name } => {
            let image = site.image();
            let named = name.map(|name| operate::find(&image, &name)).transpose()?;
            let links = named.map_or_else(|| image.links.values().cloned().collect(), |link| vec![link]);
            LinkReply::Status(join_all(links.iter().map(|link| status(site, link))).await)
        }
        LinkRequest::Create { spec, login, is_dry } => LinkReply::Plan(create(site, spec, login, is_dry).await?),
        LinkRequest::Alter { name, alteration } => LinkReply::Plan(alter(site, &name, alteration).await?),
        LinkRequest::Delete { name, with_mirrors } => LinkReply::Topics(delete(site, &name, with_mirrors).await?),
        LinkRequest::Promote { name, topics, quiet_ms } => {
            LinkReply::Topics(operate::promote(site, &name, topics.as_deref(), quiet_ms).await?)
        }
        LinkRequest::Cancel { name } => LinkReply::Topics(operate::cancel(site, &name).await?),
        LinkRequest::Failover { name, is_forced } => {
            LinkReply::Topics(operate::fail_over(site, &name, is_forced).await?)
        }
        LinkRequest::Failback { name, from, login, is_dry } => fail_back(site, &name, from, login, is_dry).await?,
        LinkRequest::Resume { name, topics } => LinkReply::Topics(operate::resume(site, &name, &topics).await?),
        LinkRequest::Drill { name } => {
            LinkReply::Drill(drill::run(site, &*operate::find(&site.image(), &name)?).await?)
        }
        LinkRequest::Unfence { topics } => {
            let selection = Selection::parse(&topics)?;
            LinkReply::Topics(operate::fence(site, None, |name| selection.has(name)).await?)
        }
        LinkRequest::Remote(RemoteRequest::Cut { topics, groups }) => {
            LinkReply::Cut(cut::take(site, &topics, groups.as_deref()).await?)
        }
        LinkRequest::Remote(RemoteRequest::Fence { link, mut topics, is_on }) => {
            topics.lean_sort();
            let is_named = |name: &str| topics.binary_search_by(|it| it.as_str().cmp(name)).is_ok();
            LinkReply::Topics(operate::fence(site, is_on.then_some(&link), is_named).await?)
        }
        LinkRequest::Remote(RemoteRequest::Return { spec, login, cluster, topics, is_dry }) => {
            LinkReply::Plan(turn_around(site, (spec, login), &cluster, &topics, is_dry).await?)
        }
        LinkRequest::Node(request) => site.answer_node(request).await?,
    })
}

/// Connects to a source, and describes a link to it. The login is not sealed yet.
async fn probe(site: &Local, spec: LinkSpec, login: &Login) -> Result<(Link, Kafka)> {
    operate::check(&spec)?;
    let mut client = kafka::client(site, &spec.from, login.clone())?;
    let source = Kafka::over(client.clone());
    let look = async {
        let cluster = client.metadata(Some(&[])).await?.cluster_id.as_deref().unwrap_or_default().to_owned();
        if !client.versions(To::Any).await?.serves(admin::API_KEY) {
            return Ok((cluster, false, false));
        }
        // No topic has this name.
        let refusal = match source.cut("/", None).await {
            Err(Error::Admin(thalweg_admin::Error::Refused { code, .. })) => code,
            other => other.map(|_| ErrorCode::None)?,
        };
        let is_thalweg = !matches!(refusal, ErrorCode::InvalidRequest | ErrorCode::UnsupportedVersion);
        Ok::<_, Error>((cluster, is_thalweg, is_thalweg && refusal != ErrorCode::ClusterAuthorizationFailed))
    };
    let silent = || Err(Error::Unavailable("it does not answer".to_owned()));
    let (source_cluster, is_thalweg, has_cuts) =
        unless(site.sleep(PROBE_TIME_MAX), look).await.unwrap_or_else(silent).map_err(|error| {
            let (node, hint) = (site.node(), "every node connects to it, with the TLS and SASL of --from-config");
            Error::Unavailable(format!("node {node} cannot read the source at {:.200}: {error}; {hint}", spec.from))
        })?;
    if source_cluster == site.cluster_id() {
        return Err(Error::Invalid(format!(
            "{} is this cluster; run the command against the one that receives",
            spec.from
        )));
    }
    let (id, state) = (site.unique_id(), LinkState::Active);
    Ok((Link { id, spec, login: None, source_cluster, is_thalweg, has_cuts, state }, source))
}

async fn create(site: &Local, spec: LinkSpec, login: Login, is_dry: bool) -> Result<Plan> {
    operate::check_free(&site.image(), &spec.name)?;
    let (mut link, source) = probe(site, spec, &login).await?;
    if !is_dry {
        link.login = keys::seal(site, &login).await?;
    }
    let brokers = source.client().await?.metadata(Some(&[])).await?.brokers;
    let shares_ids = brokers.iter().any(|broker| site.image().brokers.contains_key(&broker.node_id.0));
    let plan = operate::put(site, &source, &link, is_dry).await?;
    Ok(Plan { notes: operate::notes(&link, &plan, shares_ids), ..plan })
}

async fn alter(site: &Local, name: &str, alteration: Alteration) -> Result<Plan> {
    let Alteration { from, login, topics, groups, follows, bandwidth } = alteration;
    let before = operate::find(&site.image(), name)?;
    let old = before.spec.clone();
    let spec = LinkSpec {
        from: from.unwrap_or(old.from),
        topics: topics.unwrap_or(old.topics),
        groups: groups.unwrap_or(old.groups),
        follows: follows.unwrap_or(old.follows),
        bandwidth: bandwidth.map_or(old.bandwidth, |rate| Some(rate).filter(|rate| *rate > 0)),
        ..old
    };
    let used = match &login {
        Some(login) => login.clone(),
        None => keys::unseal(site, &before).await?,
    };
    let (found, source) = probe(site, spec, &used).await?;
    if found.source_cluster != before.source_cluster {
        return Err(Error::Invalid(format!("{} is another cluster than the link's source", found.spec.from)));
    }
    let login = if login.is_some() { keys::seal(site, &used).await? } else { before.login.clone() };
    operate::put(site, &source, &Link { id: before.id, state: before.state, login, ..found }, false).await
}

pub(super) async fn delete(site: &Local, name: &str, with_mirrors: bool) -> Result<Vec<String>> {
    let link = operate::find(&site.image(), name)?;
    let deleted = operate::delete(site, name, with_mirrors).await?;
    for name in [store::CUT, store::ACCESS] {
        // A value that stays does no harm.
        let _ = store::put(site, link.id, name, None::<&()>).await;
    }
    Ok(deleted)
}

/// At the promoted site.
async fn fail_back(site: &Local, name: &str, from: String, login: Login, is_dry: bool) -> Result<LinkReply> {
    let link = operate::find(&site.image(), name)?;
    let (topics, spec) = (operate::shared_topics(&site.image(), &link)?, LinkSpec { from, ..link.spec.clone() });
    let request = RemoteRequest::Return { spec, login, cluster: site.cluster_id(), topics, is_dry };
    let reply = site.source(&link).ask(To::Any, LinkRequest::Remote(request)).await;
    let reply = reply.map_err(|error| Error::Unavailable(format!("the old site at {}: {error}", link.spec.from)))?;
    if !is_dry {
        site.submit(vec![LinkChange::SetState { link: name.to_owned(), state: LinkState::Turned }.into()]).await?;
    }
    Ok(reply)
}

/// At the old site. A repeated request finds its link, and adds only the mirrors that are missing.
async fn turn_around(
    site: &Local,
    (spec, login): (LinkSpec, Login),
    cluster: &str,
    topics: &[SharedTopic],
    is_dry: bool,
) -> Result<Plan> {
    let image = site.image();
    let earlier =
        image.links.get(spec.name.as_str()).filter(|it| it.source_cluster == cluster && it.state == LinkState::Active);
    if earlier.is_none() {
        operate::check_free(&image, &spec.name)?;
    }
    let (mut link, source) = probe(site, spec, &login).await?;
    if link.source_cluster != cluster {
        return Err(Error::Invalid(format!("{} does not lead to the promoted cluster from here", link.spec.from)));
    }
    match earlier {
        Some(earlier) => link = Link::clone(earlier),
        None if is_dry => {}
        None => link.login = keys::seal(site, &login).await?,
    }
    let ends = async |topic: &str| site.ends(topic).await.unwrap_or_default();
    operate::turn_around(site, &source, &link, topics, (is_dry, ends)).await
}
