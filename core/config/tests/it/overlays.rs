//! `-config.overlay` changes single settings of a file.

use vivace_config::{Command, EMBEDDED_DEFAULTS, Loaded, Source, load_with_overlays};

fn load(file: Option<&str>, overlays: &[&str], flags: &[&str]) -> Result<Loaded, String> {
    let Ok(Command::Run(invocation)) = Command::parse(flags) else {
        panic!("{flags:?}");
    };
    let file = file.map(|text| Source { name: "file", text });
    let names = ["first", "second"].into_iter().zip(overlays);
    let overlays: Vec<_> = names.map(|(name, text)| Source { name, text }).collect();
    let env = |_: &str| Some("7".to_owned());
    load_with_overlays(&invocation, file, &overlays, &env).map_err(|error| error.to_string())
}

#[test]
fn an_overlay_changes_only_what_it_names() -> Result<(), String> {
    let mut want = load(None, &[], &[])?.config;
    let nothing = [
        "# empty",
        "distributor: {receivers: {otlp: {protocols: {http: }}}}",
    ];
    assert_eq!(load(None, &nothing, &[])?.config, want);

    let first = "server: {http_listen_port: 1, grpc_listen_port: 2}\nmemberlist: {join_members: [a]}\nshards: 3";
    let second = "server:\n  grpc_listen_port: ${PORT}\nmemberlist: {join_members: [b]}";
    let loaded = load(None, &[first, second], &["-config.expand-env", "-shards=4"])?;
    (want.server.http_listen_port, want.server.grpc_listen_port) = (1, 7);
    assert_eq!(*loaded.config.memberlist.join_members, ["b"]);
    (want.shards, want.memberlist) = (4, loaded.config.memberlist.clone());
    assert_eq!(loaded.config, want);

    let one = "distributor: {receivers: {otlp: {protocols: {http: {endpoint: '0.0.0.0:1'}}}}}";
    let receivers = load(None, &[one], &[])?.config.distributor.receivers;
    let grpc = receivers.otlp_grpc().map(|one| &one.endpoint);
    let endpoints: Vec<_> = grpc
        .chain(receivers.otlp_http().map(|one| &one.endpoint))
        .collect();
    assert_eq!(endpoints, ["127.0.0.1:4317", "0.0.0.0:1"]);
    Ok(())
}

#[test]
fn a_file_replaces_the_built_in_one_also_below_an_overlay() -> Result<(), String> {
    let file = "compactor: {compaction: {block_retention: 1h}}";
    let refused = load(Some(file), &[], &[]).unwrap_err();
    for part in [
        "storage.trace.backend",
        "missing",
        "-config.overlay",
        "-config.print-default",
    ] {
        assert!(refused.contains(part), "{refused}");
    }
    let loaded = load(
        Some(file),
        &["storage: {trace: {backend: local, local: {path: /b}}}"],
        &[],
    )?;
    assert!(loaded.has_retention && loaded.config.distributor.receivers.0.is_empty());
    let moved = loaded
        .warnings
        .iter()
        .filter(|one| one.explain.contains("has moved"));
    assert_eq!(moved.count(), 1, "{:?}", loaded.warnings);
    let printed = Command::parse(&["-config.print-default"]);
    assert_eq!(printed, Ok(Command::Help(EMBEDDED_DEFAULTS.to_owned())));
    Ok(())
}

#[test]
fn errors_name_the_file_that_has_them() {
    let s3 = "storage:\n  trace: {backend: s3}";
    for (file, overlays, want) in [
        (
            Some("\nshard: 1"),
            &["shards: 1"][..],
            "file:2:1: shard: unknown key",
        ),
        (
            None,
            &["shard: 1", "shards: 1"],
            "first:1:1: shard: unknown key",
        ),
        (
            None,
            &["shards: 1", "\n\nserver: 1"],
            "second:3:9: server: expected a mapping",
        ),
        (
            None,
            &[s3],
            "first:2:3: storage.trace.s3.bucket: must be set",
        ),
        (
            Some(s3),
            &["shards: 1"],
            "config: storage.trace.s3.bucket: must be set",
        ),
    ] {
        let refused = load(file, overlays, &[]).unwrap_err();
        assert!(refused.contains(want), "{refused}");
    }
}

#[test]
fn the_built_in_ingest_log_follows_the_wal_unless_it_exists() -> Result<(), String> {
    let path = |overlays: &[&str], flags: &[&str], exists: bool| {
        let mut loaded = load(None, overlays, flags)?;
        loaded
            .move_log_with_wal(|folder| exists && folder == "./data/log")
            .unwrap();
        Ok::<_, String>((loaded.config.ingest_log_path(), loaded.is_log_left_behind))
    };
    let (wal, log) = (
        "storage: {trace: {wal: {path: /v}}}",
        "ingest_log: {embedded: {path: ./data/log}}",
    );
    assert!(
        load(None, &[wal], &[])?
            .move_log_with_wal(|_| true)
            .is_err()
    );
    assert_eq!(path(&[], &[], false)?, ("./data/log".into(), false));
    assert_eq!(path(&[wal], &[], false)?, ("/v/ingest-log".into(), false));
    assert_eq!(
        path(&[], &["-storage.trace.wal.path=/v"], false)?,
        ("/v/ingest-log".into(), false)
    );
    assert_eq!(path(&[wal], &[], true)?, ("./data/log".into(), true));
    assert_eq!(path(&[log, wal], &[], false)?, ("./data/log".into(), false));
    Ok(())
}

#[test]
fn a_trace_limit_that_is_set_to_its_default_counts_as_set() -> Result<(), String> {
    let is_default = |loaded: Loaded| {
        loaded
            .config
            .overrides
            .defaults
            .ingestion
            .max_traces_per_user
            .is_default
    };
    let with = |key| {
        load(
            None,
            &[&format!(
                "overrides: {{defaults: {{ingestion: {{{key}: 10000}}}}}}"
            )],
            &[],
        )
    };
    assert!(is_default(with("burst_size_bytes")?) && is_default(load(None, &[], &["-shards=2"])?));
    assert!(!is_default(with("max_traces_per_user")?));
    assert!(!is_default(load(
        None,
        &[],
        &["-ingester.max-traces-per-user=10000"]
    )?));
    Ok(())
}

#[test]
fn notes_are_about_what_the_overlay_does() -> Result<(), String> {
    assert_eq!(load(None, &["shards: 2"], &[])?.notes, []);
    assert_eq!(
        load(None, &["block_builder: {wal: {path: /a}}"], &[])?
            .notes
            .len(),
        1
    );
    let file = Some("storage: {trace: {backend: local, local: {path: /b}}}");
    let loaded = load(
        file,
        &[
            "distributor: {receivers: {zipkin: {compression_algorithms: ',gzip', cors: {allowed_origins: 'http://a, http://b'}}}}",
        ],
        &[],
    )?;
    assert!(
        loaded
            .receivers_note
            .unwrap()
            .message
            .contains("turns off the default receivers")
    );
    assert!(
        format!("{:?}", loaded.config.distributor.receivers)
            .contains(r#"["http://a", "http://b"]"#)
    );
    assert!(format!("{:?}", loaded.config.distributor.receivers).contains(r#"["", "gzip"]"#));
    assert_eq!(load(file, &["shards: 2"], &[])?.receivers_note, None);
    Ok(())
}

#[test]
fn local_blocks_the_ingester_client_and_the_wal_version_are_warnings() -> Result<(), String> {
    let local_blocks = "metrics_generator: {processor: {local_blocks: {flush_to_storage: true}}}";
    for text in [
        local_blocks,
        &format!("overrides: {{defaults: {{{local_blocks}}}}}"),
        "ingester_client: {remote_timeout: 5s}",
        "storage: {trace: {wal: {version: vParquet4}}}",
    ] {
        let warnings = load(None, &[text], &[])?.warnings;
        assert!(warnings[0].explain.contains("removed in Tempo 3"), "{text}");
    }
    Ok(())
}
