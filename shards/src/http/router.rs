//! Which handler answers a path, and what every answer gets on its way out.

use std::collections::HashMap;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;

use http::header::{self, HeaderValue};
use http::{HeaderMap, Method, StatusCode, Version};
use vivace_boxed::boxed;

use super::answer_log::{AnswerLog, Answered};
use super::body::Body;
use super::gate::{self, Gate, Rejection};
use super::head::{HeadError, LongQuery};
use super::metrics::{RouteMetrics, StatusLabel};
use super::path::{self, Template, TemplateError};
use super::request::{Params, RequestContext};
use super::response::{self, Response, ResponseBody};
use super::run::{self, HandlerPanicked};
use super::{compression, cross_site, guard::OpenRequest, rt};
use crate::{Class, grpc, trace};

/// Answers smaller than this are not worth compressing.
const GZIP_FROM: usize = 1400;

pub(crate) type Handler = Rc<dyn Fn(RequestContext) -> Pin<Box<dyn Future<Output = Response>>>>;
type Refuse = Box<dyn Fn(&Rejection, &RequestContext) -> Response>;

/// The methods a route takes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Methods {
    /// Every method; the handler is run for it as for GET.
    Any,
    /// These only; others get 405 with an empty body.
    Only(Vec<Method>),
}

impl Methods {
    /// These methods only.
    pub fn only(methods: &[Method]) -> Self {
        Self::Only(methods.to_vec())
    }

    fn allow(&self, method: &Method) -> bool {
        match self {
            Self::Any => true,
            Self::Only(methods) => methods.contains(method),
        }
    }
}

/// One path template with its handler.
pub struct Route {
    methods: Methods,
    template: Template,
    /// Under which the gate knows it, and the gate's number for that.
    endpoint: (String, usize),
    handler: Handler,
    refuse: Option<Refuse>,
    metrics: RouteMetrics,
    class: Option<Class>,
    compress: bool,
    vary: bool,
    is_same_origin: bool,
}

impl Route {
    /// A route. `template` is literal text with `{name}` (one segment) and `{*name}` (several).
    /// Its metrics label is [`path::route_label`] of the template.
    pub fn new<H>(methods: Methods, template: &str, handler: H) -> Result<Self, TemplateError>
    where
        H: AsyncFn(RequestContext) -> Response + 'static,
    {
        Ok(Self {
            methods,
            template: Template::parse(template)?,
            endpoint: (template.to_owned(), 0),
            handler: boxed(handler),
            refuse: None,
            metrics: RouteMetrics::new(&path::route_label(template)),
            class: None,
            compress: true,
            vary: false,
            is_same_origin: false,
        })
    }

    /// The path under which the gate knows the route, if that is not its template.
    pub fn endpoint(mut self, path: &str) -> Self {
        self.endpoint.0 = path.to_owned();
        self
    }

    /// How the gate's refusals are answered, if not in plain text. The router adds the challenge and the retry hint.
    pub fn refuse(
        mut self,
        answer: impl Fn(&Rejection, &RequestContext) -> Response + 'static,
    ) -> Self {
        self.refuse = Some(Box::new(answer));
        self
    }

    /// Another metrics label.
    pub fn label(mut self, label: &str) -> Self {
        self.metrics = RouteMetrics::new(label);
        self
    }

    /// The class the handler runs in, if it is not the server's.
    pub fn class(mut self, class: Class) -> Self {
        self.class = Some(class);
        self
    }

    /// Whether answers are gzipped when the client takes gzip (they are unless told otherwise).
    pub fn compress(mut self, compress: bool) -> Self {
        self.compress = compress;
        self
    }

    /// Sends `Vary: Accept-Encoding` with every answer.
    pub fn vary(mut self) -> Self {
        self.vary = true;
        self
    }
}

pub(crate) fn boxed<H>(handler: H) -> Handler
where
    H: AsyncFn(RequestContext) -> Response + 'static,
{
    let handler = Rc::new(handler);
    Rc::new(move |context| {
        let handler = Rc::clone(&handler);
        Box::pin(async move { handler(context).await })
    })
}

/// The routes of one server.
pub struct Router {
    gate: Rc<dyn Gate>,
    routes: Vec<Route>,
    /// Routes without variables, by path: indices into `routes`, in order of registration.
    literal: HashMap<String, Vec<usize>>,
    patterns: Vec<usize>,
    fallback: Option<Handler>,
    other: RouteMetrics,
    grpc: Option<Rc<grpc::Server>>,
    /// In front of every path of a route; empty, or with a slash in front and none behind.
    prefix: String,
    log: Option<Rc<dyn AnswerLog>>,
    /// For the routes that are added next.
    is_same_origin: bool,
}

/// Where a request came in.
pub(crate) struct Incoming {
    pub(crate) request: http::Request<Body>,
    /// The whole query string, if hyper has a part of it only; or why the head was refused.
    pub(crate) long_query: Result<Option<LongQuery>, HeadError>,
    pub(crate) peer: std::net::SocketAddr,
    /// The proxy that has named `peer`.
    pub(crate) proxy: Option<std::net::IpAddr>,
    /// Of a verified client certificate.
    pub(crate) certificate_names: Rc<[String]>,
    pub(crate) open: OpenRequest,
    pub(crate) class: Class,
}

enum Found<'r> {
    Route(&'r Route, Params),
    WrongMethod(&'r Route),
    Nothing,
}

impl Router {
    /// A router that answers 404 to everything. Each request for a route or a gRPC method that is added passes `gate`.
    pub fn new(gate: Rc<dyn Gate>) -> Self {
        Self {
            gate,
            routes: Vec::new(),
            literal: HashMap::new(),
            patterns: Vec::new(),
            fallback: None,
            other: RouteMetrics::new("other"),
            grpc: None,
            prefix: String::new(),
            log: None,
            is_same_origin: false,
        }
    }

    /// A router that checks nothing and grants nothing, for the servers of tests.
    pub fn open() -> Self {
        Self::new(Rc::new(gate::Open))
    }

    fn endpoint(&self, path: &str) -> usize {
        let endpoint = self.gate.endpoint(path);
        endpoint.unwrap_or_else(|| panic!("{path} is not in the table of endpoints"))
    }

    /// The paths of its routes as the gate knows them.
    pub fn endpoints(&self) -> impl Iterator<Item = &str> {
        self.routes.iter().map(|route| route.endpoint.0.as_str())
    }

    /// Adds a route; of several that match, the first with a literal path wins, then the first.
    ///
    /// # Panics
    /// If the gate does not know the route: routes are program text.
    pub fn add_route(mut self, mut route: Route) -> Self {
        route.endpoint.1 = self.endpoint(&route.endpoint.0);
        route.is_same_origin = self.is_same_origin;
        let index = self.routes.len();
        match route.template.as_literal() {
            Some(path) => self.literal.entry(path.to_owned()).or_default().push(index),
            None => self.patterns.push(index),
        }
        self.routes.push(route);
        self
    }

    /// Adds a route with a metrics label of its own choice.
    ///
    /// # Panics
    /// If the template is malformed: templates are program text.
    pub fn route<H>(self, methods: Methods, template: &str, label: &str, handler: H) -> Self
    where
        H: AsyncFn(RequestContext) -> Response + 'static,
    {
        match Route::new(methods, template, handler) {
            Ok(route) => self.add_route(route.label(label)),
            Err(error) => panic!("{error}"),
        }
    }

    /// The routes that are added from here on answer 403 to cross-site requests of browsers, unless the method is safe, as GET is.
    pub fn same_origin(mut self) -> Self {
        self.is_same_origin = true;
        self
    }

    /// Answers everything that no route matches, instead of 404. It is not an endpoint: the gate is not asked and grants nothing.
    pub fn fallback<H>(mut self, handler: H) -> Self
    where
        H: AsyncFn(RequestContext) -> Response + 'static,
    {
        self.fallback = Some(boxed(handler));
        self
    }

    /// Puts a prefix in front of every path, as if the server stood behind a proxy that does not strip it. gRPC has none.
    pub fn prefix(mut self, prefix: &str) -> Self {
        let prefix = prefix.trim_matches('/');
        if !prefix.is_empty() {
            self.prefix = format!("/{prefix}");
        }
        self
    }

    /// Tells `log` of every answer that is not gRPC.
    pub fn log(mut self, log: Rc<dyn AnswerLog>) -> Self {
        self.log = Some(log);
        self
    }

    /// Sends HTTP/2 requests with a content type `application/grpc…` to this server.
    ///
    /// # Panics
    /// If the gate does not know one of its methods.
    pub fn mount_grpc(mut self, mut server: grpc::Server) -> Self {
        server.bind(|path| self.endpoint(path));
        self.grpc = Some(Rc::new(server));
        self
    }

    /// The gRPC server that is mounted.
    pub(crate) fn grpc(&self) -> Option<&Rc<grpc::Server>> {
        self.grpc.as_ref()
    }

    fn find(&self, method: &Method, path: &str) -> Found<'_> {
        let Some(path) = path.strip_prefix(self.prefix.as_str()) else {
            return Found::Nothing;
        };
        let mut wrong_method = None;
        for index in self.literal.get(path).into_iter().flatten() {
            let route = &self.routes[*index];
            if route.methods.allow(method) {
                return Found::Route(route, Params::default());
            }
            wrong_method.get_or_insert(route);
        }
        for index in &self.patterns {
            let route = &self.routes[*index];
            let Some(values) = route.template.matches(path) else {
                continue;
            };
            if route.methods.allow(method) {
                let owned = values
                    .into_iter()
                    .map(|(name, value)| (name.to_owned(), value));
                return Found::Route(route, Params(owned.collect()));
            }
            wrong_method.get_or_insert(route);
        }
        match wrong_method {
            Some(route) => Found::WrongMethod(route),
            None => Found::Nothing,
        }
    }

    /// Runs the handler of a [`RequestContext::subrequest`] in the caller's task. The gate is not asked: the request has its grant, which
    /// must be sufficient for every route of this router.
    #[boxed]
    pub async fn call(&self, mut request: RequestContext) -> Response {
        match self.find(&request.method, request.path()) {
            Found::Route(route, params) => {
                request.params = params;
                (route.handler)(request).await
            }
            Found::WrongMethod(route) => wrong_method(&route.methods),
            Found::Nothing => response::not_found(),
        }
    }

    pub(crate) async fn dispatch(self: Rc<Self>, incoming: Incoming) -> Response {
        if incoming.request.version() == Version::HTTP_2
            && grpc::is_grpc(incoming.request.headers())
            && let Some(server) = &self.grpc
        {
            return server.handle(&*self.gate, incoming).await;
        }
        let Incoming {
            request,
            long_query,
            peer,
            proxy,
            certificate_names,
            open,
            class,
        } = incoming;
        let mut request = RequestContext::new(request, peer);
        request.pause = open.pause;
        let refused = match long_query {
            Ok(query) => {
                request.long_query = query;
                None
            }
            Err(error) => Some(error.answer()),
        };
        let found = self.find(&request.method, request.path());
        let (metrics, route) = match &found {
            Found::Route(route, _) => (&route.metrics, Some(*route)),
            Found::WrongMethod(route) => (&route.metrics, None),
            Found::Nothing => (&self.other, None),
        };
        let mut observation = metrics.begin(request.method.as_str());
        observation.hold(open);
        if let Some(route) = route {
            observation.span = trace::request(&route.endpoint.0, &request);
        }
        observation.received(request.body.counter());
        // hyper drops this future when the client goes away: the observation then counts as cancelled.
        let head = request.method == Method::HEAD;
        let (version, length) = (request.version, request.body.content_length());
        let gzip = compression::accepts_gzip(&request.headers);
        let is_forged =
            route.is_some_and(|route| route.is_same_origin) && cross_site::is_forged(&request);
        let forged = is_forged.then(|| response::error(StatusCode::FORBIDDEN, cross_site::REFUSAL));
        let mut instead = refused.or(forged).or_else(|| {
            let query = request.long_query.as_ref().map(LongQuery::as_str);
            path::clean(request.path()).map(|path| moved(&path, query.or(request.uri.query())))
        });
        let mut watch = None;
        match route.filter(|_| instead.is_none()) {
            Some(route) => {
                let (gate, endpoint) = (&*self.gate, route.endpoint.1);
                match gate::pass(gate, endpoint, &mut request, proxy, &certificate_names).await {
                    Ok(own) => watch = own,
                    Err(refusal) => {
                        instead = Some(match &route.refuse {
                            Some(refuse) => refusal.with_headers(refuse(&refusal, &request)),
                            None => refusal.to_response(),
                        });
                    }
                }
            }
            None => self.gate.strip(&mut request.headers),
        }
        let told = self.log.as_ref().map(|log| {
            let headers = log.wants_headers().then(|| request.headers.clone());
            let (method, uri) = (request.method.clone(), request.uri.clone());
            (log, method, uri, headers.unwrap_or_default())
        });
        let mut response = match (found, instead, &self.fallback) {
            (Found::Route(route, params), None, _) => {
                request.params = params;
                let handler_class = route.class.unwrap_or(class);
                let handled = observation.span.scope((route.handler)(request));
                match run::run(handled, handler_class, class).await {
                    Ok(response) => response,
                    Err(HandlerPanicked) => panicked(route.metrics.label()),
                }
            }
            (Found::WrongMethod(route), None, _) => wrong_method(&route.methods),
            (Found::Nothing, None, Some(fallback)) => {
                match run::run(fallback(request), class, class).await {
                    Ok(response) => response,
                    Err(HandlerPanicked) => panicked(self.other.label()),
                }
            }
            (_, Some(instead), _) => instead,
            (Found::Nothing, None, None) => response::not_found(),
        };
        if let Some((log, method, uri, headers)) = &told {
            log.answered(&Answered {
                method,
                uri,
                headers,
                peer,
                response: &response,
                took: observation.elapsed(),
            });
        }
        if let Some(route) = route {
            if route.vary {
                response
                    .headers_mut()
                    .append(header::VARY, HeaderValue::from_static("Accept-Encoding"));
            }
            if route.compress && gzip && !head {
                response = gzipped(response).await;
            }
        }
        let received = observation.received_bytes();
        if version < Version::HTTP_2 && is_left_unread(length, received) {
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(header::CONNECTION, close);
        }
        response::watched(&mut response, watch, received);
        observation.status(StatusLabel::Http(response.status().as_u16()));
        if head {
            response = response.map(ResponseBody::without_bytes);
            if let Some(length) = response.body().announced() {
                let value = HeaderValue::from(length);
                response.headers_mut().insert(header::CONTENT_LENGTH, value);
            }
        }
        let body = response.body_mut();
        body.observe(observation);
        body.control(rt::current_stream());
        response
    }
}

/// Whether more of a body is left than hyper reads to keep an HTTP/1 connection. It closes the connection then, without saying so.
fn is_left_unread(length: Option<u64>, received: u64) -> bool {
    const DRAINED_BYTES: u64 = 8 << 10;
    length.map_or(received == 0, |length| {
        length.saturating_sub(received) > DRAINED_BYTES
    })
}

fn panicked(route: &str) -> Response {
    run::count_panic(route);
    response::error(StatusCode::INTERNAL_SERVER_ERROR, "internal server error")
}

fn wrong_method(methods: &Methods) -> Response {
    let mut response = response::empty(StatusCode::METHOD_NOT_ALLOWED);
    if let Methods::Only(methods) = methods {
        let names: Vec<&str> = methods.iter().map(Method::as_str).collect();
        if let Ok(value) = HeaderValue::try_from(names.join(", ")) {
            response.headers_mut().insert(header::ALLOW, value);
        }
    }
    response
}

fn moved(path: &str, query: Option<&str>) -> Response {
    let mut response = response::empty(StatusCode::MOVED_PERMANENTLY);
    let location = match query {
        Some(query) => format!("{path}?{query}"),
        None => path.to_owned(),
    };
    if let Ok(value) = HeaderValue::try_from(location) {
        response.headers_mut().insert(header::LOCATION, value);
    }
    response
}

/// The answer gzipped, if it is whole, large enough and not encoded already.
async fn gzipped(response: Response) -> Response {
    let Some(bytes) = response.body().as_whole() else {
        return response;
    };
    let encoded = has(response.headers(), header::CONTENT_ENCODING);
    if encoded || bytes.len() < GZIP_FROM {
        return response;
    }
    let packed = compression::compress(compression::Encoding::Gzip, bytes.clone()).await;
    match packed {
        Ok(packed) => {
            let mut response = response.map(|_| ResponseBody::from(packed));
            let headers = response.headers_mut();
            headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            headers.remove(header::CONTENT_LENGTH);
            if !has(headers, header::VARY) {
                headers.insert(header::VARY, HeaderValue::from_static("Accept-Encoding"));
            }
            response
        }
        Err(error) => {
            tracing::error!(%error, "failed to compress response; sending it uncompressed");
            response
        }
    }
}

fn has(headers: &HeaderMap, name: header::HeaderName) -> bool {
    headers.contains_key(name)
}
