//! The receive buffers of UDP receivers: what does not fit them is lost.

use vivace_config::Config;
use vivace_config::blocks::receiver_listeners::Socket;

use super::Host;
use crate::doctor::finding::{Finding, Severity};

pub(super) fn judge(host: &Host, config: &Config) -> Vec<Finding> {
    if !config.starts_receivers_without_credentials() {
        return Vec::new();
    }
    let number = |path| host.text(path)?.parse::<u64>().ok();
    let most = number("/proc/sys/net/core/rmem_max");
    let mut findings = Vec::new();
    for (path, protocol) in config.distributor.receivers.listeners() {
        let Socket::Udp(udp) = protocol.socket() else {
            continue;
        };
        let (endpoint, wanted) = (&udp.endpoint, u64::from(udp.socket_buffer_size));
        let finding = |status, text| Finding::new("udp", status, format!("{endpoint} {text}"));
        findings.push(match most {
            _ if wanted == 0 => {
                let text =
                    "has the system's default receive buffer, which holds only a few large packets";
                let fix =
                    format!("for bursts, set {path}.socket_buffer_size, for example to 4194304");
                finding(Severity::Note, text.to_owned()).fix(fix)
            }
            Some(most) if most < wanted => {
                let text = format!(
                    "asks for a receive buffer of {wanted} bytes, but net.core.rmem_max is {most}"
                );
                let fix = format!("run `sysctl -w net.core.rmem_max={wanted}` on the host");
                finding(Severity::Warning, text).fix(fix)
            }
            Some(_) => finding(
                Severity::Ok,
                format!("gets a receive buffer of {wanted} bytes"),
            ),
            None => finding(
                Severity::Note,
                "was not checked: net.core.rmem_max cannot be read".to_owned(),
            ),
        });
    }
    findings
}

#[cfg(test)]
mod tests {
    use vivace_config::blocks::receivers::{JaegerReceiver, Receiver, UdpReceiver};

    use super::*;

    #[test]
    fn a_buffer_above_the_kernels_maximum_is_a_warning() {
        let host = Host {
            files: Box::new(|path| path.ends_with("rmem_max").then(|| "212992\n".to_owned())),
            is_pod: false,
            allowed_cpus: vec![0],
            io_uring: Ok(()),
            is_synchronized: None,
        };
        let mut config = Config::default();
        assert!(judge(&host, &config).is_empty());
        for (socket_buffer_size, status) in [
            (0, Severity::Note),
            (212_992, Severity::Ok),
            (212_993, Severity::Warning),
        ] {
            let mut jaeger = JaegerReceiver::default();
            jaeger.protocols.thrift_compact.0 = Some(UdpReceiver {
                socket_buffer_size,
                ..UdpReceiver::default()
            });
            let receivers = &mut config.distributor.receivers.0;
            receivers.insert("jaeger".to_owned(), Receiver::Jaeger(Box::new(jaeger)));
            let found: Vec<_> = judge(&host, &config).iter().map(|one| one.status).collect();
            assert_eq!(found, [status]);
        }
    }
}
