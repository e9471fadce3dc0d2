//! SaslHandshake
//!
//! Behaviour: the client selects a mechanism. If the listener does not offer it, the response lists the enabled
//! mechanisms and the connection is closed. A connection that expects no authentication gets ILLEGAL_SASL_STATE.
//!
//! Version notes:
//! - v0: the mechanism's messages follow as raw frames
//! - v1: they are wrapped in SaslAuthenticate requests (KIP-152)

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{SaslHandshakeRequest, SaslHandshakeResponse};

use super::sasl;
use crate::audit::Entry;
use crate::request::{Answer, Context, decode_flat};
use crate::security::sasl::HandshakeAnswer;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

pub(crate) fn start(context: Context, body: Bytes) -> LocalBoxFuture<'static, Answer> {
    handle(context, body).boxed_local()
}

async fn handle(context: Context, body: Bytes) -> Answer {
    let request = match decode_flat::<SaslHandshakeRequest>(&context, body) {
        Ok(request) => request,
        Err(close) => return close,
    };
    let config = context.core.config();
    let listener = context.client.origin.listener().and_then(|index| config.sasl.of(index));
    let answered = match (context.client.sasl(), listener) {
        (Some(session), Some(listener)) => {
            session.borrow_mut().shake_hands(context.version, &request.mechanism, listener)
        }
        _ => HandshakeAnswer::IllegalState,
    };
    let code = match answered {
        HandshakeAnswer::Accepted => ErrorCode::None,
        HandshakeAnswer::Unsupported => ErrorCode::UnsupportedSaslMechanism,
        HandshakeAnswer::IllegalState => ErrorCode::IllegalSaslState,
    };
    let mut response = SaslHandshakeResponse::default().with_error_code(code.code());
    if let Some(listener) = listener.filter(|_| answered != HandshakeAnswer::IllegalState) {
        response.mechanisms = sasl::names(&listener.mechanisms);
    }
    let answer = context.respond(&response);
    if answered == HandshakeAnswer::Unsupported {
        context.core.recorder.note_login("unsupported", false);
        let name: String = request.mechanism.chars().take(32).collect();
        context.audit(Entry::new("login.sasl", "user", "").result(code).with("mechanism", &name));
        return sasl::refuse(&context.core, answer, format!("Unsupported SASL mechanism {name:?}")).await;
    }
    answer
}
