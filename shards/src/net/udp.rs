//! Sockets that receive datagrams. The simulated world has none.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;

use socket2::{Domain, Protocol, SockRef, Socket, Type};

/// A UDP socket of one shard. All shards may bind the same address; the kernel spreads the senders over them.
pub struct UdpSocket {
    /// Receives; the driver holds a duplicate that it waits on.
    socket: std::net::UdpSocket,
    driven: monoio::net::udp::UdpSocket,
}

impl UdpSocket {
    /// `buffer_bytes`: SO_RCVBUF, which the kernel caps at `net.core.rmem_max`; 0 keeps its default.
    pub fn bind(address: SocketAddr, buffer_bytes: usize) -> io::Result<Self> {
        if crate::context::in_sim() {
            return Err(io::ErrorKind::Unsupported.into());
        }
        let domain = Domain::for_address(address);
        let socket = Socket::new(domain, Type::DGRAM, Some(Protocol::UDP))?;
        socket.set_nonblocking(true)?;
        socket.set_reuse_port(true)?;
        if address.is_ipv6() {
            // As for TCP: [::] takes IPv4 too, where the kernel allows it.
            let _ = socket.set_only_v6(false);
        }
        if buffer_bytes > 0 {
            socket.set_recv_buffer_size(buffer_bytes.min(i32::MAX as usize))?;
        }
        socket.bind(&address.into())?;
        let socket = std::net::UdpSocket::from(socket);
        let driven = monoio::net::udp::UdpSocket::from_std(socket.try_clone()?)?;
        Ok(Self { socket, driven })
    }

    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// The receive buffer in the terms of [`Self::bind`]. Linux reports twice that, for its own overhead.
    pub fn buffer_bytes(&self) -> io::Result<usize> {
        Ok(SockRef::from(&self.socket).recv_buffer_size()? / 2)
    }

    /// The length and sender of the next datagram, or None if none is waiting. What does not fit `buffer` is cut off.
    pub fn try_receive(&self, buffer: &mut [u8]) -> io::Result<Option<(usize, SocketAddr)>> {
        loop {
            match self.socket.recv_from(buffer) {
                Ok((length, mut sender)) => {
                    sender.set_ip(sender.ip().to_canonical());
                    return Ok(Some((length, sender)));
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(None),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Waits until a datagram may be there. Dropping the future loses none.
    pub async fn readable(&self) -> io::Result<()> {
        self.driven.readable(false).await
    }

    /// No more datagrams arrive. Those in the receive buffer can still be read.
    pub fn stop_receiving(&self) -> io::Result<()> {
        // A connected socket gets only the datagrams of its peer, and this one sends none.
        self.socket.connect(self.local_addr()?)
    }

    /// Datagrams that the kernel has dropped for this socket, mostly at a full receive buffer. The count wraps around.
    #[allow(unsafe_code, reason = "socket2 has no SO_MEMINFO")]
    pub fn dropped(&self) -> io::Result<u32> {
        const SO_MEMINFO: libc::c_int = 55;
        const DROPS: usize = 8;
        let mut values = [0u32; DROPS + 1];
        let mut length = size_of_val(&values) as libc::socklen_t;
        let (fd, into) = (self.socket.as_raw_fd(), values.as_mut_ptr().cast());
        // SAFETY: the kernel writes at most `length` bytes, the size of `values`.
        match unsafe { libc::getsockopt(fd, libc::SOL_SOCKET, SO_MEMINFO, into, &mut length) } {
            0 => Ok(values[DROPS]),
            _ => Err(io::Error::last_os_error()),
        }
    }
}
