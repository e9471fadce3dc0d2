//! The mounts that this process sees (`/proc/self/mountinfo`, proc_pid_mountinfo(5)).

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::fs::{AtFlags, CWD, StatxFlags, statx};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Mount {
    id: u64,
    /// The directory of the file system that appears at `point`.
    pub root: PathBuf,
    pub point: PathBuf,
    pub file_system: String,
    /// The block device, or a name such as `tmpfs`.
    pub source: PathBuf,
    /// Those of the mount, then those of the file system.
    pub options: String,
}

impl Mount {
    /// The mount that holds a directory; `None` if it is not listed, as in a chroot.
    pub fn of(dir: &Path) -> io::Result<Option<Self>> {
        let dir = dir.canonicalize()?;
        let status = statx(CWD, &dir, AtFlags::empty(), StatxFlags::MNT_ID).ok();
        let id = status.filter(|status| status.stx_mask & StatxFlags::MNT_ID.bits() != 0).map(|it| it.stx_mnt_id);
        Ok(Self::find(Self::all(Path::new("/")), id, &dir))
    }

    /// A device number would not do as the key: each subvolume of btrfs has its own, which the list lacks.
    fn find(mounts: Vec<Self>, id: Option<u64>, dir: &Path) -> Option<Self> {
        match id {
            Some(id) => mounts.into_iter().find(|mount| mount.id == id),
            None => Self::holding(&mounts, dir).cloned(),
        }
    }

    /// The mount that holds an absolute path without links. The path need not exist.
    pub fn holding<'a>(mounts: &'a [Self], path: &Path) -> Option<&'a Self> {
        let holding = mounts.iter().filter(|mount| path.starts_with(&mount.point));
        // Of several mounts on one point, the last hides the others.
        holding.max_by_key(|mount| mount.point.as_os_str().len())
    }

    /// `root` is the parent of `proc`.
    pub fn all(root: &Path) -> Vec<Self> {
        Self::parse_all(&fs::read(root.join("proc/self/mountinfo")).unwrap_or_default())
    }

    fn parse_all(lines: &[u8]) -> Vec<Self> {
        lines.split(|byte| *byte == b'\n').filter_map(Self::parse).collect()
    }

    fn parse(line: &[u8]) -> Option<Self> {
        let fields: Vec<&[u8]> = line.split(|byte| *byte == b' ').collect();
        let [id, _parent, _device, root, point, options, .., b"-", file_system, source, more] = fields[..] else {
            return None;
        };
        let text = String::from_utf8_lossy;
        Some(Self {
            id: text(id).parse().ok()?,
            root: unescape(root),
            point: unescape(point),
            file_system: text(file_system).into_owned(),
            source: unescape(source),
            options: format!("{},{}", text(options), text(more)),
        })
    }
}

/// The kernel writes a space, tab, line feed or backslash as three octal digits.
pub(crate) fn unescape(mut field: &[u8]) -> PathBuf {
    let mut path = Vec::with_capacity(field.len());
    loop {
        let (byte, rest) = match field {
            [b'\\', a @ b'0'..=b'3', b @ b'0'..=b'7', c @ b'0'..=b'7', rest @ ..] => {
                ((a - b'0') << 6 | (b - b'0') << 3 | (c - b'0'), rest)
            }
            [byte, rest @ ..] => (*byte, rest),
            [] => return OsString::from_vec(path).into(),
        };
        path.push(byte);
        field = rest;
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    const MOUNTS: &[u8] = b"\
22 1 0:21 / /proc rw - proc proc rw
27 1 254:0 / / rw,relatime - ext4 /dev/vda rw,discard
28 27 8:1 / /data rw,noatime shared:1 - xfs /dev/sda1 rw,attr2
29 27 8:1 /sub /data/deep ro master:2 - xfs /dev/sda1 rw
30 27 0:44 /@kafka /mnt/fast\\040disk\\134 rw - btrfs /dev/nvme0n1 rw,subvol=/@kafka
31 27 0:45 / /mnt/latin-\xe9 rw - tmpfs tmpfs rw
32 22 0:46 / /proc rw - tmpfs  rw
";

    fn find(id: Option<u64>, dir: &str) -> Option<Mount> {
        Mount::find(Mount::parse_all(MOUNTS), id, Path::new(dir))
    }

    #[test]
    fn without_an_id_the_deepest_and_latest_mount_counts() {
        let mount = find(None, "/data/kafka").unwrap();
        assert_eq!((mount.file_system.as_str(), mount.options.as_str()), ("xfs", "rw,noatime,rw,attr2"));
        assert!(find(None, "/data/deep/x").unwrap().options.starts_with("ro"));
        assert_eq!(find(None, "/home").unwrap().source, Path::new("/dev/vda"));
        assert_eq!(find(None, "/mnt/fast disk\\/data").unwrap().file_system, "btrfs");
        assert_eq!(find(None, "/proc/1").unwrap().file_system, "tmpfs");
    }

    #[test]
    fn an_id_finds_its_mount_or_none() {
        assert_eq!(find(Some(28), "/data/deep/x").unwrap().point, Path::new("/data"));
        assert_eq!(find(Some(99), "/home"), None);
    }
}
