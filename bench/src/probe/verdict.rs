//! The decision table that estimates whether a drive keeps acknowledged writes through a power cut.
//!
//! A drive with a volatile cache must do work at every flush. A drive that does none either ignores flushes or has
//! unreported power-loss protection. Only its data sheet or a power cut can tell these apart, so no verdict calls a
//! drive safe.

use serde::{Deserialize, Serialize};

use super::file::Device;

/// A flush counts as free if it adds at most this fraction to a write.
const FREE_SHARE: f64 = 0.25;
/// A slower flush has waited for flash to be programmed. A protected cache responds in a fraction of this time.
const SLOW_US: f64 = 500.0;
/// Half a rotation at 15 000 rpm, the average wait of a durable write on the fastest hard disks.
const PLATTERS_US: f64 = 2000.0;

/// The cache mode, which decides whether the kernel sends flushes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Cache {
    /// The drive has a volatile cache, and gets flushes.
    Back,
    /// The drive reports no volatile cache, and gets no flushes.
    Through,
    /// The drive reports a volatile cache, but flushes are disabled in the kernel or the file system.
    SwitchedOff,
    Unknown,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Medium {
    Flash,
    Platters,
    /// A virtual disk, whose handling of flushes is not visible.
    Virtual,
    Unknown,
}

/// The time that a flush adds to a 4 KiB write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Flush {
    Free,
    Cheap,
    Slow,
    Unmeasured,
}

/// The total time of a durable 4 KiB write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Pace {
    Fast,
    Middling,
    /// Typical of a hard disk.
    Slow,
    Unmeasured,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Observations {
    pub(super) cache: Cache,
    pub(super) medium: Medium,
    pub(super) flush: Flush,
    pub(super) pace: Pace,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Verdict {
    Unknown,
    FlushSwitchedOff,
    FlushIgnoredOrCacheProtected,
    TooFastForPlatters,
    NoPowerLossProtection,
    FlushWorks,
    WriteThrough,
    WriteThroughFast,
}

/// The verdict in the result file.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct Drive {
    pub(crate) verdict: Verdict,
    /// Whether a broker should warn at its start.
    pub(crate) suspected: bool,
    pub(crate) reason: String,
}

/// The decision table. The first matching row applies.
pub(super) fn judge(seen: Observations) -> Verdict {
    match seen {
        // The kernel's settings decide these, whatever was measured.
        Observations { cache: Cache::SwitchedOff, .. } => Verdict::FlushSwitchedOff,
        Observations { cache: Cache::Unknown, .. } => Verdict::Unknown,
        Observations { pace: Pace::Unmeasured, .. } | Observations { flush: Flush::Unmeasured, .. } => Verdict::Unknown,
        // A write faster than the disk's rotation was acknowledged by a cache.
        Observations { medium: Medium::Platters, pace: Pace::Fast | Pace::Middling, .. } => Verdict::TooFastForPlatters,
        Observations { cache: Cache::Through, medium: Medium::Flash, pace: Pace::Fast, .. } => {
            Verdict::WriteThroughFast
        }
        Observations { cache: Cache::Through, .. } => Verdict::WriteThrough,
        // The remaining drives report a volatile cache.
        Observations { flush: Flush::Free, .. } => Verdict::FlushIgnoredOrCacheProtected,
        Observations { medium: Medium::Flash, flush: Flush::Slow, .. } => Verdict::NoPowerLossProtection,
        Observations { flush: Flush::Cheap | Flush::Slow, .. } => Verdict::FlushWorks,
    }
}

impl Verdict {
    pub(super) fn suspected(self) -> bool {
        match self {
            Self::FlushSwitchedOff
            | Self::FlushIgnoredOrCacheProtected
            | Self::TooFastForPlatters
            | Self::NoPowerLossProtection => true,
            Self::Unknown | Self::FlushWorks | Self::WriteThrough | Self::WriteThroughFast => false,
        }
    }

    pub(super) fn reason(self) -> &'static str {
        match self {
            Self::Unknown => {
                "the drive's safety is unknown: the kernel does not report its cache type, too little was \
                 measured, or other processes kept the machine busy"
            }
            Self::FlushSwitchedOff => {
                "the drive reports a volatile write cache, and this host never flushes it (queue/write_cache was set to write \
                 through, or the file system is mounted without barriers): a power failure loses acknowledged writes unless \
                 the cache is protected"
            }
            Self::FlushIgnoredOrCacheProtected => {
                "the drive reports a volatile write cache, yet flushing it costs nothing: either the drive (or \
                 the hypervisor) ignores flushes, or the cache has unreported power-loss protection; check the \
                 data sheet or test with a power cut"
            }
            Self::TooFastForPlatters => {
                "a rotating disk cannot make a write durable this fast: a controller cache or a virtual disk \
                 acknowledges writes, or flushes are ignored; acknowledged writes are only as safe as that \
                 cache's battery"
            }
            Self::NoPowerLossProtection => {
                "each flush of the drive's volatile write cache takes as long as programming flash: it seems to \
                 have no power-loss protection; writes are durable but slow"
            }
            Self::FlushWorks => {
                "the drive reports a volatile write cache, and flushing it takes time, as expected; the probe \
                 cannot prove that writes survive a power failure"
            }
            Self::WriteThrough => {
                "the drive reports no volatile write cache, so the kernel sends no flushes; the measurements are \
                 consistent with that report"
            }
            Self::WriteThroughFast => {
                "the drive reports no volatile write cache and is faster than flash can be programmed: its cache \
                 probably has power-loss protection, but the probe cannot verify that"
            }
        }
    }

    pub(super) fn drive(self) -> Drive {
        Drive { verdict: self, suspected: self.suspected(), reason: self.reason().to_owned() }
    }
}

impl Cache {
    pub(super) fn of(device: &Device) -> Self {
        let barriers_off = device.mount_options.as_deref().is_some_and(|options| {
            options.split(',').any(|option| matches!(option, "nobarrier" | "barrier=0" | "barrier=none"))
        });
        let back = |cache: &Option<String>| cache.as_deref().map(|cache| cache.trim().starts_with("write back"));
        match (back(&device.write_cache), back(&device.drive_cache)) {
            (Some(true), _) if barriers_off => Self::SwitchedOff,
            (Some(false), Some(true)) => Self::SwitchedOff,
            (Some(true), _) => Self::Back,
            (Some(false), _) => Self::Through,
            (None, _) => Self::Unknown,
        }
    }
}

/// Name prefixes and model substrings of virtual disks.
const VIRTUAL_NAMES: [&str; 5] = ["vd", "xvd", "nbd", "rbd", "loop"];
const VIRTUAL_MODELS: [&str; 8] =
    ["qemu", "virtual", "vmware", "vbox", "amazon elastic", "amazon ec2", "persistentdisk", "nvme_card"];

impl Medium {
    pub(super) fn of(device: &Device) -> Self {
        let named =
            device.name.as_deref().is_some_and(|name| VIRTUAL_NAMES.iter().any(|virtual_| name.starts_with(virtual_)));
        let model = device.model.as_deref().unwrap_or_default().to_lowercase();
        if named || VIRTUAL_MODELS.iter().any(|virtual_| model.contains(virtual_)) {
            return Self::Virtual;
        }
        match device.rotational {
            Some(true) => Self::Platters,
            Some(false) => Self::Flash,
            None => Self::Unknown,
        }
    }
}

impl Flush {
    /// Takes the medians of plain and of durable writes, in microseconds.
    pub(super) fn of(plain: Option<f64>, durable: Option<f64>) -> Self {
        let (Some(plain), Some(durable)) = (plain, durable) else { return Self::Unmeasured };
        match durable - plain {
            added if added <= plain * FREE_SHARE => Self::Free,
            added if added < SLOW_US => Self::Cheap,
            _ => Self::Slow,
        }
    }
}

impl Pace {
    pub(super) fn of(durable: Option<f64>) -> Self {
        match durable {
            None => Self::Unmeasured,
            Some(us) if us < SLOW_US => Self::Fast,
            Some(us) if us < PLATTERS_US => Self::Middling,
            Some(_) => Self::Slow,
        }
    }
}

#[cfg(test)]
#[path = "verdict_tests.rs"]
mod tests;
