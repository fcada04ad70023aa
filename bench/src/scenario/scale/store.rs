//! A read-only S3 endpoint over a folder, on loopback. It delays each response, and counts the reads of blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use super::ingest::TENANT;
use crate::scenario::{Error, S3};

const BUCKET: &str = "bench";
const HEAD_BYTES_MAX: u64 = 64 << 10;
/// Objects never change.
const VERSION: &str = "ETag: \"1\"\r\nLast-Modified: Thu, 01 Jan 2026 00:00:00 GMT\r\n";

/// Accepts connections until it is dropped. Each has a thread, which ends when the client closes it.
#[derive(Debug)]
pub struct Store {
    pub bucket: S3,
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    root: PathBuf,
    latency: Duration,
    requests: AtomicU64,
    bytes: AtomicU64,
    is_closed: AtomicBool,
}

#[derive(Default)]
struct Request {
    method: String,
    target: String,
    range: Option<String>,
}

impl Store {
    pub fn start(root: PathBuf, latency: Duration) -> Result<Self, Error> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0));
        let listener = listener.map_err(Error::io("object store"))?;
        let bucket = S3 {
            address: listener.local_addr().map_err(Error::io("object store"))?,
            bucket: BUCKET.into(),
        };
        let shared = Arc::new(Shared {
            root,
            latency,
            ..Shared::default()
        });
        let store = Arc::clone(&shared);
        std::thread::spawn(move || {
            let streams = listener.incoming().map_while(Result::ok);
            for stream in streams.take_while(|_| !store.is_closed.load(Relaxed)) {
                let store = Arc::clone(&store);
                // Clients hang up on reads that they no longer need.
                std::thread::spawn(move || store.serve(&stream).ok());
            }
        });
        Ok(Self { bucket, shared })
    }

    /// Requests for the tenant's objects so far, also for missing ones, and the bytes of their responses.
    pub fn reads(&self) -> (u64, u64) {
        let Shared {
            requests, bytes, ..
        } = &*self.shared;
        (requests.load(Relaxed), bytes.load(Relaxed))
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        self.shared.is_closed.store(true, Relaxed);
        let _wakes_the_listener = TcpStream::connect(self.bucket.address);
    }
}

impl Shared {
    fn serve(&self, stream: &TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let mut reader = BufReader::new(stream);
        loop {
            self.respond(&read_request(&mut reader)?, stream)?;
        }
    }

    fn respond(&self, request: &Request, mut out: &TcpStream) -> io::Result<()> {
        let (path, query) = (request.target.split_once('?')).unwrap_or((&request.target, ""));
        let key = path.splitn(3, '/').nth(2).unwrap_or_default();
        let has_body = request.method != "HEAD";
        let is_read = request.method == "GET" || !has_body;
        let counted = u64::from(is_read && key.starts_with(TENANT));
        self.requests.fetch_add(counted, Relaxed);
        std::thread::sleep(self.latency);
        let mut document = |status, text: &str| {
            let body = if has_body { text } else { "" };
            out.write_all((head(status, text.len() as u64, "") + body).as_bytes())
        };
        let error = |code| format!("<Error><Code>{code}</Code></Error>");
        if !is_read || key.split('/').any(|part| part == "..") || key.starts_with('/') {
            return document("403 Forbidden", &error("AccessDenied"));
        }
        if key.is_empty() {
            return document("200 OK", &self.list(query)?);
        }
        let path = self.root.join(key);
        if !path.is_file() {
            return document("404 Not Found", &error("NoSuchKey"));
        }
        let mut file = File::open(path)?;
        let size = file.metadata()?.len();
        let (status, range, headers) = match request.range.as_deref().map(|r| range(r, size)) {
            None => ("200 OK", 0..size, VERSION.to_owned()),
            Some(None) => return document("416 Range Not Satisfiable", &error("InvalidRange")),
            Some(Some(range)) => {
                let (first, last) = (range.start, range.end - 1);
                let headers = format!("{VERSION}Content-Range: bytes {first}-{last}/{size}\r\n");
                ("206 Partial Content", range, headers)
            }
        };
        let length = range.end - range.start;
        let sent = if has_body { length } else { 0 };
        self.bytes.fetch_add(counted * sent, Relaxed);
        out.write_all(head(status, length, &headers).as_bytes())?;
        file.seek(SeekFrom::Start(range.start))?;
        io::copy(&mut file.take(sent), &mut out).map(drop)
    }

    /// `ListObjectsV2`, in one page.
    fn list(&self, query: &str) -> io::Result<String> {
        let parameters: BTreeMap<_, _> = form_urlencoded::parse(query.as_bytes()).collect();
        let parameter = |name: &str| parameters.get(name).map_or("", |value| value.as_ref());
        let (prefix, has_delimiter) = (parameter("prefix"), parameter("delimiter") == "/");
        let mut objects = BTreeMap::new();
        walk(&self.root, "", &mut objects)?;
        let mut folders = BTreeSet::new();
        let mut text = String::from("<ListBucketResult><IsTruncated>false</IsTruncated>");
        for (key, size) in &objects {
            let rest = key.strip_prefix(prefix);
            let Some(rest) = rest.filter(|_| key.as_str() > parameter("start-after")) else {
                continue;
            };
            match rest.split_once('/').filter(|_| has_delimiter) {
                Some((folder, _)) => _ = folders.insert(folder),
                None => text.push_str(&format!(
                    "<Contents><Key>{key}</Key><Size>{size}</Size>\
                     <LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
                )),
            }
        }
        for folder in folders {
            text.push_str(&format!(
                "<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>"
            ));
        }
        Ok(text + "</ListBucketResult>")
    }
}

fn head(status: &str, length: u64, headers: &str) -> String {
    format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\n{headers}\r\n")
}

/// Skips the request's body.
fn read_request(from: &mut impl BufRead) -> io::Result<Request> {
    let mut lines = from.take(HEAD_BYTES_MAX).lines();
    let mut next = || {
        let line = lines.next();
        line.unwrap_or_else(|| Err(io::ErrorKind::UnexpectedEof.into()))
    };
    let first = next()?;
    let mut words = first.split(' ').map(str::to_owned);
    let mut request = Request {
        method: words.next().unwrap_or_default(),
        target: words.next().unwrap_or_default(),
        range: None,
    };
    let mut length = 0;
    while let Some((name, value)) = next()?.to_ascii_lowercase().split_once(':') {
        match name {
            "range" => request.range = Some(value.trim().to_owned()),
            "content-length" => length = value.trim().parse().map_err(io::Error::other)?,
            _ => {}
        }
    }
    io::copy(&mut from.take(length), &mut io::sink())?;
    Ok(request)
}

/// The bytes that a `Range` header selects; `None` if there are none.
fn range(header: &str, size: u64) -> Option<Range<u64>> {
    let range = match header.strip_prefix("bytes=")?.split_once('-')? {
        ("", suffix) => size.saturating_sub(suffix.parse().ok()?)..size,
        (first, "") => first.parse().ok()?..size,
        (first, last) => first.parse().ok()?..size.min(last.parse::<u64>().ok()?.saturating_add(1)),
    };
    (!range.is_empty()).then_some(range)
}

fn walk(folder: &Path, prefix: &str, sizes: &mut BTreeMap<String, u64>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let key = format!("{prefix}{}", entry.file_name().to_string_lossy());
        match entry.metadata()? {
            metadata if metadata.is_dir() => walk(&entry.path(), &format!("{key}/"), sizes)?,
            metadata => _ = sizes.insert(key, metadata.len()),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::connection::Connection;

    #[test]
    fn objects_are_listed_read_and_counted() -> Result<(), Box<dyn std::error::Error>> {
        let root = tempfile::tempdir()?;
        fs::create_dir_all(root.path().join("single-tenant/a"))?;
        fs::write(root.path().join("single-tenant/a/index"), "0123456789")?;
        let store = Store::start(root.path().into(), Duration::ZERO)?;
        let mut client = Connection::new(&format!("{}/bench", store.bucket.address))?;
        let listing = String::from_utf8(client.get("?list-type=2&prefix=single")?.1)?;
        assert!(listing.contains("<Key>single-tenant/a/index</Key><Size>10</Size>"));
        let listing = String::from_utf8(client.get("?list-type=2&delimiter=%2F")?.1)?;
        assert!(listing.contains("<Prefix>single-tenant/</Prefix>") && !listing.contains("<Key>"));
        assert_eq!(client.post("/single-tenant/b", "text/plain", b"x")?.0, 403);
        assert_eq!(client.get("/single-tenant/b")?.0, 404);
        assert_eq!(client.get("/single-tenant/a/index")?.1, b"0123456789");
        assert_eq!(store.reads(), (2, 10));
        Ok(())
    }

    #[test]
    fn ranges_end_with_the_object() {
        assert_eq!(range("bytes=2-4", 10), Some(2..5));
        assert_eq!(range("bytes=2-40", 10), Some(2..10));
        assert_eq!(range("bytes=7-", 10), Some(7..10));
        assert_eq!(range("bytes=-4", 10), Some(6..10));
        assert_eq!(range("bytes=10-12", 10), None);
    }
}
