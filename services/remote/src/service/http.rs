//! The HTTP client below `object_store`. It reports the progress of uploads, which the library's own client hides.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use object_store::{ClientConfigKey, ClientOptions, PutPayload};
use reqwest::header::CONTENT_RANGE;
use reqwest::{Body, Certificate, Client, StatusCode};

use crate::Progress;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// An upload reports its progress in steps of this size.
const STEP_BYTES: usize = 128 << 10;
/// Linux's default limit of a socket's send buffer.
const BUFFERED_BYTES_MAX: usize = 4 << 20;

/// The root of a listing by S3 or Google, and by Azure.
const LISTING_ELEMENTS: [&str; 2] = ["ListBucket", "EnumerationResults"];

#[derive(Clone, Debug)]
pub(super) struct Connector {
    /// `None` trusts the host's.
    pub(super) authorities: Option<Vec<Certificate>>,
}

/// The extension of a request whose body is this payload.
#[derive(Clone)]
pub(super) struct Upload {
    pub(super) payload: PutPayload,
    pub(super) progress: Progress,
}

#[derive(Debug)]
struct Service(Client);

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        // `reqwest` takes the process's provider. Another thread may have installed it.
        #[expect(deprecated, reason = "it has no post-quantum keys, and is built without CMake (ADR 0022)")]
        let _ = rustls::crypto::ring::default_provider().install_default();

        let may_be_plain = options.get_config_value(&ClientConfigKey::AllowHttp).as_deref() == Some("true");
        let mut builder = Client::builder()
            .user_agent(concat!("thalweg/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(CONNECT_TIMEOUT)
            .tcp_user_timeout(None)
            .http1_only()
            .https_only(!may_be_plain);
        if let Some(authorities) = &self.authorities {
            builder = builder.tls_certs_only(authorities.clone());
        }

        let client = builder.build();
        let client = client.map_err(|error| object_store::Error::Generic { store: "HTTP", source: error.into() })?;
        Ok(HttpClient::new(Service(client)))
    }
}

impl HttpService for Service {
    fn call<'s: 'f, 'f>(&'s self, mut request: HttpRequest) -> BoxFuture<'f, Result<HttpResponse, HttpError>> {
        Box::pin(async move {
            if let Some(upload) = request.extensions_mut().remove::<Upload>() {
                // The library repeats a request after an error of this kind.
                let failed = |error: reqwest::Error| HttpError::new(HttpErrorKind::Request, error.without_url());
                return self.upload(request, upload).await.map_err(failed);
            }

            if is_listing(&request) {
                return self.list(request).await;
            }

            // Some servers, such as rclone's, answer a request for a range with that range and the status 200.
            // `object_store` insists on 206, and then checks `Content-Range` itself.
            let mut response = HttpService::call(&self.0, request).await?;
            if response.status() == StatusCode::OK && response.headers().contains_key(CONTENT_RANGE) {
                *response.status_mut() = StatusCode::PARTIAL_CONTENT;
            }
            Ok(response)
        })
    }
}

fn is_listing(request: &HttpRequest) -> bool {
    let mut parameters = request.uri().query().unwrap_or_default().split('&');
    parameters.any(|parameter| matches!(parameter, "list-type=2" | "comp=list"))
}

impl Service {
    /// `object_store` takes any XML for a listing, so a gateway's own page would be an empty one.
    async fn list(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (mut head, body) = HttpService::call(&self.0, request).await?.into_parts();
        let body = body.bytes().await?;

        let text = String::from_utf8_lossy(&body);
        if head.status.is_success() && !LISTING_ELEMENTS.iter().any(|element| text.contains(element)) {
            head.status = StatusCode::BAD_GATEWAY;
        }
        Ok(HttpResponse::from_parts(head, body.into()))
    }

    async fn upload(&self, request: HttpRequest, upload: Upload) -> reqwest::Result<HttpResponse> {
        let (head, _) = request.into_parts();
        let request = self.0.request(head.method, head.uri.to_string()).headers(head.headers);
        let mut answer = request.body(upload.into_body()).send().await?;

        let status = answer.status();
        let headers = std::mem::take(answer.headers_mut());
        let mut response = HttpResponse::new(answer.bytes().await?.into());
        *response.status_mut() = status;
        *response.headers_mut() = headers;
        Ok(response)
    }
}

impl Upload {
    /// The connection takes a step from the body only when its buffers have room.
    fn into_body(self) -> Body {
        let Self { payload, progress } = self;
        let mut taken_bytes = 0;
        let steps = payload.into_iter().flat_map(steps_of).map(move |step| {
            taken_bytes += step.len();
            progress.set_hidden_bytes(taken_bytes.min(BUFFERED_BYTES_MAX));
            progress.advance(step.len());
            Ok::<_, Infallible>(step)
        });
        Body::wrap_stream(futures::stream::iter(steps))
    }
}

fn steps_of(mut piece: Bytes) -> impl Iterator<Item = Bytes> {
    std::iter::from_fn(move || (!piece.is_empty()).then(|| piece.split_to(piece.len().min(STEP_BYTES))))
}
