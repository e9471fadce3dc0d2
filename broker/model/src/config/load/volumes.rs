//! A container's volumes. Only the list of mounts shows them all: a volume can be on the device of the container's root.

use std::path::Path;

use thalweg_resources::Mount;

use super::Environment;

/// The usual places of a volume in Kafka's images, each with Kafka's data directory in it.
const VOLUMES: [(&str, &str); 7] = [
    ("/var/lib/kafka/data", "/var/lib/kafka/data"),
    ("/var/lib/kafka", "/var/lib/kafka/data"),
    ("/bitnami/kafka/data", "/bitnami/kafka/data"),
    ("/bitnami/kafka", "/bitnami/kafka/data"),
    ("/bitnami", "/bitnami/kafka/data"),
    ("/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs"),
    ("/tmp/kafka-logs", "/tmp/kafka-logs"),
];

/// A mount at or above this directory belongs to the container's own files.
const STATE_DIR: &str = "/var/lib";

/// Docker and Podman name an anonymous volume with so many hexadecimal digits.
const ANONYMOUS_NAME_DIGITS: usize = 64;

/// Empty if the mounts are unknown.
#[derive(Default)]
pub(super) struct Volumes(Vec<Mount>);

impl Volumes {
    pub(super) fn of(environment: &Environment) -> Self {
        Self(environment.path("/").map(|root| Mount::all(&root)).unwrap_or_default())
    }

    /// The data directory in a volume that was meant for Kafka, unless the image's own directory is the better place.
    ///
    /// A directory with a node's data comes first, and then one that the next container will have.
    pub(super) fn dir_for_kafka(&self, own_dir: &str, has_data: impl Fn(&str) -> bool) -> Option<&'static str> {
        let is_mounted = |path: &str| self.0.iter().any(|mount| mount.point == Path::new(path));
        let dirs = || VOLUMES.iter().filter(|(volume, _)| is_mounted(volume)).map(|(_, dir)| *dir);
        let writable = || dirs().filter(|dir| !self.is_read_only(Path::new(dir)));
        let lasts = |dir: &str| self.transient_place(Path::new(dir)).is_none();

        let in_use = dirs().find(|dir| has_data(dir));
        let lasting = writable().find(|dir| lasts(dir));
        let transient = if lasts(own_dir) { None } else { writable().next() };
        in_use.or(lasting).or(transient)
    }

    fn is_read_only(&self, dir: &Path) -> bool {
        Mount::holding(&self.0, dir).is_some_and(|mount| mount.options.split(',').any(|option| option == "ro"))
    }

    /// Where a directory is, in words, if the next container will not have its files.
    pub(super) fn transient_place(&self, dir: &Path) -> Option<&'static str> {
        let mount = Mount::holding(&self.0, &std::path::absolute(dir).ok()?)?;
        if Path::new(STATE_DIR).starts_with(&mount.point) || mount.file_system == "tmpfs" {
            return Some("on no volume");
        }
        is_anonymous(mount).then_some("on an anonymous volume")
    }
}

/// The engine creates one for the image's `VOLUME` if the user mounts nothing there.
fn is_anonymous(mount: &Mount) -> bool {
    let name = mount.root.parent().and_then(Path::file_name).unwrap_or_default().as_encoded_bytes();
    mount.root.ends_with("_data") && name.len() == ANONYMOUS_NAME_DIGITS && name.iter().all(u8::is_ascii_hexdigit)
}
