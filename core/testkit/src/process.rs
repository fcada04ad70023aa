//! A process that ends with its test.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// How long a server may take to listen. A JVM on a busy machine needs much of it.
const START: Duration = Duration::from_secs(120);

/// A child process that is killed when it is dropped.
#[derive(Debug)]
pub struct Process {
    child: Child,
    program: String,
}

impl Process {
    /// Starts the command with an empty standard input.
    pub fn spawn(command: &mut Command) -> io::Result<Self> {
        let program = command.get_program().display().to_string();
        match command.stdin(Stdio::null()).spawn() {
            Ok(child) => Ok(Self { child, program }),
            Err(error) => Err(io::Error::other(format!(
                "failed to start {program}: {error}"
            ))),
        }
    }

    /// Starts a server and waits until it accepts connections.
    pub fn serve(command: &mut Command, address: SocketAddr) -> io::Result<Self> {
        let mut server = Self::spawn(command)?;
        server.wait_until_listening(address)?;
        Ok(server)
    }

    /// Waits until the address accepts connections. Fails as soon as the process exits.
    pub fn wait_until_listening(&mut self, address: SocketAddr) -> io::Result<()> {
        let started = Instant::now();
        while TcpStream::connect(address).is_err() {
            let failure = match self.try_wait()? {
                Some(status) => format!("ended with {status} before it listened on {address}"),
                None if started.elapsed() > START => {
                    format!("did not listen on {address} within {START:?}")
                }
                None => {
                    std::thread::sleep(Duration::from_millis(10));
                    continue;
                }
            };
            return Err(io::Error::other(format!("{} {failure}", self.program)));
        }
        Ok(())
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// The exit status, if it has exited.
    pub fn try_wait(&mut self) -> io::Result<Option<ExitStatus>> {
        self.child.try_wait()
    }

    /// Sends a signal by name, for example `TERM` or `STOP`.
    pub fn signal(&self, name: &str) -> io::Result<()> {
        signal(self.id(), name)
    }

    /// Sends SIGKILL and waits until the process is gone.
    pub fn kill(&mut self) {
        let _already_gone = self.child.kill();
        let _reaped = self.child.wait();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Sends a signal by name, for example `TERM` or `STOP`, to the process with this ID.
pub fn signal(pid: u32, name: &str) -> io::Result<()> {
    // The shell's built-in command: a minimal system has no `kill` program.
    let script = format!("kill -s {name} {pid}");
    match Command::new("sh").args(["-c", &script]).status()?.success() {
        true => Ok(()),
        false => Err(io::Error::other(format!(
            "failed to send SIG{name} to process {pid}"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::{Result, free_address};

    #[test]
    fn a_dropped_process_is_gone() -> Result {
        let process = Process::spawn(Command::new("sleep").arg("600"))?;
        let entry = format!("/proc/{}", process.id());
        assert!(Path::new(&entry).exists());
        drop(process);
        assert!(!Path::new(&entry).exists());
        Ok(())
    }

    #[test]
    fn a_server_that_exits_is_not_waited_for() -> Result {
        let error = Process::serve(&mut Command::new("false"), free_address()?).unwrap_err();
        assert!(error.to_string().starts_with("false ended with"), "{error}");
        Ok(())
    }
}
