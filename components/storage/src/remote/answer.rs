//! Whether a good status comes from the store at all.
//!
//! Everybody answers 200: a gateway with its page for bad days, another service on the same port, a cache. An answer counts only if it
//! has the form that the protocol gives to what was asked for.

use http::header::{CONTENT_RANGE, CONTENT_TYPE, RANGE};
use http::response::Parts;
use http::{HeaderMap, Method};
use object_store::client::HttpRequest;
use quick_xml::Reader;
use quick_xml::events::Event;

/// Looks at an answer of status 2xx. The error says what is wrong with it.
pub(super) fn check(request: &HttpRequest, answer: &Parts, body: &[u8]) -> Result<(), String> {
    let headers = request.headers();
    let asks = |wanted: &str| {
        let query = request.uri().query().unwrap_or_default();
        let mut pairs = query.split('&');
        pairs.any(|pair| pair == wanted || pair.split('=').next() == Some(wanted))
    };
    let copies = ["x-amz-copy-source", "x-goog-copy-source"];
    let copies = copies.iter().any(|name| headers.contains_key(*name));
    let object_or = |is_page: bool| match is_page {
        true => Err("a web page, not an object of the store".to_owned()),
        false => Ok(()),
    };
    match *request.method() {
        Method::GET if asks("list-type") => check_document("ListBucketResult", body),
        Method::GET if asks("comp=list") => check_document("EnumerationResults", body),
        Method::GET if headers.contains_key(RANGE) => check_range(headers, answer, body),
        Method::GET => object_or(is_page(body)),
        Method::HEAD => {
            let kind = answer.headers.get(CONTENT_TYPE);
            object_or(kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/html")))
        }
        Method::PUT if copies => check_document("CopyObjectResult", body),
        // Of a resumable upload, which has a look itself.
        Method::PUT if headers.contains_key(CONTENT_RANGE) => Ok(()),
        Method::POST if asks("uploads") => check_document("InitiateMultipartUploadResult", body),
        Method::POST if asks("uploadId") => check_document("CompleteMultipartUploadResult", body),
        // There is nothing to say; some stores say it in XML.
        Method::PUT | Method::DELETE => match body.trim_ascii() {
            b"" => Ok(()),
            text if text.starts_with(b"<") && !is_page(text) => Ok(()),
            _ => Err("not an object store response".to_owned()),
        },
        _ => Ok(()),
    }
}

/// Whether the body of an error is a store's: an XML document `Error`, or nothing.
pub(super) fn is_error_of_store(body: &[u8]) -> bool {
    body.trim_ascii().is_empty() || Document::read(body).is_some_and(|found| found.root == "Error")
}

fn check_document(root: &str, body: &[u8]) -> Result<(), String> {
    let Some(document) = Document::read(body) else {
        return Err(format!("incomplete XML document, expected {root}"));
    };
    if document.root != root {
        return Err(format!(
            "unexpected XML document {:?}, expected {root}",
            document.root
        ));
    }
    if document.is_truncated && !document.continues {
        return Err("a truncated listing without a continuation token".to_owned());
    }
    Ok(())
}

/// `3-6` as numbers.
fn bounds(range: &str) -> Option<(u64, u64)> {
    let (first, last) = range.split_once('-')?;
    Some((first.trim().parse().ok()?, last.trim().parse().ok()?))
}

/// What was asked for by `Range: bytes=3-6`.
fn asked(request: &HeaderMap) -> Option<(u64, u64)> {
    bounds(request.get(RANGE)?.to_str().ok()?.strip_prefix("bytes=")?)
}

/// `Content-Range: bytes 3-6/10` in its two parts.
fn told(answer: &Parts) -> Option<(&str, &str)> {
    let told = answer.headers.get(CONTENT_RANGE)?.to_str().ok()?;
    told.trim().strip_prefix("bytes ")?.split_once('/')
}

/// A range is answered by exactly that range, or by its beginning where the object ends.
fn check_range(request: &HeaderMap, answer: &Parts, body: &[u8]) -> Result<(), String> {
    let Some((first, last)) = asked(request) else {
        return Ok(());
    };
    let (told, got) = (told(answer).map_or("", |(range, _)| range), body.len());
    let fits = bounds(told).is_some_and(|(from, to)| {
        let more = to.checked_sub(from);
        from == first && to <= last && more.is_some_and(|more| more + 1 == got as u64)
    });
    match fits {
        true => Ok(()),
        false => Err(format!(
            "received {got} bytes as range {told:?}, expected {first}-{last}"
        )),
    }
}

/// Whether a range was asked for that begins behind the end. Azurite answers it with an empty one, others with 416.
pub(super) fn is_beyond_end(request: &HttpRequest, answer: &Parts) -> bool {
    let size = told(answer).and_then(|(_, size)| size.trim().parse().ok());
    let start = asked(request.headers()).map(|(first, _)| first);
    matches!((start, size), (Some(start), Some::<u64>(size)) if start >= size)
}

/// Whether this is HTML. No object of a block begins like it.
fn is_page(body: &[u8]) -> bool {
    let body = body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body);
    let body = body.trim_ascii_start();
    let begins = |with: &[u8]| {
        let begin = body.get(..with.len());
        begin.is_some_and(|begin| begin.eq_ignore_ascii_case(with))
    };
    begins(b"<!doctype html") || begins(b"<html") || begins(b"<head") || begins(b"<!--")
}

/// What there is to know of an XML document without what it is about.
struct Document {
    root: String,
    /// Whether a listing says that there is more, and how to ask for it.
    is_truncated: bool,
    continues: bool,
}

impl Document {
    /// None if it is no whole document.
    fn read(body: &[u8]) -> Option<Self> {
        let mut reader = Reader::from_reader(body);
        let mut found: Option<Self> = None;
        let (mut depth, mut within) = (0_usize, String::new());
        loop {
            match reader.read_event().ok()? {
                Event::Start(tag) => {
                    let name = tag.local_name();
                    match depth {
                        0 if found.is_some() => return None,
                        0 => found = Some(Self::new(name.as_ref())),
                        1 => within = name.as_ref().to_owned(),
                        _ => {}
                    }
                    depth += 1;
                }
                Event::Empty(_) if depth == 0 && found.is_some() => return None,
                Event::Empty(tag) if depth == 0 => {
                    found = Some(Self::new(tag.local_name().as_ref()));
                }
                Event::End(_) => depth = depth.checked_sub(1)?,
                Event::Text(text) if depth == 2 => {
                    let (document, text) = (found.as_mut()?, text.trim_ascii());
                    match within.as_str() {
                        "IsTruncated" => document.is_truncated = text == "true",
                        "NextContinuationToken" => document.continues = !text.is_empty(),
                        _ => {}
                    }
                }
                // Text outside of everything is no XML.
                Event::Text(text) if depth == 0 && !text.trim_ascii().is_empty() => return None,
                Event::Eof => break,
                _ => {}
            }
        }
        found.filter(|_| depth == 0)
    }

    fn new(root: &str) -> Self {
        Self {
            root: root.to_owned(),
            is_truncated: false,
            continues: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use object_store::client::HttpRequestBody;

    use super::*;

    fn checked(
        (method, uri): (Method, &str),
        headers: &[(&'static str, &str)],
        (status, told): (u16, &[(&'static str, &str)]),
        body: &str,
    ) -> Result<(), String> {
        let mut request = http::Request::builder().method(method).uri(uri);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let mut answer = http::Response::builder().status(status);
        for (name, value) in told {
            answer = answer.header(*name, *value);
        }
        let (answer, ()) = answer.body(()).unwrap().into_parts();
        let request = request.body(HttpRequestBody::empty()).unwrap();
        check(&request, &answer, body.as_bytes())
    }

    const FOREIGN: &[&str] = &[
        "<!DOCTYPE html><html><body>Back soon</body></html>",
        "<html><body><h1>It works!</h1></body></html>",
        "\u{feff}\n<HTML></HTML>",
        "{\"status\":\"ok\"}",
        "OK",
    ];

    #[test]
    fn only_a_listing_is_one() {
        let s3 = "http://h/b?list-type=2&prefix=t%2F";
        let azure = "http://h/a/c?restype=container&comp=list";
        let listed = |uri: &str, body: &str| checked((Method::GET, uri), &[], (200, &[]), body);
        let whole = "<?xml version=\"1.0\"?>\n<ListBucketResult xmlns=\"http://s3\"><Name>b</Name>\
            <IsTruncated>false</IsTruncated><Contents><Key>a</Key></Contents></ListBucketResult>\n";
        assert_eq!(listed(s3, whole), Ok(()));
        assert_eq!(listed(s3, "<ListBucketResult/>"), Ok(()));
        assert_eq!(
            listed(azure, "<EnumerationResults><Blobs/></EnumerationResults>"),
            Ok(())
        );
        let others = [
            "",
            "  ",
            "<Error><Code>AccessDenied</Code></Error>",
            "<ListAllMyBucketsResult/>",
            "<ListBucketResult><Contents>",
            "<ListBucketResult/><ListBucketResult/>",
            "<ListBucketResult></ListBucketResult> and more",
        ];
        for body in FOREIGN.iter().chain(&others) {
            for uri in [s3, azure] {
                assert!(listed(uri, body).is_err(), "{uri}: {body}");
            }
        }
        for end in 1..whole.trim_end().len() {
            assert!(listed(s3, &whole[..end]).is_err(), "cut after {end}");
        }
        assert!(listed(azure, whole).is_err());
    }

    #[test]
    fn a_listing_goes_on_or_is_whole() {
        let listed = |body: &str| {
            checked(
                (Method::GET, "http://h/b?list-type=2"),
                &[],
                (200, &[]),
                body,
            )
        };
        let page = |more: &str| {
            format!("<ListBucketResult><IsTruncated>true</IsTruncated>{more}</ListBucketResult>")
        };
        assert!(listed(&page("")).is_err());
        assert!(listed(&page("<NextMarker>a</NextMarker>")).is_err());
        let more = "<NextContinuationToken>a&amp;b</NextContinuationToken>";
        assert_eq!(listed(&page(more)), Ok(()));
    }

    #[test]
    fn writes_are_not_acknowledged_by_others() {
        let object = "http://h/b/t/data.parquet";
        for body in FOREIGN {
            for method in [Method::PUT, Method::DELETE] {
                assert!(
                    checked((method, object), &[], (200, &[("etag", "\"x\"")]), body).is_err(),
                    "{body}"
                );
            }
            let begun = format!("{object}?uploads=");
            assert!(checked((Method::POST, &begun), &[], (200, &[]), body).is_err());
        }
        assert_eq!(
            checked((Method::PUT, object), &[], (200, &[]), "\n"),
            Ok(())
        );
        assert_eq!(
            checked((Method::DELETE, object), &[], (204, &[]), ""),
            Ok(())
        );
        let copy = |body: &str| {
            checked(
                (Method::PUT, object),
                &[("x-amz-copy-source", "b/a")],
                (200, &[]),
                body,
            )
        };
        assert_eq!(
            copy("<CopyObjectResult><ETag>x</ETag></CopyObjectResult>"),
            Ok(())
        );
        // The status comes before the copy is done.
        assert!(copy("<Error><Code>AccessDenied</Code></Error>").is_err());
        assert!(copy("").is_err());
    }

    #[test]
    fn objects_are_no_pages() {
        let meta = "http://h/b/t/meta.json";
        let got = |method, told, body: &str| checked((method, meta), &[], (200, told), body);
        assert!(got(Method::GET, &[], FOREIGN[0]).is_err());
        assert_eq!(got(Method::GET, &[], "{\"format\":\"vParquet4\"}"), Ok(()));
        assert!(got(Method::HEAD, &[("content-type", "text/html")], "").is_err());
        assert_eq!(
            got(Method::HEAD, &[("content-type", "application/json")], ""),
            Ok(())
        );
    }

    #[test]
    fn a_range_is_the_one_asked_for() {
        let get = |status, told: &[(&'static str, &str)], body: &str| {
            checked(
                (Method::GET, "http://h/b/o"),
                &[("range", "bytes=3-6")],
                (status, told),
                body,
            )
        };
        let told = |range| [("content-range", range)];
        assert_eq!(get(206, &told("bytes 3-6/10"), "3456"), Ok(()));
        assert_eq!(
            get(206, &told("bytes 3-4/5"), "34"),
            Ok(()),
            "the object ends"
        );
        assert!(get(206, &told("bytes 3-6/10"), "34").is_err());
        assert!(get(206, &told("bytes 0-3/10"), "0123").is_err());
        assert!(get(206, &[], "3456").is_err());
        assert!(get(200, &[], "0123456789").is_err());
        assert!(get(206, &told("nonsense"), "3456").is_err());
    }

    #[test]
    fn errors_of_stores() {
        assert!(is_error_of_store(b""));
        assert!(is_error_of_store(
            b"<?xml version='1.0'?><Error><Code>NoSuchKey</Code></Error>"
        ));
        for body in FOREIGN.iter().chain(&["default backend - 404"]) {
            assert!(!is_error_of_store(body.as_bytes()), "{body}");
        }
    }
}
