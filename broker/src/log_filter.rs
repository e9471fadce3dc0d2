//! The variable `THALWEG_LOG`: levels by module.

use tracing_subscriber::EnvFilter;

/// Modules of the first release, and the modules that write their lines.
const ALIASES: [(&str, &[&str]); 2] = [
    ("thalweg_broker::reactor", &["thalweg_broker::cores", "thalweg_broker::replicas", "thalweg_broker::coordination"]),
    ("thalweg_broker::coordinator", &["thalweg_broker::shards"]),
];

pub(crate) fn from_environment() -> EnvFilter {
    let given = std::env::var("THALWEG_LOG").ok().and_then(|text| EnvFilter::try_new(expand(&text)).ok());
    given.unwrap_or_else(|| EnvFilter::new("info"))
}

fn expand(directives: &str) -> String {
    let expanded = directives.split(',').flat_map(|directive| {
        match ALIASES.iter().find_map(|(alias, modules)| Some((directive.strip_prefix(alias)?, modules))) {
            Some((rest, modules)) => modules.iter().map(|module| format!("{module}{rest}")).collect(),
            None => vec![directive.to_owned()],
        }
    });
    expanded.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    #[test]
    fn released_module_names_select_the_same_lines() {
        let expanded = super::expand("warn,thalweg_broker::reactor::turn=debug,thalweg_broker::net=off");
        let directives: Vec<_> = expanded.split(',').collect();
        for expected in ["warn", "thalweg_broker::replicas::turn=debug", "thalweg_broker::net=off"] {
            assert!(directives.contains(&expected), "{expanded}");
        }
    }
}
