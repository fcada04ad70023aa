//! What a check has found, and what to change.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

/// From good to bad.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    Ok,
    /// Fine, but it could be faster, or it could not be checked.
    Note,
    /// The server runs, with less speed or safety.
    Warning,
    /// The server does not start, or cannot do its work.
    Failure,
}

/// Where a change is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum Platform {
    Any,
    Systemd,
    Docker,
    Kubernetes,
}

#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    pub check: &'static str,
    pub status: Severity,
    pub message: String,
    fix: BTreeMap<Platform, String>,
}

impl Finding {
    pub(crate) fn new(check: &'static str, status: Severity, message: impl Into<String>) -> Self {
        Self {
            check,
            status,
            message: message.into(),
            fix: BTreeMap::new(),
        }
    }

    /// What to change, wherever the server runs.
    pub(crate) fn fix(mut self, text: impl Into<String>) -> Self {
        self.fix.insert(Platform::Any, text.into());
        self
    }

    /// What to change under systemd, Docker and Kubernetes.
    pub(crate) fn fixes(mut self, texts: [&str; 3]) -> Self {
        let platforms = [Platform::Systemd, Platform::Docker, Platform::Kubernetes];
        let texts = texts.map(str::to_owned);
        self.fix.extend(platforms.into_iter().zip(texts));
        self
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = match self.status {
            Severity::Ok => "ok",
            Severity::Note => "note",
            Severity::Warning => "WARN",
            Severity::Failure => "FAIL",
        };
        // Messages quote what servers have said.
        let is_hidden = |letter: char| letter.is_control() && letter != '\n';
        let message = self.message.trim_end().replace(is_hidden, " ");
        let message = message.replace('\n', &format!("\n{:20}", ""));
        writeln!(f, "{status:5} {:13} {message}", self.check)?;
        for (platform, text) in &self.fix {
            let place = match platform {
                Platform::Any => "fix",
                Platform::Systemd => "systemd",
                Platform::Docker => "Docker",
                Platform::Kubernetes => "Kubernetes",
            };
            writeln!(f, "{:20}{place}: {text}", "")?;
        }
        Ok(())
    }
}

/// A size for people.
pub(crate) fn size(bytes: u64) -> String {
    match bytes {
        ..0x10_0000 => format!("{} KiB", bytes >> 10),
        0x10_0000..0x4000_0000 => format!("{} MiB", bytes >> 20),
        _ => format!("{:.1} GiB", bytes as f64 / f64::from(1 << 30)),
    }
}
