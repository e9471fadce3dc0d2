//! `krb5.conf`: the default realm, the allowed clock skew, the KDCs of realms, and the realms of hosts.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use thalweg_protocol::unicode::{self, has_undecodable};

use super::{read_file, unreadable};
use crate::{Error, Result};

const DEFAULT_PATH: &str = "/etc/krb5.conf";
const DEFAULT_SKEW: Duration = Duration::from_secs(300);
const INCLUDE_DEPTH_MAX: usize = 5;
const KDC_PORT: u16 = 88;

/// Each value under its path, such as `["realms", "EXAMPLE.COM", "kdc"]`. Unknown lines are ignored.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Config(BTreeMap<Vec<String>, Vec<String>>);

impl Config {
    /// The text of the files in `KRB5_CONFIG`, or else of `/etc/krb5.conf`, with all that they include. Missing files
    /// count as empty. Blocks.
    pub fn system_text() -> Result<String> {
        let paths = std::env::var_os("KRB5_CONFIG").unwrap_or_else(|| DEFAULT_PATH.into());
        std::env::split_paths(&paths).filter(|path| path.exists()).map(|path| expand(&path, 0)).collect()
    }

    pub fn parse(text: &str) -> Self {
        let (mut values, mut path) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
        for line in text.lines().map(str::trim) {
            if let Some((section, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
                path = vec![section.to_owned()];
            } else if line.starts_with('}') && path.len() > 1 {
                path.pop();
            } else if let Some((key, value)) = line.split_once('=').filter(|_| !is_comment(line)) {
                let (key, value) = (key.trim().to_owned(), value.trim());
                if value == "{" {
                    path.push(key);
                } else if path.len() <= 2 {
                    let place = path.iter().cloned().chain([key]).collect();
                    values.entry(place).or_default().push(value.trim_matches('"').to_owned());
                }
            }
        }
        Self(values)
    }

    pub fn default_realm(&self) -> Option<&str> {
        self.first(&["libdefaults", "default_realm"])
    }

    pub fn default_cache(&self) -> &str {
        self.first(&["libdefaults", "default_ccache_name"]).unwrap_or("FILE:/tmp/krb5cc_%{uid}")
    }

    /// `clockskew`, in seconds.
    pub fn skew(&self) -> Duration {
        let seconds = self.first(&["libdefaults", "clockskew"]).and_then(|text| text.parse::<u32>().ok());
        seconds.map_or(DEFAULT_SKEW, |seconds| Duration::from_secs(seconds.into()))
    }

    /// Each KDC's `host:port`. Proxies over HTTPS are left out.
    pub(crate) fn kdcs(&self, realm: &str) -> Vec<String> {
        let address = |kdc: &String| {
            let kdc = kdc.trim_start_matches("tcp/").trim_start_matches("udp/");
            if kdc.contains(':') && !kdc.ends_with(']') { kdc.to_owned() } else { format!("{kdc}:{KDC_PORT}") }
        };
        self.all(&["realms", realm, "kdc"]).iter().filter(|kdc| !kdc.contains("://")).map(address).collect()
    }

    /// The realm of the host's longest suffix in `[domain_realm]`.
    pub(crate) fn realm_of(&self, host: &str) -> Option<&str> {
        let domains = host.match_indices('.').flat_map(|(at, _)| [host.get(at..), host.get(at + 1..)]).flatten();
        [host].into_iter().chain(domains).find_map(|domain| self.first(&["domain_realm", domain]))
    }

    fn first(&self, path: &[&str]) -> Option<&str> {
        self.all(path).first().map(String::as_str)
    }

    fn all(&self, path: &[&str]) -> &[String] {
        self.0.get(&path.iter().map(|&part| part.to_owned()).collect::<Vec<_>>()).map_or(&[], Vec::as_slice)
    }
}

fn is_comment(line: &str) -> bool {
    line.trim_start().starts_with(['#', ';'])
}

fn read_text(path: &Path) -> Result<String> {
    let bytes = read_file(path)?;
    let text = unicode::decode_commented(&bytes, |text| {
        let undecodable = unicode::lines(text).find(|(_, line)| !is_comment(line) && has_undecodable(line));
        undecodable.map(|(number, _)| number)
    });
    Ok(text.map_err(|error| unreadable(path, error.into()))?.into_owned())
}

/// A file's text, with the included files in the place of their directives.
fn expand(path: &Path, depth: usize) -> Result<String> {
    if depth > INCLUDE_DEPTH_MAX {
        return Err(Error::Malformed("the chain of includes in krb5.conf"));
    }
    let (mut expanded, mut section) = (String::new(), String::new());
    for line in read_text(path)?.lines() {
        let included = match line.split_once(char::is_whitespace) {
            Some(("include", file)) => vec![file.trim().into()],
            Some(("includedir", folder)) => listing(Path::new(folder.trim()))?,
            _ => {
                if line.trim_start().starts_with('[') {
                    line.clone_into(&mut section);
                }
                expanded.extend([line, "\n"]);
                continue;
            }
        };
        for file in included {
            expanded.extend([&expand(&file, depth + 1)?, &section, "\n"]);
        }
    }
    Ok(expanded)
}

/// The files that `includedir` takes, which excludes editors' and packages' leftovers.
fn listing(folder: &Path) -> Result<Vec<PathBuf>> {
    let is_plain = |name: &str| name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter));
    let is_taken = |name: &str| is_plain(name) || name.ends_with(".conf") && !name.starts_with('.');
    let entries = std::fs::read_dir(folder).map_err(|error| unreadable(folder, error))?.flatten();
    let mut files: Vec<_> =
        entries.filter(|it| it.file_name().to_str().is_some_and(is_taken)).map(|it| it.path()).collect();
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn realms_kdcs_and_domains_are_found() {
        let config = Config::parse(
            "[libdefaults]\r\n # default_realm = NO\r\n default_realm = A.TEST\r\n clockskew = 60\r\n\
             [realms]\n A.TEST = {\n kdc = one\n names = {\n kdc = no\n }\n kdc = tcp/two:750\n kdc = [::1]\n\
             kdc = https://proxy/kdc\n }\n\
             [domain_realm]\n .b.test = B.TEST\n x.b.test = X.TEST\n[libdefaults]\n default_realm = LATER",
        );
        assert_eq!((config.default_realm(), config.skew().as_secs()), (Some("A.TEST"), 60));
        assert_eq!(config.kdcs("A.TEST"), ["one:88", "two:750", "[::1]:88"]);
        let realms = ["h.b.test", "x.b.test", "h.x.b.test", "b.test"].map(|host| config.realm_of(host));
        assert_eq!(realms, [Some("B.TEST"), Some("X.TEST"), Some("X.TEST"), None]);
    }
}
