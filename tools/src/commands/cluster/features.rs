//! `thalweg cluster features` (KIP-584)

use clap::Args;
use serde::Serialize;
use thalweg_client::{Connection, text};
use thalweg_protocol::messages::update_features_request::FeatureUpdateKey;
use thalweg_protocol::messages::{ApiVersionsRequest, UpdateFeaturesRequest};

use crate::cli::Global;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::near::suggestion;
use crate::output::Table;

/// Kafka's `FeatureUpdate.UpgradeType`.
const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Set a feature's level; may be repeated
    #[arg(long, value_name = "FEATURE=LEVEL", value_parser = level)]
    set: Vec<(String, i16)>,
    /// Allow --set to lower a level
    #[arg(long, requires = "set")]
    downgrade: bool,
    /// Validate the request without applying it
    #[arg(long, requires = "set")]
    validate_only: bool,
}

#[derive(Serialize)]
struct Features {
    features: Vec<Feature>,
}

#[derive(Serialize)]
struct Feature {
    name: String,
    level: i16,
    level_min: i16,
    level_max: i16,
}

fn level(text: &str) -> Result<(String, i16), &'static str> {
    let parsed = text.split_once('=').and_then(|(name, level)| Some((name.to_owned(), level.parse().ok()?)));
    parsed.ok_or("expected FEATURE=LEVEL, such as share.version=1")
}

pub(super) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    if !arguments.set.is_empty() {
        update(global, &mut cluster, arguments)?;
    }
    global.output().emit(&Features { features: describe(cluster.any()?)? }, |list| {
        let mut table = Table::new(["feature", "level", "supported"]);
        for it in &list.features {
            table.row([it.name.clone(), it.level.to_string(), format!("{}-{}", it.level_min, it.level_max)]);
        }
        table.render()
    })
}

/// Versions before 4 omit the features that can be turned off.
fn describe(connection: &mut Connection) -> Result<Vec<Feature>, Failure> {
    let request = ApiVersionsRequest::default()
        .with_client_software_name(text("thalweg"))
        .with_client_software_version(text(env!("CARGO_PKG_VERSION")));
    let response = connection.call_within(&request, 3..=4)?;
    Failure::check("cannot list the features", response.error_code, None)?;
    let features = response.supported_features.iter().map(|it| {
        let finalized = response.finalized_features.iter().find(|finalized| finalized.name == it.name);
        let level = finalized.map_or(0, |finalized| finalized.max_version_level);
        Feature { name: it.name.to_string(), level, level_min: it.min_version, level_max: it.max_version }
    });
    let mut features: Vec<Feature> = features.collect();
    features.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(features)
}

fn update(global: &Global, cluster: &mut Cluster, arguments: &Arguments) -> Result<(), Failure> {
    let features = describe(cluster.any()?)?;
    let updates = arguments.set.iter().map(|(name, level)| {
        let feature = features.iter().find(|feature| feature.name == *name).ok_or_else(|| {
            let guess = suggestion(name, features.iter().map(|feature| feature.name.as_str()));
            Failure::new(format!("there is no feature `{name}`"))
                .hint(guess.unwrap_or("leave out --set to list them".into()))
        })?;
        if *level < feature.level && !arguments.downgrade {
            return Err(
                Failure::new(format!("`{name}` is at level {}", feature.level)).hint("a lower level needs --downgrade")
            );
        }
        let kind = if *level < feature.level { SAFE_DOWNGRADE } else { UPGRADE };
        Ok(FeatureUpdateKey::default().with_feature(text(name)).with_max_version_level(*level).with_upgrade_type(kind))
    });
    let request = UpdateFeaturesRequest::default()
        .with_timeout_ms(global.timeout_ms())
        .with_feature_updates(updates.collect::<Result<_, _>>()?)
        .with_validate_only(arguments.validate_only);
    let response = cluster.call_controller(&request)?;
    Failure::check("cannot change the features", response.error_code, response.error_message.as_deref())?;
    for it in &response.results {
        Failure::check(format_args!("cannot change `{}`", it.feature), it.error_code, it.error_message.as_deref())?;
    }
    if !arguments.validate_only {
        let has = |found: &[Feature], (name, level): &(String, i16)| {
            found.iter().any(|it| it.name == *name && it.level == *level)
        };
        cluster.await_all(|node| describe(node).map(|found| arguments.set.iter().all(|wanted| has(&found, wanted))));
    }
    Ok(())
}
