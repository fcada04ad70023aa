//! Real servers, each on a free port of its own and gone with the test.
//!
//! They stand in the folder that `VIVACE_TEST_CACHES` names (`core/testkit/install.sh caches` makes it).

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;

use vivace_testkit::{Process, Tool, eventually, free_address, installed, servers};

use super::support::{PATIENCE, Result};

pub struct Server {
    command: Command,
    pub address: SocketAddr,
    process: Process,
}

impl Server {
    /// None: the test is skipped.
    pub fn memcached(arguments: &[&str]) -> Result<Option<Self>> {
        Self::start(|folder, address| {
            let mut command = servers::memcached(folder, address);
            command.arg("--threads=1").args(arguments);
            command
        })
    }

    /// None: the test is skipped.
    pub fn redis(arguments: &[&str]) -> Result<Option<Self>> {
        let fixed = ["--bind", "127.0.0.1", "--save", "", "--appendonly", "no"];
        Self::start_redis("--port", &[arguments, &fixed].concat())
    }

    /// It speaks TLS only.
    pub fn redis_tls(arguments: &[&str]) -> Result<Option<Self>> {
        let fixed = ["--bind", "127.0.0.1", "--save", "", "--port", "0"];
        Self::start_redis("--tls-port", &[arguments, &fixed].concat())
    }

    /// Its file, which it writes to, says which master it watches.
    pub fn sentinel(file: &str) -> Result<Option<Self>> {
        Self::start_redis("--port", &[file, "--sentinel", "--bind", "127.0.0.1"])
    }

    fn start_redis(port_flag: &str, arguments: &[&str]) -> Result<Option<Self>> {
        Self::start(|folder, address| {
            let mut command = servers::cache(folder, "redis-server");
            command.args(arguments);
            command.args([port_flag, &address.port().to_string()]);
            command
        })
    }

    fn start(command: impl FnOnce(&Path, SocketAddr) -> Command) -> Result<Option<Self>> {
        let Some(folder) = installed(Tool::Caches) else {
            return Ok(None);
        };
        let address = free_address()?;
        let mut command = command(&folder, address);
        let process = Process::serve(&mut command, address)?;
        Ok(Some(Self {
            command,
            address,
            process,
        }))
    }

    /// As a crash would.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Starts it again where it was.
    pub fn restart(&mut self) -> Result {
        self.process = Process::serve(&mut self.command, self.address)?;
        Ok(())
    }

    /// It keeps its connections, and says nothing more.
    pub fn silence(&self) -> Result {
        self.process.signal("STOP")?;
        // Its threads stop some time after the signal is sent.
        eventually(PATIENCE, || {
            for thread in std::fs::read_dir(format!("/proc/{}/task", self.process.id()))? {
                let status = std::fs::read_to_string(thread?.path().join("status"))?;
                if !status.contains("State:\tT") {
                    return Ok(false);
                }
            }
            Ok(true)
        })
    }

    pub fn wake(&self) -> Result {
        Ok(self.process.signal("CONT")?)
    }

    /// What it answers to some lines, up to this end.
    pub fn say(&self, lines: &str, end: &str) -> Result<String> {
        let mut stream = TcpStream::connect(self.address)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        stream.write_all(lines.as_bytes())?;
        let (mut answer, mut buffer) = (Vec::new(), [0; 4096]);
        while !answer.ends_with(end.as_bytes()) {
            match stream.read(&mut buffer)? {
                0 => return Err("the server has closed the connection".into()),
                length => answer.extend_from_slice(&buffer[..length]),
            }
        }
        Ok(String::from_utf8_lossy(&answer).into_owned())
    }

    /// A number that memcached tells of itself.
    pub fn stat(&self, name: &str) -> Result<u64> {
        let stats = self.say("stats\r\n", "END\r\n")?;
        let line = stats.lines().find_map(|line| {
            let line = line.strip_prefix("STAT ")?.strip_prefix(name)?;
            line.strip_prefix(' ')
        });
        Ok(line.ok_or("no such number")?.parse()?)
    }
}
