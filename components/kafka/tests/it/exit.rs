//! Threads of librdkafka may still use OpenSSL while the process exits.
#![allow(unsafe_code, reason = "exit handlers are a C interface")]

use std::ffi::c_int;
use std::ptr::null;

use rdkafka::consumer::BaseConsumer;
use vivace_config::blocks::ingest::Kafka;
use vivace_kafka::KafkaConnection;

unsafe extern "C" {
    fn atexit(handler: extern "C" fn()) -> c_int;
}

extern "C" fn assert_openssl_is_usable() {
    // SAFETY: the settings may be null. After OpenSSL's cleanup, the call only returns 0.
    let usable = unsafe { openssl_sys::OPENSSL_init_ssl(0, null()) };
    assert_eq!(usable, 1, "OpenSSL was cleaned up at exit");
}

#[test]
fn openssl_stays_usable_until_the_process_is_gone() {
    // Handlers run in reverse order, so this one follows any that OpenSSL registers below.
    // SAFETY: the handler is a function of this program, and a panic in it aborts.
    assert_eq!(unsafe { atexit(assert_openssl_is_usable) }, 0);
    let mut connection = KafkaConnection::new(&Kafka::default()).unwrap();
    let config = connection.config().remove("bootstrap.servers");
    config.create::<BaseConsumer>().unwrap();
}
