//! Checks of the kernel, the clock, the CPUs and memory.

use crate::{Finding, Host, RingObstacle, chosen};

const VERSION_MIN: (u32, u32) = (5, 11);
/// As `/proc/PID/comm` has them, with at most 15 characters.
const TIME_DAEMONS: [&str; 5] = ["chronyd", "ntpd", "systemd-timesyn", "ntp-daemon", "phc2sys"];
/// Reading these takes a system call, and microseconds.
const SLOW_CLOCKS: [&str; 4] = ["hpet", "acpi_pm", "jiffies", "refined-jiffies"];
const SWAPPINESS_MAX: u32 = 10;

pub(crate) fn version(host: &Host) -> Finding {
    let release = host.read("proc/sys/kernel/osrelease").unwrap_or_default();
    match thalweg_reactor::kernel_version(&release) {
        None => Finding::unknown("the kernel does not tell its version"),
        Some(version) if version < VERSION_MIN => {
            let cause = format!("this kernel is {release}, but io_uring needs 5.11 or newer");
            RingObstacle { cause, remedy: "upgrade the kernel" }.judge(host)
        }
        Some(_) => Finding::ok(format!("Linux {release}")),
    }
}

pub(crate) fn clock_sync(host: &Host) -> Finding {
    match host.running(&TIME_DAEMONS) {
        Some(daemon) => Finding::ok(format!("{daemon} runs")),
        None => Finding::warning("no time daemon runs here", "install chrony; a container uses its host's clock"),
    }
}

pub(crate) fn clock_source(host: &Host) -> Finding {
    match host.read("sys/devices/system/clocksource/clocksource0/current_clocksource") {
        None => Finding::unknown("the kernel does not name it"),
        Some(source) if SLOW_CLOCKS.contains(&source.as_str()) => Finding::warning(
            format!("{source} is slow to read"),
            "find out with `dmesg | grep -i tsc` why the kernel rejected the TSC; a firmware update often helps",
        ),
        Some(source) => Finding::ok(source),
    }
}

pub(crate) fn cpu_governor(host: &Host) -> Finding {
    const DIR: &str = "sys/devices/system/cpu/cpufreq";
    let files = host.list(DIR).into_iter().map(|policy| format!("{DIR}/{policy}/scaling_governor"));
    let governors: Vec<_> = files.filter_map(|file| Some((host.read(&file)?, file))).collect();
    let others = || governors.iter().filter(|(governor, _)| governor != "performance");
    match others().next() {
        Some((first, _)) => {
            Finding::tunable(first, others().map(|(_, file)| host.change(file, "performance")).collect())
        }
        None if governors.is_empty() => Finding::ok("the kernel does not scale frequencies"),
        None => Finding::ok("performance"),
    }
}

pub(crate) fn huge_pages(host: &Host) -> Finding {
    const DIR: &str = "sys/kernel/mm/transparent_hugepage";
    let (Some(enabled), Some(defrag)) = (host.read(format!("{DIR}/enabled")), host.read(format!("{DIR}/defrag")))
    else {
        return Finding::ok("the kernel has no transparent huge pages");
    };
    let (enabled, defrag) = (chosen(&enabled), chosen(&defrag));
    let found = format!("enabled={enabled}, defrag={defrag}");
    if enabled != "never" && defrag == "always" {
        Finding::tunable(found, vec![host.change(format!("{DIR}/defrag"), "defer")])
    } else {
        Finding::ok(found)
    }
}

pub(crate) fn swap(host: &Host) -> Finding {
    const FILE: &str = "proc/sys/vm/swappiness";
    // The first line has the headings.
    if host.read("proc/swaps").is_none_or(|swaps| swaps.lines().count() < 2) {
        return Finding::ok("no swap");
    }
    match host.read(FILE).and_then(|text| text.parse::<u32>().ok()) {
        None => Finding::unknown("vm.swappiness cannot be read"),
        Some(value) if value <= SWAPPINESS_MAX => Finding::ok(format!("vm.swappiness={value}")),
        Some(value) => Finding::tunable(format!("vm.swappiness={value}"), vec![host.change(FILE, 1)]),
    }
}
