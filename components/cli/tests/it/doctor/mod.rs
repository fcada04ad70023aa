//! Hosts from their files; disks, bucket and Kafka for real.

mod hosts;
mod servers;

use vivace_config::Config;
use vivace_config::blocks::process::PinShards;
use vivace_shards::runtime::{Cpus, Pin, Plan};

fn shards(config: &Config, cpus: Cpus) -> Plan {
    let pin = match config.runtime.pin {
        PinShards::Always => Pin::Always,
        _ => Pin::Auto,
    };
    cpus.plan(config.shards, pin, 0)
}
