//! Requests of the node's other services.

use std::sync::Arc;

use thalweg_decoder::SchemaSource;
use thalweg_schema::wire::SchemaKey;
use thalweg_service::Caller;
use thalweg_service::schemas::{Answer, Refusal, Schemas};

use crate::Registry;
use crate::api::Request;
use crate::error::{Error, Result};
use crate::service::{Asked, Service};

impl Schemas for Registry {
    fn request(&self, caller: Caller, method: &str, target: &str, body: Vec<u8>) -> Answer<Vec<u8>> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let request = Request::new(method, path, query);
        self.run(|service| async move {
            let mut request = request?;
            request.body = body.into();
            Ok(service.answer(Asked { request, caller, _memory: None }).await?.body)
        })
    }

    fn schema(&self, caller: Caller, key: SchemaKey, subject: &str) -> Answer<SchemaSource> {
        self.source(caller, request_for(key, subject))
    }

    fn schema_in_topic(&self, caller: Caller, key: SchemaKey, topic: &str) -> Answer<SchemaSource> {
        let request = request_for(key, &format!("{topic}-value"));
        self.source(caller, request.map(|request| request.granting(topic)))
    }
}

fn request_for(key: SchemaKey, subject: &str) -> Result<Request> {
    let path = match key {
        SchemaKey::Id(id) => format!("schemas/ids/{id}"),
        SchemaKey::Guid(guid) => format!("schemas/guids/{guid}"),
    };
    let query = form_urlencoded::Serializer::new(String::new()).append_pair("subject", subject).finish();
    Request::new("GET", &path, &query)
}

impl Registry {
    fn source(&self, caller: Caller, request: Result<Request>) -> Answer<SchemaSource> {
        self.run(|service| async move { service.source(Asked { request: request?, caller, _memory: None }).await })
    }

    fn run<T: Send + 'static, F>(&self, work: impl FnOnce(Arc<Service>) -> F) -> Answer<T>
    where
        F: Future<Output = Result<T>> + Send + 'static,
    {
        self.service.store.wake();
        let task = self.runtime.spawn(work(Arc::clone(&self.service)));
        Box::pin(async move {
            let answered = task.await.expect("a panic ends the process, and the runtime never stops");
            answered.map_err(|Error { code, message, .. }| Refusal { status: code.status(), message })
        })
    }
}
