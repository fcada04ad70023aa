//! A real memcached, gone with the test.

use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::common::{Result, eventually};

pub struct Memcached(Child);

impl Drop for Memcached {
    fn drop(&mut self) {
        let _already_gone = self.0.kill();
        let _reaped = self.0.wait();
    }
}

impl Memcached {
    /// None: it is not installed.
    pub fn start(port: u16) -> Result<Option<Self>> {
        let Some(folder) = std::env::var_os("VIVACE_TEST_CACHES").map(PathBuf::from) else {
            eprintln!(
                "skipped: VIVACE_TEST_CACHES is not set; ./test.sh installs them and sets it"
            );
            return Ok(None);
        };
        let machine = format!("{}-linux-gnu", std::env::consts::ARCH);
        let child = Command::new(folder.join("usr/bin/memcached"))
            .args(["--listen=127.0.0.1", "--udp-port=0", "--user=root"])
            .arg(format!("--port={port}"))
            .env("LD_LIBRARY_PATH", folder.join("usr/lib").join(machine))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        let server = Self(child);
        eventually(Duration::from_secs(10), || {
            Ok(TcpStream::connect(("127.0.0.1", port)).is_ok())
        })?;
        Ok(Some(server))
    }
}
