//! Generates the explorer's table, and fails while that differs.

use crate::bookkeeping::BOOKKEEPING_NAMES;
use crate::keys::*;
use crate::request::ROUTELESS_NAMES;
use crate::{
    CONNECT_NAMES, LONG_POLL_SUFFIXES, POOL_WAIT_PATTERNS, RECEIVE_OPERATIONS,
    RESPONSE_WRITER_ATTRIBUTE, RESPONSE_WRITER_NAMES, is_request, kind,
};

const TABLE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../components/explorer/ui/src/semconv/table.ts"
);
const REGENERATE: &str = "UPDATE_EXPECT=1 ./test.sh only -p vivace-semconv";

macro_rules! exports {
    ($($list:ident),*) => {
        [$(format!("export const {}: string[] = {:?}\n", stringify!($list), $list)),*].concat()
    };
}

#[test]
fn the_explorer_has_the_same_table() {
    let handlers = (0..)
        .zip(kind::NAMES)
        .filter(|kind| is_request(kind.0, false, false));
    let handlers: Vec<_> = handlers.map(|kind| kind.1).collect();
    let lists = exports!(
        CALLEE,
        HOST,
        URL,
        URL_PATH,
        DATABASE_SYSTEM,
        DATABASE_NAME,
        MESSAGING_SYSTEM,
        MESSAGING_DESTINATION,
        MESSAGING_OPERATION,
        HTTP_STATUS,
        RPC_STATUS,
        DATABASE_STATUS,
        EXCEPTION_EVENT,
        OPENTRACING_ERROR_EVENT,
        ERROR_TYPE,
        ERROR_MESSAGE,
        BOOKKEEPING_NAMES,
        RECEIVE_OPERATIONS,
        DATABASE_STATEMENT,
        RESPONSE_WRITER_NAMES,
        RESPONSE_WRITER_ATTRIBUTE,
        CONNECT_NAMES,
        POOL_WAIT_PATTERNS,
        LONG_POLL_SUFFIXES,
        ROUTELESS_NAMES
    );
    let table = format!(
        "// Generated from core/semconv by `{REGENERATE}`.\n{lists}export const REQUEST_KINDS: string[] = {handlers:?}\n"
    );
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        std::fs::write(TABLE, &table).unwrap();
    }
    assert_eq!(
        std::fs::read_to_string(TABLE).unwrap(),
        table,
        "run {REGENERATE}"
    );
}
