//! The gate: before the body, for HTTP and gRPC alike.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Request, StatusCode};
use vivace_shards::grpc::client::{CallOptions, Client as GrpcClient};
use vivace_shards::grpc::{Call, Code, Server};
use vivace_shards::http::client::{Client, Version};
use vivace_shards::http::response::text;
use vivace_shards::http::{
    Asking, Check, Gate, Methods, Pass, Rejection, RequestContext, Router, ServerOptions, Watch,
};
use vivace_shards::time::sleep;

use crate::support::{TestServer, on_a_shard, read_until};

/// Grants the name in the header `user`, and counts the requests that it is watching.
#[derive(Default)]
struct Names(Rc<Cell<u32>>);

struct Watching(Rc<Cell<u32>>);

impl Watch for Watching {
    fn message(&self, message: &[u8]) -> Result<(), Rejection> {
        match message {
            b"forbidden" => Err(Rejection::forbidden("message", "not this message")),
            _ => Ok(()),
        }
    }
}

impl Drop for Watching {
    fn drop(&mut self) {
        self.0.update(|count| count - 1);
    }
}

impl Gate for Names {
    fn endpoint(&self, path: &str) -> Option<usize> {
        let known = ["/who", "/test.Echo/Who"];
        known.iter().position(|one| *one == path)
    }

    fn check<'a>(&'a self, _: usize, request: &'a Asking<'a>) -> Check<'a> {
        let Some(user) = request.headers.get("user") else {
            return Check::Now(Err(Rejection::unauthenticated("missing", "who are you?")));
        };
        assert_ne!(user, "panic", "on purpose");
        Check::Later(Box::pin(async move {
            sleep(Duration::from_millis(1)).await;
            self.0.update(|count| count + 1);
            let grant = format!("{} {}", user.to_str().unwrap(), self.0.get());
            Ok(Pass {
                grant: Some(Rc::new(grant)),
                watch: Some(Box::new(Watching(Rc::clone(&self.0)))),
            })
        }))
    }

    fn strip(&self, headers: &mut HeaderMap) {
        headers.remove("user");
    }
}

fn routes() -> Router {
    let grpc = Server::new().unary("/test.Echo/Who", async |call: Call| {
        assert!(!call.metadata.contains_key("user"));
        Ok(call.grant::<String>()?.to_string().into())
    });
    let who = async |request: RequestContext| {
        assert!(request.header("user").is_none() && request.grant::<u8>().is_err());
        text(
            StatusCode::OK,
            request.grant::<String>().unwrap().to_string(),
        )
    };
    let router = Router::new(Rc::new(Names::default()));
    router
        .route(Methods::Any, "/who", "who", who)
        .mount_grpc(grpc)
}

#[test]
fn each_request_of_a_connection_is_checked() {
    let server = TestServer::start(ServerOptions::default(), routes);
    let address = server.address;
    on_a_shard(move || async move {
        let http = Client::connect(address, Version::Http2).await.unwrap();
        let grpc = GrpcClient::new(http.clone());
        for (user, status, code, want) in [
            (Some("ann"), 200, Code::Ok, "ann 1"),
            (None, 401, Code::Unauthenticated, "who are you?"),
            (Some("panic"), 500, Code::Internal, "internal server error"),
            // The watches of earlier requests are gone.
            (Some("bob"), 200, Code::Ok, "bob 1"),
        ] {
            let mut options = CallOptions::default();
            if let Some(user) = user {
                options.metadata.insert("user", user.parse().unwrap());
            }
            let mut request = Request::get("/who").body(Bytes::new()).unwrap();
            *request.headers_mut() = options.metadata.clone();
            let answer = http.send(request).await.unwrap();
            let body = String::from_utf8_lossy(answer.body());
            assert_eq!((answer.status().as_u16(), body.trim()), (status, want));
            let challenge = answer.headers().get("www-authenticate");
            assert_eq!(challenge.is_some_and(|own| own == "Bearer"), status == 401);

            let call =
                |message| grpc.unary("/test.Echo/Who", Bytes::from_static(message), &options);
            match call(b"").await {
                Ok((answer, _)) => assert_eq!((Code::Ok, answer), (code, want.into())),
                Err(refused) => assert_eq!((refused.code, &*refused.message), (code, want)),
            }
            if code == Code::Ok {
                let refused = call(b"forbidden").await.unwrap_err();
                assert_eq!(refused.code, Code::PermissionDenied);
            }
        }
    });
}

#[test]
fn a_refusal_does_not_wait_for_the_body() {
    let server = TestServer::start(ServerOptions::default(), routes);
    let mut stream = server.connect();
    let head = b"POST /who HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\n";
    std::io::Write::write_all(&mut stream, head).unwrap();
    let answer = read_until(&mut stream, "who are you?");
    assert!(answer.starts_with("HTTP/1.1 401"));
    assert!(answer.to_lowercase().contains("connection: close"));
}

#[test]
#[should_panic(expected = "/other is not in the table of endpoints")]
fn a_route_needs_an_endpoint() {
    let other = async |_| text(StatusCode::OK, "");
    Router::new(Rc::new(Names::default())).route(Methods::Any, "/other", "other", other);
}

#[test]
#[should_panic(expected = "/test.Echo/Other is not in the table of endpoints")]
fn a_method_needs_an_endpoint() {
    let grpc = Server::new().unary("/test.Echo/Other", async |call: Call| Ok(call.message));
    Router::new(Rc::new(Names::default())).mount_grpc(grpc);
}
