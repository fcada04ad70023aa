//! MinIO on loopback, behind a proxy that delays each request.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use crate::scenario::connection::Connection;
use crate::scenario::server::{S3_SECRET, S3_USER, free_ports};
use crate::scenario::steady::processes::Processes;
use crate::scenario::{Error, Options, S3};

const BUCKET: &str = "bench";

/// An empty bucket. MinIO runs until the processes are dropped.
pub fn start(options: &Options, program: &Path) -> Result<(Processes, S3), Error> {
    let mut processes = Processes::new(options)?;
    let folder = processes.folder().join("data").join(BUCKET);
    std::fs::create_dir_all(&folder).map_err(Error::at(&folder))?;
    let [minio, ..] = free_ports()?;
    let mut command = Command::new(program.canonicalize().map_err(Error::at(program))?);
    command.args([
        "server",
        "--certs-dir=certs",
        &format!("--address={minio}"),
        "data",
    ]);
    command.envs([
        ("MINIO_ROOT_USER", S3_USER),
        ("MINIO_ROOT_PASSWORD", S3_SECRET),
    ]);
    command.envs([("MINIO_UPDATE", "off"), ("MINIO_BROWSER", "off")]);
    processes.spawn("minio", &mut command)?;
    let health = || Connection::new(&minio.to_string())?.fetch("/minio/health/cluster");
    processes.wait_until(&|| health().is_ok())?;
    let latency = Duration::from_millis(options.cores.cores_latency);
    let address = proxy(minio, latency).map_err(Error::io("proxy"))?;
    let bucket = BUCKET.into();
    Ok((processes, S3 { address, bucket }))
}

/// Listens until this program ends.
fn proxy(server: SocketAddr, latency: Duration) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let address = listener.local_addr()?;
    std::thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            std::thread::spawn(move || relay(&client, &TcpStream::connect(server)?, latency));
        }
    });
    Ok(address)
}

/// In HTTP/1.1 without pipelining, the first bytes after a response begin a request.
fn relay(client: &TcpStream, server: &TcpStream, latency: Duration) -> io::Result<()> {
    let is_answered = AtomicBool::new(true);
    std::thread::scope(|scope| {
        scope.spawn(|| copy(server, client, || is_answered.store(true, SeqCst)));
        copy(client, server, || {
            if is_answered.swap(false, SeqCst) {
                std::thread::sleep(latency);
            }
        })
    })
}

fn copy(mut from: &TcpStream, mut to: &TcpStream, before_write: impl Fn()) -> io::Result<()> {
    to.set_nodelay(true)?;
    let mut buffer = vec![0; 64 << 10];
    while let Ok(length @ 1..) = from.read(&mut buffer) {
        before_write();
        if to.write_all(&buffer[..length]).is_err() {
            break;
        }
    }
    to.shutdown(Shutdown::Both)
}
