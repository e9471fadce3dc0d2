//! The mounts that the host should have (`/etc/fstab`, fstab(5)).

use std::fs;
use std::path::{Path, PathBuf};

use crate::mounts::{Mount, unescape};

/// One line of the table. Its paths have no links.
struct Planned {
    point: PathBuf,
    /// The directory that a bind mount shows.
    bound: Option<PathBuf>,
}

impl Planned {
    fn parse(line: &[u8]) -> Option<Self> {
        let fields: Vec<&[u8]> = line.split(u8::is_ascii_whitespace).filter(|field| !field.is_empty()).collect();
        let [source, point, rest @ ..] = fields.as_slice() else { return None };
        if source.starts_with(b"#") || !point.starts_with(b"/") {
            return None;
        }

        let mut options = rest.get(1).into_iter().flat_map(|options| options.split(|byte| *byte == b','));
        let is_bind = options.any(|option| matches!(option, b"bind" | b"rbind"));
        let bound = if is_bind { without_links(&unescape(source)) } else { None };
        Some(Self { point: without_links(&unescape(point))?, bound })
    }
}

impl Mount {
    /// A mount point that a directory depends on according to `/etc/fstab`, and on which nothing is mounted. The
    /// directory need not exist. `root` is the parent of `etc` and `proc`.
    pub fn missing_for(root: &Path, dir: &Path) -> Option<PathBuf> {
        let mounts = Self::all(root);
        let table = fs::read(root.join("etc/fstab")).ok()?;
        let table: Vec<Planned> = table.split(|byte| *byte == b'\n').filter_map(Planned::parse).collect();

        // A bind mount leads to another path. A chain of them uses each line at most once.
        let mut path = without_links(dir)?;
        for _ in 0..table.len() {
            let holding = table.iter().filter(|planned| path.starts_with(&planned.point));
            let deepest = holding.max_by_key(|planned| planned.point.components().count())?;
            if !Self::holding(&mounts, &path)?.point.starts_with(&deepest.point) {
                return Some(deepest.point.clone());
            }
            path = deepest.bound.as_ref()?.join(path.strip_prefix(&deepest.point).ok()?);
        }
        None
    }
}

/// Resolves the part of a path that exists.
fn without_links(path: &Path) -> Option<PathBuf> {
    let path = std::path::absolute(path).ok()?;
    let existing = path.ancestors().find(|ancestor| ancestor.exists())?;
    let mut resolved = existing.canonicalize().ok()?;
    resolved.extend(path.strip_prefix(existing).ok()?);
    Some(resolved)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    const MOUNTS: &str = "\
27 1 254:0 / / rw - ext4 /dev/vda rw
28 27 8:1 / ROOT/data rw - xfs /dev/sda1 rw
29 27 254:0 /nvme ROOT/bound rw - ext4 /dev/vda rw
30 27 8:1 /kafka ROOT/sound rw - xfs /dev/sda1 rw
";
    const TABLE: &str = "\
# /dev/sdz ROOT/home ext4
/dev/vda / ext4 defaults 0 1
/dev/sda1\tROOT/data/  xfs noatime 0 2
UUID=1 ROOT/data/second xfs nofail 0 2
UUID=2 ROOT/slow\\040disk xfs nofail 0 2
UUID=3 ROOT/link/drive xfs nofail 0 2
UUID=4 ROOT/nvme xfs nofail 0 2
ROOT/nvme ROOT/bound none noatime,bind 0 0
ROOT/data/kafka ROOT/sound none bind 0 0
/swapfile none swap sw 0 0
";

    #[test]
    fn a_planned_mount_is_missing_until_something_is_mounted_there() {
        let scratch = tempfile::tempdir().unwrap();
        let root = scratch.path().canonicalize().unwrap();
        for (name, content) in [("etc/fstab", TABLE), ("proc/self/mountinfo", MOUNTS)] {
            let path = root.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content.replace("ROOT", root.to_str().unwrap())).unwrap();
        }
        fs::create_dir(root.join("real")).unwrap();
        std::os::unix::fs::symlink("real", root.join("link")).unwrap();

        let cases = [
            ("home/kafka", None),
            ("data/kafka", None),
            ("data/secondary", None),
            ("sound/logs", None),
            ("data/second/kafka", Some("data/second")),
            ("slow disk", Some("slow disk")),
            ("link/drive/logs", Some("real/drive")),
            ("real/drive/logs", Some("real/drive")),
            ("bound/logs", Some("nvme")),
        ];
        for (dir, missing) in cases {
            assert_eq!(Mount::missing_for(&root, &root.join(dir)), missing.map(|point| root.join(point)), "{dir}");
        }
    }
}
