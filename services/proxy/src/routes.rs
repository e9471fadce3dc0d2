//! The table of routes. `openapi.json` describes each.

use std::rc::Rc;

use futures::future::LocalBoxFuture;
use percent_encoding::percent_decode_str;

use crate::cluster::{acls, brokers, groups, partitions, settings, topics, v2};
use crate::consume::{events, instances, poll, requests};
use crate::error::{Code, Result};
use crate::http::{Call, Reply};
use crate::limits::NAME_BYTES_MAX;
use crate::produce;

pub(crate) const OPENAPI: &str = include_str!("../openapi.json");

/// The names in a route's braces, with their decoded values.
pub(crate) type Parameters = Vec<(&'static str, String)>;

pub(crate) struct Route {
    method: &'static str,
    path: &'static str,
    pub(crate) kind: Kind,
    pub(crate) handler: fn(&Rc<Call>) -> LocalBoxFuture<'_, Result<Reply>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Plain,
    Records,
    /// Its body may be endless.
    RecordStream,
    /// Its body is a record, of any type.
    AnyBody,
    /// Its client may be one that reconnects only after a 200.
    Events,
    /// The node that has the instance answers.
    Instance,
    /// Its response grows with the cluster.
    Cluster,
}

impl Route {
    /// For an instance: whether it changes the partitions or the positions to read, or ends the instance.
    pub(crate) fn redirects(&self) -> bool {
        self.method != "GET" && !self.path.ends_with("/offsets")
    }
}

impl Kind {
    pub(crate) const fn has_records(self) -> bool {
        matches!(self, Self::Records | Self::RecordStream | Self::AnyBody)
    }
}

macro_rules! routes {
    ($($method:ident $path:literal $kind:ident $handler:path,)*) => {
        &[$(Route { method: stringify!($method), path: $path, kind: Kind::$kind, handler: |call| Box::pin($handler(call)) }),*]
    };
}

/// The first that fits applies.
const ROUTES: &[Route] = routes! {
    POST "/topics/{topic}" Records produce::v2::post,
    POST "/topics/{topic}/partitions/{partition}" Records produce::v2::post,
    POST "/topics/{topic}/raw" AnyBody produce::raw::post,
    PUT "/topics/{topic}/raw" AnyBody produce::raw::post,
    POST "/v3/clusters/{cluster}/topics/{topic}/records" RecordStream produce::stream::post,
    POST "/v3/clusters/{cluster}/topics/{topic}/records:batch" Records produce::v3::post_batch,
    GET "/topics/{topic}/events" Events events::get,
    POST "/consumers/{group}" Plain instances::create,
    DELETE "/consumers/{group}/instances/{instance}" Instance instances::delete,
    GET "/consumers/{group}/instances/{instance}/records" Instance poll::get,
    POST "/consumers/{group}/instances/{instance}/subscription" Instance requests::subscribe,
    GET "/consumers/{group}/instances/{instance}/subscription" Instance requests::subscription,
    DELETE "/consumers/{group}/instances/{instance}/subscription" Instance requests::unsubscribe,
    POST "/consumers/{group}/instances/{instance}/assignments" Instance requests::assign,
    GET "/consumers/{group}/instances/{instance}/assignments" Instance requests::assignments,
    POST "/consumers/{group}/instances/{instance}/positions" Instance requests::seek,
    POST "/consumers/{group}/instances/{instance}/positions/beginning" Instance requests::seek_beginning,
    POST "/consumers/{group}/instances/{instance}/positions/end" Instance requests::seek_end,
    POST "/consumers/{group}/instances/{instance}/offsets" Instance requests::commit,
    GET "/consumers/{group}/instances/{instance}/offsets" Instance requests::committed,
    GET "/" Plain v2::root,
    GET "/openapi.json" Plain v2::openapi,
    GET "/brokers" Cluster v2::brokers,
    GET "/topics" Cluster v2::topics,
    GET "/topics/{topic}" Cluster v2::topic,
    GET "/topics/{topic}/partitions" Cluster v2::partitions,
    GET "/topics/{topic}/partitions/{partition}" Cluster v2::partitions,
    GET "/topics/{topic}/partitions/{partition}/offsets" Cluster v2::offsets,
    GET "/v3/clusters" Cluster brokers::clusters,
    GET "/v3/clusters/{cluster}" Cluster brokers::clusters,
    GET "/v3/clusters/{cluster}/brokers" Cluster brokers::get,
    GET "/v3/clusters/{cluster}/brokers/{broker}" Cluster brokers::get,
    GET "/v3/clusters/{cluster}/brokers/{broker}/partition-replicas" Cluster partitions::of_broker,
    GET "/v3/clusters/{cluster}/topics" Cluster topics::get,
    GET "/v3/clusters/{cluster}/topics/{topic}" Cluster topics::get,
    POST "/v3/clusters/{cluster}/topics" Cluster topics::create,
    PATCH "/v3/clusters/{cluster}/topics/{topic}" Cluster topics::grow,
    DELETE "/v3/clusters/{cluster}/topics/{topic}" Cluster topics::delete,
    GET "/v3/clusters/{cluster}/topics/{topic}/partitions" Cluster partitions::get,
    GET "/v3/clusters/{cluster}/topics/{topic}/partitions/{partition}" Cluster partitions::get,
    GET "/v3/clusters/{cluster}/topics/{topic}/partitions/{partition}/offset" Cluster partitions::offsets,
    GET "/v3/clusters/{cluster}/topics/{topic}/partitions/{partition}/replicas" Cluster partitions::replicas,
    GET "/v3/clusters/{cluster}/topics/{topic}/partitions/{partition}/replicas/{broker}" Cluster partitions::replicas,
    GET "/v3/clusters/{cluster}/topics/{topic}/partitions/-/reassignment" Cluster partitions::moves,
    GET "/v3/clusters/{cluster}/topics/{topic}/partitions/{partition}/reassignment" Cluster partitions::moves,
    GET "/v3/clusters/{cluster}/topics/-/configs" Cluster settings::of_all_topics,
    GET "/v3/clusters/{cluster}/brokers/-/configs" Cluster settings::of_all_brokers,
    GET "/v3/clusters/{cluster}/topics/{topic}/configs" Cluster settings::get,
    GET "/v3/clusters/{cluster}/topics/{topic}/configs/{name}" Cluster settings::get,
    PUT "/v3/clusters/{cluster}/topics/{topic}/configs/{name}" Cluster settings::set,
    DELETE "/v3/clusters/{cluster}/topics/{topic}/configs/{name}" Cluster settings::reset,
    POST "/v3/clusters/{cluster}/topics/{topic}/configs:alter" Cluster settings::alter,
    GET "/v3/clusters/{cluster}/brokers/{broker}/configs" Cluster settings::get,
    GET "/v3/clusters/{cluster}/brokers/{broker}/configs/{name}" Cluster settings::get,
    PUT "/v3/clusters/{cluster}/brokers/{broker}/configs/{name}" Cluster settings::set,
    DELETE "/v3/clusters/{cluster}/brokers/{broker}/configs/{name}" Cluster settings::reset,
    POST "/v3/clusters/{cluster}/brokers/{broker}/configs:alter" Cluster settings::alter,
    GET "/v3/clusters/{cluster}/broker-configs" Cluster settings::get,
    GET "/v3/clusters/{cluster}/broker-configs/{name}" Cluster settings::get,
    PUT "/v3/clusters/{cluster}/broker-configs/{name}" Cluster settings::set,
    DELETE "/v3/clusters/{cluster}/broker-configs/{name}" Cluster settings::reset,
    POST "/v3/clusters/{cluster}/broker-configs:alter" Cluster settings::alter,
    GET "/v3/clusters/{cluster}/consumer-groups" Cluster groups::get,
    GET "/v3/clusters/{cluster}/consumer-groups/{group}" Cluster groups::get,
    GET "/v3/clusters/{cluster}/consumer-groups/{group}/consumers" Cluster groups::members,
    GET "/v3/clusters/{cluster}/consumer-groups/{group}/consumers/{consumer}" Cluster groups::members,
    GET "/v3/clusters/{cluster}/consumer-groups/{group}/consumers/{consumer}/assignments" Cluster groups::assignments,
    GET "/v3/clusters/{cluster}/consumer-groups/{group}/consumers/{consumer}/assignments/{topic}/partitions/{partition}" Cluster groups::assignments,
    GET "/v3/clusters/{cluster}/consumer-groups/{group}/lags" Cluster groups::lags,
    GET "/v3/clusters/{cluster}/consumer-groups/{group}/lags/{topic}/partitions/{partition}" Cluster groups::lags,
    GET "/v3/clusters/{cluster}/consumer-groups/{group}/lag-summary" Cluster groups::lag_summary,
    GET "/v3/clusters/{cluster}/acls" Cluster acls::get,
    POST "/v3/clusters/{cluster}/acls" Cluster acls::create,
    POST "/v3/clusters/{cluster}/acls:batch" Cluster acls::create_batch,
    DELETE "/v3/clusters/{cluster}/acls" Cluster acls::delete,
};

pub(crate) fn find(method: &str, path: &str) -> Result<(&'static Route, Parameters)> {
    let fitting = || ROUTES.iter().filter(|route| route.fits(path));
    // A poll's answer without its body would skip records.
    let takes = |route: &&Route| {
        route.method == method || (route.method, method) == ("GET", "HEAD") && route.kind != Kind::Instance
    };
    if let Some(route) = fitting().find(takes) {
        return Ok((route, route.parameters(path)?));
    }
    match fitting().map(|route| route.method).collect::<Vec<_>>().join(", ").as_str() {
        "" => Err(Code::NotFound.because("There is no such route: /openapi.json lists them.")),
        methods => Err(Code::WrongMethod.because(format_args!("This route takes {methods}."))),
    }
}

fn segments(path: &str) -> impl Iterator<Item = &str> {
    path.trim_matches('/').split('/')
}

impl Route {
    fn fits(&self, path: &str) -> bool {
        let mut given = segments(path);
        let takes = |own: &str, given: &str| own == given || own.starts_with('{') && !given.is_empty();
        segments(self.path).all(|own| given.next().is_some_and(|given| takes(own, given))) && given.next().is_none()
    }

    fn parameters(&self, path: &str) -> Result<Parameters> {
        let mut parameters = Parameters::new();
        for (own, given) in segments(self.path).zip(segments(path)).filter(|(own, _)| own.starts_with('{')) {
            let name = own.trim_matches(['{', '}']);
            match percent_decode_str(given).decode_utf8() {
                Ok(value) if value.len() <= NAME_BYTES_MAX => parameters.push((name, value.into_owned())),
                _ => {
                    return Err(Code::BadRequest
                        .because(format_args!("The {name} must be UTF-8 of at most {NAME_BYTES_MAX} bytes.")));
                }
            }
        }
        Ok(parameters)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;

    #[test]
    fn the_openapi_document_has_exactly_the_routes() {
        let document: serde_json::Value = serde_json::from_str(OPENAPI).unwrap();
        let paths = document["paths"].as_object().unwrap();
        for Route { method, path, .. } in ROUTES {
            assert!(paths[*path][method.to_lowercase()].is_object(), "{method} {path}");
            assert_eq!(find(method, path).unwrap().0.path, *path, "an earlier route hides it");
        }
        let described = paths.values().flat_map(|path| path.as_object().unwrap().keys());
        assert_eq!(described.filter(|key| *key != "parameters").count(), ROUTES.len());
    }
}
