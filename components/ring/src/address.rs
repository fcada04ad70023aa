//! The address that this process announces.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};

use nix::ifaddrs::getifaddrs;
use vivace_config::blocks::memberlist::Memberlist;
use vivace_config::blocks::ring::Ring;
use vivace_shards::dns::{Address, Discovery};

use crate::limits::ROUTED_SEEDS;

/// The first address of the first of these network interfaces that has one; else the source address of the route to the seeds of the
/// gossip, else that of any other interface, else the loopback's. May block for DNS.
/// The other IP family is taken if the machine has no address of the preferred one, as in an IPv6-only pod.
pub fn of_interfaces(names: &[String], prefers_v6: bool, gossip: &Memberlist) -> IpAddr {
    let all: Vec<(String, IpAddr)> = match getifaddrs() {
        Ok(all) => all
            .filter_map(|interface| {
                let address = interface.address?;
                let ip = match address.as_sockaddr_in() {
                    Some(v4) => IpAddr::V4(v4.ip()),
                    None => IpAddr::V6(address.as_sockaddr_in6()?.ip()),
                };
                Some((interface.interface_name, ip))
            })
            .collect(),
        Err(error) => {
            tracing::warn!(%error, "failed to list the network interfaces");
            Vec::new()
        }
    };
    choose(all, names, prefers_v6, || {
        route_to_seeds(gossip, prefers_v6)
    })
}

/// The local address from which the first seed is reached that is not on loopback. The brokers of Kafka may be on another network.
pub fn route_to_seeds(gossip: &Memberlist, prefers_v6: bool) -> Option<IpAddr> {
    let source = |seed: SocketAddr| {
        let any: IpAddr = match seed {
            SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        let socket = UdpSocket::bind((any, 0)).ok()?;
        // This sends no packet.
        socket.connect(seed).ok()?;
        Some(socket.local_addr().ok()?.ip()).filter(|ip| is_routable(*ip))
    };
    let mut seeds = gossip.join_members.iter().take(ROUTED_SEEDS);
    seeds.find_map(|seed| {
        let seed = Address::parse(seed, Some(Memberlist::default().bind_port)).ok()?;
        if !matches!(seed.discovery, Discovery::Static | Discovery::Host) {
            return None;
        }
        let resolved = (seed.host.as_str(), seed.port).to_socket_addrs().ok()?;
        (resolved.filter_map(source)).min_by_key(|ip| ip.is_ipv6() != prefers_v6)
    })
}

fn is_routable(ip: IpAddr) -> bool {
    !ip.is_loopback() && !is_link_local(ip)
}

fn choose(
    mut all: Vec<(String, IpAddr)>,
    names: &[String],
    prefers_v6: bool,
    route_to_seeds: impl FnOnce() -> Option<IpAddr>,
) -> IpAddr {
    let first_named = |all: &[(String, IpAddr)]| {
        let address_of = |name| all.iter().find(|(of, _)| of == name).map(|(_, ip)| *ip);
        names.iter().find_map(address_of)
    };
    all.retain(|(_, ip)| is_routable(*ip));
    // Names that the operator has chosen count for more than the IP family.
    let of_any_family =
        first_named(&all).filter(|_| names != &Ring::default().instance_interface_names[..]);
    if all.iter().any(|(_, ip)| ip.is_ipv6() == prefers_v6) {
        all.retain(|(_, ip)| ip.is_ipv6() == prefers_v6);
    }
    if let Some(ip) = first_named(&all).or(of_any_family).or_else(route_to_seeds) {
        return ip;
    }
    let other = all.first().map(|(_, ip)| *ip);
    let ip = other.unwrap_or_else(|| IpAddr::from([127, 0, 0, 1]));
    tracing::warn!(
        "none of the network interfaces {names:?} has an address; advertising {ip}; set instance_interface_names or the address to advertise if that is wrong"
    );
    ip
}

fn is_link_local(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_preferred_family_comes_first() {
        for (ips, prefers_v6, want) in [
            ("fd00::2 10.0.0.2", false, "10.0.0.2"),
            ("10.0.0.2 fd00::2", true, "fd00::2"),
            ("169.254.0.2 fe80::2 fd00::2", false, "fd00::2"),
            ("10.0.0.2", true, "10.0.0.2"),
            ("::1", false, "127.0.0.1"),
        ] {
            let all = ips
                .split(' ')
                .map(|ip| ("eth0".to_owned(), ip.parse().unwrap()));
            let chosen = choose(all.collect(), &["eth0".to_owned()], prefers_v6, || None);
            assert_eq!(chosen.to_string(), want);
        }
    }

    #[test]
    fn without_a_default_interface_a_named_one_wins_and_then_the_route_to_the_seeds() {
        let all = [
            ("docker0", "172.17.0.1"),
            ("bond0", "fd77::1"),
            ("eno1", "10.88.0.1"),
        ];
        let all = all.map(|(name, ip)| (name.to_owned(), ip.parse().unwrap()));
        let defaults = Ring::default().instance_interface_names;
        for (names, route, want) in [
            (&["bond0".to_owned()][..], Some("10.88.0.1"), "fd77::1"),
            (&defaults, Some("fd77::1"), "fd77::1"),
            (&defaults, None, "172.17.0.1"),
        ] {
            let route = || route.map(|ip| ip.parse().unwrap());
            assert_eq!(choose(all.to_vec(), names, false, route).to_string(), want);
        }
        let on_loopback = Memberlist {
            join_members: vivace_config::types::Csv(vec![
                "127.0.1.1".into(),
                "dnssrv+vivace".into(),
            ]),
            ..Memberlist::default()
        };
        assert_eq!(route_to_seeds(&on_loopback, false), None);
    }
}
