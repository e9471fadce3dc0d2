//! This node's consumer instances, from their creation to their end.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use serde::Deserialize;
use serde_json::json;
use thalweg_client::consumer::Start;
use thalweg_messages::relay::{Birth, InstanceName};
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_service::tasks::spawn_local;
use tokio::sync::oneshot;
use uuid::Uuid;

use super::commits::Cover;
use super::instance::{Instance, Settings, State, absent};
use super::reader::Reader;
use super::relay;
use crate::error::{Code, Result};
use crate::formats::json::Loose;
use crate::http::{Call, Reply, escaped};
use crate::limits::NAME_BYTES_MAX;

#[derive(Default)]
pub(crate) struct Instances {
    all: RefCell<HashMap<InstanceName, Rc<Instance>>>,
    is_stopping: Cell<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Request {
    name: Option<String>,
    /// An older word for the name.
    id: Option<String>,
    format: Option<String>,
    #[serde(rename = "auto.offset.reset")]
    reset: Option<String>,
    #[serde(rename = "auto.commit.enable", alias = "enable.auto.commit")]
    commits_itself: Option<Loose<String>>,
    #[serde(rename = "isolation.level")]
    isolation: Option<String>,
    #[serde(rename = "consumer.request.timeout.ms")]
    poll_ms: Option<Loose<u64>>,
    /// A poll always returns with its first records.
    #[serde(rename = "fetch.min.bytes")]
    _fetch_min_bytes: Option<Loose<i64>>,
}

impl Instances {
    pub(super) fn get(&self, name: &InstanceName) -> Option<Rc<Instance>> {
        self.all.borrow().get(name).cloned()
    }

    pub(super) fn close_replaced(&self, name: &InstanceName) {
        if let Some(earlier) = self.remove(name) {
            spawn_local(async move { drop(earlier.close(|_| Cover::Nothing).await) });
        }
    }

    fn remove(&self, name: &InstanceName) -> Option<Rc<Instance>> {
        self.all.borrow_mut().remove(name)
    }

    pub(crate) fn close_idle(&self, timeout: Duration) {
        for (_, idle) in self.all.borrow_mut().extract_if(|_, instance| instance.used.get().elapsed() > timeout) {
            // Its polls have committed the confirmed pages. A further commit could set a successor's offsets back.
            spawn_local(async move { drop(idle.close(|_| Cover::Nothing).await) });
        }
    }

    /// Ends each instance as its deletion would. Its requests wait for that, so a successor starts after the commit.
    pub(crate) async fn stop(&self) {
        self.is_stopping.set(true);
        let all = self.all.borrow().clone();
        let end = async |(name, instance): (InstanceName, Rc<Instance>)| {
            drop(instance.close(State::usual_cover).await);
            self.remove(&name);
        };
        join_all(all.into_iter().map(&end)).await;
    }
}

pub(super) fn name_in(call: &Call) -> InstanceName {
    InstanceName {
        user: call.caller.principal.to_string(),
        group: call.named("group").to_owned(),
        name: call.named("instance").to_owned(),
    }
}

/// The instance in the path. The caller's host or groups may differ from those of its creation.
pub(super) fn of(call: &Call) -> Result<Rc<Instance>> {
    let instance = call.proxy.instances.get(&name_in(call)).ok_or_else(absent)?;
    instance.access.follow(&call.caller);
    call.require(Operation::Read, ResourceType::Group, &instance.group)?;
    instance.used.set(Instant::now());
    Ok(instance)
}

/// The meaning of a setting's value. The first choice is the default.
pub(super) fn choose<T: Copy>(setting: &str, given: Option<&str>, choices: &[(&str, T)]) -> Result<T> {
    let found = choices.iter().find(|(word, _)| given.is_none_or(|given| given.trim().eq_ignore_ascii_case(word)));
    let words = || choices.iter().map(|(word, _)| *word).collect::<Vec<_>>().join(", ");
    found
        .map(|(_, meaning)| *meaning)
        .ok_or_else(|| Code::BadSetting.because(format_args!("{setting} must be one of {}.", words())))
}

impl Request {
    fn instance(&self, call: &Call) -> Result<Instance> {
        let automatic = self.commits_itself.as_ref().map(|word| word.0.as_str());
        let settings = Settings {
            birth: Birth { unix_ms: call.proxy.broker.host().date_ms(), node: call.proxy.broker.node() },
            format: self
                .format
                .as_deref()
                .unwrap_or("binary")
                .parse()
                .map_err(|why| Code::Unprocessable.because(why))?,
            commits_itself: choose("auto.commit.enable", automatic, &[("true", true), ("false", false)])?,
            poll_time: Duration::from_millis(self.poll_ms.map_or(1000, |ms| ms.0)),
        };
        let read_committed = choose(
            "isolation.level",
            self.isolation.as_deref(),
            &[("read_uncommitted", false), ("read_committed", true)],
        )?;
        let resets = [("latest", Some(Start::End)), ("earliest", Some(Start::Beginning)), ("none", None)];
        let reset = choose("auto.offset.reset", self.reset.as_deref(), &resets)?;

        let reader = Reader::new(&call.proxy, &call.caller, reset, read_committed);
        Ok(Instance::new(call.named("group"), settings, reader, call.proxy.consumers.take(1)?))
    }
}

pub(crate) async fn create(call: &Call) -> Result<Reply> {
    call.require(Operation::Read, ResourceType::Group, call.named("group"))?;
    let request: Request = call.json()?;
    let instance = request.instance(call)?;
    let chosen = request.id.or(request.name);
    if chosen.as_ref().is_some_and(|name| !(1..=NAME_BYTES_MAX).contains(&name.len())) {
        return Err(Code::BadSetting.because(format_args!("A name has from 1 to {NAME_BYTES_MAX} bytes.")));
    }
    let name = InstanceName {
        name: chosen.clone().unwrap_or_else(|| format!("rest-consumer-{}", Uuid::new_v4())),
        ..name_in(call)
    };

    let all = &call.proxy.instances.all;
    // A silent node must not keep its clients from beginning again.
    let is_elsewhere = chosen.is_some() && matches!(call.proxy.peers.search(&name).await, Ok(Some(_)));
    if is_elsewhere || all.borrow().contains_key(&name) {
        return Err(Code::NameTaken.because("This group has an instance of that name. Use it, or delete it."));
    }
    if call.proxy.instances.is_stopping.get() {
        return Err(Code::Unavailable.because("This node is stopping. Try another one."));
    }
    let birth = instance.settings.birth;
    all.borrow_mut().insert(name.clone(), Rc::new(instance));
    if chosen.is_some() {
        spawn_local(relay::replace_earlier(Rc::clone(&call.proxy), name.clone(), birth));
    }

    let base_uri = format!("{}/consumers/{}/instances/{}", call.base_url(), escaped(&name.group), escaped(&name.name));
    Ok(Reply::json(&json!({"instance_id": name.name, "base_uri": base_uri})))
}

/// It goes on if the client leaves.
pub(crate) async fn delete(call: &Call) -> Result<Reply> {
    let instance = call.proxy.instances.remove(&name_in(call)).ok_or_else(absent)?;
    instance.access.follow(&call.caller);
    let (ending, has_ended) = oneshot::channel();
    spawn_local(async move { drop(ending.send(instance.close(State::usual_cover).await)) });
    has_ended.await.map_err(|_| absent())??;
    Ok(Reply::empty(204))
}
