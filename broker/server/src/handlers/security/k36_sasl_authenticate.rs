//! SaslAuthenticate (KIP-152)
//!
//! Behaviour: exchanges one message of the mechanism that SaslHandshake selected. A failure closes the connection after
//! `connection.failed.authentication.delay.ms`. A connection that expects no authentication gets ILLEGAL_SASL_STATE.
//!
//! Version notes:
//! - v1 returns the session lifetime; the client re-authenticates on the same connection before it ends (KIP-368)

use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use super::sasl::{self, Accepted};
use crate::request::{Answer, Context, decode_flat};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 2 };

pub(crate) fn start(context: Context, body: Bytes) -> LocalBoxFuture<'static, Answer> {
    handle(context, body).boxed_local()
}

async fn handle(context: Context, body: Bytes) -> Answer {
    let request = match decode_flat::<SaslAuthenticateRequest>(&context, body) {
        Ok(request) => request,
        Err(close) => return close,
    };
    let answer = |response: &SaslAuthenticateResponse| context.respond(response);
    let failed = |code: ErrorCode, why: &str| {
        let why = StrBytes::from_string(why.to_owned());
        answer(&SaslAuthenticateResponse::default().with_error_code(code.code()).with_error_message(Some(why)))
    };
    if !context.client.is_stranger() {
        return failed(
            ErrorCode::IllegalSaslState,
            "SaslAuthenticate request received after successful authentication",
        );
    }
    match sasl::take(&context.core, &context.client, context.client_id.as_deref(), &request.auth_bytes).await {
        Ok(Accepted { message, lifetime }) => answer(
            &SaslAuthenticateResponse::default().with_auth_bytes(message).with_session_lifetime_ms(millis(lifetime)),
        ),
        Err(refused) => {
            let answer = refused.is_told.then(|| failed(ErrorCode::SaslAuthenticationFailed, &refused.why));
            sasl::refuse(&context.core, answer.unwrap_or(Answer::Nothing), refused.explanation()).await
        }
    }
}

fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}
