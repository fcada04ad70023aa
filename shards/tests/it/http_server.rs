//! The HTTP server against raw sockets: routing, limits, slow and hostile clients.

use std::io::{Read, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{Method, StatusCode};
use vivace_shards::http::compression::{self, Encoding};
use vivace_shards::http::response::{empty, text};
use vivace_shards::http::{
    Methods, MinimumProgress, RequestContext, Response, Route, Router, ServerOptions,
};
use vivace_shards::{Class, runtime, time};
use vivace_testkit::{PATIENCE, eventually, metric_value};

use crate::support::{self, TestServer, read_all, read_until};

const LIMIT: usize = 1 << 20;

fn routes() -> Router {
    Router::open()
        .route(Methods::Any, "/hello", "hello", async |_| {
            text(StatusCode::OK, "hello")
        })
        .route(Methods::Any, "/long", "long", async |_| {
            text(StatusCode::OK, "long text ".repeat(1000))
        })
        .route(
            Methods::Any,
            "/trace/{id}",
            "trace_id",
            async |context: RequestContext| {
                let id = context.params.get("id").unwrap_or_default().to_owned();
                text(StatusCode::OK, format!("{id}|{}", context.query()))
            },
        )
        .route(
            Methods::Any,
            "/tag/{*name}/values",
            "tag_name_values",
            async |context| {
                let context: RequestContext = context;
                text(
                    StatusCode::OK,
                    context.params.get("name").unwrap_or_default().to_owned(),
                )
            },
        )
        .route(
            Methods::only(&[Method::GET]),
            "/get-only",
            "get_only",
            async |_| empty(StatusCode::NO_CONTENT),
        )
        .route(Methods::Any, "/panic", "panic", async |_| {
            panic!("on purpose")
        })
        .route(Methods::Any, "/echo", "echo", echo)
        .add_route(
            Route::new(Methods::Any, "/query", async |_| {
                text(StatusCode::OK, "query")
            })
            .expect("a template")
            .class(Class::Query)
            .vary(),
        )
}

async fn echo(mut context: RequestContext) -> Response {
    let body = match context.body.collect(LIMIT).await {
        Ok(body) => body,
        Err(error) => return text(error.status(), error.to_string()),
    };
    let name = context.header("content-encoding").unwrap_or_default();
    let Some(encoding) = Encoding::parse(name) else {
        return text(
            StatusCode::BAD_REQUEST,
            format!("unsupported Content-Encoding: {name}"),
        );
    };
    match compression::decompress(encoding, body, LIMIT).await {
        Ok(body) => text(StatusCode::OK, body),
        Err(error) => text(StatusCode::BAD_REQUEST, error.to_string()),
    }
}

fn server() -> TestServer {
    TestServer::start(ServerOptions::default(), routes)
}

fn get(server: &TestServer, target: &str) -> String {
    server.exchange(
        format!("GET {target} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").as_bytes(),
    )
}

fn post(server: &TestServer, headers: &str, body: &[u8]) -> String {
    let mut request = format!(
        "POST /echo HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{headers}Content-Length: {}\r\n\r\n",
        body.len()
    )
    .into_bytes();
    request.extend_from_slice(body);
    server.exchange(&request)
}

#[test]
fn routes_and_their_refusals() {
    let server = server();
    assert!(get(&server, "/hello").ends_with("\r\n\r\nhello"));
    assert!(get(&server, "/trace/a%20b?x=1&y=2").ends_with("a b|x=1&y=2"));
    assert!(get(&server, "/tag/a/b%2Fc/values").ends_with("a/b/c"));
    let unknown = get(&server, "/nothing");
    assert!(unknown.starts_with("HTTP/1.1 404"), "{unknown}");
    assert!(unknown.ends_with("404 page not found\n"));
    assert!(unknown.contains("x-content-type-options: nosniff"));
    let doubled = get(&server, "//hello?q=1");
    assert!(doubled.starts_with("HTTP/1.1 301"), "{doubled}");
    assert!(doubled.contains("location: /hello?q=1"));
    let wrong = server.exchange(b"POST /get-only HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    assert!(wrong.starts_with("HTTP/1.1 405"), "{wrong}");
    assert!(wrong.contains("allow: GET"));
    assert!(wrong.ends_with("\r\n\r\n"));
    let head = server.exchange(b"HEAD /hello HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    assert!(
        head.contains("content-length: 5") && head.ends_with("\r\n\r\n"),
        "{head}"
    );
    let query = get(&server, "/query");
    assert!(
        query.contains("vary: Accept-Encoding") && query.ends_with("query"),
        "{query}"
    );
}

#[test]
fn answers_are_gzipped_on_request() {
    let server = server();
    let mut stream = server.connect();
    stream
        .write_all(
            b"GET /long HTTP/1.1\r\nHost: x\r\nAccept-Encoding: gzip\r\nConnection: close\r\n\r\n",
        )
        .unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).unwrap();
    let split = answer.windows(4).position(|w| w == b"\r\n\r\n").unwrap() + 4;
    let head = String::from_utf8_lossy(&answer[..split]).into_owned();
    assert!(
        head.contains("content-encoding: gzip") && head.contains("vary: Accept-Encoding"),
        "{head}"
    );
    let mut plain = String::new();
    flate2::read::GzDecoder::new(&answer[split..])
        .read_to_string(&mut plain)
        .unwrap();
    assert_eq!(plain, "long text ".repeat(1000));
    assert!(get(&server, "/long").ends_with("long text "));
}

#[test]
fn a_panicking_handler_hurts_nobody_else() {
    if vivace_testkit::child::ran_in_own_process() {
        return;
    }
    let server = server();
    let mut stream = server.connect();
    stream
        .write_all(b"GET /panic HTTP/1.1\r\nHost: x\r\n\r\n")
        .unwrap();
    let answer = read_until(&mut stream, "internal server error\n");
    assert!(answer.starts_with("HTTP/1.1 500"), "{answer}");
    // The same connection goes on.
    stream
        .write_all(b"GET /hello HTTP/1.1\r\nHost: x\r\n\r\n")
        .unwrap();
    read_until(&mut stream, "hello");
    let metrics = vivace_shards::metrics::render();
    assert!(
        metrics.contains("vivace_request_panics_total{route=\"panic\"} 1"),
        "{metrics}"
    );
}

#[test]
fn pipelined_requests_are_answered_in_order() {
    let server = server();
    let mut requests = String::new();
    for i in 0..50 {
        let close = if i == 49 { "Connection: close\r\n" } else { "" };
        requests += &format!("GET /trace/{i} HTTP/1.1\r\nHost: x\r\n{close}\r\n");
    }
    let answers = server.exchange(requests.as_bytes());
    let order: Vec<usize> = answers
        .split("\r\n\r\n")
        .skip(1)
        .map(|body| body.split('|').next().unwrap().parse().unwrap())
        .collect();
    assert_eq!(order, (0..50).collect::<Vec<_>>());
}

#[test]
fn bodies_over_the_limit_and_broken_ones() {
    let server = server();
    let large = vec![b'x'; LIMIT + 1];
    let announced = post(&server, "", &large);
    assert!(announced.starts_with("HTTP/1.1 413"), "{announced}");
    assert!(announced.ends_with("http: request body too large"));
    assert!(post(&server, "", &large[..LIMIT]).starts_with("HTTP/1.1 200"));

    let head =
        "POST /echo HTTP/1.1\r\nHost: x\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n";
    let mut chunked = head.as_bytes().to_vec();
    for _ in 0..3 {
        chunked.extend_from_slice(format!("{:x}\r\n", LIMIT / 2).as_bytes());
        chunked.extend_from_slice(&large[..LIMIT / 2]);
        chunked.extend_from_slice(b"\r\n");
    }
    chunked.extend_from_slice(b"0\r\n\r\n");
    let answer = server.exchange(&chunked);
    assert!(answer.starts_with("HTTP/1.1 413"), "{answer}");

    let answer = server.exchange(format!("{head}3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n").as_bytes());
    assert!(answer.ends_with("abcde"), "{answer}");
    for bad in [
        "zz\r\nabc",
        "5\r\nabcdefg\r\n",
        "-1\r\n",
        "ffffffffffffffffff\r\n",
    ] {
        let answer = server.exchange(format!("{head}{bad}\r\n0\r\n\r\n").as_bytes());
        assert!(answer.starts_with("HTTP/1.1 400"), "{bad}: {answer}");
        assert!(answer.contains("malformed request body"), "{bad}: {answer}");
    }
    assert!(
        server
            .exchange(b"rubbish\r\n\r\n")
            .starts_with("HTTP/1.1 400")
    );
    let huge = format!(
        "GET /hello HTTP/1.1\r\nHost: x\r\nX: {}\r\n\r\n",
        "y".repeat(100_000)
    );
    let answer = server.exchange(huge.as_bytes());
    assert!(answer.starts_with("HTTP/1.1 431"), "{answer}");
    assert!(answer.ends_with("the limit is 65536 bytes\n"), "{answer}");
    // Wherever in a header the limit is reached.
    for length in 65_440..65_456 {
        let padding = "y".repeat(length);
        let short = "Abc: de\r\n".repeat(40);
        let head = format!("GET /hello HTTP/1.1\r\nX: {padding}\r\n{short}\r\n");
        let answer = server.exchange(head.as_bytes());
        assert!(
            answer.ends_with("the limit is 65536 bytes\n"),
            "{length}: {answer}"
        );
    }
    assert!(get(&server, "/hello").ends_with("hello"));
}

#[test]
fn queries_longer_than_hyper_takes_them() {
    let server = server();
    let mut stream = server.connect();
    // One connection after the other query, in pieces of any size.
    for (length, piece) in [
        (100_000, 7919),
        (10, 3),
        (400_000, 1 << 20),
        (65_534, 65_536),
    ] {
        let query = "q=%20&".repeat(length / 6 + 1);
        let query = &query[..length];
        let request = format!("GET /trace/a%20b?{query} HTTP/1.1\r\nHost: x\r\nX: y\r\n\r\n");
        for piece in request.as_bytes().chunks(piece) {
            stream.write_all(piece).unwrap();
        }
        let head = read_until(&mut stream, "\r\n\r\n");
        assert!(head.starts_with("HTTP/1.1 200"), "{length}: {head}");
        let mut body = vec![0; "a b|".len() + length];
        stream.read_exact(&mut body).unwrap();
        assert!(body == format!("a b|{query}").as_bytes(), "{length}");
    }
    let long = |length| format!("/hello?{}", "x".repeat(length));
    assert!(get(&server, &long(LIMIT - 11)).ends_with("\r\n\r\nhello"));
    let refused = get(&server, &long(LIMIT - 10));
    assert!(refused.starts_with("HTTP/1.1 414"), "{refused}");
    assert!(
        refused.ends_with("the request line limit is 1048576 bytes\n"),
        "{refused}"
    );
    let path = get(&server, &"/x".repeat(40_000));
    assert!(path.starts_with("HTTP/1.1 414"), "{path}");
    assert!(path.ends_with("request path is too long\n"), "{path}");
}

/// Whatever a connection carries, in whatever pieces, each request gets its own answer.
#[test]
fn requests_in_any_order_and_pieces() {
    let server = server();
    for seed in vivace_testkit::seeds(40) {
        let mut random = fastrand::Rng::with_seed(seed);
        let is_pipelined = seed % 4 == 0;
        let mut stream = server.connect();
        let mut sent = Vec::new();
        let mut expected = Vec::new();
        let mut after_body = false;
        for request in 0..12 {
            let most = match is_pipelined || after_body {
                // hyper may have a part of the head already.
                true => 30_000,
                false => 300_000,
            };
            // Lengths around the places where something changes are likelier.
            let length = match random.usize(..4) {
                0 => random.usize(..100),
                1 => (32_000 + random.usize(..1000)).min(most),
                2 => (65_000 + random.usize(..1000)).min(most),
                _ => random.usize(..most),
            };
            let text: String = (0..length).map(|_| random.alphanumeric()).collect();
            after_body = random.usize(..4) == 0;
            let (bytes, answer) = if after_body {
                let body = format!("GET /{text}\n\n");
                let head = format!(
                    "POST /echo HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n",
                    body.len()
                );
                (head + &body, body)
            } else {
                let header = "y".repeat(random.usize(..20_000));
                let head = format!(
                    "GET /trace/{request}?{text} HTTP/1.1\r\nHost: x\r\nX: {header}\r\n\r\n"
                );
                (head, format!("{request}|{text}"))
            };
            sent.extend_from_slice(bytes.as_bytes());
            expected.push(answer);
            if is_pipelined && request < 11 {
                continue;
            }
            let mut writer = stream.try_clone().unwrap();
            let bytes = std::mem::take(&mut sent);
            let largest = 1 << random.usize(4..18);
            let writer = std::thread::spawn(move || {
                let mut rest = &bytes[..];
                while !rest.is_empty() {
                    let (piece, more) = rest.split_at(random.usize(1..=largest).min(rest.len()));
                    writer.write_all(piece).unwrap();
                    rest = more;
                }
                random
            });
            for answer in expected.drain(..) {
                let head = read_until(&mut stream, "\r\n\r\n");
                assert!(
                    head.starts_with("HTTP/1.1 200"),
                    "{seed}, {request}: {head}"
                );
                let mut body = vec![0; answer.len()];
                stream.read_exact(&mut body).unwrap();
                assert!(body == answer.as_bytes(), "{seed}, {request}");
            }
            random = writer.join().unwrap();
        }
    }
}

#[test]
fn bodies_that_look_like_long_requests_stay_bodies() {
    let server = server();
    let mut stream = server.connect();
    let body = format!("GET /hello?{} HTTP/1.1\r\n\r\n", "x".repeat(100_000));
    for _ in 0..2 {
        // The head alone first, so that the body comes while somebody waits for it.
        write!(
            stream,
            "POST /echo HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n",
            body.len()
        )
        .unwrap();
        stream.write_all(body.as_bytes()).unwrap();
        let head = read_until(&mut stream, "\r\n\r\n");
        assert!(head.starts_with("HTTP/1.1 200"), "{head}");
        let mut echoed = vec![0; body.len()];
        stream.read_exact(&mut echoed).unwrap();
        assert!(echoed == body.as_bytes());
    }
}

#[test]
fn compressed_bodies_bad_ones_and_bombs() {
    let server = server();
    let gzip = |data: &[u8]| {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
        encoder.write_all(data).unwrap();
        encoder.finish().unwrap()
    };
    let header = "Content-Encoding: gzip\r\n";
    let good = gzip(b"good data");
    assert!(post(&server, header, &good).ends_with("good data"));
    let answer = post(&server, header, b"not gzip at all");
    assert!(
        answer.starts_with("HTTP/1.1 400") && answer.contains("gzip: "),
        "{answer}"
    );
    let answer = post(&server, header, &good[..good.len() - 5]);
    assert!(answer.starts_with("HTTP/1.1 400"), "{answer}");
    let bomb = gzip(&vec![0u8; 16 << 20]);
    assert!(bomb.len() < LIMIT);
    let answer = post(&server, header, &bomb);
    assert!(
        answer.contains("decompressed body larger than 1048576 bytes"),
        "{answer}"
    );
    let answer = post(&server, "Content-Encoding: br\r\n", &good);
    assert!(
        answer.ends_with("unsupported Content-Encoding: br"),
        "{answer}"
    );
}

fn impatient() -> ServerOptions {
    ServerOptions {
        header_timeout: Duration::from_millis(300),
        idle_timeout: Some(Duration::from_millis(600)),
        write_timeout: Duration::from_millis(300),
        body_progress: MinimumProgress {
            bytes: 100,
            interval: Duration::from_millis(200),
        },
        ..ServerOptions::default()
    }
}

/// Sends a byte every 50 ms until the server has had enough.
fn drip(server: &TestServer, start: &str) -> (Duration, String) {
    let mut stream = server.connect();
    let begin = Instant::now();
    stream.write_all(start.as_bytes()).unwrap();
    stream
        .set_read_timeout(Some(Duration::from_millis(50)))
        .unwrap();
    let mut out = Vec::new();
    let mut buffer = [0u8; 1024];
    while begin.elapsed() < Duration::from_secs(20) {
        match stream.read(&mut buffer) {
            Ok(0) => break,
            Ok(n) => out.extend_from_slice(&buffer[..n]),
            Err(e) if e.kind() == std::io::ErrorKind::WouldBlock => {
                let _ = stream.write_all(b"a");
            }
            Err(_) => break,
        }
    }
    (begin.elapsed(), String::from_utf8_lossy(&out).into_owned())
}

#[test]
fn slow_clients_are_cut_and_fast_ones_do_not_notice() {
    let server = TestServer::start(impatient(), routes);
    let patient = Duration::from_secs(10);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let (took, answer) = drip(&server, "GET /hello HTTP/1.1\r\nX-Slow: ");
            assert!(took < patient && answer.is_empty(), "{took:?} {answer}");
        });
        scope.spawn(|| {
            let (took, answer) = drip(&server, "");
            assert!(took < patient && answer.is_empty(), "{took:?} {answer}");
        });
        scope.spawn(|| {
            let head = "POST /echo HTTP/1.1\r\nHost: x\r\nContent-Length: 100000\r\n\r\n";
            let (took, answer) = drip(&server, head);
            assert!(
                took < patient && answer.starts_with("HTTP/1.1 408"),
                "{took:?} {answer}"
            );
        });
        scope.spawn(|| {
            // An idle connection outlives the header timeout, and is closed without a word.
            let mut stream = server.connect();
            stream
                .write_all(b"GET /hello HTTP/1.1\r\nHost: x\r\n\r\n")
                .unwrap();
            read_until(&mut stream, "hello");
            std::thread::sleep(Duration::from_millis(400));
            stream
                .write_all(b"GET /hello HTTP/1.1\r\nHost: x\r\n\r\n")
                .unwrap();
            read_until(&mut stream, "hello");
            let begin = Instant::now();
            assert_eq!(read_all(&mut stream), "");
            assert!(begin.elapsed() < patient);
        });
        scope.spawn(|| {
            for _ in 0..100 {
                assert!(get(&server, "/hello").ends_with("hello"));
            }
        });
    });
}

#[test]
fn a_client_that_does_not_read_is_cut() {
    if vivace_testkit::child::ran_in_own_process() {
        return;
    }
    let options = impatient();
    let server = TestServer::start(options, || {
        Router::open().route(Methods::Any, "/big", "big", async |_| {
            text(StatusCode::OK, Bytes::from(vec![b'x'; 64 << 20]))
        })
    });
    let mut stream = server.connect();
    stream
        .write_all(b"GET /big HTTP/1.1\r\nHost: x\r\n\r\n")
        .unwrap();
    // The response has begun, and then the connection is closed.
    stream.peek(&mut [0]).unwrap();
    let open = r#"tempo_tcp_connections{protocol="http"}"#;
    let is_closed = || Ok(metric_value(&vivace_shards::metrics::render(), open) == Some(0.0));
    eventually(PATIENCE, is_closed).unwrap();
    let received = read_all(&mut stream).len();
    assert!(received < 64 << 20, "{received}");
}

#[test]
fn connections_over_the_limit_wait() {
    let options = ServerOptions {
        max_connections: 2,
        ..ServerOptions::default()
    };
    let server = TestServer::start(options, routes);
    let mut first = server.connect();
    first
        .write_all(b"GET /hello HTTP/1.1\r\nHost: x\r\n\r\n")
        .unwrap();
    read_until(&mut first, "hello");
    let mut second = server.connect();
    second
        .write_all(b"GET /hello HTTP/1.1\r\nHost: x\r\n\r\n")
        .unwrap();
    read_until(&mut second, "hello");
    let mut third = server.connect();
    third
        .write_all(b"GET /hello HTTP/1.1\r\nHost: x\r\n\r\n")
        .unwrap();
    third
        .set_read_timeout(Some(Duration::from_millis(200)))
        .unwrap();
    assert!(third.read(&mut [0u8; 1]).is_err());
    drop(first);
    third
        .set_read_timeout(Some(Duration::from_secs(20)))
        .unwrap();
    read_until(&mut third, "hello");
}

#[test]
fn shutdown_lets_requests_finish_and_closes_the_rest() {
    static HAS_BEGUN: AtomicBool = AtomicBool::new(false);
    static MAY_END: AtomicBool = AtomicBool::new(false);
    let server = TestServer::start(ServerOptions::default(), || {
        routes().route(Methods::Any, "/slow", "slow", async |_| {
            HAS_BEGUN.store(true, Ordering::Relaxed);
            while !MAY_END.load(Ordering::Relaxed) {
                time::sleep(Duration::from_millis(5)).await;
            }
            // The connection looks at the signal only while its handler waits.
            vivace_shards::yield_now().await;
            text(StatusCode::OK, "slow done")
        })
    });
    let mut idle = server.connect();
    idle.write_all(b"GET /hello HTTP/1.1\r\nHost: x\r\n\r\n")
        .unwrap();
    read_until(&mut idle, "hello");
    let mut busy = server.connect();
    busy.write_all(b"GET /slow HTTP/1.1\r\nHost: x\r\n\r\n")
        .unwrap();
    eventually(PATIENCE, || Ok(HAS_BEGUN.load(Ordering::Relaxed))).unwrap();
    server.trigger();
    assert_eq!(read_all(&mut idle), "");
    MAY_END.store(true, Ordering::Relaxed);
    let answer = read_all(&mut busy);
    assert!(
        answer.ends_with("slow done") && answer.contains("connection: close"),
        "{answer}"
    );
}

#[test]
fn requests_are_counted_by_route() {
    if vivace_testkit::child::ran_in_own_process() {
        return;
    }
    let server = server();
    get(&server, "/trace/1");
    get(&server, "/trace/2");
    let metrics = vivace_shards::metrics::render();
    let series = "tempo_request_duration_seconds_count{method=\"GET\",route=\"trace_id\",status_code=\"200\",ws=\"false\"}";
    assert!(metrics.contains(series), "{metrics}");
    assert!(
        metrics.contains("tempo_inflight_requests{method=\"GET\",route=\"trace_id\"} 0"),
        "{metrics}"
    );
    assert!(metrics.contains("tempo_tcp_connections{protocol=\"http\"}"));
    assert!(metrics.contains("tempo_tcp_connections_limit{protocol=\"http\"} 10000"));
}

#[test]
fn bodies_wait_for_memory_to_be_free_again() {
    let config = runtime::Config {
        memory_limit_bytes: 4 << 20,
        ..support::one_shard()
    };
    let server = TestServer::start_with(config, ServerOptions::default(), routes);
    let head = format!("POST /echo HTTP/1.1\r\nHost: x\r\nContent-Length: {LIMIT}\r\n\r\n");
    let mut held: Vec<_> = (0..16)
        .map(|_| {
            // All but the last byte: the body is held until that comes.
            let mut stream = server.connect();
            stream.write_all(head.as_bytes()).unwrap();
            let _ = stream.write_all(&vec![b'x'; LIMIT - 1]);
            stream
        })
        .collect();
    std::thread::sleep(Duration::from_millis(200));
    let mut statuses: Vec<String> = held
        .iter_mut()
        .map(|stream| {
            let _ = stream.write_all(b"x");
            read_until(stream, "\r\n")
        })
        .collect();
    statuses.dedup();
    assert!(
        statuses.iter().any(|status| status.contains("200")),
        "{statuses:?}"
    );
    assert!(
        statuses.iter().any(|status| status.contains("503")),
        "{statuses:?}"
    );
    drop(held);
    // What was refused is taken once the others are done.
    let body = vec![b'x'; LIMIT];
    let begin = Instant::now();
    while !post(&server, "", &body).starts_with("HTTP/1.1 200") {
        assert!(begin.elapsed() < Duration::from_secs(10));
    }
}

#[test]
fn the_same_on_epoll() {
    let config = runtime::Config {
        driver: runtime::DriverChoice::Epoll,
        ..support::one_shard()
    };
    let server = TestServer::start_with(config, ServerOptions::default(), routes);
    for size in [0, 1, 100_000, LIMIT] {
        let answer = post(&server, "", &vec![b'x'; size]);
        let body = answer.split("\r\n\r\n").nth(1).unwrap();
        assert_eq!(body.len(), size);
    }
    assert!(post(&server, "", &vec![b'x'; LIMIT + 1]).starts_with("HTTP/1.1 413"));
}
