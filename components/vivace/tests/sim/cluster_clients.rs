//! Clients of a simulated cluster: they write, read, and keep account of both.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, StatusCode};
use vivace_bench::data::{Generator, Shape};
use vivace_shards::http::client::{Client, Version};
use vivace_shards::shutdown::Signal;
use vivace_shards::{BoxError, rand, time};

use super::common::{list, series_sum, with_params};
use super::load::{Ledger, Spans, found_is_right, span_ids_of, spans_of};

/// Where the query front end listens, and the first distributor; the next one has the next port.
pub const FRONTEND: u16 = 3200;
pub const RECEIVER: u16 = 4318;
/// One of so many requests is one of the last that were sent.
const AGAIN: u64 = 6;
const LAST: usize = 3;
/// Traces that are looked up by id each time when all is held against the books.
pub const LOOKUPS: usize = 5;
const HOUR_NANOS: u64 = 3_600_000_000_000;
/// For an answer, and for a cluster that has everything that it needs to answer in full.
const ANSWER_MOST: Duration = Duration::from_secs(60);
const RECOVERY_MOST: Duration = Duration::from_secs(300);

/// What clients have sent and heard.
#[derive(Default)]
pub struct Books {
    pub ledger: RefCell<Ledger>,
    /// Answers that were refused or partial, and those that were whole.
    pub refused: Cell<usize>,
    pub whole: Cell<usize>,
    pub last_refusal: RefCell<String>,
    /// Traces that Kafka has lost: they need not be found.
    excused: RefCell<BTreeSet<String>>,
}

/// What a client sends: new requests, and some again that it sent a moment ago, answered or not.
pub struct Requests {
    generator: Generator,
    last: VecDeque<Bytes>,
    /// The next one is one of the last.
    pub repeats: bool,
    pub never_repeats: bool,
    /// New spans ended so long ago.
    pub age: Duration,
    /// [`AGAIN`] and [`LAST`].
    again: (u64, usize),
}

impl Requests {
    pub fn new(seed: u64) -> Self {
        let shape = Shape {
            spans_per_request: 4,
            spans_per_trace: 4,
            attributes_per_span: 3,
        };
        Self {
            generator: Generator::new(seed, shape),
            last: VecDeque::new(),
            repeats: false,
            never_repeats: false,
            age: Duration::ZERO,
            again: (AGAIN, LAST),
        }
    }

    /// Every other request is one of the last half minute.
    pub fn repeat_often(&mut self) {
        self.again = (2, 20);
    }

    /// None of the requests so far is sent again.
    pub fn forget(&mut self) {
        self.last.clear();
    }

    fn next(&mut self) -> Bytes {
        if (std::mem::take(&mut self.repeats) || rand::below(self.again.0) == 0)
            && !self.never_repeats
            && let Some(again) = self.last.get(rand::below(self.last.len() as u64) as usize)
        {
            return again.clone();
        }
        let end = time::unix_nanos() - self.age.as_nanos() as u64;
        let request = Bytes::from(self.generator.next_request(end).body);
        self.last.push_back(request.clone());
        if self.last.len() > self.again.1 {
            self.last.pop_front();
        }
        request
    }
}

async fn connect(port: u16) -> Option<Client> {
    let address = ([127, 0, 0, 1], port).into();
    let connected = time::timeout(ANSWER_MOST, Client::connect(address, Version::Http1)).await;
    connected.ok()?.ok()
}

/// Posts requests to any distributor, and notes what is acknowledged.
pub async fn write(
    books: Rc<Books>,
    requests: Rc<RefCell<Requests>>,
    stop: Signal,
) -> std::result::Result<(), BoxError> {
    while !stop.is_set() {
        time::sleep(Duration::from_millis(rand::below(1500))).await;
        write_one(Rc::clone(&books), Rc::clone(&requests)).await?;
    }
    Ok(())
}

pub async fn write_one(
    books: Rc<Books>,
    requests: Rc<RefCell<Requests>>,
) -> std::result::Result<(), BoxError> {
    let Some(client) = connect(RECEIVER + rand::below(2) as u16).await else {
        return Ok(());
    };
    let body = requests.borrow_mut().next();
    let mut spans = spans_of(&body).map_err(|error| error.to_string())?;
    books.ledger.borrow_mut().merge(Ledger {
        sent: spans.clone(),
        ..Ledger::default()
    });
    let post = Request::post("/v1/traces")
        .header("content-type", "application/x-protobuf")
        .body(body)?;
    match time::timeout(ANSWER_MOST, client.send(post)).await {
        Ok(Ok(answer)) if answer.status() == StatusCode::OK => {
            spans.retain(|trace, _| !books.excused.borrow().contains(trace));
            books.ledger.borrow_mut().merge(Ledger {
                acknowledged: spans,
                ..Ledger::default()
            });
        }
        Ok(Ok(answer)) if !matches!(answer.status().as_u16(), 429 | 503) => {
            let text = String::from_utf8_lossy(answer.body());
            return Err(format!("{}: {text}", answer.status()).into());
        }
        _ => {}
    }
    Ok(())
}

/// What a query has come to.
enum Heard {
    Whole(serde_json::Value),
    /// With the reason: it was refused, or is partial.
    Less(String),
}

async fn ask(path: &str) -> std::result::Result<Heard, BoxError> {
    let Some(client) = connect(FRONTEND).await else {
        return Ok(Heard::Less("no connection".to_owned()));
    };
    let request = Request::get(path).body(Bytes::new())?;
    let answer = match time::timeout(ANSWER_MOST, client.send(request)).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(error)) => return Ok(Heard::Less(error.to_string())),
        Err(_) => return Ok(Heard::Less("no answer".to_owned())),
    };
    let text = String::from_utf8_lossy(answer.body());
    match answer.status() {
        StatusCode::OK => {
            let json: serde_json::Value = serde_json::from_slice(answer.body())?;
            match json["status"].as_str() {
                Some("PARTIAL") => Ok(Heard::Less(text.into_owned())),
                _ => Ok(Heard::Whole(json)),
            }
        }
        StatusCode::SERVICE_UNAVAILABLE
        | StatusCode::GATEWAY_TIMEOUT
        | StatusCode::TOO_MANY_REQUESTS => Ok(Heard::Less(text.into_owned())),
        // As Tempo answers when live stores lag.
        StatusCode::INTERNAL_SERVER_ERROR if text.contains("cannot guarantee complete results") => {
            Ok(Heard::Less(text.into_owned()))
        }
        status => Err(format!("{path}: {status}: {text}").into()),
    }
}

fn count_query() -> String {
    let now = time::unix_nanos();
    with_params(
        "/api/metrics/query",
        &[
            ("q", "{ } | count_over_time()"),
            ("start", &(now - HOUR_NANOS).to_string()),
            ("end", &now.to_string()),
        ],
    )
}

fn spans(all: &Spans) -> usize {
    all.values().map(BTreeSet::len).sum()
}

/// All traces of a search with all of their spans.
fn search_query() -> String {
    let now = time::unix_nanos() / 1_000_000_000;
    let query = [
        ("q", "{ }"),
        ("start", &(now - 3600).to_string()),
        ("end", &(now + 1).to_string()),
        ("limit", "10000"),
        ("spss", "100"),
    ];
    with_params("/api/search", &query)
}

fn found_by_search(json: &serde_json::Value) -> BTreeMap<String, Vec<String>> {
    let mut found: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for trace in list(&json["traces"]) {
        let id = format!("{:0>32}", trace["traceID"].as_str().unwrap_or_default());
        for set in list(&trace["spanSets"]) {
            let spans = list(&set["spans"]).iter();
            let spans = spans.filter_map(|span| Some(span["spanID"].as_str()?.to_owned()));
            found.entry(id.clone()).or_default().extend(spans);
        }
    }
    found
}

/// Questions that an answer can be held against the books for.
#[derive(Clone, Copy)]
enum Question {
    Search,
    Count,
    Trace,
}

impl Books {
    pub fn excuse(&self, trace: String) {
        self.ledger.borrow_mut().acknowledged.remove(&trace);
        self.excused.borrow_mut().insert(trace);
    }

    /// Asks once. A whole answer has what was acknowledged before the question, once, and nothing that was not sent. None: it is not whole, and
    /// says why.
    async fn question(
        &self,
        question: Question,
    ) -> std::result::Result<std::result::Result<usize, String>, BoxError> {
        let mut before = self.ledger.borrow().clone();
        let nth = rand::below(before.sent.len() as u64) as usize;
        let trace = before.sent.keys().nth(nth).cloned().unwrap_or_default();
        let path = match question {
            Question::Search => search_query(),
            Question::Count => count_query(),
            Question::Trace => format!("/api/v2/traces/{trace}"),
        };
        let json = match ask(&path).await? {
            Heard::Whole(json) => json,
            Heard::Less(why) => return Ok(Err(why)),
        };
        let sent = self.ledger.borrow().sent.clone();
        (before.acknowledged).retain(|trace, _| !self.excused.borrow().contains(trace));
        let found = match question {
            Question::Search => found_by_search(&json),
            Question::Trace => {
                let found = span_ids_of(&json).map_err(|error| error.to_string())?;
                BTreeMap::from([(trace.clone(), found)])
            }
            Question::Count => {
                let counted = series_sum(&json);
                let counted = counted as usize;
                let (least, most) = (before.acknowledged_spans(), spans(&sent));
                if !(least..=most).contains(&counted) {
                    return Err(format!("{counted} spans are counted, of {least} to {most}").into());
                }
                return Ok(Ok(counted));
            }
        };
        let nothing = Vec::new();
        let asked = before.sent.keys();
        let asked = asked.filter(|one| matches!(question, Question::Search) || **one == trace);
        for trace in asked {
            let found = found.get(trace).unwrap_or(&nothing);
            let acknowledged = before.acknowledged.get(trace);
            found_is_right(trace, &sent[trace], acknowledged, found)
                .map_err(|error| error.to_string())?;
        }
        Ok(Ok(found.values().map(Vec::len).sum()))
    }

    /// A whole answer, which comes as soon as everybody has found each other again.
    async fn whole(&self, question: Question) -> std::result::Result<usize, BoxError> {
        let patience = time::Instant::now() + RECOVERY_MOST;
        loop {
            match self.question(question).await? {
                Ok(spans) => return Ok(spans),
                Err(why) if time::Instant::now() > patience => {
                    return Err(format!("there is still no whole answer: {why}").into());
                }
                Err(_) => time::sleep(Duration::from_millis(500)).await,
            }
        }
    }
}

/// Asks until told to stop.
pub async fn read(books: Rc<Books>, stop: Signal) -> std::result::Result<(), BoxError> {
    while !stop.is_set() {
        time::sleep(Duration::from_millis(rand::below(3000))).await;
        if books.ledger.borrow().sent.is_empty() {
            continue;
        }
        let questions = [Question::Search, Question::Count, Question::Trace];
        let question = questions[rand::below(3) as usize];
        let heard = match books.question(question).await? {
            Ok(_) => &books.whole,
            Err(why) => {
                books.last_refusal.replace(why);
                &books.refused
            }
        };
        heard.set(heard.get() + 1);
    }
    Ok(())
}

pub async fn search(books: Rc<Books>) -> std::result::Result<(), BoxError> {
    if books.question(Question::Search).await?.is_ok() {
        books.whole.set(books.whole.get() + 1);
    }
    Ok(())
}

pub async fn verify(books: Rc<Books>, lookups: usize) -> std::result::Result<(), BoxError> {
    for _ in 0..lookups {
        books.whole(Question::Trace).await?;
    }
    let found = books.whole(Question::Search).await?;
    let counted = books.whole(Question::Count).await?;
    if counted != found {
        return Err(format!("{counted} spans are counted, {found} are found").into());
    }
    Ok(())
}
