//! Queries that make it hard to answer, against a real process: bad, hostile and long ones, clients that go away, data that move meanwhile.

mod acknowledged;
mod canceled;
mod cases;
mod damaged;
mod hostile;
mod large_traces;
mod long;
mod refused;
mod slow_log;
mod support;
