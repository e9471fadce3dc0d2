//! Creates the coordinators' topics on first use.

use thalweg_cluster::balance::Placer;
use thalweg_protocol::error::ErrorCode;

use crate::creation;
use crate::request::Context;

/// Creates a coordinator's topic if it is not there yet.
pub async fn ensure_topic(context: &Context, name: &str) -> Result<(), ErrorCode> {
    let core = &context.core;
    let image = core.image();
    if image.topic(name).is_some() {
        return Ok(());
    }
    let topic = creation::by_default(&core.shared.config, &mut Placer::new(core, &image), name)
        .map_err(|_| ErrorCode::CoordinatorNotAvailable)?;
    match creation::create(core, vec![topic]).await.pop() {
        Some(Ok(_)) => Ok(()),
        Some(Err(refused)) if refused.code == ErrorCode::TopicAlreadyExists => Ok(()),
        _ => Err(ErrorCode::CoordinatorNotAvailable),
    }
}
