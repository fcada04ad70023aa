//! The address that this process announces.

use std::net::IpAddr;

use nix::ifaddrs::getifaddrs;

/// The first address of the first of these network interfaces that has one; else that of any other interface, else the loopback's.
/// The other IP family is taken if the machine has no address of the preferred one, as in an IPv6-only pod.
pub fn of_interfaces(names: &[String], prefers_v6: bool) -> IpAddr {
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
    choose(all, names, prefers_v6)
}

fn choose(mut all: Vec<(String, IpAddr)>, names: &[String], prefers_v6: bool) -> IpAddr {
    all.retain(|(_, ip)| !ip.is_loopback() && !is_link_local(*ip));
    if all.iter().any(|(_, ip)| ip.is_ipv6() == prefers_v6) {
        all.retain(|(_, ip)| ip.is_ipv6() == prefers_v6);
    }
    let mut named = names
        .iter()
        .filter_map(|name| all.iter().find(|(of, _)| of == name));
    if let Some((_, ip)) = named.next() {
        return *ip;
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
            let chosen = choose(all.collect(), &["eth0".to_owned()], prefers_v6);
            assert_eq!(chosen.to_string(), want);
        }
    }
}
