//! Each file of `tests/hosts` has sections: `== PATH` for a file of the host, `== probes`, `== flags` and, last, `== findings`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use vivace_cli::doctor::host::Host;
use vivace_cli::doctor::{Finding, Severity};
use vivace_config::{Command, Config};
use vivace_testkit::Result;

const FINDINGS: &str = "== findings\n";

fn judged(input: &str) -> Result<Vec<Finding>> {
    let sections = input
        .split("== ")
        .filter_map(|section| section.split_once('\n'));
    let sections: BTreeMap<PathBuf, String> = sections
        .map(|(name, text)| (name.into(), text.into()))
        .collect();
    let words = |name: &str| -> Vec<&str> {
        let text = sections.get(Path::new(name));
        text.map_or("", String::as_str).split_whitespace().collect()
    };
    let Command::Run(invocation) = Command::parse(&words("flags"))? else {
        return Err("not a server's flags".into());
    };
    let mut config = Config::default();
    for setting in invocation.settings {
        setting.apply(&mut config)?;
    }
    let probes = words("probes");
    let value = |name: &str| probes.iter().find_map(|word| word.strip_prefix(name));
    let files = sections.clone();
    let allowed = input
        .lines()
        .find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
    let host = Host {
        allowed_cpus: allowed
            .and_then(vivace_shards::runtime::cpus_of_list)
            .unwrap_or(vec![0]),
        is_pod: probes.contains(&"pod"),
        io_uring: value("io_uring_errno=").map_or(Ok(()), |number| Err(number.parse().unwrap())),
        is_synchronized: value("synchronized=").map(|word| word == "true"),
        files: Box::new(move |path| files.get(path).cloned()),
    };
    Ok(host.judge(&config, crate::doctor::shards))
}

fn hosts() -> Result<Vec<(PathBuf, String, String)>> {
    let mut hosts = Vec::new();
    for entry in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/hosts"))? {
        let path = entry?.path();
        let text = std::fs::read_to_string(&path)?;
        let (input, expected) = text.split_once(FINDINGS).ok_or("no findings")?;
        hosts.push((path, input.to_owned(), expected.to_owned()));
    }
    assert!(hosts.len() >= 5);
    Ok(hosts)
}

#[test]
fn each_host_gets_its_findings_and_each_problem_a_fix() -> Result {
    for (path, input, expected) in hosts()? {
        let findings = judged(&input)?;
        for finding in findings.iter().filter(|one| one.status > Severity::Ok) {
            assert!(finding.to_string().lines().count() > 1, "{finding}");
        }
        let text: String = findings.iter().map(ToString::to_string).collect();
        match std::env::var_os("UPDATE_EXPECT") {
            Some(_) => std::fs::write(path, format!("{input}{FINDINGS}{text}"))?,
            None => assert_eq!(text, expected, "{}", path.display()),
        }
    }
    Ok(())
}

#[test]
fn files_that_are_cut_short_or_missing_harm_nothing() -> Result {
    for (_, input, _) in hosts()? {
        let files = input.find("== /").ok_or("no files")?;
        for end in (files..input.len()).step_by(13) {
            assert!(!judged(&input[..end])?.is_empty());
        }
    }
    Ok(())
}
