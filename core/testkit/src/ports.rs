//! Loopback ports for servers that bind them later.
//!
//! Binding port 0 and closing the socket is not enough: the kernel may hand the port to another test before the server binds it.
//! These ports lie below the ephemeral range. A process reserves a block of them by listening on its first port until it exits.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

/// Above the default ports of the Jaeger receivers, which a configuration must not use twice.
const FIRST: u16 = 14_300;
const BLOCK: u16 = 50;
const BLOCKS: u16 = 360;

struct Reserved {
    locks: Vec<TcpListener>,
    unused: Range<u16>,
}

static RESERVED: Mutex<Reserved> = Mutex::new(Reserved {
    locks: Vec::new(),
    unused: 0..0,
});

fn bind(port: u16) -> io::Result<TcpListener> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port))
}

/// A port that no other test gets while this process runs.
pub fn free_port() -> io::Result<u16> {
    let mut reserved = RESERVED.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        if let Some(port) = reserved.unused.find(|port| bind(*port).is_ok()) {
            return Ok(port);
        }
        // Processes start at different blocks, so that a port is rarely reused right after a test has ended.
        let start = (std::process::id() % u32::from(BLOCKS)) as u16;
        let (first, lock) = (start..start + BLOCKS)
            .map(|block| FIRST + block % BLOCKS * BLOCK)
            .find_map(|first| Some((first, bind(first).ok()?)))
            .ok_or_else(|| io::Error::other("all blocks of test ports are in use"))?;
        reserved.locks.push(lock);
        reserved.unused = first + 1..first + BLOCK;
    }
}

/// Several of [`free_port`].
pub fn free_ports(count: usize) -> io::Result<Vec<u16>> {
    (0..count).map(|_| free_port()).collect()
}

/// [`free_port`] on 127.0.0.1.
pub fn free_address() -> io::Result<SocketAddr> {
    Ok((Ipv4Addr::LOCALHOST, free_port()?).into())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{Result, child};

    #[test]
    fn two_processes_never_get_the_same_port() -> Result {
        let ports: BTreeSet<u16> = free_ports(120)?.into_iter().collect();
        assert_eq!(ports.len(), 120);
        let Some(of_parent) = child::argument() else {
            let list: Vec<String> = ports.iter().map(u16::to_string).collect();
            return child::run(&mut child::command(list.join(" "))?);
        };
        for port in of_parent.split(' ') {
            assert!(!ports.contains(&port.parse()?), "{port}");
        }
        Ok(())
    }
}
