//! HTTP and gRPC over simulated sockets: the same code, on a seeded clock and network.

use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, StatusCode};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use vivace_shards::grpc::client::{CallOptions, Client as GrpcClient};
use vivace_shards::grpc::{self, Call, Code};
use vivace_shards::http::client::{Client, Version};
use vivace_shards::http::response::text;
use vivace_shards::http::{Methods, RequestContext, Router, ServerOptions, serve};
use vivace_shards::memory::{self, Kind};
use vivace_shards::net::{ListenOptions, TcpListener, TcpStream};
use vivace_shards::sim::{Ended, NetworkOptions, Sim};
use vivace_shards::time::{Instant, sleep};
use vivace_shards::{BoxError, Class, shard_id, shutdown, spawn};

const ADDRESS: &str = "10.0.0.1:3200";

fn routes() -> Router {
    let server = grpc::Server::new()
        .unary("/test.Echo/Echo", async |call: Call| Ok(call.message))
        .unary("/test.Echo/Pause", async |call: Call| {
            sleep(Duration::from_secs(9)).await;
            Ok(Bytes::from(call.pause.as_secs().to_string()))
        })
        .unary("/test.Echo/Never", async |_: Call| {
            sleep(Duration::from_secs(3600)).await;
            Ok(Bytes::new())
        });
    Router::open()
        .route(
            Methods::Any,
            "/echo",
            "echo",
            async |mut context: RequestContext| match context.body.collect(1 << 20).await {
                Ok(body) => text(StatusCode::OK, body),
                Err(error) => text(error.status(), error.to_string()),
            },
        )
        .route(
            Methods::Any,
            "/pause",
            "pause",
            async |context: RequestContext| {
                text(StatusCode::OK, context.pause.as_secs().to_string())
            },
        )
        .mount_grpc(server)
}

async fn server(signal: shutdown::Signal) -> Result<(), BoxError> {
    let address: SocketAddr = ADDRESS.parse()?;
    let listener = TcpListener::bind(address, ListenOptions::default())?;
    serve(
        listener,
        Rc::new(routes()),
        ServerOptions::default(),
        signal,
    )
    .await?;
    Ok(())
}

fn post(body: Bytes) -> Request<Bytes> {
    let mut request = Request::new(body);
    *request.method_mut() = http::Method::POST;
    *request.uri_mut() = "/echo".parse().expect("a path");
    request
}

/// What handlers are told of the time for which a connection was idle, in seconds.
async fn pauses(address: SocketAddr) -> Result<(), BoxError> {
    let http = Client::connect(address, Version::Http1).await?;
    let grpc = GrpcClient::new(Client::connect(address, Version::Http2).await?);
    let options = CallOptions::default();
    let call = async || {
        let answer = grpc.unary("/test.Echo/Pause", Bytes::new(), &options).await;
        answer.expect("an answer").0
    };
    // The first request has no pause before it, however late it comes.
    let expected = [(8, "0"), (16, "2"), (0, "2")];
    // The eighth request after a pause has forgotten it.
    let later = [(0, "2"); 6].into_iter().chain([(0, "0")]);
    for (idle, told) in expected.into_iter().chain(later) {
        sleep(Duration::from_millis(idle * 1000 + 200)).await;
        let mut request = post(Bytes::new());
        *request.uri_mut() = "/pause".parse()?;
        assert_eq!(http.send(request).await?.body(), told);
    }
    for (idle, told) in expected {
        sleep(Duration::from_millis(idle * 1000 + 200)).await;
        assert_eq!(call().await, told);
    }
    let beside = async {
        sleep(Duration::from_secs(8)).await;
        call().await
    };
    let (_, told) = futures_util::future::join(call(), beside).await;
    assert_eq!(told, "2", "the connection was not idle");
    Ok(())
}

async fn client() -> Result<(), BoxError> {
    let address: SocketAddr = ADDRESS.parse()?;
    sleep(Duration::from_millis(10)).await;
    pauses(address).await?;
    for version in [Version::Http1, Version::Http2] {
        let client = Client::connect(address, version).await?;
        for size in [0usize, 1, 5_000, 300_000] {
            let body = Bytes::from(vec![b'x'; size]);
            let answer = client.send(post(body.clone())).await?;
            assert_eq!((answer.status(), answer.body()), (StatusCode::OK, &body));
        }
    }
    let client = GrpcClient::new(Client::connect(address, Version::Http2).await?);
    let message = Bytes::from(vec![b'y'; 100_000]);
    let answer = client
        .unary("/test.Echo/Echo", message.clone(), &CallOptions::default())
        .await?;
    assert_eq!(answer.0, message);
    let before = Instant::now();
    let options = CallOptions {
        timeout: Some(Duration::from_secs(60)),
        ..CallOptions::default()
    };
    let refused = client
        .unary("/test.Echo/Never", Bytes::new(), &options)
        .await;
    assert_eq!(
        refused.map_err(|status| status.code),
        Err(Code::DeadlineExceeded)
    );
    assert!(before.elapsed() >= Duration::from_secs(60));
    // An idle connection is closed after its two minutes, a half-sent head after ten seconds.
    for (start, at_least, at_most) in [("", 10, 11), ("GET /echo HTTP/1.1\r\nX: ", 10, 11)] {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(start.as_bytes()).await?;
        let before = Instant::now();
        let mut rest = Vec::new();
        let _ = stream.read_to_end(&mut rest).await;
        let waited = before.elapsed().as_secs_f64();
        assert!(
            waited >= f64::from(at_least) - 0.1 && waited <= f64::from(at_most),
            "{waited}"
        );
    }
    let mut stream = TcpStream::connect(address).await?;
    stream
        .write_all(b"GET /echo HTTP/1.1\r\nHost: x\r\n\r\n")
        .await?;
    let before = Instant::now();
    let mut rest = Vec::new();
    stream.read_to_end(&mut rest).await?;
    let waited = before.elapsed().as_secs();
    assert!(
        rest.starts_with(b"HTTP/1.1 200") && (119..=121).contains(&waited),
        "{waited}"
    );
    Ok(())
}

#[test]
fn a_stopping_process_serves_and_tells_its_clients_to_reconnect() {
    let main = || async {
        let _server = spawn(Class::Query, server(shutdown::Signal::new()));
        sleep(Duration::from_millis(10)).await;
        let connect = async |version| {
            Client::connect(ADDRESS.parse().unwrap(), version)
                .await
                .unwrap()
        };
        let stays_open = async |client: &Client| {
            assert_eq!(client.send(post("x".into())).await.unwrap().body(), "x");
            sleep(Duration::from_secs(6)).await;
            client.is_open()
        };
        let old = [connect(Version::Http1).await, connect(Version::Http2).await];
        assert!(stays_open(&old[0]).await && stays_open(&old[1]).await);
        shutdown::trigger("test");
        assert!(!stays_open(&old[0]).await && !stays_open(&old[1]).await);
        let new = connect(Version::Http2).await;
        assert!(stays_open(&new).await && !stays_open(&new).await);
        Ok(())
    };
    assert_eq!(Sim::new(1).run(main).unwrap(), Ended::Finished);
}

fn world(seed: u64) -> u64 {
    let sim = Sim::new(seed).shards(2).network(NetworkOptions::default());
    let signal = shutdown::Signal::new();
    let ended = sim
        .run(move || {
            let signal = signal.clone();
            async move {
                if shard_id() == 0 {
                    server(signal).await
                } else {
                    let result = client().await;
                    signal.trigger("client is done");
                    result
                }
            }
        })
        .expect("the world runs");
    assert_eq!(ended, Ended::Finished);
    sim.digest()
}

#[test]
fn requests_deadlines_and_timeouts_in_simulated_time() {
    for seed in vivace_testkit::seeds(20) {
        world(seed);
    }
    assert_eq!(world(7), world(7));
}

#[test]
fn above_their_ceiling_new_connections_are_closed_until_others_have_been_idle_for_long() {
    const LIMIT: u64 = 8 << 20;
    let ended = Sim::new(1).memory_limit(LIMIT).run(|| async {
        let _server = spawn(Class::Ingest, server(shutdown::signal()));
        sleep(Duration::from_millis(1)).await;
        let echo = async |client: &Client| {
            client
                .send(Request::post("/echo").body("x".into()).unwrap())
                .await
                .is_ok()
        };
        let (address, mut idle) = (ADDRESS.parse()?, Vec::new());
        let busy = Client::connect(address, Version::Http1).await?;
        let calling = GrpcClient::new(Client::connect(address, Version::Http2).await?);
        let slow_call = spawn(Class::Query, async move {
            calling
                .unary("/test.Echo/Pause", Bytes::new(), &CallOptions::default())
                .await
        });
        for number in 0..100 {
            idle.push(
                Client::connect(address, [Version::Http1, Version::Http2][number % 2]).await?,
            );
            assert!(echo(&idle[number]).await && echo(&busy).await);
            sleep(Duration::from_millis(100)).await;
            assert!(memory::used_for(&[Kind::Connection]) <= LIMIT / 4);
        }
        slow_call.await?;
        for (number, is_open) in [(0, true), (1, true), (60, false), (61, false)] {
            assert_eq!(echo(&idle[number]).await, is_open, "{number}");
        }
        sleep(Duration::from_secs(30)).await;
        for version in [Version::Http1, Version::Http2].repeat(2) {
            idle.push(Client::connect(address, version).await?);
            assert!(echo(idle.last().unwrap()).await);
            sleep(Duration::from_secs(1)).await;
        }
        for (number, is_open) in [(0, true), (2, false), (3, false), (102, true), (103, true)] {
            assert_eq!(echo(&idle[number]).await, is_open, "{number}");
        }
        Ok(())
    });
    assert_eq!(ended.unwrap(), Ended::Finished);
}

#[test]
fn a_call_that_crosses_the_goaway_of_an_eviction_is_served() {
    let ended = Sim::new(1).memory_limit(128 << 10).run(|| async {
        let _server = spawn(Class::Ingest, server(shutdown::signal()));
        sleep(Duration::from_millis(1)).await;
        let mut stream = TcpStream::connect(ADDRESS.parse()?).await?;
        stream
            .write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0")
            .await?;
        let began = Instant::now();
        let (headers, goaway) = (1, 7);
        loop {
            let mut head = [0; 9];
            stream.read_exact(&mut head).await?;
            stream.read_exact(&mut vec![0; head[2].into()]).await?;
            if head[3] == goaway {
                sleep(Duration::from_millis(300)).await;
                // GET http:/, on stream 1.
                stream
                    .write_all(b"\0\0\x03\x01\x05\0\0\0\x01\x82\x86\x84")
                    .await?;
            } else if head[3] == headers {
                assert_eq!(began.elapsed().as_secs(), 1);
                return Ok(());
            }
        }
    });
    assert_eq!(ended.unwrap(), Ended::Finished);
}
