//! `thalweg debug bundle`: a missing part becomes a note, because bundles are made when things are broken.

use std::fs::{self, File};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::thread;

use clap::Args;
use serde::Serialize;
use serde_json::json;
use thalweg_messages::diagnostics::PROFILE_SECONDS_MAX;
use thalweg_protocol::error::ErrorCode;

use super::archive;
use super::collect::{self, Folder};
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::diagnostics::{self, Target};
use crate::failure::Failure;
use crate::{output, time};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The file to create [default: thalweg-bundle-TIME.tar.gz]
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Only these nodes, separated by commas [default: all]
    #[arg(long = "node", value_name = "ID", value_delimiter = ',')]
    nodes: Vec<i32>,
    /// How long to sample the metrics and the CPU
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=PROFILE_SECONDS_MAX))]
    pub(super) seconds: u64,
    /// Omit the CPU profile
    #[arg(long)]
    pub(super) no_profile: bool,
}

#[derive(Serialize)]
struct Written {
    file: String,
    size_bytes: u64,
    /// The missing parts, with the reasons.
    notes: Vec<String>,
}

pub(super) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let targets = diagnostics::targets(global, &mut cluster, &arguments.nodes)?;
    let started = time::format_ms(time::now_ms());
    let name = format!("thalweg-bundle-{}Z", started.split('.').next().unwrap_or_default().replace(['-', ':'], ""));
    let path = arguments.output.clone().unwrap_or_else(|| format!("{name}.tar.gz").into());
    let unwritable = |error| {
        Failure::new(format!("cannot write {}: {error}", path.display())).hint("name another file with --output")
    };
    let file = File::options().write(true).create_new(true).mode(0o600).open(&path).map_err(unwritable)?;
    let written = gather(global, arguments, &mut cluster, &targets).and_then(|mut bundle| {
        let notes: Vec<_> = bundle.missing.iter().map(|(part, failure)| format!("{part}: {failure}")).collect();
        let version = env!("CARGO_PKG_VERSION");
        let summary =
            json!({ "started": started, "seconds": arguments.seconds, "tool_version": version, "notes": notes });
        bundle.add_json("bundle.json", Ok(summary));
        let size_bytes = archive::write(file, &name, &bundle.files).map_err(unwritable)?;
        Ok(Written { file: path.display().to_string(), size_bytes, notes })
    });
    if written.is_err() {
        let _ = fs::remove_file(&path);
    }
    global.output().emit(&written?, text_of)
}

/// All nodes are sampled during the same seconds.
fn gather(
    global: &Global,
    arguments: &Arguments,
    cluster: &mut Cluster,
    targets: &[Target],
) -> Result<Folder, Failure> {
    let mut bundle = Folder::default();
    thread::scope(|scope| {
        let running: Vec<_> =
            targets.iter().map(|target| scope.spawn(|| collect::node(global, arguments, target))).collect();
        bundle.add_folder("cluster", Ok(collect::cluster(cluster)));
        for (target, thread) in targets.iter().zip(running) {
            match collect::join(thread) {
                Err(failure) if failure.code() == Some(ErrorCode::ClusterAuthorizationFailed) => {
                    return Err(failure.hint("a bundle needs the operations Alter and DescribeConfigs on the cluster"));
                }
                folder => bundle.add_folder(&target.to_string(), folder),
            }
        }
        Ok(bundle)
    })
}

fn text_of(written: &Written) -> String {
    let notes: String = written.notes.iter().map(|note| format!("missing {note}\n")).collect();
    format!("{notes}wrote {} ({})", written.file, output::bytes(written.size_bytes))
}
