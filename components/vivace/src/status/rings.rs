//! The pages of the rings. In one process every ring has one member, and that one has the only partition.

use http::{Method, StatusCode};
use serde_json::{Value, json};
use vivace_config::Config;
use vivace_config::blocks::ring::{KvStoreKind, Ring};
use vivace_config::blocks::tenant_limits::RateStrategy;
use vivace_shards::http::{RequestContext, Response, response};
use vivace_shards::time::unix_nanos;

use super::html::{page, table, text, wants_json};
use crate::modules::{Module, State};
use crate::process::Process;

/// Tokens of a partition, and how far apart they are where there is no other.
const TOKENS: u32 = 512;
const TOKEN_STEP: u32 = 1 << 23;

/// This process as others would see it.
struct Member {
    id: String,
    address: String,
    zone: String,
    state: MemberState,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum MemberState {
    Pending,
    Joining,
    Active,
    Leaving,
}

impl MemberState {
    fn of(module: State) -> Self {
        match module {
            State::New => Self::Pending,
            State::Starting => Self::Joining,
            State::Running => Self::Active,
            State::Stopping | State::Terminated | State::Failed => Self::Leaving,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Pending => "PENDING",
            Self::Joining => "JOINING",
            Self::Active => "ACTIVE",
            Self::Leaving => "LEAVING",
        }
    }
}

impl Member {
    fn new(process: &Process, module: Module, ring: &Ring) -> Self {
        let server = &process.config.server;
        let host = match server.grpc_listen_address.as_str() {
            _ if !ring.instance_addr.is_empty() => ring.instance_addr.clone(),
            "" | "0.0.0.0" | "::" | "[::]" => process.host.clone(),
            address => address.to_owned(),
        };
        let port = match ring.instance_port {
            0 => server.grpc_listen_port,
            port => port,
        };
        Self {
            id: instance_id(process, ring).to_owned(),
            address: match host.parse() {
                Ok(ip) => std::net::SocketAddr::new(ip, port).to_string(),
                Err(_) => format!("{host}:{port}"),
            },
            zone: ring.instance_zone.clone(),
            state: MemberState::of(process.modules.state(module)),
        }
    }
}

fn instance_id<'n>(process: &'n Process, ring: &'n Ring) -> &'n str {
    match ring.instance_id.as_str() {
        "" => &process.host,
        id => id,
    }
}

/// `/live-store/ring`.
pub fn live_store(process: &Process, request: &RequestContext) -> Response {
    let ring = &process.config.live_store.ring;
    let member = Member::new(process, Module::LiveStore, ring);
    members(process, request, "Live store ring", &[member])
}

/// `/distributor/ring`, which is there where the distributors share their rate limits.
pub fn distributor(process: &Process, request: &RequestContext) -> Response {
    let ring = &process.config.distributor.ring;
    let member = Member::new(process, Module::Distributor, ring);
    members(process, request, "Distributor ring", &[member])
}

/// `/backend-worker/ring`, which is there where a store is configured for it. Workers ask the scheduler of their own process, so the ring has nobody.
pub fn backend_worker(process: &Process, request: &RequestContext) -> Response {
    members(process, request, "Backend worker ring", &[])
}

fn members(
    process: &Process,
    request: &RequestContext,
    title: &str,
    members: &[Member],
) -> Response {
    if request.method == Method::POST {
        return refused("an instance cannot be forgotten: this process is the only one");
    }
    let (now, since) = (rfc3339(unix_nanos()), rfc3339(process.since));
    if wants_json(request) {
        let shards = members.iter().map(|member| {
            json!({
                "id": member.id,
                "state": member.state.name(),
                "address": member.address,
                "timestamp": now,
                "registered_timestamp": since,
                "read_only": false,
                "zone": member.zone,
                "tokens": [],
            })
        });
        return answer(&json!({ "shards": shards.collect::<Vec<_>>(), "now": now }));
    }
    let rows: Vec<_> = members
        .iter()
        .map(|member| {
            [
                text(&member.id),
                badge(member.state.name(), member.state == MemberState::Active),
                text(&member.address),
                text(&member.zone),
                since.clone(),
            ]
        })
        .collect();
    let about = match members {
        [] => "This process is not a member of this ring.",
        _ => "This process is its only member.",
    };
    let head = ["Instance", "State", "Address", "Zone", "Registered"];
    page(title, &format!("<p>{about}</p>\n{}", table(head, &rows)))
}

/// `/partition-ring`.
pub fn partitions(process: &Process, request: &RequestContext) -> Response {
    if request.method == Method::POST {
        return refused(
            "the state of the partition cannot be changed: it is the only one, and ingestion needs an active partition",
        );
    }
    let owner = instance_id(process, &process.config.live_store.ring);
    let (state, number) = match MemberState::of(process.modules.state(Module::LiveStore)) {
        MemberState::Active => ("Active", 2),
        MemberState::Leaving => ("Inactive", 3),
        MemberState::Pending | MemberState::Joining => ("Pending", 1),
    };
    let since = rfc3339(
        process
            .modules
            .since(Module::LiveStore)
            .unwrap_or(process.since),
    );
    if wants_json(request) {
        let tokens: Vec<u32> = (0..TOKENS).map(|number| number * TOKEN_STEP).collect();
        return answer(&json!({
            "partitions": [{
                "id": 0,
                "corrupted": false,
                "state": number,
                "state_timestamp": since,
                "state_change_locked": false,
                "owner_ids": [owner],
                "tokens": tokens,
            }],
        }));
    }
    let row = [
        "0".to_owned(),
        badge(state, number == 2),
        since,
        text(owner),
        format!("{TOKENS} (100 %)"),
    ];
    let head = ["Partition", "State", "Since", "Owners", "Tokens"];
    let about = "<p>This process has the only partition: every trace goes to it.</p>";
    page(
        "Partition ring",
        &format!("{about}\n{}", table(head, &[row])),
    )
}

pub(super) fn badge(state: &str, good: bool) -> String {
    let class = if good { "state good" } else { "state" };
    format!("<span class=\"{class}\">{state}</span>")
}

fn refused(why: &str) -> Response {
    response::error(StatusCode::CONFLICT, why)
}

pub(super) fn answer(value: &Value) -> Response {
    let body = format!("{value}\n");
    response::with_type(StatusCode::OK, "application/json", body)
}

/// A time as Tempo writes it.
pub fn rfc3339(unix_nanos: u64) -> String {
    let time = std::time::UNIX_EPOCH + std::time::Duration::from_nanos(unix_nanos);
    humantime::format_rfc3339_nanos(time).to_string()
}

/// Whether distributors share their limits, so that they need to know each other.
pub fn has_distributors(config: &Config) -> bool {
    let strategy = &config.overrides.defaults.ingestion.rate_strategy;
    *strategy == RateStrategy::Global
}

/// Whether workers know each other.
pub fn has_workers(config: &Config) -> bool {
    config.backend_worker.ring.ring.kvstore.store != KvStoreKind::Unset
}
