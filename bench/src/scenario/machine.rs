//! What the figures were measured on.

use std::ffi::OsStr;
use std::fs;
use std::process::Command;

use super::Options;

/// Machine, kernel, commit, date.
#[derive(Debug, Clone)]
#[allow(missing_docs, reason = "names say it")]
pub struct Machine {
    pub cpu: String,
    pub cpus: usize,
    pub memory_gib: f64,
    pub kernel: String,
    pub commit: String,
    pub date: String,
}

impl Machine {
    /// This one.
    pub fn this(options: &Options) -> Self {
        let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
        let field = |text: &str, key: &str| {
            text.lines()
                .find_map(|line| line.strip_prefix(key))
                .map_or_else(
                    || "?".into(),
                    |value| value.trim_matches([':', ' ', '\t']).to_owned(),
                )
        };
        let memory = field(&read("/proc/meminfo"), "MemTotal");
        let memory: f64 = memory.trim_end_matches(" kB").parse().unwrap_or(0.0);
        Self {
            cpu: field(&read("/proc/cpuinfo"), "model name"),
            cpus: std::thread::available_parallelism().map_or(0, usize::from),
            memory_gib: memory / 1_048_576.0,
            kernel: read("/proc/sys/kernel/osrelease").trim().to_owned(),
            commit: commit(options).unwrap_or_else(|| "unknown".into()),
            date: output("date", &["-u", "+%Y-%m-%d"]).unwrap_or_default(),
        }
    }
}

/// That of the measured binary. Without `--binary`, run.sh has just built it from this checkout.
fn commit(options: &Options) -> Option<String> {
    if options.commit.is_some() || options.external().is_some() {
        return options.commit.clone();
    }
    if options.binary.is_some() {
        let version = output(options.binary().ok()?, &["-version"])?;
        let revision = version.split_once("revision: ")?.1.split_once(')')?.0;
        return Some(revision.chars().take(8).collect());
    }
    let commit = output("git", &["rev-parse", "--short", "HEAD"])?;
    match output("git", &["status", "--porcelain", "--untracked-files=no"]).as_deref() {
        Some("") => Some(commit),
        _ => Some(format!("{commit} with changes")),
    }
}

fn output(program: impl AsRef<OsStr>, arguments: &[&str]) -> Option<String> {
    let output = Command::new(program).args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
