//! Answers that are not what was asked for, and stores that want to be asked otherwise.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use vivace_block::keys::{self, BlockObject};
use vivace_config::blocks::object_stores::StoreKind;
use vivace_config::blocks::storage::TraceStorage;
use vivace_config::types::hours;
use vivace_shards::testing::on_shard;
use vivace_storage::{Blocklist, ConditionalGet, Created, Error, Patience, Poller, Storage};

use crate::support::servers::configure;
use crate::support::stand_in::{Answer, Bucket, Request, StandIn};
use crate::support::{self, Result, block_id, conditional, meta, noise};

fn hasty(patience: &mut Patience) {
    patience.attempts = 3;
    patience.first_pause = Duration::from_millis(2);
    patience.longest_pause = Duration::from_millis(4);
}

fn open(config: &TraceStorage) -> Storage {
    Storage::open_with(config, hasty).unwrap()
}

fn is_listing(request: &Request) -> bool {
    request.parameter("list-type").is_some()
}

fn bucket_of(tenant: &str, blocks: usize) -> Bucket {
    let bucket = Bucket::default();
    for n in 0..blocks {
        let key = |object| keys::block_object(tenant, block_id(n, blocks), object);
        bucket.put(&key(BlockObject::Data), "content");
        bucket.put(&key(BlockObject::Meta), meta(tenant, n, blocks).to_json());
    }
    bucket
}

/// What others answer to a listing, with status 200.
const FOREIGN: [&str; 6] = [
    "<!DOCTYPE html><html><head><title>Back soon</title></head></html>",
    "",
    "{\"message\":\"ok\"}",
    "<?xml version=\"1.0\"?><ListBucketResult><Name>traces</Name>",
    "<Error><Code>AccessDenied</Code></Error>",
    "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>",
];

#[test]
fn a_page_is_no_empty_bucket() -> Result {
    let bucket = Arc::new(bucket_of("a", 30));
    let page = Arc::new(Mutex::new(None));
    let (objects, instead) = (Arc::clone(&bucket), Arc::clone(&page));
    let server = StandIn::start(move |request| match *instead.lock().unwrap() {
        Some(page) if is_listing(request) => Answer::new(200, page),
        _ => objects.answer(request),
    })?;
    let before = bucket.keys();
    let mut config = configure(StoreKind::S3, server.address);
    config.empty_tenant_deletion_enabled = true;
    config.empty_tenant_deletion_age = hours(1);
    on_shard(move || {
        let (config, page) = (config.clone(), Arc::clone(&page));
        async move {
            let list = Arc::new(Blocklist::new());
            let storage = open(&config);
            let poller = Poller::new(storage.clone(), Arc::clone(&list), &config, true);
            for foreign in FOREIGN {
                *page.lock().unwrap() = Some(foreign);
                assert!(poller.poll_once().await.is_err(), "{foreign}");
                assert!(!list.is_complete());
                assert!(storage.list("a/").await.unwrap_err().is_retryable());
            }
            *page.lock().unwrap() = None;
            poller.poll_once().await?;
            assert_eq!(list.snapshot("a").live.len(), 30);
            for foreign in FOREIGN {
                *page.lock().unwrap() = Some(foreign);
                for _ in 0..3 {
                    assert!(poller.poll_once().await.is_err(), "{foreign}");
                }
                assert_eq!(list.snapshot("a").live.len(), 30);
            }
            Ok(())
        }
    });
    let after = bucket.keys();
    assert!(before.iter().all(|key| after.contains(key)));
    Ok(())
}

#[test]
fn a_listing_that_lies_deletes_nothing() -> Result {
    let bucket = Arc::new(bucket_of("a", 3));
    let lies = Arc::new(AtomicUsize::new(0));
    let (objects, left) = (Arc::clone(&bucket), Arc::clone(&lies));
    // Listings of blocks are empty for a time, others are not.
    let server = StandIn::start(move |request| {
        let of_tenant = request
            .parameter("prefix")
            .is_some_and(|prefix| prefix == "a/");
        let lie = |left: usize| left.checked_sub(1);
        let lies = || left.try_update(Ordering::SeqCst, Ordering::SeqCst, lie);
        match is_listing(request) && of_tenant && lies().is_ok() {
            true => Answer::new(200, "<ListBucketResult/>"),
            false => objects.answer(request),
        }
    })?;
    let before = bucket.keys();
    let mut config = configure(StoreKind::S3, server.address);
    config.s3.list_blocks_concurrency = 1;
    config.empty_tenant_deletion_enabled = true;
    config.empty_tenant_deletion_age = hours(1);
    on_shard(move || {
        let (config, lies) = (config.clone(), Arc::clone(&lies));
        async move {
            // A process that has just started knows of no blocks.
            for listings in 1..4 {
                let list = Arc::new(Blocklist::new());
                let poller = Poller::new(open(&config), Arc::clone(&list), &config, true);
                lies.store(listings, Ordering::SeqCst);
                poller.poll_once().await?;
                lies.store(0, Ordering::SeqCst);
                poller.poll_once().await?;
                assert_eq!(list.snapshot("a").live.len(), 3);
                // One that knows them does not forget them.
                lies.store(usize::MAX, Ordering::SeqCst);
                for _ in 0..3 {
                    let polled = poller.poll_once().await;
                    assert!(polled.map_or(true, |report| report.failed == ["a"]));
                    assert_eq!(list.snapshot("a").live.len(), 3);
                }
                lies.store(0, Ordering::SeqCst);
            }
            Ok(())
        }
    });
    let after = bucket.keys();
    assert!(before.iter().all(|key| after.contains(key)), "{after:?}");
    Ok(())
}

#[test]
fn others_neither_take_nor_give_objects() -> Result {
    // A development server: everything is fine, and has a tag.
    let server = StandIn::start(|request| {
        match request.path.contains("page") {
            true => Answer::new(200, FOREIGN[0]).with("Content-Type", "text/html"),
            false => {
                Answer::new(200, "{\"status\":\"ok\"}").with("Content-Type", "application/json")
            }
        }
        .with("ETag", "W/\"1\"")
        .with("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT")
    })?;
    let config = configure(StoreKind::S3, server.address);
    on_shard(move || {
        let config = config.clone();
        async move {
            let storage = open(&config);
            for key in ["t/page", "t/json"] {
                let text = Bytes::from_static(b"x");
                for done in [
                    storage.put(key, text.clone()).await,
                    storage.delete(key).await,
                    storage.copy("t/a", key).await,
                ] {
                    let error = done.unwrap_err();
                    assert!(error.is_retryable(), "{error}");
                }
                let mut upload = storage.upload(key)?;
                upload.write(text.clone()).await?;
                assert!(upload.finish().await.is_err());
                assert!(storage.get_range(key, 0..2).await.is_err());
            }
            assert!(storage.get("t/page").await.unwrap_err().is_retryable());
            assert!(storage.head("t/page").await.is_err());
            Ok(())
        }
    });
    // A gateway that does not know the store.
    let server = StandIn::start(|_| Answer::new(404, "default backend - 404"))?;
    let config = configure(StoreKind::S3, server.address);
    on_shard(move || {
        let config = config.clone();
        async move {
            let error = open(&config).get("t/meta.json").await.unwrap_err();
            assert!(error.is_retryable() && !error.is_not_found(), "{error}");
            Ok(())
        }
    });
    Ok(())
}

#[test]
fn what_passes_is_tried_again() -> Result {
    let bucket = Bucket::default();
    let errors = Mutex::new(Vec::new());
    let (asked, answered) = (Arc::new(errors), Arc::new(bucket));
    let left = Arc::clone(&asked);
    let server = StandIn::start(move |request| match left.lock().unwrap().pop() {
        Some((status, code)) => Answer::error(status, code),
        None => answered.answer(request),
    })?;
    let config = configure(StoreKind::S3, server.address);
    on_shard(move || {
        let (config, asked) = (config.clone(), Arc::clone(&asked));
        async move {
            let storage = open(&config);
            for error in [
                (400, "RequestTimeout"),
                (400, "IncompleteBody"),
                (409, "OperationAborted"),
                (503, "SlowDown"),
            ] {
                asked.lock().unwrap().extend([error; 2]);
                storage.put("t/o", Bytes::from_static(b"x")).await?;
                assert!(asked.lock().unwrap().is_empty(), "{error:?}");
            }
            asked.lock().unwrap().push((400, "EntityTooLarge"));
            let refused = storage.put("t/o", Bytes::new()).await.unwrap_err();
            assert!(matches!(refused, Error::Refused { .. }), "{refused}");
            asked.lock().unwrap().push((400, "ExpiredToken"));
            let denied = storage.put("t/o", Bytes::new()).await.unwrap_err();
            assert!(denied.is_retryable(), "{denied}");
            Ok(())
        }
    });
    Ok(())
}

#[test]
fn the_bucket_says_where_it_is() -> Result {
    for told in ["header", "body"] {
        let bucket = Bucket::default();
        let server = StandIn::start(move |request| {
            let signed = request.header("authorization");
            if signed.contains("/eu-north-7/s3/") {
                return bucket.answer(request);
            }
            match told {
                "header" => Answer::new(301, "").with("x-amz-bucket-region", "eu-north-7"),
                _ => Answer::new(
                    400,
                    "<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-north-7</Region></Error>",
                ),
            }
        })?;
        let server = Arc::new(server);
        let mut config = configure(StoreKind::S3, server.address);
        for region in ["", "us-west-1"] {
            config.s3.region = region.into();
            let (config, server) = (config.clone(), Arc::clone(&server));
            on_shard(move || {
                let (config, server) = (config.clone(), Arc::clone(&server));
                async move {
                    let storage = open(&config);
                    let mut upload = storage.upload("t/small")?;
                    upload.write(Bytes::from_static(b"x")).await?;
                    upload.finish().await?;
                    assert_eq!(server.seen().len(), 2, "asked once where it should not");
                    assert_eq!(storage.get("t/small").await?, "x");
                    assert_eq!(storage.list("t/").await?.len(), 1);
                    assert_eq!(server.seen().len(), 2, "it is known then");
                    Ok(())
                }
            });
        }
    }
    Ok(())
}

#[test]
fn listings_that_cannot_begin_in_the_middle() -> Result {
    for ignores in [true, false] {
        let bucket = bucket_of("a", 40);
        let server = StandIn::start(move |request| {
            if request.parameter("start-after").is_none() {
                return bucket.page(request, 10);
            }
            match ignores {
                true => bucket.answer(&Request {
                    method: "GET".into(),
                    path: request.path.clone(),
                    query: "list-type=2&prefix=a%2F".into(),
                    head: String::new(),
                    body: Vec::new(),
                }),
                false => Answer::new(200, "<ListBucketResult/>"),
            }
        })?;
        let mut config = configure(StoreKind::S3, server.address);
        config.s3.list_blocks_concurrency = 4;
        on_shard(move || {
            let config = config.clone();
            async move {
                let ids = open(&config).block_ids("a").await?;
                let all: Vec<_> = (0..40).map(|n| block_id(n, 40)).collect();
                assert_eq!(ids.live, all);
                Ok(())
            }
        });
        let seen = server.seen();
        assert!(seen.iter().any(|head| head.contains("start-after")));
    }
    Ok(())
}

#[test]
fn a_small_tenant_is_listed_with_one_request() -> Result {
    let bucket = bucket_of("a", 40);
    let server = StandIn::start(move |request| bucket.answer(request))?;
    let config = configure(StoreKind::S3, server.address);
    on_shard(move || {
        let storage = open(&config);
        async move {
            assert_eq!(storage.block_ids("a").await?.live.len(), 40);
            Ok(())
        }
    });
    assert_eq!(server.seen().len(), 1);
    Ok(())
}

/// Google's store for a role with `storage.objects.*` and nothing else, asked with a token.
#[derive(Default)]
struct Google {
    /// Name, bytes, and whether it is complete.
    uploads: Mutex<Vec<(String, Vec<u8>, bool)>>,
    /// Of the next parts: the status, after so much of them has been kept.
    trouble: Mutex<Vec<(u16, usize)>>,
}

impl Google {
    /// A part of a resumable upload. What the store has is not written again.
    fn part(&self, id: &str, request: &Request) -> Answer {
        const STEP: usize = 256 << 10;
        let mut uploads = self.uploads.lock().unwrap();
        let (_, kept, complete) = &mut uploads[id.parse::<usize>().unwrap()];
        let range = request.header("content-range");
        let (range, total) = range
            .strip_prefix("bytes ")
            .unwrap()
            .split_once('/')
            .unwrap();
        let trouble = self.trouble.lock().unwrap().pop();
        if let Some((first, _)) = range.split_once('-') {
            let known = kept.len() - first.parse::<usize>().unwrap();
            let new = request.body.get(known..).unwrap_or_default();
            let most = trouble.map_or(usize::MAX, |(_, most)| most);
            kept.extend_from_slice(&new[..new.len().min(most)]);
            if total != kept.len().to_string() {
                kept.truncate(kept.len() / STEP * STEP);
            }
        }
        *complete |= total == kept.len().to_string();
        if let Some((status, _)) = trouble.filter(|(status, _)| *status != 308) {
            return Answer::new(status, "trouble");
        }
        if *complete {
            let object = format!(
                "{{\"kind\":\"storage#object\",\"size\":\"{}\"}}",
                kept.len()
            );
            return Answer::new(200, object);
        }
        match kept.len() {
            0 => Answer::new(308, ""),
            some => Answer::new(308, "").with("Range", format!("bytes=0-{}", some - 1)),
        }
    }

    fn answer(&self, request: &Request) -> Answer {
        if let Some(id) = request.parameter("upload_id") {
            return self.part(&id, request);
        }
        if request.header("authorization") != "Bearer of-google" {
            return Answer::new(401, "who is that?");
        }
        if request.parameter("uploadType").as_deref() == Some("resumable") {
            let mut uploads = self.uploads.lock().unwrap();
            uploads.push((request.parameter("name").unwrap(), Vec::new(), false));
            let place = format!("{}?upload_id={}", request.path, uploads.len() - 1);
            return Answer::new(200, "").with("Location", format!("http://known.as{place}"));
        }
        match request.method.as_str() {
            "PUT" if !request.query.contains("uploadId") => {
                Answer::new(200, "").with("ETag", "\"x\"")
            }
            _ => Answer::new(
                403,
                "<Error><Code>AccessDenied</Code><Details>it does not have storage.multipartUploads.create access</Details></Error>",
            ),
        }
    }
}

/// Credentials of another service, exchanged for Google's, are enough as well.
#[test]
fn objects_rights_are_enough_at_google() -> Result {
    if let Some(address) = support::stand_in::given("GOOGLE") {
        return google(&address);
    }
    let folder = tempfile::tempdir()?;
    // From the end: the first part arrives in pieces, the answer to the last one is lost.
    let all = (308, usize::MAX);
    let trouble = vec![(502, usize::MAX), all, all, (503, 1 << 20), (308, 1 << 20)];
    let google = Arc::new(Google {
        trouble: Mutex::new(trouble),
        ..Google::default()
    });
    let store = Arc::clone(&google);
    let server = StandIn::start(move |request| {
        let body = String::from_utf8_lossy(&request.body);
        match request.path.as_str() {
            "/subject" if request.header("x-who") == "me" => {
                Answer::new(200, "{\"t\":\"of-other\"}")
            }
            "/token"
                if body.contains("subject_token=of-other") && body.contains("audience=pool") =>
            {
                Answer::new(200, "{\"access_token\":\"exchanged\",\"expires_in\":3600}")
            }
            "/account" if request.header("authorization") == "Bearer exchanged" => Answer::new(
                200,
                "{\"accessToken\":\"of-google\",\"expireTime\":\"2099-01-01T00:00:00Z\"}",
            ),
            _ => store.answer(request),
        }
    })?;
    let at = format!("http://{}", server.address);
    let credentials = folder.path().join("credentials.json");
    let text = format!(
        r#"{{"type":"external_account","audience":"pool","subject_token_type":"urn:ietf:params:oauth:token-type:jwt",
        "token_url":"{at}/token","service_account_impersonation_url":"{at}/account",
        "credential_source":{{"url":"{at}/subject","headers":{{"X-Who":"me"}},"format":{{"type":"json","subject_token_field_name":"t"}}}}}}"#
    );
    std::fs::write(&credentials, text)?;
    support::stand_in::alone(&[
        ("GOOGLE", &at),
        (
            "GOOGLE_APPLICATION_CREDENTIALS",
            credentials.to_str().unwrap(),
        ),
    ])?;
    let uploads = google.uploads.lock().unwrap();
    let [(name, bytes, true)] = &uploads[..] else {
        return Err("there is to be one upload".into());
    };
    assert_eq!(name, "t/large");
    assert!(*bytes == noise(25_000_001, 5), "{} bytes", bytes.len());
    assert_eq!(google.trouble.lock().unwrap()[..], []);
    Ok(())
}

fn google(address: &str) -> Result {
    let mut config = configure(StoreKind::Gcs, "127.0.0.1:1".parse()?);
    config.gcs.insecure = false;
    config.gcs.endpoint = address.to_owned();
    on_shard(move || {
        let config = config.clone();
        async move {
            let storage = open(&config);
            storage.put("t/small", Bytes::from_static(b"x")).await?;
            let mut upload = storage.upload("t/large")?;
            upload.write(noise(25_000_001, 5)).await?;
            Ok(upload.finish().await?)
        }
    });
    Ok(())
}

/// Keys of the machine, where only the older metadata service answers; and none at all.
#[test]
fn keys_of_machines() -> Result {
    if let Some(address) = support::stand_in::given("STORE") {
        let mut config = configure(StoreKind::S3, address.parse()?);
        config.s3.access_key.clear();
        config.s3.secret_key = Default::default();
        on_shard(move || {
            let config = config.clone();
            async move { Ok(open(&config).put("t/o", Bytes::from_static(b"x")).await?) }
        });
        return Ok(());
    }
    let bucket = Bucket::default();
    let store = StandIn::start(move |request| bucket.answer(request))?;
    let address = store.address.to_string();
    support::stand_in::alone(&[("STORE", &address)])?;
    let [head] = &store.seen()[..] else {
        return Err("one request is enough".into());
    };
    assert!(!head.to_lowercase().contains("authorization"), "{head}");

    let machine = StandIn::start(|request| {
        const ROLES: &str = "/latest/meta-data/iam/security-credentials/";
        match request.path.strip_prefix(ROLES) {
            Some("") => Answer::new(200, "role"),
            Some("role") => Answer::new(
                200,
                r#"{"AccessKeyId":"MACHINE","SecretAccessKey":"s","Token":"t","Expiration":"2099-01-01T00:00:00Z"}"#,
            ),
            _ => {
                // Its packets do not arrive.
                std::thread::sleep(Duration::from_secs(60));
                Answer::new(500, "")
            }
        }
    })?;
    let metadata = format!("http://{}", machine.address);
    support::stand_in::alone(&[
        ("STORE", &address),
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &metadata),
    ])?;
    assert!(store.seen()[0].contains("Credential=MACHINE/"));
    Ok(())
}

#[test]
fn conditional_writes_work_on_services_without_conditions() -> Result {
    for refusal in [
        None,
        Some((501, "NotImplemented")),
        Some((400, "InvalidArgument")),
    ] {
        let bucket = Bucket::default();
        let server = StandIn::start(move |request| {
            let conditions = request.header("if-none-match") + &request.header("if-match");
            match refusal.filter(|_| !conditions.is_empty()) {
                Some((status, code)) => Answer::error(status, code),
                None => bucket.answer(request),
            }
        })?;
        let config = configure(StoreKind::S3, server.address);
        on_shard(move || {
            let storage = open(&config);
            async move {
                conditional::root_objects(&storage, Created::Unfenced).await?;
                conditional::writes_of_one(&storage).await
            }
        });
        let seen = server.seen();
        let tried = seen.iter().filter(|head| head.contains("if-none-match: *"));
        assert!(tried.count() <= 3, "it is remembered");
    }
    Ok(())
}

#[test]
fn an_unchanged_object_is_not_transferred() -> Result {
    let bucket = Bucket::default();
    bucket.put("object", "content");
    let server = StandIn::start(move |request| match bucket.tag(request) {
        Some(tag) if tag == request.header("if-none-match") => Answer::new(304, ""),
        _ => bucket.answer(request),
    })?;
    let config = configure(StoreKind::S3, server.address);
    on_shard(move || {
        let storage = open(&config);
        async move {
            let (_, version) = storage.get_versioned("object").await?.ok_or("absent")?;
            let again = storage.get_if_changed("object", Some(&version)).await?;
            assert_eq!(again, ConditionalGet::Unchanged);
            Ok(())
        }
    });
    let seen = server.seen();
    assert!(
        seen.len() == 2 && seen[1].contains("if-none-match"),
        "{seen:?}"
    );
    Ok(())
}

#[test]
fn etags_are_sent_without_quotes_where_the_store_wants_that() -> Result {
    let bucket = Mutex::new(Bucket::default());
    let server = StandIn::start(move |request| {
        let bucket = bucket.lock().unwrap();
        let (wanted, absent) = (request.header("if-match"), request.header("if-none-match"));
        let there = bucket.tag(request);
        let there = there.as_deref().map(|tag| tag.trim_matches('"'));
        if !absent.is_empty() && there.is_some() || !wanted.is_empty() && there != Some(&wanted) {
            return Answer::error(412, "PreconditionFailed");
        }
        bucket.answer(request)
    })?;
    let config = configure(StoreKind::S3, server.address);
    on_shard(move || {
        let storage = open(&config);
        async move { conditional::writes(&storage).await }
    });
    Ok(())
}

/// With pages of 10 keys these blocks are 100 pages.
#[test]
fn a_large_tenant_is_listed_in_many_ranges_at_once() -> Result {
    const BLOCKS: usize = 500;
    for concurrency in [1, 3] {
        let bucket = bucket_of("a", BLOCKS);
        let server = StandIn::start(move |request| bucket.page(request, 10))?;
        let mut config = configure(StoreKind::S3, server.address);
        config.s3.list_blocks_concurrency = concurrency;
        on_shard(move || {
            let storage = open(&config);
            async move {
                let all: Vec<_> = (0..BLOCKS).map(|n| block_id(n, BLOCKS)).collect();
                assert_eq!(storage.block_ids("a").await?.live, all);
                Ok(())
            }
        });
        let seen = server.seen();
        let begun = seen.iter().filter(|head| !head.contains("continuation"));
        assert!(begun.count() >= 20, "{concurrency}");
        assert!(seen.len() <= 300, "{} requests", seen.len());
    }
    Ok(())
}

#[test]
fn a_versioned_read_without_an_answer_is_hedged() -> Result {
    let bucket = Bucket::default();
    bucket.put("polled.json", "content");
    let reads = AtomicUsize::new(0);
    let server = StandIn::start(move |request| {
        if reads.fetch_add(1, Ordering::SeqCst).is_multiple_of(2) {
            std::thread::sleep(Duration::from_secs(3600));
        }
        bucket.answer(request)
    })?;
    let config = configure(StoreKind::S3, server.address);
    on_shard(move || {
        let config = config.clone();
        async move {
            // Without retries, only a hedged request can succeed.
            let storage = Storage::open_with(&config, |patience| patience.attempts = 1)?;
            let read = storage.get_versioned("polled.json").await?;
            let (bytes, version) = read.ok_or("the object exists")?;
            assert_eq!(bytes, "content");
            let again = storage.get_if_changed("polled.json", Some(&version));
            assert_eq!(again.await?, ConditionalGet::Unchanged);
            Ok(())
        }
    });
    Ok(())
}
