//! Whether the kernel encrypts a directory: by fscrypt in the file system, or by dm-crypt below it.

use std::path::Path;
use std::{fs, io};

use rustix::fs::{AtFlags, CWD, Mode, OFlags, StatxAttributes, StatxFlags, open, statx};
use rustix::io::Errno;

use crate::{Device, Finding, read};

/// RAID over LVM over LUKS has three layers.
const LAYERS_MAX: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Encryption {
    /// A drive that encrypts by itself looks like this too.
    None,
    Fscrypt,
    DmCrypt,
    /// fscrypt, without its key.
    Locked,
}

impl Encryption {
    /// A directory that does not exist counts as its nearest parent. A locked parent hides its children's names.
    pub fn of(dir: &Path) -> io::Result<Self> {
        let dir = std::path::absolute(dir)?;
        let dir = dir.ancestors().find(|above| above.try_exists().unwrap_or(true)).unwrap_or(&dir);
        if statx(CWD, dir, AtFlags::empty(), StatxFlags::empty())?.stx_attributes.contains(StatxAttributes::ENCRYPTED) {
            // A file without a name needs the key, and leaves nothing behind.
            let created = open(dir, OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC, Mode::RUSR);
            return Ok(if matches!(created, Err(Errno::NOKEY)) { Self::Locked } else { Self::Fscrypt });
        }
        let disk = Device::of(dir)?.name.map(|name| Path::new("/sys/block").join(name));
        Ok(if disk.is_some_and(|disk| is_encrypted(&disk, LAYERS_MAX)) { Self::DmCrypt } else { Self::None })
    }

    pub const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Fscrypt => "fscrypt",
            Self::DmCrypt => "dm-crypt",
            Self::Locked => "locked",
        }
    }

    /// `is_required` is `thalweg.encryption.required`.
    pub fn judge(self, is_required: bool) -> Finding {
        match self {
            Self::Locked => {
                Finding::failed("encrypted and locked", "unlock it; its data is intact (docs/security/encryption.md)")
            }
            Self::None if is_required => Finding::failed(
                "not encrypted, and thalweg.encryption.required is set",
                "unlock and mount its drive, or encrypt it (docs/security/encryption.md)",
            ),
            Self::None => Finding::ok("not encrypted"),
            Self::Fscrypt | Self::DmCrypt => Finding::ok(format!("encrypted by {}", self.name())),
        }
    }
}

/// Whether a device in `/sys` is a mapping of dm-crypt, or lies wholly on such. cryptsetup also names mappings that
/// only check their data.
fn is_encrypted(device: &Path, layers: usize) -> bool {
    let id = read(&device.join("dm/uuid")).unwrap_or_default();
    if ["CRYPT-LUKS1-", "CRYPT-LUKS2-", "CRYPT-PLAIN-"].iter().any(|kind| id.starts_with(kind)) {
        return true;
    }
    let mut below = fs::read_dir(device.join("slaves")).into_iter().flatten().flatten().peekable();
    layers > 0 && below.peek().is_some() && below.all(|below| is_encrypted(&below.path(), layers - 1))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn a_volume_is_encrypted_if_all_its_drives_are() {
        let sys = tempfile::tempdir().unwrap();
        for (name, id, below, expected) in [
            ("sda", "", [].as_slice(), false),
            ("luks", "CRYPT-LUKS2-5b1c-data", &["sda"], true),
            ("checked", "CRYPT-INTEGRITY-data", &["sda"], false),
            ("volume", "LVM-x", &["luks"], true),
            ("raid", "", &["volume", "luks"], true),
            ("mixed", "", &["luks", "sda"], false),
        ] {
            let device = sys.path().join(name);
            ["dm", "slaves"].iter().for_each(|dir| fs::create_dir_all(device.join(dir)).unwrap());
            fs::write(device.join("dm/uuid"), id).unwrap();
            below.iter().for_each(|it| {
                std::os::unix::fs::symlink(sys.path().join(it), device.join("slaves").join(it)).unwrap()
            });
            assert_eq!(is_encrypted(&device, LAYERS_MAX), expected, "{name}");
        }
    }
}
