//! Answers in the form that the client asked for (http-api.md §2, §4.2).

use bytes::Bytes;
use http::StatusCode;
use prost::Message as _;
use vivace_protocol::json::{MIN_LLM_BUDGET, to_json_llm_within};
use vivace_protocol::tempopb::SearchResponse;
use vivace_protocol::tempopb::TraceByIdResponse;
use vivace_protocol::trace::{Combined, to_json_v1_pausing, to_json_v2_pausing};
use vivace_shards::breathe;
use vivace_shards::http::{Response, charged_bytes, response};
use vivace_shards::memory::Charge;

use crate::accept::Form;
use crate::partial;
use crate::query::first;
use crate::run::{Progress, discard};
use crate::stream::packets::encode_list;

const JSON: &str = "application/json";
const PROTOBUF: &str = "application/protobuf";
const LLM: &str = "application/vnd.grafana.llm";
const LLM_JSON: &str = "application/vnd.grafana.llm+json";

/// A `Trace`; 404 when there is none, 422 when it is larger than the limit: v1 knows no partial answers.
pub async fn v1(combined: Combined, form: Form) -> Response {
    if combined.is_empty() {
        return response::empty(StatusCode::NOT_FOUND);
    }
    if let Some(text) = combined.too_large_error() {
        return response::text(StatusCode::UNPROCESSABLE_ENTITY, text);
    }
    let (kind, body) = match form {
        Form::Protobuf => (PROTOBUF, combined.trace.encode_to_vec()),
        Form::Json => (JSON, json_v1(&combined).await),
        Form::Llm => (LLM, json_v1(&combined).await),
    };
    response::with_type(StatusCode::OK, kind, body)
}

async fn json_v1(combined: &Combined) -> Vec<u8> {
    to_json_v1_pausing(&combined.trace, breathe)
        .await
        .into_bytes()
}

/// The most bytes of a trace for a language model: the smallest of `maxBytes` and the tenants' `limits`. 0 is no limit.
pub fn llm_budget(
    pairs: &[(String, String)],
    limits: impl Iterator<Item = u64>,
) -> Result<usize, String> {
    let asked = match first(pairs, "maxBytes") {
        "" => 0,
        text => match text.parse::<usize>() {
            Ok(bytes) if bytes == 0 || bytes >= MIN_LLM_BUDGET => bytes,
            _ => {
                return Err(format!(
                    "invalid maxBytes: expected a number of bytes, at least {MIN_LLM_BUDGET}"
                ));
            }
        },
    };
    let all = limits.map(|bytes| bytes as usize).chain([asked]);
    Ok(all.filter(|bytes| *bytes > 0).min().unwrap_or(0))
}

/// A `TraceByIDResponse`; 200 also when nothing was found. `llm_budget` applies to that form only.
pub async fn v2(answer: TraceByIdResponse, form: Form, llm_budget: usize) -> Response {
    let (kind, body) = match form {
        Form::Protobuf => (PROTOBUF, answer.encode_to_vec()),
        Form::Json => {
            let text = to_json_v2_pausing(&answer, breathe).await;
            (JSON, text.into_bytes())
        }
        Form::Llm => {
            let text = to_json_llm_within(&answer, llm_budget, breathe).await;
            (LLM_JSON, text.into_bytes())
        }
    };
    response::with_type(StatusCode::OK, kind, body)
}

/// The answer to a scheduled query, ready to be sent.
#[derive(Clone, Default)]
pub struct Encoded {
    pub content_type: &'static str,
    /// The body of an HTTP response, or the last messages of a stream.
    pub parts: Vec<Bytes>,
    pub progress: Progress,
}

impl Encoded {
    /// The body stays charged until it is sent.
    pub fn new(
        (content_type, body): (&'static str, Vec<u8>),
        charge: Charge,
        progress: Progress,
    ) -> Self {
        Self {
            content_type,
            parts: vec![bytes(body, charge)],
            progress,
        }
    }

    pub fn json(body: impl Into<Vec<u8>>, charge: Charge, progress: Progress) -> Self {
        Self::new((JSON, body.into()), charge, progress)
    }

    /// Each message stays charged until it is sent.
    pub fn messages(messages: Vec<Bytes>, mut charge: Charge, progress: Progress) -> Self {
        let parts = messages.into_iter().map(|message| {
            let own = charge.split(message.len() as u64);
            bytes(message.into(), own)
        });
        Self {
            content_type: PROTOBUF,
            parts: parts.collect(),
            progress,
        }
    }

    pub fn into_response(mut self) -> Response {
        let body = self.parts.pop().unwrap_or_default();
        partial::marked(
            response::with_type(StatusCode::OK, self.content_type, body),
            &self.progress.gaps,
        )
    }
}

/// Returns the content type and the body of a search's response.
pub async fn search(mut message: SearchResponse, form: Form) -> (&'static str, Vec<u8>) {
    if form != Form::Protobuf {
        let encoded = body(
            &message,
            async |message| vivace_protocol::json::search(message, breathe).await,
            form,
        )
        .await;
        discard(message.traces).await;
        return encoded;
    }
    let mut encoded = encode_list(std::mem::take(&mut message.traces), &message, usize::MAX).await;
    (PROTOBUF, encoded.pop().unwrap_or_default().into())
}

/// Returns the content type and the body of a response: what is not protobuf is the same JSON.
pub async fn body<M: prost::Message>(
    message: &M,
    json: impl AsyncFn(&M) -> String,
    form: Form,
) -> (&'static str, Vec<u8>) {
    match form {
        Form::Protobuf => (PROTOBUF, message.encode_to_vec()),
        Form::Json => (JSON, json(message).await.into_bytes()),
        Form::Llm => (LLM_JSON, json(message).await.into_bytes()),
    }
}

/// JSON, whatever was asked for. Charged until it is sent.
pub fn json(text: String, charge: Charge) -> Response {
    json_bytes(text.into_bytes(), charge)
}

/// `json` for text that was written as bytes.
pub fn json_bytes(text: Vec<u8>, charge: Charge) -> Response {
    response::with_type(StatusCode::OK, JSON, bytes(text, charge))
}

/// Of what an answer took while it was made, its bytes are left. Spare capacity is never written, so it is not resident.
fn bytes(body: Vec<u8>, mut charge: Charge) -> Bytes {
    charge.shrink_to(body.len() as u64);
    charged_bytes(body, charge)
}
