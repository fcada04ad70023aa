//! Client spans of a database driver that send no statement.

/// Their names. Such a span is no call, unless it fails.
pub const BOOKKEEPING_NAMES: [&str; 6] = [
    "sql.rows",
    "sql.conn.reset_session",
    "sql.connector.connect",
    "sql:rows_next",
    "sql:rows_close",
    "result-set",
];
