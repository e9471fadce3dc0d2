//! File systems that tests mount. Each needs root.

mod encrypted_drive;
mod failing_drive;
mod small_disk;

pub use encrypted_drive::EncryptedDrive;
pub use failing_drive::FailingDrive;
pub use small_disk::SmallDisk;
