//! The groups and the capability by which `kernel.io_uring_disabled=1` admits a process.

use std::path::Path;

use crate::{Host, processes, read};

/// The user of the package and of the Ansible role.
const SERVICE_USER: &str = "thalweg";
const CAP_SYS_ADMIN: u64 = 1 << 21;

pub(crate) struct Credentials {
    /// The process or user that has them, for messages.
    pub(crate) owner: &'static str,
    pub(crate) groups: Vec<u32>,
    is_admin: bool,
}

impl Credentials {
    pub(crate) fn own(host: &Host) -> Option<Self> {
        Self::of_process(&host.root.join("proc/self"), "this process")
    }

    /// Those of a running `thalwegd`, or else of the service's user.
    pub(crate) fn of_broker(host: &Host) -> Option<Self> {
        let mut brokers = processes(&host.root).filter(|(_, name)| name == "thalwegd");
        let running = brokers.find_map(|(dir, _)| Self::of_process(&dir, "the running broker"));
        running.or_else(|| Self::of_service_user(host))
    }

    pub(crate) fn may_use_rings(&self, allowed_group: Option<u32>) -> bool {
        self.is_admin || allowed_group.is_some_and(|group| self.groups.contains(&group))
    }

    fn of_process(dir: &Path, owner: &'static str) -> Option<Self> {
        let status = read(&dir.join("status"))?;
        let capabilities = u64::from_str_radix(field(&status, "CapEff:")?.trim(), 16).ok()?;

        // The kernel compares the last of the four ids, which is that for file systems.
        let primary = field(&status, "Gid:")?.split_whitespace().nth(3)?;
        let further = field(&status, "Groups:")?.split_whitespace();
        let groups = std::iter::once(primary).chain(further).filter_map(|id| id.parse::<u32>().ok()).collect();
        Some(Self { owner, groups, is_admin: capabilities & CAP_SYS_ADMIN != 0 })
    }

    fn of_service_user(host: &Host) -> Option<Self> {
        let users = host.read("etc/passwd")?;
        let user = users.lines().find(|line| line.split(':').next() == Some(SERVICE_USER))?;
        let mut groups = vec![user.split(':').nth(3)?.parse::<u32>().ok()?];

        for line in host.read("etc/group").unwrap_or_default().lines() {
            let columns: Vec<&str> = line.split(':').collect();
            if let [_, _, id, members] = columns.as_slice()
                && members.split(',').any(|member| member == SERVICE_USER)
            {
                groups.extend(id.parse::<u32>().ok());
            }
        }
        Some(Self { owner: "the user thalweg", groups, is_admin: false })
    }
}

fn field<'a>(status: &'a str, name: &str) -> Option<&'a str> {
    status.lines().find_map(|line| line.strip_prefix(name))
}
