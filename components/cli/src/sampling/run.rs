//! From arguments to an exit code.

use std::fs::File;
use std::io::{self, BufWriter, ErrorKind, Read, Write};
use std::path::Path;
use std::time::UNIX_EPOCH;

use clap::Parser;
use vivace_cli_files::traces::{InputError, read_all};
use vivace_sampling::Rules;

use crate::limits::POLICY_FILE_BYTES;
use crate::sampling::arguments::{Command, Test};
use crate::sampling::decisions::{self, Report};
use crate::sampling::policies::{self, Policies};
use crate::sampling::text;
use crate::sampling::traces::Traces;

const STDIN: &str = "-";

/// The policy set is invalid.
const INVALID: u8 = 1;
/// A file cannot be read or written, or the command line is wrong.
const UNREADABLE: u8 = 2;

struct Failure {
    code: u8,
    message: String,
}

fn invalid(message: String) -> Failure {
    let code = INVALID;
    Failure { code, message }
}

fn unreadable(message: impl Into<String>) -> Failure {
    let (code, message) = (UNREADABLE, message.into());
    Failure { code, message }
}

/// Does what the arguments after `vivace sampling` ask for, and returns the exit code.
pub fn run(
    arguments: &[String],
    stdin: &mut dyn Read,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> u8 {
    let line = std::iter::once("vivace sampling").chain(arguments.iter().map(String::as_str));
    let done = match Command::try_parse_from(line) {
        Ok(Command::Test(options)) => test(&options, stdin).and_then(|report| {
            for warning in report.warnings.iter().filter(|_| !options.json) {
                // Nothing can be done if standard error fails.
                let _ = writeln!(err, "warning: {warning}");
            }
            written(write(&report, options.json, out))
        }),
        Err(error) if error.use_stderr() => Err(unreadable(error.render().to_string())),
        Err(help) => written(write!(out, "{}", help.render())),
    };
    match done {
        Ok(()) => 0,
        Err(failure) => {
            let _ = writeln!(err, "{}", failure.message.trim_end());
            failure.code
        }
    }
}

fn write(report: &Report, is_json: bool, out: &mut dyn Write) -> io::Result<()> {
    let mut out = BufWriter::new(out);
    if is_json {
        serde_json::to_writer_pretty(&mut out, report)?;
        writeln!(out)?;
    } else {
        text::write(report, &mut out)?;
    }
    out.flush()
}

/// A reader that closes the pipe, such as `head`, has read enough.
fn written(result: io::Result<()>) -> Result<(), Failure> {
    match result {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(unreadable(format!("failed to write output: {error}")))
        }
        _ => Ok(()),
    }
}

fn test(options: &Test, stdin: &mut dyn Read) -> Result<Report, Failure> {
    let paths = options.files.iter().chain([&options.policies]);
    if paths.filter(|path| path.as_os_str() == STDIN).count() > 1 {
        return Err(unreadable("standard input (-) can be read only once"));
    }
    let name = name_of(&options.policies);
    let bytes = with_file(&options.policies, stdin, |file| {
        read_all(file, POLICY_FILE_BYTES)
    })?;
    let Policies {
        set,
        mut warnings,
        max_attribute_bytes,
    } = policies::read(&name, &bytes, options).map_err(invalid)?;
    let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let rules = Rules::compile(&set, now).map_err(|problems| {
        let lines = problems
            .iter()
            .map(|problem| format!("{name}: {problem}\n"));
        invalid(lines.collect())
    })?;
    if !set.is_active(now) {
        warnings.push(format!(
            "{name}: the set is disabled or has no enforced policy, so every trace is kept"
        ));
    }

    let mut traces = Traces::new(&set, rules, max_attribute_bytes);
    for path in &options.files {
        let contents = with_file(path, stdin, |file| traces.read(file))?;
        let name = name_of(path);
        if contents.spans == 0 {
            warnings.push(format!("{name}: has no spans"));
        } else if contents.rejected > 0 {
            let (spans, first) = (contents.rejected, contents.first_rejection);
            warnings.push(format!(
                "{name}: {spans} invalid spans were skipped; the first: {first}"
            ));
        }
    }
    if traces.by_id.is_empty() {
        let reasons = warnings[warnings.len() - options.files.len()..].join("\n");
        return Err(unreadable(format!("{reasons}\nno traces to sample")));
    }

    if traces.truncated > 0 {
        warnings.push(format!(
            "{} attribute keys or values were truncated to {max_attribute_bytes} bytes, as a server does before it samples (distributor.max_attribute_bytes); try another limit with --max-attribute-bytes",
            traces.truncated
        ));
    }

    traces.resolve();
    let mut report = decisions::decide(&set, now, traces, options.traces);
    for policy in report
        .policies
        .iter()
        .filter(|policy| policy.errors.traces > 0)
    {
        let (name, traces) = (&policy.name, policy.errors.traces);
        warnings.push(format!(
            "policy {name:?} abstained on {traces} traces because a condition failed on a span"
        ));
    }
    report.warnings = warnings;
    Ok(report)
}

fn name_of(path: &Path) -> String {
    match path.as_os_str() == STDIN {
        true => "standard input".to_owned(),
        false => path.display().to_string(),
    }
}

fn with_file<T>(
    path: &Path,
    stdin: &mut dyn Read,
    read: impl FnOnce(&mut dyn Read) -> Result<T, InputError>,
) -> Result<T, Failure> {
    let result = match path.as_os_str() == STDIN {
        true => read(stdin),
        false => File::open(path)
            .map_err(InputError::from)
            .and_then(|mut file| read(&mut file)),
    };
    result.map_err(|error| unreadable(format!("{}: {error}", name_of(path))))
}
