//! Conditional writes: what every store must do alike.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures_util::future::try_join_all;
use vivace_storage::{ConditionalGet, Created, Storage, VerifiedWrite};

use super::Result;

/// Objects at the root, as commits are. `created`: what the store says of a new one.
pub async fn root_objects(storage: &Storage, created: Created) -> Result {
    let name = |offset: u64| format!("vivace=00ab=00003=00000={offset:020}.commit");
    let others = ["vivace", "vivacf=1", "vivace=folder/inside", "t/vivace=1"];
    for key in others {
        storage.put(key, Bytes::new()).await?;
    }
    assert_eq!(storage.list_root("vivace=").await?, []);
    for key in [name(150), name(7)] {
        assert_eq!(storage.create(&key, "1".into()).await?, created);
        assert_eq!(storage.create(&key, "2".into()).await?, Created::Exists);
        assert_eq!(storage.get(&key).await?, "1");
    }
    let listed = storage.list_root("vivace=").await?;
    let names: Vec<&String> = listed.iter().map(|(name, _)| name).collect();
    assert_eq!(names, [&name(7), &name(150)]);
    let written = storage.head(&name(7)).await?.ok_or("it is there")?;
    assert!((listed[0].1 - written.last_modified).num_seconds().abs() <= 1);
    let tenants = storage.tenants().await?;
    assert!(!tenants.iter().any(|tenant| tenant.starts_with("vivac")));
    for key in others.into_iter().chain([&*name(7), &*name(150)]) {
        storage.delete(key).await?;
    }
    Ok(())
}

/// What holds even on a store that cannot fence.
pub async fn writes_of_one(storage: &Storage) -> Result {
    let key = "conditional/object";
    let bytes = |text: &'static str| Bytes::from_static(text.as_bytes());
    assert_eq!(storage.get_versioned(key).await?, None);
    let first = storage.put_if(key, bytes("1"), None).await?.ok_or("new")?;
    assert_eq!(storage.put_if(key, bytes("2"), None).await?, None);
    let there = storage.get_versioned(key).await?;
    assert_eq!(there, Some((bytes("1"), first.clone())));
    let second = storage.put_if(key, bytes("2"), Some(&first)).await?;
    let second = second.ok_or("as it was")?;
    assert_ne!(first, second);
    let changed = ConditionalGet::Changed(bytes("2"), second.clone());
    assert_eq!(storage.get_if_changed(key, None).await?, changed);
    assert_eq!(storage.get_if_changed(key, Some(&first)).await?, changed);
    assert_eq!(
        storage.get_if_changed(key, Some(&second)).await?,
        ConditionalGet::Unchanged
    );
    assert_eq!(storage.put_if(key, bytes("3"), Some(&first)).await?, None);
    assert_eq!(storage.get(key).await?, "2");
    // Any other write changes the version, too.
    storage.put(key, bytes("4")).await?;
    assert_eq!(storage.put_if(key, bytes("5"), Some(&second)).await?, None);
    storage.delete(key).await?;
    assert_eq!(storage.put_if(key, bytes("5"), Some(&second)).await?, None);
    assert_eq!(storage.get_versioned(key).await?, None);
    assert_eq!(
        storage.get_if_changed(key, Some(&second)).await?,
        ConditionalGet::Absent
    );
    Ok(())
}

pub async fn writes(storage: &Storage) -> Result {
    root_objects(storage, Created::Yes).await?;
    writes_of_one(storage).await?;

    // None of many who write at once takes back what another one has written.
    let counter = "conditional/counter";
    try_join_all((0..4).map(|writer| count(storage, counter, writer, 5))).await?;
    let written = storage.get(counter).await?;
    // A write whose answer came too late is done again, so a word may be there twice.
    let words: BTreeSet<_> = written.split(|byte| *byte == b' ').collect();
    assert_eq!(words.len(), 21);
    storage.delete(counter).await?;
    Ok(())
}

/// Adds words to an object, one after the other.
pub async fn count(storage: &Storage, key: &str, writer: u32, words: u32) -> Result {
    for n in 0..words {
        loop {
            let there = storage.get_versioned(key).await?;
            let (before, version) = there.unzip();
            let before = before.unwrap_or_default();
            let text = format!("{} {writer}.{n}", std::str::from_utf8(&before)?);
            let written = storage.put_if_verified(key, text.into(), version.as_ref());
            if matches!(written.await?, VerifiedWrite::Stored(_)) {
                break;
            }
        }
    }
    Ok(())
}
