//! Requests from files: dashboards, query logs, and lists. The content tells which it is.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::Path;

use serde_json::Value;
use vivace_cli_files::traces::read_text;

use super::answer::{list, text};
use super::arguments::Arguments;
use super::dashboard;
use super::request::Request;
use crate::limits::{LISTED_PROBLEMS, REQUEST_FILE_BYTES};

/// The distinct requests of all files, each with the place where it first stands.
#[derive(Default)]
pub struct Inputs {
    pub requests: Vec<(Request, String)>,
    /// Queries that cannot be sent, with their places and the reasons.
    pub left_out: Vec<String>,
    seen: BTreeSet<Request>,
}

impl Inputs {
    /// Requests that differ only in their times count as one, so that a dashboard's refreshes do not fill the run.
    pub fn add(&mut self, request: Result<Request, String>, place: String) {
        match request {
            Ok(request) if self.seen.insert(request.clone().without(&["start", "end"])) => {
                self.requests.push((request, place));
            }
            Err(why) if self.left_out.len() < LISTED_PROBLEMS => {
                self.left_out.push(format!("{place}: {why}"))
            }
            _ => {}
        }
    }

    pub fn read(&mut self, path: &Path, arguments: &Arguments) -> Result<(), String> {
        let is_stdin = path == "-";
        let name = if is_stdin {
            "standard input".to_owned()
        } else {
            path.display().to_string()
        };
        let content = match is_stdin {
            true => read_text(&mut io::stdin(), REQUEST_FILE_BYTES),
            false => File::open(path)
                .map_err(Into::into)
                .and_then(|mut file| read_text(&mut file, REQUEST_FILE_BYTES)),
        };
        let content = content.map_err(|error| format!("{name}: {error}"))?;
        if let Some(why) = unsupported_form(&content) {
            return Err(format!("{name}: {why}"));
        }
        match serde_json::from_str::<Value>(&content) {
            Ok(json) if dashboard::read(&json, &arguments.variables, &name, self) => {}
            // Log records, as Grafana's Explore downloads them.
            Ok(Value::Array(records)) if records.iter().any(|one| one["line"].is_string()) => {
                let lines = Vec::from_iter(records.iter().map(Value::to_string));
                self.read_lines(&lines.join("\n"), arguments.logged_tenant(), &name);
            }
            Ok(_) if content.trim().contains('\n') => {
                self.add(Err("no panel queries Tempo".to_owned()), name)
            }
            Err(error)
                if matches!(
                    content.trim_start().lines().next().map(str::trim),
                    Some("{" | "[")
                ) || (error.is_eof() && content.contains("\"panels\"")) =>
            {
                return Err(format!("{name}: invalid JSON: {error}"));
            }
            _ => self.read_lines(&content, arguments.logged_tenant(), &name),
        }
        Ok(())
    }

    fn read_lines(&mut self, content: &str, tenant: Option<&str>, name: &str) {
        // Streamed queries have no line with a URL. Those over HTTP have both kinds of lines.
        let (mut streamed, mut queries_with_url) = (Vec::new(), BTreeSet::new());
        for (index, line) in content
            .lines()
            .flat_map(|line| line.split('\r'))
            .map(str::trim)
            .enumerate()
        {
            let place = format!("{name}:{}", index + 1);
            let is_url = ["/", "http://", "https://"]
                .iter()
                .any(|start| line.starts_with(start));
            if line.is_empty() || line.starts_with('#') {
                continue;
            } else if let Some(request) = Request::from_query(line, false) {
                self.add(Ok(request), place);
                continue;
            } else if is_url {
                self.add(
                    Request::from_url(line).ok_or_else(|| "not a URL of the query API".to_owned()),
                    place,
                );
                continue;
            }
            let fields = log_fields(line);
            let field = |name: &str| fields.get(name).map(text).unwrap_or_default();
            if tenant.is_some_and(|tenant| !["", tenant].contains(&field("tenant").as_str())) {
                continue;
            }
            let message = field("msg");
            let url = if fields.contains_key("params") || message.starts_with("trace id re") {
                field("path")
            } else {
                field("url")
            };
            if let Some(mut request) =
                Request::from_url(&url).filter(|_| !url.starts_with("/querier/"))
            {
                let pairs = fields.get("params").map(list).unwrap_or_default();
                request
                    .parameters
                    .extend(pairs.iter().map(|pair| (text(&pair[0]), text(&pair[1]))));
                queries_with_url
                    .extend(request.get("q").or(request.get("query")).map(str::to_owned));
                self.add(Ok(request), place);
            } else if ["search re", "query range re", "query instant re"]
                .iter()
                .any(|start| message.starts_with(start))
            {
                streamed.push((field("query"), message.contains("instant"), place));
            } else if !fields.contains_key("level") && fields.len() < 5 && !line.starts_with("{\"")
            {
                let why = vivace_traceql::parse(line)
                    .err()
                    .map(|error| error.to_string().replace('\n', "; "));
                self.add(
                    Err(format!(
                        "not a query, trace ID, URL or log line: {}",
                        why.unwrap_or_default()
                    )),
                    place,
                );
            }
        }
        for (query, is_instant, place) in streamed {
            if let Some(request) = Request::from_query(&query, is_instant)
                .filter(|_| !queries_with_url.contains(&query))
            {
                self.add(Ok(request), place);
            }
        }
    }
}

/// Says what to pass instead, if the content is a wrapper that is not read.
fn unsupported_form(content: &str) -> Option<&'static str> {
    let unquoted = |line: &str| line.replace(['"', ' '], "");
    let header = unquoted(content.lines().next()?);
    let is_config_map = |line: &str| unquoted(line).trim_end_matches(',') == "kind:ConfigMap";
    if header.starts_with("Time,") && header.contains(",Line") {
        Some("logs in CSV format are not supported; download them as text or JSON")
    } else if (content.lines()).any(|line| line.contains("ConfigMap") && is_config_map(line)) {
        Some("this is a Kubernetes ConfigMap; pass the dashboard's JSON from its data")
    } else {
        None
    }
}

/// The fields of a line in logfmt or JSON, behind any prefix, or inside a record of Docker, Loki or the journal.
fn log_fields(line: &str) -> BTreeMap<String, Value> {
    let parse = |line: &str| {
        let json = line
            .find("{\"")
            .and_then(|start| serde_json::from_str(&line[start..]).ok());
        json.unwrap_or_else(|| logfmt(line))
    };
    let fields = parse(line);
    let inner = ["log", "line", "MESSAGE"]
        .iter()
        .find_map(|name| fields.get(*name)?.as_str());
    inner.map(parse).unwrap_or(fields)
}

fn logfmt(mut rest: &str) -> BTreeMap<String, Value> {
    let mut fields = BTreeMap::new();
    while let Some((before, after)) = rest.split_once('=') {
        // A quoted value has the escapes of JSON.
        let mut quoted = serde_json::Deserializer::from_str(after).into_iter::<String>();
        let (value, length) = match after.starts_with('"').then(|| quoted.next()) {
            Some(Some(Ok(value))) => (value, quoted.byte_offset()),
            _ => {
                let word = after.split(char::is_whitespace).next().unwrap_or_default();
                (word.to_owned(), word.len())
            }
        };
        let name = before
            .rsplit(char::is_whitespace)
            .next()
            .unwrap_or_default();
        fields.insert(name.to_owned(), value.into());
        rest = &after[length..];
    }
    fields
}
