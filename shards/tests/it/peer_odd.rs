//! What is asked of another process when messages are too large, or when the other process does not keep to the protocol.

use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use http_body::Frame;
use vivace_shards::grpc::Code;
use vivace_shards::http::response::text;
use vivace_shards::http::{
    FrameSource, Methods, RequestContext, Response, ResponseBody, Router, ServerOptions, serve,
};
use vivace_shards::limits::{PEER_MESSAGE_BYTES, PEER_RESPONSE_BYTES};
use vivace_shards::net::{ListenOptions, TcpListener};
use vivace_shards::peer::{self, Connection, ConnectionOptions, RemoteError};
use vivace_shards::sim::{Ended, Sim};
use vivace_shards::time::{Instant, sleep};
use vivace_shards::{BoxError, Class, shutdown};

const SERVER: &str = "10.0.0.1:9095";
const TIMEOUT: Duration = Duration::from_secs(30);

fn connection() -> Connection {
    let options = ConnectionOptions {
        answer_timeout: TIMEOUT,
        ..ConnectionOptions::new(Class::Query)
    };
    Connection::new(SERVER.parse().expect("an address"), options)
}

fn world<Fut>(sim: &Sim, router: impl Fn() -> Router + 'static, client: impl Fn() -> Fut + 'static)
where
    Fut: Future<Output = Result<(), BoxError>> + 'static,
{
    let server = sim.add_process("server", 1);
    sim.start(server, move || {
        let router = Rc::new(router());
        async move {
            let listener = TcpListener::bind(SERVER.parse()?, ListenOptions::default())?;
            serve(
                listener,
                router,
                ServerOptions::default(),
                shutdown::signal(),
            )
            .await?;
            Ok(())
        }
    });
    sim.run_for(Duration::from_millis(1)).unwrap();
    assert_eq!(sim.run(client).unwrap(), Ended::Finished);
}

/// The beginning of an answer; then nothing more, or a reset.
struct Beginning {
    bytes: Option<Bytes>,
    reset: bool,
}

impl FrameSource for Beginning {
    fn poll_frame(&mut self, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        match self.bytes.take() {
            Some(bytes) => Poll::Ready(Some(Ok(Frame::data(bytes)))),
            None if self.reset => Poll::Ready(Some(Err("on purpose".into()))),
            None => Poll::Pending,
        }
    }
}

/// Answers in the way that the message asks for.
async fn odd(mut context: RequestContext) -> Response {
    const ANSWER: &[u8] = b"\0\0\0\0\x02\x01!";
    let asked = context.body.collect(100).await.expect("a message");
    let beginning = |reset| {
        let bytes = Some(Bytes::from_static(&ANSWER[..6]));
        ResponseBody::frames(Beginning { bytes, reset })
    };
    match &asked[6..] {
        b"well" => text(StatusCode::OK, Bytes::from_static(ANSWER)),
        b"twice" => text(StatusCode::OK, Bytes::from(ANSWER.repeat(2))),
        b"half" => text(StatusCode::OK, Bytes::from_static(&ANSWER[..6])),
        b"half, reset" => text(StatusCode::OK, beginning(true)),
        b"half, silence" => text(StatusCode::OK, beginning(false)),
        b"nothing" => text(StatusCode::OK, Bytes::new()),
        b"nonsense" => text(StatusCode::OK, Bytes::from_static(b"<html>")),
        b"huge" => text(StatusCode::OK, Bytes::from_static(b"\0\xff\xff\xff\xff")),
        b"overloaded" => text(StatusCode::SERVICE_UNAVAILABLE, Bytes::new()),
        _ => {
            sleep(Duration::from_secs(3600)).await;
            text(StatusCode::OK, Bytes::new())
        }
    }
}

fn message(text: &str) -> Bytes {
    format!("\u{1}{text}").into()
}

#[test]
fn odd_answers_are_one_error_and_the_next_request_works() {
    let rows = [
        ("twice", Some(Code::Internal), "multiple response messages"),
        ("half", Some(Code::Internal), "unexpected EOF"),
        ("half, reset", Some(Code::Unavailable), "stream error"),
        ("half, silence", None, "timed out after 30s"),
        ("never", None, "timed out after 30s"),
        ("nothing", Some(Code::Internal), "no response message"),
        ("nonsense", Some(Code::Internal), "unexpected payload"),
        ("huge", Some(Code::ResourceExhausted), "4294967295 vs. "),
        ("overloaded", Some(Code::Unavailable), "503"),
    ];
    for seed in vivace_testkit::seeds(10) {
        let router = || Router::open().route(Methods::Any, peer::METHOD, "ask", odd);
        world(&Sim::new(seed), router, move || async move {
            let peer = connection();
            for (how, code, what) in rows {
                let error = peer.ask(message(how)).await.unwrap_err();
                let told = match &error {
                    RemoteError::Failed { status, .. } => Some(status.code),
                    _ => None,
                };
                assert_eq!(told, code, "{how}: {error}");
                let text = error.to_string();
                assert!(
                    text.contains(SERVER) && text.contains(what),
                    "{how}: {text}"
                );
                let retryable = matches!(code, None | Some(Code::Unavailable));
                assert_eq!(error.is_retryable(), retryable, "{how}: {error}");
                let answer = peer.ask(message("well")).await;
                assert_eq!(answer, Ok(message("!")), "after {how}");
            }
            Ok(())
        });
    }
}

#[test]
fn messages_over_the_limit_are_refused_at_once() {
    let huge = || Bytes::from(vec![1; PEER_MESSAGE_BYTES + 1]);
    let router = move || {
        let answer = async move |message: Bytes| match &message[1..] {
            // Its pages are never touched.
            b"huge" => Ok(vec![0; PEER_RESPONSE_BYTES + 1].into()),
            _ => Ok(message),
        };
        Router::open().mount_grpc(peer::server(1..=1, answer))
    };
    world(&Sim::new(1), router, move || async move {
        let peer = connection();
        let asked = Instant::now();
        let large = peer.ask(huge()).await.unwrap_err();
        assert!(matches!(large, RemoteError::TooLarge { .. }), "{large}");
        let answer = peer.ask(message("huge")).await.unwrap_err();
        assert!(asked.elapsed() < Duration::from_millis(100));
        for (error, limit) in [(large, PEER_MESSAGE_BYTES), (answer, PEER_RESPONSE_BYTES)] {
            let text = error.to_string();
            assert!(text.contains(&limit.to_string()), "{text}");
            assert!(!error.is_retryable());
        }
        assert_eq!(peer.ask(message("small")).await, Ok(message("small")));
        Ok(())
    });
}

#[test]
fn without_memory_nothing_is_sent() {
    let router = || Router::open().mount_grpc(peer::server(1..=1, async |message| Ok(message)));
    let sim = Sim::new(1).memory_limit(1 << 20);
    world(&sim, router, || async {
        let peer = connection();
        let error = peer.ask(vec![1; 1 << 20].into()).await.unwrap_err();
        assert!(matches!(error, RemoteError::Memory { .. }), "{error}");
        assert!(error.is_retryable());
        assert_eq!(peer.ask(message("small")).await, Ok(message("small")));
        Ok(())
    });
}
