//! The checks on a made-up tree of `/proc` and `/sys`. `tests/cli/host.rs` runs them on the real one.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::fs;

use super::*;

const GOOD: &[(&str, &str)] = &[
    ("proc/sys/kernel/osrelease", "6.1.0-13-amd64"),
    ("sys/block/nvme0n1/queue/logical_block_size", "4096"),
    ("proc/1/comm", "chronyd"),
    ("proc/swaps", "Filename Type\n/dev/sda2 partition"),
    ("proc/sys/vm/swappiness", "1"),
    ("sys/devices/system/clocksource/clocksource0/current_clocksource", "tsc"),
    ("sys/devices/system/cpu/online", "0-1,3"),
    ("sys/devices/system/cpu/cpufreq/policy0/scaling_governor", "performance"),
    ("sys/kernel/mm/transparent_hugepage/enabled", "[always] madvise never"),
    ("sys/kernel/mm/transparent_hugepage/defrag", "always defer [madvise] never"),
];

fn host(root: &Path, files: &[(&str, &str)]) -> Host {
    for (name, text) in GOOD.iter().chain(files) {
        fs::create_dir_all(root.join(name).parent().unwrap()).unwrap();
        fs::write(root.join(name), text).unwrap();
    }
    let text = |text: &str| Some(text.to_owned());
    let device = Device {
        number: "259:0".to_owned(),
        name: text("nvme0n1"),
        rotational: Some(false),
        write_cache: text("write through"),
        scheduler: text("none"),
        file_system: text("xfs"),
        mount_options: text("rw,nodiscard"),
        ..Device::default()
    };
    let limits = Limits { open_files: 1 << 20, locked_bytes: 2 << 20, owner: "the test" };
    let drives = vec![Drive { dir: root.to_owned(), device: Some(device) }];
    Host {
        root: root.to_owned(),
        limits,
        cores: 4,
        drives,
        wal_drive: None,
        requires_encryption: false,
        demanded_backend: Some(Backend::IoUring),
        is_seen_from_outside: false,
        try_rings: |_| Ok(()),
    }
}

/// The checks that object, with the values that tuning would write.
fn objections(host: &Host) -> String {
    let objections = host.findings().filter(|(_, finding)| finding.status != Status::Ok).map(|(check, finding)| {
        assert!(finding.how.is_some() && (check.is_tunable || finding.changes.is_empty()), "{finding:?}");
        let values = finding.changes.iter().map(|change| format!(" {}", change.value));
        format!("{} {:?}{}", check.name, finding.status, values.collect::<String>())
    });
    objections.collect::<Vec<_>>().join("; ")
}

#[test]
fn each_bad_setting_is_found_alone() {
    for (file, text, expected) in [
        ("proc/sys/kernel/osrelease", "5.11.0", ""),
        ("proc/sys/kernel/osrelease", "5.4.0-42-generic", "kernel Failed"),
        ("proc/sys/kernel/io_uring_disabled", "2", "io-uring Failed"),
        ("proc/sys/kernel/io_uring_disabled", "1", "io-uring Warning"),
        ("sys/block/nvme0n1/queue/logical_block_size", "512", ""),
        ("sys/block/nvme0n1/queue/logical_block_size", "16384", ""),
        ("sys/block/nvme0n1/queue/logical_block_size", "65536", ""),
        ("sys/block/nvme0n1/queue/logical_block_size", "131072", "sector-size Failed"),
        ("proc/1/comm", "systemd", "clock-sync Warning"),
        ("sys/devices/system/clocksource/clocksource0/current_clocksource", "hpet", "clock-source Warning"),
        ("sys/devices/system/cpu/cpufreq/policy1/scaling_governor", "powersave", "cpu-governor Warning performance"),
        ("sys/kernel/mm/transparent_hugepage/defrag", "[always] defer", "huge-pages Warning defer"),
        ("proc/sys/vm/swappiness", "60", "swap Warning 1"),
    ] {
        let root = tempfile::tempdir().unwrap();
        let host = host(root.path(), &[(file, text)]);
        assert_eq!(objections(&host), expected);
        let changes: Vec<_> = host.findings().flat_map(|(_, finding)| finding.changes).collect();
        changes.iter().for_each(|change| change.apply().unwrap());
        assert!(changes.is_empty() || objections(&host).is_empty(), "{expected} is not fixed");
    }
}

#[test]
fn limits_and_drives_are_judged() {
    type Spoil = fn(&mut Limits, &mut Device);
    let cases: [(Spoil, _); 9] = [
        (|limits, _| limits.open_files = 1023, "open-files Failed"),
        (|limits, _| limits.open_files = 4096, "open-files Warning"),
        (|limits, _| limits.locked_bytes = 0, ""),
        (|_, device| device.file_system = Some("nfs4".to_owned()), "mount Warning"),
        (|_, device| device.mount_options = Some("rw,discard".to_owned()), "mount Warning"),
        (|_, device| device.mount_options = Some("nobarrier".to_owned()), "mount Warning"),
        (|_, device| device.scheduler = Some("bfq".to_owned()), "io-scheduler Warning none"),
        (|_, device| device.drive_cache = Some("write back".to_owned()), "write-cache Warning"),
        (|_, device| device.write_cache = Some("write back".to_owned()), "write-cache Unknown"),
    ];
    for (spoil, expected) in cases {
        let root = tempfile::tempdir().unwrap();
        let mut host = host(root.path(), &[]);
        spoil(&mut host.limits, host.drives.first_mut().unwrap().device.as_mut().unwrap());
        assert_eq!(objections(&host), expected);
    }
}

#[test]
fn a_ring_that_the_kernel_refuses_fails_the_check_of_its_cause() {
    type TryRings = fn(usize) -> io::Result<()>;
    let denied: TryRings = |_| Err(io::ErrorKind::PermissionDenied.into());
    let room_for_three: TryRings = |count| if count > 3 { Err(io::ErrorKind::OutOfMemory.into()) } else { Ok(()) };
    let (only_group, group) = (("proc/sys/kernel/io_uring_disabled", "1"), ("proc/sys/kernel/io_uring_group", "7"));
    let cases: [(TryRings, &[_], _); 4] = [
        (denied, &[], "io-uring Failed"),
        (denied, &[only_group, group], ""),
        (denied, &[only_group, group, ("proc/self/status", "Seccomp:\t2")], "io-uring Failed"),
        (room_for_three, &[], "locked-memory Failed"),
    ];
    for (try_rings, files, expected) in cases {
        let root = tempfile::tempdir().unwrap();
        let mut host = Host { try_rings, ..host(root.path(), files) };
        host.limits.locked_bytes = 300 << 10;
        assert_eq!(objections(&host), expected);
    }
}

const OUTSIDER: &str = "Gid:\t5\t5\t5\t5\nGroups:\t70 \nCapEff:\t0000000000000000";

/// Only the group 7 may use io_uring.
fn restricted_host(root: &Path, files: &[(&str, &str)]) -> Host {
    let mut all = vec![
        ("proc/sys/kernel/io_uring_disabled", "1"),
        ("proc/sys/kernel/io_uring_group", "7"),
        ("proc/self/status", OUTSIDER),
    ];
    all.extend_from_slice(files);
    host(root, &all)
}

#[test]
fn a_tool_judges_restricted_rings_by_the_brokers_groups_and_capabilities() {
    let running = |status: &'static str| vec![("proc/9/comm", "thalwegd"), ("proc/9/status", status)];
    let user = ("etc/passwd", "root:x:0:0::/root:/bin/sh\nthalweg:x:7:5::/:/bin/false");
    for (files, expected) in [
        (running(OUTSIDER), "io-uring Failed"),
        (running("Gid:\t7\t7\t7\t7\nGroups:\t\nCapEff:\t0"), ""),
        (running("Gid:\t5\t5\t5\t5\nGroups:\t6 7 \nCapEff:\t0"), ""),
        (running("Gid:\t5\t5\t5\t5\nGroups:\t\nCapEff:\t0000000000200000"), ""),
        (vec![user], "io-uring Failed"),
        (vec![user, ("etc/group", "rings:x:7:other,thalweg")], ""),
        (vec![user, ("proc/sys/kernel/io_uring_group", "5")], ""),
        (vec![user, ("proc/sys/kernel/io_uring_group", "-1")], "io-uring Failed"),
    ] {
        let root = tempfile::tempdir().unwrap();
        let mut host = restricted_host(root.path(), &files).seen_from_outside();
        assert_eq!(objections(&host), expected, "{files:?}");

        host.try_rings = |_| Err(io::ErrorKind::PermissionDenied.into());
        assert_eq!(objections(&host), expected, "{files:?}");
    }
}

#[test]
fn a_broker_judges_restricted_rings_by_its_own_attempt() {
    let root = tempfile::tempdir().unwrap();
    let mut host = restricted_host(root.path(), &[("proc/9/comm", "thalwegd"), ("proc/9/status", OUTSIDER)]);
    assert_eq!(objections(&host), "");

    host.try_rings = |_| Err(io::ErrorKind::PermissionDenied.into());
    assert_eq!(objections(&host), "io-uring Failed");

    host.demanded_backend = None;
    assert_eq!(objections(&host), "io-uring Warning");
}

#[test]
fn the_remedy_for_a_seccomp_filter_names_the_shipped_profile() {
    let root = tempfile::tempdir().unwrap();
    let host = host(root.path(), &[("proc/self/status", "Seccomp:\t2")]);
    let remedy = RingObstacle::of(&host, &io::Error::from(io::ErrorKind::PermissionDenied)).remedy;

    let profile = remedy.rsplit(' ').next().unwrap();
    assert!(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(profile).is_file(), "{remedy}");
}

#[test]
fn a_host_without_io_uring_fails_only_if_that_is_demanded() {
    let root = tempfile::tempdir().unwrap();
    let mut gvisor = host(root.path(), &[("proc/sys/kernel/osrelease", "4.4.0")]);
    gvisor.try_rings = |_| Err(rustix::io::Errno::INVAL.into());
    gvisor.limits.locked_bytes = 64 << 10;
    assert_eq!(objections(&gvisor), "kernel Failed; io-uring Failed");

    gvisor.demanded_backend = None;
    assert_eq!(objections(&gvisor), "kernel Warning; io-uring Warning");
    assert!(rings::io_uring(&gvisor).how.unwrap().contains("gVisor"));

    gvisor.try_rings = |_| Err(rustix::io::Errno::MFILE.into());
    assert_eq!(objections(&gvisor), "kernel Warning; io-uring Failed");

    gvisor.demanded_backend = Some(Backend::Epoll);
    gvisor.try_rings = |_| panic!("a ring was tried");
    assert_eq!(objections(&gvisor), "");
}

#[test]
fn only_a_probe_of_the_same_drive_counts() {
    for (number, expected) in [("259:0", "write-cache Warning"), ("8:0", "")] {
        let drive = r#"{"verdict": "no_power_loss_protection", "suspected": true, "reason": "slow flushes"}"#;
        let probe = format!(r#"{{"device": {{"number": "{number}"}}, "conclusions": {{"drive": {drive}}}}}"#);
        let root = tempfile::tempdir().unwrap();
        assert_eq!(objections(&host(root.path(), &[(PROBE_FILE_NAME, &probe)])), expected);
    }
}

#[test]
fn interrupts_on_one_cpu_are_spread_unless_irqbalance_runs() {
    let files = (40..44).flat_map(|vector| {
        [format!("sys/class/net/eth0/device/msi_irqs/{vector}"), format!("proc/irq/{vector}/effective_affinity_list")]
    });
    let files: Vec<_> = files.collect();
    for (more, expected) in [
        (("proc/2/comm", "sshd"), "interrupts Warning 0 1 3 0"),
        (("proc/2/comm", "irqbalance"), ""),
        (("proc/irq/41/effective_affinity_list", "1"), ""),
    ] {
        let files: Vec<_> = files.iter().map(|file| (file.as_str(), "0")).chain([more]).collect();
        let root = tempfile::tempdir().unwrap();
        assert_eq!(objections(&host(root.path(), &files)), expected);
    }
}
