//! `vivace query`: from arguments to requests, and from responses to an exit code.

mod arguments;
mod causes;
mod chart;
mod metrics;
mod search;
mod steps;
mod tags;
mod tree;
mod values;
mod waterfall;

use serde::Deserialize;
use serde::de::IgnoredAny;
use tokio::runtime::Runtime;
use vivace_causes::Status;
use vivace_protocol::tempopb::{
    PartialStatus, SearchResponse, SearchTagValuesV2Response, SearchTagsV2Response,
    TraceByIdResponse,
};

use self::arguments::{Arguments, Causes, Command, Metrics, Search, Tags, Trace};
pub use self::arguments::{Range, RangeOptions};
pub use self::metrics::Response as MetricsResponse;
pub use self::tags::identifier;
use self::tree::Tree;
use crate::command::{self, Error, FAILURE, PARTIAL, SUCCESS, print, tell};
use crate::server::{Body, JSON, PROTOBUF, Sender, Server};
use crate::text::{Screen, write_json};
use crate::time;

/// Does what the arguments after `vivace query` ask for, and returns the exit code.
pub fn run(arguments: &[String]) -> u8 {
    command::run("vivace query", arguments, query)
}

fn query(arguments: Arguments, runtime: &Runtime) -> Result<u8, Error> {
    let minutes = match arguments.command {
        Command::Causes(_) => 15,
        _ => 60,
    };
    let range = arguments
        .range
        .resolve(time::now(), minutes * 60 * time::SECOND);
    let range = range.map_err(Error::Usage)?;
    let sender = Sender::new(&arguments.credentials, arguments.tenant.as_deref())?;
    let query = Query {
        server: Server::new(&arguments.server, &sender, arguments.timeout)?,
        range,
        is_json: arguments.json,
        screen: Screen::detect(arguments.width, arguments.color),
    };
    runtime.block_on(async {
        match &arguments.command {
            Command::Search(options) => query.search(options).await,
            Command::Trace(options) => query.trace(options, arguments.range.is_given()).await,
            Command::Tags(options) => query.tags(options).await,
            Command::Metrics(options) => query.metrics(options).await,
            Command::Causes(options) => query.causes(options, arguments.range.is_given()).await,
        }
    })
}

struct Query {
    server: Server,
    range: Range,
    is_json: bool,
    screen: Screen,
}

/// What is looked at of a response that is printed as JSON.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Outline {
    status: String,
    message: String,
    trace: TraceOutline,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct TraceOutline {
    resource_spans: Vec<IgnoredAny>,
}

impl Query {
    async fn get(&self, path: &[&str], parameters: &[(&str, String)]) -> Result<Body, String> {
        self.server
            .get(path, parameters, if self.is_json { JSON } else { PROTOBUF })
            .await
    }

    async fn search(&self, options: &Search) -> Result<u8, Error> {
        // The server would ignore the function.
        if vivace_traceql::parse(&options.query).is_ok_and(|query| query.is_metrics()) {
            let hint = "this is a metrics query; use vivace query metrics";
            return Err(Error::Usage(hint.to_owned()));
        }
        let mut parameters = self.range.parameters();
        parameters.extend([
            ("q", options.query.clone()),
            ("limit", options.limit.to_string()),
        ]);
        parameters.extend(options.spss.map(|spans| ("spss", spans.to_string())));
        parameters.extend((options.order != "any").then(|| ("order", options.order.clone())));
        let body = self.get(&["api", "search"], &parameters).await?;
        if self.is_json {
            return Ok(print_json(&body)?.exit_code());
        }
        let response: SearchResponse = body.protobuf()?;
        match (response.traces.len(), options.spans) {
            (0, _) => self.tell_empty("traces"),
            (_, false) => print(|out| search::write_traces(&response.traces, self.screen, out))?,
            (_, true) => print(|out| search::write_spans(&response.traces, self.screen, out))?,
        }
        if response.traces.len() >= options.limit as usize {
            tell("note: more traces may match; raise --limit");
        }
        if response.status != PartialStatus::Partial as i32 && !response.message.is_empty() {
            tell(&format!("note: {}", response.message));
        }
        Ok(exit_code(response.status, &response.message))
    }

    async fn trace(&self, options: &Trace, has_range: bool) -> Result<u8, Error> {
        let mut parameters = if has_range {
            self.range.parameters()
        } else {
            Vec::new()
        };
        if let Some(route) = options.steps.route() {
            parameters.extend(options.steps.parameters());
            let path = ["api", "v2", "traces", &options.id, route];
            return match options.steps.attribute {
                Some(_) => self.attribute(&path, parameters).await,
                None => self.step(options, &path, parameters).await,
            };
        }
        parameters.push(("span_pruning", "false".to_owned()));
        let body = self
            .get(&["api", "v2", "traces", &options.id], &parameters)
            .await?;
        let (is_found, code) = if self.is_json {
            let outline = print_json(&body)?;
            (
                !outline.trace.resource_spans.is_empty(),
                outline.exit_code(),
            )
        } else {
            let response: TraceByIdResponse = body.protobuf()?;
            let trace = response.trace.unwrap_or_default();
            let tree = Tree::new(&trace);
            if !tree.rows.is_empty() {
                print(|out| waterfall::write(&tree, options, self.screen, out))?;
            }
            (
                !tree.rows.is_empty(),
                exit_code(response.status, &response.message),
            )
        };
        if is_found && code == PARTIAL {
            tell("note: --summary, --children and --span read a trace of any size");
        }
        if !is_found {
            let range = if has_range {
                format!(" {}", self.range)
            } else {
                String::new()
            };
            tell(&format!("error: trace {} was not found{range}", options.id));
        }
        Ok(if is_found || code == PARTIAL {
            code
        } else {
            FAILURE
        })
    }

    async fn step(
        &self,
        options: &Trace,
        path: &[&str],
        mut parameters: Vec<(&str, String)>,
    ) -> Result<u8, Error> {
        let wanted = &options.steps;
        let has_details = options.details || wanted.span.is_some() || !wanted.key.is_empty();
        if wanted.filter.is_some() && !has_details {
            parameters.push(("details", "false".to_owned()));
        }
        let body = self.server.get(path, &parameters, JSON).await?;
        let answer: steps::Answer = body.json()?;
        print(|out| match (self.is_json, wanted.summary, has_details) {
            (true, ..) => write_json(&String::from_utf8_lossy(&body.0), out),
            (_, true, _) => steps::write_summary(&answer, self.screen, out),
            (.., true) => steps::write_details(&answer, out),
            _ => steps::write_list(
                &answer,
                wanted.filter.as_deref() == Some("llm"),
                self.screen,
                out,
            ),
        })?;
        if answer.is_empty() && !wanted.summary {
            tell("no spans were found");
        }
        for span in &answer.not_found {
            tell(&format!("warning: span {span} was not found"));
        }
        if answer.has_groups() {
            tell("note: --group GROUP lists the spans of a group");
        }
        if answer.changed {
            tell("note: the trace has changed since the first page");
        }
        if let Some(cursor) = &answer.next_cursor {
            tell(&format!("note: more spans follow; add --cursor {cursor}"));
        }
        let is_partial = answer.status == PartialStatus::Partial.name();
        Ok(warn_if_partial(is_partial, &answer.message))
    }

    /// Prints one value, a byte range at a time.
    async fn attribute(&self, path: &[&str], parameters: Vec<(&str, String)>) -> Result<u8, Error> {
        let mut offset = 0;
        loop {
            let mut range = parameters.clone();
            range.push(("offset", offset.to_string()));
            let body = self.server.get(path, &range, JSON).await?;
            let answer: steps::Answer = body.json()?;
            let mut is_read = false;
            print(|out| {
                match self.is_json {
                    true => write_json(&String::from_utf8_lossy(&body.0), out)?,
                    false => steps::write_value(&answer, out)?,
                }
                out.flush().map(|()| is_read = true)
            })?;
            match answer.next_offset {
                Some(next) if is_read && next > offset => offset = next,
                _ => return Ok(SUCCESS),
            }
        }
    }

    async fn tags(&self, options: &Tags) -> Result<u8, Error> {
        let mut parameters = self.range.parameters();
        parameters.extend(options.scope.clone().map(|scope| ("scope", scope)));
        parameters.extend(options.query.clone().map(|query| ("q", query)));
        parameters.push(("strict", "true".to_owned()));
        parameters.extend(options.limit.map(|limit| ("limit", limit.to_string())));
        let body = match &options.name {
            None => {
                self.get(&["api", "v2", "search", "tags"], &parameters)
                    .await?
            }
            Some(name) => {
                let name = match vivace_traceql::Field::parse(name) {
                    Ok(_) => name.clone(),
                    Err(_) => tags::identifier("", name),
                };
                self.get(
                    &["api", "v2", "search", "tag", &name, "values"],
                    &parameters,
                )
                .await?
            }
        };
        if self.is_json {
            return Ok(print_json(&body)?.exit_code());
        }
        if options.name.is_none() {
            let response: SearchTagsV2Response = body.protobuf()?;
            match response.scopes.iter().all(|scope| scope.tags.is_empty()) {
                true => self.tell_empty("attributes"),
                false => print(|out| tags::write_names(&response.scopes, self.screen, out))?,
            }
            return Ok(exit_code(response.status, &response.message));
        }
        let response: SearchTagValuesV2Response = body.protobuf()?;
        match response.tag_values.is_empty() {
            true => self.tell_empty("values"),
            false => print(|out| tags::write_values(&response.tag_values, self.screen, out))?,
        }
        Ok(exit_code(response.status, &response.message))
    }

    async fn metrics(&self, options: &Metrics) -> Result<u8, Error> {
        let mut parameters = self.range.parameters();
        parameters.push(("q", options.query.clone()));
        parameters.extend(
            options
                .step
                .map(|step| ("step", format!("{}ms", step.as_millis()))),
        );
        let endpoint = if options.instant {
            "query"
        } else {
            "query_range"
        };
        let body = self
            .server
            .get(&["api", "metrics", endpoint], &parameters, JSON)
            .await?;
        if self.is_json {
            return Ok(print_json(&body)?.exit_code());
        }
        let response: MetricsResponse = body.json()?;
        match (response.series.is_empty(), options.instant) {
            (true, _) => self.tell_empty("series"),
            (_, true) => print(|out| metrics::write_instant(&response.series, self.screen, out))?,
            (_, false) => print(|out| {
                metrics::write_range(&response.series, options.view, self.range, self.screen, out)
            })?,
        }
        let is_partial = response.status == PartialStatus::Partial.name();
        if !is_partial && !response.message.is_empty() {
            tell(&format!("note: {}", response.message));
        }
        Ok(warn_if_partial(is_partial, &response.message))
    }

    async fn causes(&self, options: &Causes, has_range: bool) -> Result<u8, Error> {
        let mut parameters = self.range.parameters();
        parameters.push(("q", options.query.clone()));
        let plain = parameters.len();
        parameters.extend(options.baseline.clone().map(|auto| ("baseline", auto)));
        let change = options.change(time::now()).map_err(Error::Usage)?;
        parameters.extend(change.map(|seconds| ("change", seconds.to_string())));
        parameters.extend(
            options
                .baseline_query
                .clone()
                .map(|query| ("baselineQ", query)),
        );
        if let Some(range) = options
            .baseline(self.range, time::now())
            .map_err(Error::Usage)?
        {
            parameters.push(("baselineStart", range.start.to_string()));
            parameters.push(("baselineEnd", range.end.to_string()));
        }
        let path = ["api", "causes"];
        let mut body = self.server.get(&path, &parameters, JSON).await?;
        let lacks_data = body.json::<causes::Response>()?.report.status == Status::InsufficientData;
        if lacks_data && !has_range && parameters.len() == plain {
            parameters.push(("baseline", "auto".to_owned()));
            body = self.server.get(&path, &parameters, JSON).await?;
        } else if lacks_data && options.baseline.is_none() && options.baseline_query.is_none() {
            tell(
                "note: --baseline auto needs no earlier traces: it finds when a change began within the range",
            );
        }
        let response: causes::Response = body.json()?;
        print(|out| match self.is_json {
            true => write_json(&String::from_utf8_lossy(&body.0), out),
            false => causes::write(&response, self.screen, out),
        })?;
        Ok(response
            .partial
            .map_or(SUCCESS, |message| warn_if_partial(true, &message)))
    }

    fn tell_empty(&self, what: &str) {
        tell(&format!(
            "no {what} were found {}; --since or --start selects another range",
            self.range
        ));
    }
}

fn print_json(body: &Body) -> Result<Outline, Error> {
    let outline = body.json()?;
    print(|out| write_json(&String::from_utf8_lossy(&body.0), out))?;
    Ok(outline)
}

impl Outline {
    fn exit_code(&self) -> u8 {
        warn_if_partial(self.status == PartialStatus::Partial.name(), &self.message)
    }
}

fn exit_code(status: i32, message: &str) -> u8 {
    warn_if_partial(status == PartialStatus::Partial as i32, message)
}

fn warn_if_partial(is_partial: bool, message: &str) -> u8 {
    if !is_partial {
        return SUCCESS;
    }
    tell(&format!("warning: the result is PARTIAL: {message}"));
    PARTIAL
}
