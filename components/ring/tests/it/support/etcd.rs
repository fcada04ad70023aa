//! Debian's etcd, on free ports, gone with the test. It stands in the folder that `VIVACE_TEST_ETCD` names
//! (`core/testkit/install.sh etcd` makes it).

use std::path::PathBuf;
use std::process::{Command, Stdio};

use vivace_testkit::{Process, Tool, free_address, installed};

use super::Result;

pub struct Etcd {
    /// Where clients ask.
    pub address: String,
    process: Process,
    command: Command,
    programs: PathBuf,
    folder: tempfile::TempDir,
}

impl Etcd {
    /// None if it is not installed. With a CA, a certificate and its key it speaks TLS, and takes only clients of that CA.
    pub fn start(pem: Option<[String; 3]>) -> Result<Option<Self>> {
        let Some(installation) = installed(Tool::Etcd) else {
            return Ok(None);
        };
        let programs = installation.join("usr/bin");
        let address = free_address()?;
        let mut clients = format!("http://{address}");
        let peers = format!("http://{}", free_address()?);
        let folder = tempfile::tempdir()?;
        let mut command = Command::new(programs.join("etcd"));
        if let Some([ca, cert, key]) = &pem {
            clients = clients.replace("http:", "https:");
            command.args(["--cert-file", cert, "--key-file", key]);
            command.args(["--client-cert-auth", "--trusted-ca-file", ca]);
        }
        command
            .args(["--name", "test", "--data-dir"])
            .arg(folder.path())
            .args([
                "--listen-client-urls",
                &clients,
                "--advertise-client-urls",
                &clients,
            ])
            .args([
                "--listen-peer-urls",
                &peers,
                "--initial-advertise-peer-urls",
                &peers,
            ])
            .args([
                "--initial-cluster",
                &format!("test={peers}"),
                "--unsafe-no-fsync",
            ])
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        Ok(Some(Self {
            address: address.to_string(),
            process: Process::serve(&mut command, address)?,
            command,
            programs,
            folder,
        }))
    }

    /// Kills it, and starts it with its data.
    pub fn restart(&mut self) -> Result {
        self.process.kill();
        self.process = Process::serve(&mut self.command, self.address.parse()?)?;
        Ok(())
    }

    /// Makes a user with this password, and lets nobody in without.
    pub fn secure(&self, password: &str) -> Result {
        let root = format!("root:{password}");
        let steps = [
            &["user", "add", &root][..],
            &["role", "add", "root"],
            &["user", "grant-role", "root", "root"],
            &["auth", "enable"],
        ];
        for step in steps {
            let mut command = Command::new(self.programs.join("etcdctl"));
            command
                .env("ETCDCTL_API", "3")
                .current_dir(self.folder.path());
            let done = command
                .args(["--endpoints", &self.address])
                .args(step)
                .output()?;
            if !done.status.success() {
                return Err(format!("{step:?}: {}", String::from_utf8_lossy(&done.stderr)).into());
            }
        }
        Ok(())
    }
}
