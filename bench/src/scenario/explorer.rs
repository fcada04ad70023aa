//! The times of the web page, as its own tests measure them in a browser.

use std::process::{Command, Stdio};

use super::Error;
use super::server::sibling;
use super::summary::{Measured, Target};

/// From the folder that run.sh goes to.
const PAGE: &str = "components/explorer/ui";

/// Runs them. Those that are far over their limits fail, and have their figures all the same.
pub fn explorer() -> Result<Vec<Measured>, Error> {
    let output = Command::new("npx")
        .args([
            "vitest",
            "run",
            "--project",
            "browser",
            "tests/speed.test.ts",
        ])
        .current_dir(PAGE)
        .env("VIVACE_BIN", sibling("vivace")?)
        .env("NO_COLOR", "1")
        .stderr(Stdio::inherit())
        .output()
        .map_err(Error::io("npx vitest"))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let measured: Vec<Measured> = text.lines().filter_map(figure).collect();
    match measured.is_empty() {
        true => Err(Error::Failed(format!("the page was not measured: {text}"))),
        false => Ok(measured),
    }
}

/// Of a line such as `find in 50,000 spans: 32 ms, limit 150 ms`.
fn figure(line: &str) -> Option<Measured> {
    let (name, rest) = line.split_once(": ")?;
    let (value, rest) = rest.split_once(", limit ")?;
    let (value, unit) = value.split_once(' ')?;
    let unit = ["ms", "MiB"].into_iter().find(|known| *known == unit)?;
    let limit = rest.split_once(' ')?.0.parse().ok()?;
    let measured = Measured::new(name, unit, value.parse().ok()?);
    Some(measured.target(Some(Target::AtMost(limit))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_the_test_are_figures() {
        let found =
            figure("10,000 spans, click to rows: 560 ms, limit 500 ms, CPUs shared 1.4 times");
        let want = Measured::new("10,000 spans, click to rows", "ms", 560.0);
        let want = want.target(Some(Target::AtMost(500.0)));
        assert_eq!(found, Some(want));
        assert!(figure("stdout | tests/speed.test.ts > 10,000 spans").is_none());
    }
}
