//! An instance lives on the node that has created it. Any other node finds it there, and relays its requests.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use hyper::header::ACCEPT;
use thalweg_admin::nodes::quorum;
use thalweg_client::Brokers as _;
use thalweg_client::driver::{Client, Connection};
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::relay::{Birth, Errand, HttpRequest, HttpResponse, InstanceName, Relay, Relayed};
use thalweg_model::security::Principal;
use thalweg_service::http::SMALL_BODY_BYTES;
use thalweg_service::tasks::{spawn_local, unless};
use thalweg_service::{Broker, Caller};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::instance::absent;
use super::instances::name_in;
use crate::error::{Code, Error, Result};
use crate::formats::Format;
use crate::http::{Body, Call, Offered, Reply, Reservation};
use crate::limits::{POLL_TIME_MAX, RETRYING_TIME_MAX};
use crate::routes::{self, Kind, Route};
use crate::{NAME, Proxy};

const SEARCH_TIME_MAX: Duration = Duration::from_secs(3);
const LIVENESS_INTERVAL: Duration = Duration::from_secs(1);
/// A relayed response stays in its home's budget for at most this long, while the other node reads it.
const HANDOVER_TIME_MAX: Duration = Duration::from_secs(2);
const HOMES_REMEMBERED_MAX: usize = 4096;
const IDLE_CONNECTIONS_PER_NODE_MAX: usize = 8;

/// Another node's errand, on its way from a core to the proxy's thread.
pub(crate) struct Arrival {
    pub(crate) relay: Relay,
    pub(crate) reply: oneshot::Sender<Relayed>,
}

/// The memory of a response on its way to the relaying node, which can pay only when it has read all of it.
#[derive(Default)]
struct Handover {
    room: Option<Reservation>,
    offer: Option<Offered>,
}

pub(crate) struct Peers {
    broker: Broker,
    client: Client,
    /// A poll waits, so each errand has a connection to itself.
    idle: RefCell<HashMap<i32, Vec<Connection>>>,
    homes: RefCell<HashMap<InstanceName, i32>>,
}

fn unreachable(node: i32) -> Error {
    Code::Unavailable.because(format_args!("Node {node} may have this instance, and does not answer. Try again."))
}

fn cut_off() -> Error {
    Code::Unavailable.because("This node is cut off from others, which may have this instance. Try again.")
}

impl Peers {
    pub(crate) fn new(broker: &Broker) -> Self {
        let client = broker.own_client(NAME, POLL_TIME_MAX + RETRYING_TIME_MAX);
        Self { broker: broker.clone(), client, idle: RefCell::default(), homes: RefCell::default() }
    }

    /// The other node that has an instance.
    pub(super) async fn search(&self, name: &InstanceName) -> Result<Option<i32>> {
        let running = self.client.clone().running_nodes().await?;
        let misses_nodes = running.len() < self.broker.host().image().brokers.len();
        let others = running.iter().copied().filter(|node| *node != self.broker.node());
        let ask = async |node| (node, timeout(SEARCH_TIME_MAX, self.send(node, name, Errand::Find)).await);
        let mut answers: FuturesUnordered<_> = others.map(ask).collect();
        let mut outcome = Ok(None);
        while let Some((node, answer)) = answers.next().await {
            match answer {
                Ok(Ok(Relayed::Done)) => return Ok(Some(node)),
                Ok(Ok(_)) => {}
                _ => outcome = Err(unreachable(node)),
            }
        }
        if outcome.is_ok() && misses_nodes && !self.has_most_voters(&running).await {
            return Err(cut_off());
        }
        outcome
    }

    /// Only the side of a split that has most of the controller's voters may take the other side's instances for ended.
    async fn has_most_voters(&self, running: &[i32]) -> bool {
        // The request may wait, which must not hold up the shared connection.
        let mut client = self.client.fork();
        let Ok(Ok(Some(described))) = timeout(SEARCH_TIME_MAX, quorum(&mut client)).await else { return false };

        // A leader that is cut off still answers for a moment.
        let voters = &described.current_voters;
        voters.iter().filter(|voter| running.contains(&voter.replica_id.0)).count() * 2 > voters.len()
    }

    /// Whether a node that answers has a later instance of this name.
    async fn know_later(&self, name: &InstanceName, birth: Birth) -> bool {
        let running = self.client.clone().running_nodes().await.unwrap_or_default();
        let others = running.into_iter().filter(|node| *node != self.broker.node());
        let ask = |node| timeout(SEARCH_TIME_MAX, self.send(node, name, Errand::Replace(birth)));
        join_all(others.map(ask)).await.iter().any(|answer| matches!(answer, Ok(Ok(Relayed::Done))))
    }

    async fn send(&self, node: i32, name: &InstanceName, errand: Errand) -> Result<Relayed> {
        let request = AdminRequest::Relay(Box::new(Relay { instance: name.clone(), errand }));
        match unless(self.death_of(node), self.exchange(node, &request)).await {
            Some(Ok(Some(AdminReply::Relayed(relayed)))) => Ok(relayed),
            // A release without a proxy.
            Some(Ok(_)) => Ok(Relayed::Absent),
            Some(Err(_)) | None => {
                self.homes.borrow_mut().retain(|_, home| *home != node);
                Err(unreachable(node))
            }
        }
    }

    async fn exchange(&self, node: i32, request: &AdminRequest) -> Result<Option<AdminReply>> {
        let idle = self.idle.borrow_mut().get_mut(&node).and_then(Vec::pop);
        let connection = match idle.filter(|idle| !idle.is_closed()) {
            Some(idle) => idle,
            None => self.client.open(node).await?,
        };
        let reply = connection.call_admin(request).await?;

        let mut all = self.idle.borrow_mut();
        let idle = all.entry(node).or_default();
        idle.push(connection);
        idle.truncate(IDLE_CONNECTIONS_PER_NODE_MAX);
        Ok(reply)
    }

    /// A frozen node closes no connection.
    async fn death_of(&self, node: i32) {
        loop {
            sleep(LIVENESS_INTERVAL).await;
            if self.client.clone().running_nodes().await.is_ok_and(|running| !running.contains(&node)) {
                return;
            }
        }
    }

    /// `None` if the node lacks the instance.
    async fn forward(&self, call: &Call, node: i32, name: &InstanceName) -> Result<Option<Reply>> {
        let request = HttpRequest {
            user_groups: call.caller.principal.group_names(),
            address: call.caller.address,
            method: call.head.method.to_string(),
            target: call.head.uri.to_string(),
            accept: call.header("accept").unwrap_or_default().to_owned(),
            body: call.text()?.to_owned(),
        };
        let Relayed::Response(response) = self.send(node, name, Errand::Request(request)).await? else {
            return Ok(None);
        };
        let media_type = response.media_type.as_deref().and_then(Format::of_media_type).map(Format::media_type);
        let reply = Reply { media_type, page: response.page, ..Reply::bytes(response.body).status(response.status) };

        // An offer that is not accepted moves no position, so both refusals come first.
        let reply = reply.paid(&call.proxy.responses).await?;
        // Only this node has the credentials.
        if response.offer.is_some() {
            call.check_login().await?;
        }

        // After a failure the positions may have moved, so the client gets the records, at worst twice.
        if let Some(offer) = response.offer
            && matches!(self.send(node, name, Errand::Accept(offer)).await, Ok(Relayed::Absent))
        {
            // The page was withdrawn, so its number confirms no records.
            let page = call.query("after")?.or(reply.page);
            return Ok(Some(Reply { body: Body::Whole("[]".into()), page, ..reply }));
        }
        Ok(Some(reply))
    }

    fn remember(&self, name: &InstanceName, node: i32) {
        let mut homes = self.homes.borrow_mut();
        if homes.len() >= HOMES_REMEMBERED_MAX {
            homes.clear();
        }
        homes.insert(name.clone(), node);
    }
}

/// Answers a client's request for an instance, wherever that is.
pub(crate) async fn answer(call: &Rc<Call>, route: &Route) -> Result<Reply> {
    let name = name_in(call);
    if is_here(&call.proxy, &name, route).await {
        return (route.handler)(call).await;
    }

    let peers = &call.proxy.peers;
    let remembered = peers.homes.borrow().get(&name).copied();
    if let Some(node) = remembered
        && let Some(reply) = peers.forward(call, node, &name).await?
    {
        return Ok(reply);
    }
    let node = peers.search(&name).await?.ok_or_else(absent)?;
    peers.remember(&name, node);
    peers.forward(call, node, &name).await?.ok_or_else(absent)
}

/// After a freeze, a request can come before the news of a successor. A change must not go to the earlier instance,
/// because it would end with that.
async fn is_here(proxy: &Proxy, name: &InstanceName, route: &Route) -> bool {
    let Some(birth) = proxy.instances.get(name).map(|instance| instance.settings.birth) else { return false };
    if route.redirects() && proxy.peers.know_later(name, birth).await {
        close_if_born(proxy, name, birth);
    }
    proxy.instances.get(name).is_some()
}

fn close_if_born(proxy: &Proxy, name: &InstanceName, birth: Birth) {
    if proxy.instances.get(name).is_some_and(|instance| instance.settings.birth == birth) {
        proxy.instances.close_replaced(name);
    }
}

/// A node that was frozen or cut off may come back with an instance of this name. Two would split the partitions.
pub(super) async fn replace_earlier(proxy: Rc<Proxy>, name: InstanceName, birth: Birth) {
    let is_alive = || proxy.instances.get(&name).is_some_and(|instance| instance.settings.birth == birth);
    let tell = async |node| {
        while is_alive() {
            match proxy.peers.send(node, &name, Errand::Replace(birth)).await {
                // That node has a later one.
                Ok(Relayed::Done) => close_if_born(&proxy, &name, birth),
                Ok(_) => return,
                Err(_) => sleep(LIVENESS_INTERVAL).await,
            }
        }
    };
    let others: Vec<_> =
        proxy.broker.host().image().brokers.keys().copied().filter(|node| *node != birth.node).collect();
    join_all(others.into_iter().map(tell)).await;
}

/// Runs the other nodes' errands.
pub(crate) async fn serve(proxy: &Rc<Proxy>, mut arrivals: mpsc::UnboundedReceiver<Arrival>) {
    while let Some(Arrival { relay, mut reply }) = arrivals.recv().await {
        let proxy = Rc::clone(proxy);
        spawn_local(async move {
            let mut handover = Handover::default();
            let Some(outcome) = unless(reply.closed(), run(proxy, relay, &mut handover)).await else { return };
            if reply.send(outcome.unwrap_or(Relayed::Absent)).is_ok() {
                handover.finish().await;
            }
        });
    }
}

impl Handover {
    /// Only a page's arrival is reported, by its acceptance.
    async fn finish(self) {
        let Some(_room) = self.room else { return };
        match self.offer {
            Some(offer) => drop(timeout(HANDOVER_TIME_MAX, offer.has_ended).await),
            None => sleep(HANDOVER_TIME_MAX).await,
        }
    }
}

async fn run(proxy: Rc<Proxy>, Relay { instance: name, errand }: Relay, handover: &mut Handover) -> Option<Relayed> {
    let instance = proxy.instances.get(&name)?;
    let request = match errand {
        Errand::Replace(later) if later > instance.settings.birth => {
            proxy.instances.close_replaced(&name);
            return None;
        }
        Errand::Find | Errand::Replace(_) => return Some(Relayed::Done),
        Errand::Accept(offer) => return instance.lock().await.ok()?.accept(offer).then_some(Relayed::Done),
        Errand::Request(request) => request,
    };

    let builder = hyper::Request::builder().method(&*request.method).uri(request.target).header(ACCEPT, request.accept);
    let (head, ()) = builder.body(()).ok()?.into_parts();
    let (route, parameters) =
        routes::find(&request.method, head.uri.path()).ok().filter(|(route, _)| route.kind == Kind::Instance)?;
    if !is_here(&proxy, &name, route).await {
        return None;
    }
    let caller =
        Caller { principal: Principal::parse(&name.user)?.with_groups(&request.user_groups), address: request.address };
    let call = Rc::new(Call {
        proxy,
        caller,
        head,
        parameters,
        body: request.body.into(),
        stream: Cell::new(None),
        wire: None,
    });

    let answer = async { (route.handler)(&call).await?.paid(&call.proxy.responses).await };
    let Reply { status, media_type, page, offer, room, body: Body::Whole(body), .. } =
        answer.await.unwrap_or_else(Reply::from)
    else {
        return None;
    };
    let offer_id = offer.as_ref().map(|offer| offer.id);
    if body.len() > SMALL_BODY_BYTES {
        *handover = Handover { room, offer };
    }

    let body = String::from_utf8(body.into()).ok()?;
    let media_type = media_type.map(str::to_owned);
    Some(Relayed::Response(HttpResponse { status, media_type, page, offer: offer_id, body }))
}
