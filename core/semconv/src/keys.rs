//! Span attributes by meaning. Each list has all names of one attribute, and the first that a span has counts.

pub const PEER_SERVICE: &str = "peer.service";
pub const SERVICE_PEER_NAME: &str = "service.peer.name";
/// The callee, on either side of a call.
pub const SERVER_SERVICE_NAME: &str = "server.service.name";
/// The caller, on either side of a call.
pub const CLIENT_SERVICE_NAME: &str = "client.service.name";
pub const SERVER_ADDRESS: &str = "server.address";
pub const NET_PEER_NAME: &str = "net.peer.name";
pub const NETWORK_PEER_ADDRESS: &str = "network.peer.address";
pub const NETWORK_PEER_PORT: &str = "network.peer.port";
pub(crate) const DB_NAMESPACE: &str = "db.namespace";
pub(crate) const DB_NAME: &str = "db.name";
pub(crate) const DB_SYSTEM_NAME: &str = "db.system.name";
pub(crate) const DB_SYSTEM: &str = "db.system";

/// The service that a client or producer span calls.
pub const CALLEE: [&str; 3] = [PEER_SERVICE, SERVICE_PEER_NAME, SERVER_SERVICE_NAME];
/// The host that a client or producer span calls.
pub const HOST: [&str; 2] = [SERVER_ADDRESS, NET_PEER_NAME];
/// The IP address that a call is connected to. It names a target that has no host or URL.
pub const SOCKET_ADDRESS: [&str; 3] = [NETWORK_PEER_ADDRESS, "net.sock.peer.addr", "net.peer.ip"];
/// The port of a [`SOCKET_ADDRESS`].
pub const SOCKET_PORT: [&str; 2] = [NETWORK_PEER_PORT, "net.sock.peer.port"];
/// The service of an RPC, such as `S3`. It names a target that has no address either.
pub const RPC_SERVICE: &str = "rpc.service";
/// The port that a client or producer span calls.
pub const SERVER_PORT: [&str; 2] = ["server.port", "net.peer.port"];
/// The port at the other end of a connection. That of a client is ephemeral.
pub const PEER_PORT: [&str; 4] = [
    "client.port",
    NETWORK_PEER_PORT,
    "net.peer.port",
    "net.sock.peer.port",
];
pub const URL: [&str; 2] = ["url.full", "http.url"];
/// The path of a URL. The older attribute also has its query.
pub const URL_PATH: [&str; 2] = ["url.path", "http.target"];

/// The product, such as `postgresql`.
pub const DATABASE_SYSTEM: [&str; 2] = [DB_SYSTEM_NAME, DB_SYSTEM];
pub const DATABASE_NAME: [&str; 2] = [DB_NAMESPACE, DB_NAME];
pub const DATABASE_STATEMENT: [&str; 2] = ["db.query.text", "db.statement"];

/// The product, such as `kafka`. Celery's spans have none.
pub const MESSAGING_SYSTEM: [&str; 2] = ["messaging.system.name", "messaging.system"];
/// A queue or topic.
pub const MESSAGING_DESTINATION: [&str; 2] =
    ["messaging.destination.name", "messaging.destination"];
/// The pattern of a destination whose name has an ID in it.
pub const MESSAGING_DESTINATION_TEMPLATE: &str = "messaging.destination.template";
/// True for a destination with a generated name. The older `messaging.temp_destination` says nothing: pika always sets it.
pub const MESSAGING_GENERATED_DESTINATION: [&str; 2] = [
    "messaging.destination.temporary",
    "messaging.destination.anonymous",
];
/// At RabbitMQ's default exchange, it is the name of the queue.
pub const RABBITMQ_ROUTING_KEY: [&str; 2] = [
    "messaging.rabbitmq.destination.routing_key",
    "messaging.rabbitmq.routing_key",
];
pub const MESSAGING_PARTITION: [&str; 3] = [
    "messaging.destination.partition.id",
    "messaging.kafka.destination.partition",
    "messaging.kafka.partition",
];
/// A delay, or a time, that the sender has asked for. 0 means none.
pub const MESSAGING_SCHEDULE: [&str; 8] = [
    "messaging.active_job.scheduled_at",
    "oban.job.scheduled_at",
    "celery.countdown",
    "celery.eta",
    "messaging.bullmq.job.delay",
    "messaging.bullmq.job.opts.delay",
    "messaging.rocketmq.message.delay_time_level",
    "messaging.rocketmq.message.delivery_timestamp",
];
/// The type of the operation, or else the name that the messaging system has for it.
pub const MESSAGING_OPERATION: [&str; 3] = [
    "messaging.operation.type",
    "messaging.operation",
    "messaging.operation.name",
];

pub const HTTP_STATUS: [&str; 2] = ["http.response.status_code", "http.status_code"];
/// A number or a name, such as 8 or `RESOURCE_EXHAUSTED`.
pub const RPC_STATUS: [&str; 4] = [
    "rpc.status_code",
    "rpc.response.status_code",
    "rpc.grpc.status_code",
    "rpc.connect_rpc.error_code",
];
/// A database's own code, such as `23505` or `ORA-00060`.
pub const DATABASE_STATUS: [&str; 1] = ["db.response.status_code"];

/// The type and the message of an exception, in an event.
pub const EXCEPTION_EVENT: [&str; 2] = ["exception.type", "exception.message"];
/// The same in a log of OpenTracing. Other logs have a `message` too, so it counts only beside the type.
pub const OPENTRACING_ERROR_EVENT: [&str; 2] = ["error.kind", "message"];
/// The type of an error, on the span itself.
pub const ERROR_TYPE: [&str; 2] = ["exception.type", "error.type"];
/// The message of an error, on the span itself.
pub const ERROR_MESSAGE: [&str; 2] = ["exception.message", "error.message"];

/// How the keys begin that say where a span ran or what it called, the best name for that first.
pub const INSTANCE_PREFIXES: [&str; 16] = [
    "k8s.pod.name",
    "service.instance.id",
    "host.name",
    "k8s.pod.",
    "k8s.node.",
    "container.",
    "host.",
    "server.",
    "http.host",
    "net.",
    "network.",
    "process.",
    "os.",
    "telemetry.",
    "url.",
    "http.url",
];
