//! Whether the clock is right, and quick to read.

use super::Host;
use crate::doctor::finding::{Finding, Severity};

const CHECK: &str = "clock";
const SOURCE: &str = "/sys/devices/system/clocksource/clocksource0/current_clocksource";

/// Reading these takes a system call.
const SLOW_SOURCES: [&str; 4] = ["hpet", "acpi_pm", "jiffies", "xen"];

pub const SYNCHRONIZE: &str =
    "on the host, run chrony or systemd-timesyncd (timedatectl set-ntp true)";

pub fn judge(host: &Host) -> Vec<Finding> {
    let mut findings = vec![match host.is_synchronized {
        Some(true) => Finding::new(CHECK, Severity::Ok, "synchronized"),
        Some(false) => Finding::new(
            CHECK,
            Severity::Warning,
            "not synchronized; time ranges, retention and tokens depend on it",
        )
        .fix(SYNCHRONIZE),
        None => Finding::new(
            CHECK,
            Severity::Note,
            "the kernel cannot be asked from here whether it is synchronized",
        )
        .fix("check the host with timedatectl"),
    }];
    let source = host.text(SOURCE);
    if let Some(source) = source.filter(|source| SLOW_SOURCES.contains(&source.as_str())) {
        let message = format!("the clock source is {source}, which is slow to read");
        let fix = "boot the host with clocksource=tsc, if available_clocksource lists it";
        findings.push(Finding::new(CHECK, Severity::Warning, message).fix(fix));
    }
    findings
}
