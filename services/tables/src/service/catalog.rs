//! Iceberg's REST catalog, for reading. A table has the access rules of its topic's name.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{self, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, StatusCode};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use thalweg_messages::table::{ERRORS_NAMESPACE, NAMESPACE};
use thalweg_model::metadata::{Objection, Table, TableFiles};
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_service::http::{self, BodyMemory, Connection, Limits, LoginError, Logins, WholeBody};
use thalweg_service::{Broker, Caller, Denial};
use tokio::sync::Semaphore;

use super::local::Local;
use super::{NAME, Neighbours};
use crate::Site as _;
use crate::folder::Folder;

const RESPONSES_BYTES_MAX: usize = 64 << 20;
/// The files of metadata that are being read.
const LOADS_MAX: usize = 4;
const ENDPOINTS: [&str; 6] = [
    "GET /v1/{prefix}/namespaces",
    "GET /v1/{prefix}/namespaces/{namespace}",
    "HEAD /v1/{prefix}/namespaces/{namespace}",
    "GET /v1/{prefix}/namespaces/{namespace}/tables",
    "GET /v1/{prefix}/namespaces/{namespace}/tables/{table}",
    "HEAD /v1/{prefix}/namespaces/{namespace}/tables/{table}",
];

pub(super) struct Catalog {
    broker: Broker,
    site: Local,
    logins: Arc<Logins>,
    responses: Arc<BodyMemory>,
    loads: Semaphore,
}

/// An error, with the name of the exception that Iceberg's clients raise for it.
struct Refusal {
    status: StatusCode,
    kind: &'static str,
    message: String,
}

impl Refusal {
    fn new(status: StatusCode, kind: &'static str, message: impl ToString) -> Self {
        Self { status, kind, message: message.to_string() }
    }

    fn forbidden(message: impl ToString) -> Self {
        Self::new(StatusCode::FORBIDDEN, "ForbiddenException", message)
    }

    fn unavailable(message: impl ToString) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailableException", message)
    }

    fn into_response(self) -> Response<WholeBody> {
        let error = json!({ "error": { "message": self.message, "type": self.kind, "code": self.status.as_u16() } });
        respond(self.status, error.to_string().into())
    }
}

impl From<LoginError> for Refusal {
    fn from(error: LoginError) -> Self {
        match error {
            LoginError::Starting | LoginError::NoKeys => Self::unavailable(error),
            LoginError::Braked { .. } => Self::new(StatusCode::TOO_MANY_REQUESTS, "SlowDownException", error),
            _ => Self::new(StatusCode::UNAUTHORIZED, "NotAuthorizedException", error),
        }
    }
}

impl http::Site for Catalog {
    const NAME: &'static str = NAME;
    const LIMITS: Limits = Limits::REGISTRY;
    type Body = WholeBody;

    async fn answer(self: &Rc<Self>, request: Request<Incoming>, connection: &Connection) -> Response<WholeBody> {
        let (head, body) = request.into_parts();
        let answered = async {
            let caller = self.logins.authenticate(&head.headers, &connection.peer).await?;
            let content = self.route(&head, &caller).await?;
            if head.method == Method::HEAD {
                return Ok(respond(StatusCode::NO_CONTENT, Bytes::new()));
            }
            let held = self.responses.hold_response(content, &connection.occupant).await;
            let content = held.ok_or_else(|| Refusal::unavailable("The catalog holds too many large responses."))?;
            Ok(respond(StatusCode::OK, content))
        };
        let response = answered.await.unwrap_or_else(Refusal::into_response);
        connection.discard(body).await;
        response
    }

    fn forbid(&self, why: &'static str) -> Response<WholeBody> {
        Refusal::forbidden(why).into_response()
    }
}

impl Catalog {
    pub(super) fn new(broker: Broker, neighbours: Neighbours, listener: usize) -> Self {
        Self {
            site: Local::new(broker.clone(), neighbours),
            logins: Logins::new(NAME, broker.clone(), listener),
            responses: BodyMemory::new(RESPONSES_BYTES_MAX),
            loads: Semaphore::new(LOADS_MAX),
            broker,
        }
    }

    async fn route(&self, head: &Parts, caller: &Caller) -> Result<Bytes, Refusal> {
        if !matches!(head.method, Method::GET | Method::HEAD) {
            return Err(Refusal::forbidden("This catalog is read-only: a table follows its topic."));
        }
        let path = head.uri.path().split('/').filter(|part| !part.is_empty());
        let path: Vec<_> = path.map(|part| percent_decode_str(part).decode_utf8_lossy()).collect();
        let has_parent = head.uri.query().is_some_and(|query| {
            query.split('&').any(|it| it.strip_prefix("parent=").is_some_and(|name| !name.is_empty()))
        });

        let json = match path.iter().map(|part| &**part).collect::<Vec<_>>()[..] {
            ["v1", "config"] => json!({ "defaults": {}, "overrides": {}, "endpoints": ENDPOINTS }),
            ["v1", "namespaces"] if has_parent => json!({ "namespaces": [] }),
            ["v1", "namespaces"] => json!({ "namespaces": [[NAMESPACE], [ERRORS_NAMESPACE]] }),
            ["v1", "namespaces", namespace, ..] if ![NAMESPACE, ERRORS_NAMESPACE].contains(&namespace) => {
                let message = format!("The namespaces are {NAMESPACE} and {ERRORS_NAMESPACE}.");
                return Err(Refusal::new(StatusCode::NOT_FOUND, "NoSuchNamespaceException", message));
            }
            ["v1", "namespaces", namespace] => json!({ "namespace": [namespace], "properties": {} }),
            ["v1", "namespaces", namespace, "tables"] => json!({ "identifiers": self.list(namespace, caller) }),
            ["v1", "namespaces", namespace, "tables", name] => return self.load(namespace, name, caller).await,
            _ => {
                return Err(Refusal::new(
                    StatusCode::NOT_FOUND,
                    "NotFoundException",
                    "This catalog has no such route.",
                ));
            }
        };
        Ok(json.to_string().into())
    }

    /// Some engines load every table that is listed, so it has only those that the caller can load.
    fn list(&self, namespace: &str, caller: &Caller) -> Value {
        let rights = self.broker.rights(caller);
        let is_open = |table: &Table| {
            table.progress.files.is_some()
                && rights.allow(Operation::Read, ResourceType::Topic, &table.name)
                && !self.is_masked(table)
        };
        let image = self.broker.host().image();
        let open = image.tables.named.values().filter(|table| is_open(table));
        open.map(|table| json!({ "namespace": [namespace], "name": table.name })).collect()
    }

    fn is_masked(&self, table: &Table) -> bool {
        self.site.has_masked_fields(table) || table.objections.values().any(|it| *it == Objection::MaskedFields)
    }

    async fn load(&self, namespace: &str, name: &str, caller: &Caller) -> Result<Bytes, Refusal> {
        let host = self.broker.host();
        if !self.broker.rights(caller).allow(Operation::Read, ResourceType::Topic, name) {
            let denial =
                Denial { operation: Operation::Read, resource: ResourceType::Topic, name: format!("{name:.249}") };
            host.note_denial(NAME, caller, &denial);
            return Err(Refusal::forbidden("A table needs the right to read its topic."));
        }

        let _turn = self.loads.acquire().await;
        let image = host.image();
        let found = image.tables.named.get(name).and_then(|table| Some((table, table.progress.files.as_ref()?)));
        let Some((table, TableFiles { rows, errors, .. })) = found else {
            let message = "No such table exists yet. `thalweg table list` shows them all.";
            return Err(Refusal::new(StatusCode::NOT_FOUND, "NoSuchTableException", message));
        };
        if self.is_masked(table) {
            return Err(Refusal::forbidden("The console masks fields of this topic."));
        }

        let folder = Folder::open(&self.site, &table.location).map_err(Refusal::unavailable)?;
        let path = if namespace == NAMESPACE { rows } else { errors };
        let metadata = folder.get(path).await.map_err(Refusal::unavailable)?;
        let start = format!(r#"{{"metadata-location":{},"config":{{}},"metadata":"#, Value::from(folder.url_of(path)));
        Ok([start.as_bytes(), &metadata, b"}"].concat().into())
    }
}

fn respond(status: StatusCode, content: Bytes) -> Response<WholeBody> {
    let mut response = Response::new(WholeBody::new(content));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    if status == StatusCode::UNAUTHORIZED {
        headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"tables\""));
    }
    response
}
