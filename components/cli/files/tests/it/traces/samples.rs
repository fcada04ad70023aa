//! Two spans of one trace in each format.

use serde_json::{Value, json};
use vivace_protocol::otlp::json_to_protobuf;

const TRACE: &str = "0101010101010101010101010101010a";
/// The second needs a surrogate pair in UTF-16.
pub const NAMES: [&str; 2] = ["get /cart", "größe 日本 🛒"];
const MICROS: u64 = 1_700_000_000_000_000;

fn both(span: impl Fn(String, &str) -> Value) -> [Value; 2] {
    [1, 2].map(|id| span(format!("{id:016x}"), NAMES[id - 1]))
}

fn resource_spans() -> [Value; 2] {
    let resource =
        json!({"attributes": [{"key": "service.name", "value": {"stringValue": "shop"}}]});
    both(
        |id, name| json!({"resource": resource, "scopeSpans": [{"spans": [{"traceId": TRACE, "spanId": id, "name": name, "startTimeUnixNano": MICROS * 1000}]}]}),
    )
}

/// Each sample as its documents.
pub fn json() -> Vec<Vec<Value>> {
    let otlp = resource_spans();
    let grafana = json!({"batches": otlp})
        .to_string()
        .replace("scopeSpans", "instrumentationLibrarySpans");
    let endpoint = json!({"serviceName": "shop"});
    let v2 = both(
        |id, name| json!({"traceId": TRACE, "id": id, "name": name, "timestamp": MICROS, "duration": 5, "localEndpoint": endpoint}),
    );
    let v1 = both(
        |id, name| json!({"traceId": TRACE, "id": id, "name": name, "timestamp": MICROS, "annotations": [{"timestamp": MICROS, "value": "sr", "endpoint": endpoint}]}),
    );
    let ui = both(
        |id, name| json!({"traceID": TRACE, "spanID": id, "operationName": name, "startTime": MICROS, "duration": 5, "processID": "p1"}),
    );
    let trace = |spans: &[Value]| json!({"traceID": TRACE, "spans": spans, "processes": {"p1": endpoint}, "warnings": null});
    let stored = both(
        |id, name| json!({"traceID": TRACE, "spanID": id, "operationName": name, "startTime": MICROS, "duration": 5, "process": endpoint}),
    );
    let kafka = [("AAAAAAAAAAE=", NAMES[0]), ("AAAAAAAAAAI=", NAMES[1])].map(|(id, name)| {
        json!({"traceId": "AQEBAQEBAQEBAQEBAQEBCg==", "spanId": id, "operationName": name, "startTime": "2023-11-14T22:13:20Z", "duration": "0.000005s", "process": endpoint})
    });
    vec![
        vec![json!({"resourceSpans": otlp})],
        otlp.iter()
            .map(|one| json!({"resourceSpans": [one]}))
            .collect(),
        otlp.to_vec(),
        vec![serde_json::from_str(&grafana).unwrap()],
        vec![json!({"trace": {"resourceSpans": otlp}, "metrics": {}})],
        vec![json!({"result": {"resourceSpans": otlp}})],
        vec![json!(v2)],
        vec![json!([[v2[0]], [], [v2[1]]])],
        v2.to_vec(),
        vec![json!(v1)],
        vec![json!({"data": [trace(&ui)], "total": 0, "errors": null})],
        vec![trace(&ui[..1]), trace(&ui[1..])],
        stored.to_vec(),
        vec![
            json!({"took": 1, "hits": {"total": {"value": 2}, "hits": stored.map(|span| json!({"_id": "a", "_source": span}))}}),
        ],
        kafka.to_vec(),
        vec![otlp[0].clone(), json!([v2[1]])],
    ]
}

fn varint(value: u64) -> Vec<u8> {
    let mut out = Vec::new();
    prost::encoding::encode_varint(value, &mut out);
    out
}

fn field(number: u8, parts: &[&[u8]]) -> Vec<u8> {
    let payload = parts.concat();
    [vec![number << 3 | 2], varint(payload.len() as u64), payload].concat()
}

/// A field of Thrift's binary protocol.
fn thrift(kind: u8, id: u8, value: &[u8]) -> Vec<u8> {
    let length = (value.len() as u32).to_be_bytes();
    [
        &[kind, 0, id][..],
        if kind == 11 { &length } else { &[] },
        value,
    ]
    .concat()
}

fn each(span: impl Fn([u8; 8], &[u8]) -> Vec<u8>) -> [Vec<u8>; 2] {
    [1u64, 2].map(|id| span(id.to_be_bytes(), NAMES[id as usize - 1].as_bytes()))
}

pub fn binary() -> Vec<Vec<u8>> {
    let trace = u128::from_str_radix(TRACE, 16).unwrap().to_be_bytes();
    let requests = resource_spans().map(|one| {
        json_to_protobuf(json!({"resourceSpans": [one]}).to_string().as_bytes()).unwrap()
    });
    let records = |records: &[Vec<u8>; 2]| {
        records
            .iter()
            .flat_map(|one| [&(one.len() as u32).to_be_bytes()[..], one].concat())
            .collect()
    };
    let (shop, micros) = (field(1, &[b"shop"]), MICROS.to_be_bytes());
    let zipkin = each(|id, name| {
        field(
            1,
            &[
                &field(1, &[&trace]),
                &field(3, &[&id]),
                &field(5, &[name]),
                &[6 << 3 | 1],
                &MICROS.to_le_bytes(),
                &field(8, &[&shop]),
            ],
        )
    });
    let jaeger = each(|id, name| {
        [
            field(1, &[&trace]),
            field(2, &[&id]),
            field(3, &[name]),
            field(6, &[&[8], &varint(MICROS / 1_000_000)]),
            field(10, &[&shop]),
        ]
        .concat()
    });
    let (high, low) = trace.split_at(8);
    let list = |items: [Vec<u8>; 2]| [&[12, 0, 0, 0, 2][..], &items.concat()].concat();
    let spans = list(each(|id, name| {
        let ids = [
            thrift(10, 1, low),
            thrift(10, 2, high),
            thrift(10, 3, &id),
            thrift(10, 4, &[0; 8]),
        ]
        .concat();
        [
            ids,
            thrift(11, 5, name),
            thrift(8, 7, &[0; 4]),
            thrift(10, 8, &micros),
            thrift(10, 9, &[0; 8]),
            vec![0],
        ]
        .concat()
    }));
    let batch = [
        thrift(12, 1, &thrift(11, 1, b"shop")),
        vec![0],
        thrift(15, 2, &spans),
        vec![0],
    ]
    .concat();
    let v1 = list(each(|id, name| {
        [
            thrift(10, 1, low),
            thrift(11, 3, name),
            thrift(10, 4, &id),
            thrift(10, 10, &micros),
            thrift(10, 12, high),
            vec![0],
        ]
        .concat()
    }));
    vec![
        requests.concat(),
        records(&requests),
        requests
            .iter()
            .flat_map(|one| [varint(one.len() as u64), one.clone()].concat())
            .collect(),
        [
            field(1, &[&requests.concat()]),
            field(2, &[&[8, 1]]),
            vec![0x18, 1],
            field(4, &[b"partial"]),
        ]
        .concat(),
        zipkin.concat(),
        field(
            1,
            &[
                &field(1, &[&jaeger[0]]),
                &field(1, &[&jaeger[1]]),
                &field(2, &[&shop]),
            ],
        ),
        records(&jaeger),
        [
            b"\x80\x01\0\x04\0\0\0\x09emitBatch\0\0\0\x01",
            &thrift(12, 1, &batch)[..],
            &[0],
        ]
        .concat(),
        batch,
        v1,
    ]
}
