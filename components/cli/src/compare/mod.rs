//! `vivace compare`: sends the same requests to a reference and a candidate, and judges how their answers differ.

mod answer;
mod arguments;
mod dashboard;
mod generate;
mod inputs;
mod judge;
mod report;
mod request;
mod rules;
mod servers;
#[cfg(test)]
mod tests;

use tokio::runtime::Runtime;

use self::arguments::Arguments;
use self::inputs::Inputs;
use self::judge::{Verdict, judge};
use self::report::{Outcome, Report};
use self::request::{Kind, Request};
use self::servers::{CANDIDATE, REFERENCE, Servers};
use crate::command::{self, Error, FAILURE, PARTIAL, SUCCESS, print, tell};
use crate::progress::Progress;
use crate::query::Range;
use crate::time::{self, SECOND};

/// Does what the arguments after `vivace compare` ask for, and returns the exit code.
pub fn run(arguments: &[String]) -> u8 {
    command::run("vivace compare", arguments, compare)
}

fn compare(arguments: Arguments, runtime: &Runtime) -> Result<u8, Error> {
    let progress = Progress::of_requests(arguments.quiet);
    let mut report = Report::default();
    let ended = compare_all(&arguments, runtime, &progress, &mut report);
    progress.finish();
    // Tags may come from outside the range, so they show that it has spans only if nothing else was asked.
    let is_of_tags = |outcome: &Outcome| outcome.request.kind == Kind::Tags;
    let has_only_tags = report.outcomes.iter().all(is_of_tags);
    let has_data = |outcome: &Outcome| {
        outcome.has_data
            && (has_only_tags || !is_of_tags(outcome))
            && !matches!(outcome.verdict, Verdict::Skipped(_))
    };
    let shortfall = if let Some(kind) = report.mostly_skipped_kind() {
        Some(format!("the reference did not answer most {kind} requests"))
    } else {
        let recent = humantime::format_duration(arguments.recent);
        let hint = format!(
            "no answer had spans, so nothing was compared; check --tenant and the range. Spans of the last {recent} are left out: wait, or lower --recent"
        );
        (!report.outcomes.iter().any(has_data)).then_some(hint)
    };
    let code = match shortfall {
        _ if ended.is_err() || report.count("unexplained") > 0 => FAILURE,
        Some(_) => PARTIAL,
        None => SUCCESS,
    };
    // After an error, the report has what was compared until then.
    if !report.outcomes.is_empty() {
        print(|out| {
            if arguments.json {
                report.write_json(code, out)
            } else {
                report.write_text(out)
            }
        })?;
    }
    ended?;
    if let Some(why) = shortfall.filter(|_| code == PARTIAL) {
        tell(&format!("error: {why}"));
    }
    Ok(code)
}

fn compare_all(
    arguments: &Arguments,
    runtime: &Runtime,
    progress: &Progress,
    report: &mut Report,
) -> Result<(), Error> {
    let mut servers = Servers::new(arguments, runtime, progress)?;
    report.addresses = [REFERENCE, CANDIDATE].map(|side| servers.address(side));
    if report.addresses[REFERENCE] == report.addresses[CANDIDATE] {
        (report.notes).push("both addresses are the same".to_owned());
    }
    let cutoff = time::now().saturating_sub(time::nanos(arguments.recent)) / SECOND;
    let requests = requests(arguments, &mut servers, cutoff, &mut report.notes)?;
    let total = requests.len();
    for (request, source) in requests {
        progress.set_requests(report.outcomes.len(), total, report.count("unexplained"));
        let answers = servers.ask_both(&request)?;
        let verdict = judge(&mut servers, &request, &answers, cutoff);
        let times = (answers.iter().all(|answer| answer.status == 200))
            .then(|| answers.each_ref().map(|answer| answer.time));
        // A server lists the intrinsics and their keywords without any data.
        let is_data = |key: &String| {
            request.kind != Kind::Tags || key.contains(['.', '"']) || key.parse::<i64>().is_ok()
        };
        let has_data = answers
            .iter()
            .any(|answer| answer.items.keys().any(is_data));
        report.outcomes.push(Outcome {
            request,
            source,
            verdict,
            times,
            has_data,
        });
    }
    Ok(())
}

/// The requests to compare, each with its source. No range ends after the Unix second `cutoff`.
fn requests(
    arguments: &Arguments,
    servers: &mut Servers<'_>,
    cutoff: u64,
    notes: &mut Vec<String>,
) -> Result<Vec<(Request, String)>, Error> {
    let mut range = arguments
        .range
        .resolve(time::now(), 3_600 * SECOND)
        .map_err(Error::Usage)?;
    if range.end > cutoff {
        let start = if arguments.range.has_start() {
            range.start
        } else {
            cutoff.saturating_sub(range.end - range.start)
        };
        range = Range { start, end: cutoff };
    }
    if range.start >= range.end {
        return Err(Error::Usage("the whole range is within --recent, whose spans are left out; start earlier, or lower --recent".to_owned()));
    }
    let mut inputs = Inputs::default();
    if arguments.files.is_empty() {
        if !arguments.range.is_given() {
            range = generate::range_with_data(servers, range)?;
        }
        notes.push(format!("requests: made from the spans {range}"));
        (generate::requests(servers, range, arguments.sample.get())?.into_iter())
            .for_each(|request| inputs.add(Ok(request), String::new()));
        let compared = inputs.requests.iter().take(arguments.max_requests);
        let lookups = compared.filter(|(request, _)| request.kind == Kind::Lookup);
        notes.push(format!(
            "sample: all spans are counted, and the contents of {} traces are compared; --sample takes more",
            lookups.count()
        ));
    } else {
        arguments
            .files
            .iter()
            .try_for_each(|path| inputs.read(path, arguments))?;
        let exception = if arguments.range.is_given() {
            ""
        } else {
            ", unless they have their own range"
        };
        notes.push(format!("requests: from files, {range}{exception}"));
        for (request, _) in &mut inputs.requests {
            *request = request
                .clone()
                .repeatable(range, arguments.range.is_given(), cutoff);
        }
    }
    if inputs.requests.is_empty() {
        let why = inputs.left_out.first().map_or("a query log needs the query frontend's lines of level info, and --tenant selects among them", String::as_str);
        return Err(format!("the files have no request to send; {why}").into());
    }
    notes.extend(inputs.left_out.iter().map(|why| format!("left out: {why}")));
    if inputs.requests.len() > arguments.max_requests {
        notes.push(format!(
            "left out: {} requests beyond --max-requests",
            inputs.requests.len() - arguments.max_requests
        ));
        inputs.requests.truncate(arguments.max_requests);
    }
    Ok(inputs.requests)
}
