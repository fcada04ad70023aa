//! What every topic does alike. Each step has one of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join;
use vivace_kafka::{
    CommittedOffset, ConsumeError, GroupMember, Kafka, KafkaRecord, Membership, ProduceError,
};
use vivace_shards::time::{Instant, sleep, timeout, unix_nanos};

use crate::support::{NextRecords as _, Result, noise, offsets, take, texts, write};

/// Where topics come from.
pub trait TopicProvider {
    type Topic: Control;
    /// A client of a new topic with four partitions.
    async fn topic(&self, name: &str) -> Result<(Kafka, Self::Topic)>;
}

/// What an operator does to a topic.
pub trait Control {
    /// Another client, as another process has it.
    fn client(&self) -> Result<Kafka>;
    async fn add_partition(&self) -> Result;
    async fn delete_before(&self, partition: u32, offset: u64) -> Result;
    /// Deletes the topic and makes it again.
    async fn replace(&self) -> Result;
    async fn delete(&self) -> Result;
    /// Appends the record "aborted" and its transaction's marker. `meanwhile` runs between the two.
    async fn abort_transaction(
        &self,
        partition: u32,
        meanwhile: impl AsyncFnOnce() -> Result,
    ) -> Result;
}

pub async fn all(place: &impl TopicProvider) -> Result {
    records(place).await?;
    sizes(place).await?;
    waiting(place).await?;
    places(place).await?;
    commits(place).await?;
    members(place).await?;
    partitions(place).await?;
    retention(place).await?;
    replaced(place).await?;
    deleted(place).await?;
    gaps(place).await?;
    closed(place).await
}

async fn deleted(place: &impl TopicProvider) -> Result {
    let (kafka, control) = place.topic("deleted").await?;
    let before = kafka.open().await?;
    assert!(before.has_id() && before.key == before.id);
    write(&kafka, 0, "old").await?;
    kafka.commit("builder", &offsets([(0, 1)])).await?;
    let mut reader = kafka.read(0, 0)?;
    take(&mut reader, 1).await?;
    assert!(kafka.record_at(0, 0).await?.is_some());
    control.delete().await?;
    assert_eq!(reader.next().await.unwrap_err(), ConsumeError::Deleted);
    drop(reader);
    let missing = kafka.topic().await.unwrap_err();
    assert!(
        missing.is_retryable() && missing.to_string().contains("does not exist"),
        "{missing}"
    );
    assert!(kafka.commits("builder").await.unwrap_err().is_retryable());
    assert_eq!(kafka.ends_of_available(&[0]).await?, offsets([]));
    let after = kafka.open().await?;
    assert_ne!(after.key, before.key);
    assert_eq!(kafka.open().await?, after);
    assert_eq!(kafka.committed("builder").await?, offsets([]));
    assert_eq!(write(&kafka, 0, "new").await?, 0);
    let new = take(&mut kafka.read(0, 0)?, 1).await?;
    assert_eq!(texts(&new), ["new"]);
    assert_eq!(kafka.record_at(0, 0).await?.as_ref(), new.first());
    Ok(())
}

async fn gaps(place: &impl TopicProvider) -> Result {
    let (kafka, control) = place.topic("gaps").await?;
    write(&kafka, 0, "a").await?;
    // An open transaction hides nothing.
    let is_visible = async || {
        assert_eq!(kafka.ends(&[0]).await?, offsets([(0, 2)]));
        take(&mut kafka.read(0, 0)?, 2).await.map(drop)
    };
    control.abort_transaction(0, is_visible).await?;
    while kafka.ends(&[0]).await?[&0] < 3 {}
    assert_eq!(write(&kafka, 0, "b").await?, 3);
    control.abort_transaction(0, async || Ok(())).await?;
    let (mut reader, mut records, mut position) = (kafka.read(0, 0)?, Vec::new(), 0);
    while position < 6 {
        let fetched = reader.fetch().await?;
        assert!(
            fetched.next_offset > position && !fetched.interrupted,
            "{fetched:?}"
        );
        position = fetched.next_offset;
        records.extend(fetched.records);
    }
    assert_eq!(kafka.ends(&[0]).await?, offsets([(0, position)]));
    assert_eq!(texts(&records), ["a", "aborted", "b", "aborted"]);
    assert!(records.iter().all(|record| record.leader_epoch == Some(0)));
    let (a, b) = (records.first(), records.get(2));
    let began = Instant::now();
    for (offset, expected) in [
        (3, b),
        (0, a),
        (2, b),
        (0, a),
        (5, None),
        (3, b),
        (6, None),
        (7, None),
    ] {
        assert_eq!(
            kafka.record_at(0, offset).await?.as_ref(),
            expected,
            "{offset}"
        );
    }
    println!("8 lookups: {:?}", began.elapsed());
    control.delete_before(0, 1).await?;
    assert_eq!(kafka.record_at(0, 0).await?, None);
    // The reader has noticed nothing.
    write(&kafka, 0, "c").await?;
    let fetched = reader.fetch().await?;
    assert_eq!((fetched.next_offset, fetched.interrupted), (7, false));
    Ok(())
}

async fn records(place: &impl TopicProvider) -> Result {
    let (kafka, control) = place.topic("records").await?;
    assert_eq!(kafka.topic().await?.partitions, 4);
    for n in 0..10 {
        assert_eq!(write(&kafka, 1, n).await?, n);
    }
    let pieces = vec!["in ".into(), "two".into()];
    assert_eq!(kafka.produce(3, "another tenant", pieces).await?, 0);
    let mut reader = kafka.read(1, 0)?;
    let all = take(&mut reader, 10).await?;
    let expected: Vec<String> = (0..10).map(|n| n.to_string()).collect();
    assert_eq!(texts(&all), expected);
    assert!(all.iter().map(|record| record.offset).eq(0..10));
    assert!(all.iter().all(|record| record.key == "tenant"));
    let now = i64::try_from(unix_nanos() / 1_000_000)?;
    let is_young = |record: &KafkaRecord| (0..60_000).contains(&(now - record.timestamp_millis));
    assert!(all.iter().all(is_young));
    // Others read the same partition, from elsewhere on, and another one.
    let mut late = kafka.read(1, 7)?;
    assert_eq!(texts(&take(&mut late, 3).await?), ["7", "8", "9"]);
    let mut other = control.client()?.read(3, 0)?;
    let only = take(&mut other, 1).await?;
    assert_eq!(
        (&only[0].key[..], &only[0].value[..]),
        (&b"another tenant"[..], &b"in two"[..])
    );
    // Two readers of one partition go on side by side.
    write(&kafka, 1, "new").await?;
    for reader in [&mut reader, &mut late] {
        assert_eq!(texts(&take(reader, 1).await?), ["new"]);
    }
    Ok(())
}

async fn sizes(place: &impl TopicProvider) -> Result {
    let (kafka, _) = place.topic("sizes").await?;
    let most = 15_983_616;
    let records = [
        Bytes::new(),
        noise(most, 1),
        noise(3_000_000, 2),
        Bytes::new(),
    ];
    for (n, record) in (0..).zip(&records) {
        assert_eq!(kafka.produce(0, "t", vec![record.clone()]).await?, n);
    }
    let mut reader = kafka.read(0, 0)?;
    let read = take(&mut reader, records.len()).await?;
    for (record, expected) in read.iter().zip(&records) {
        assert!(
            record.value == *expected,
            "record {} is another",
            record.offset
        );
    }
    let error = kafka
        .produce(0, "t", vec![noise(most + 1, 3)])
        .await
        .unwrap_err();
    assert!(
        matches!(error, ProduceError::RecordTooLarge { .. }),
        "{error}"
    );
    assert!(!error.is_retryable());
    assert_eq!(error.reason(), "record-too-large");
    assert_eq!(kafka.ends(&[0]).await?, offsets([(0, 4)]));
    Ok(())
}

async fn waiting(place: &impl TopicProvider) -> Result {
    let (kafka, _) = place.topic("waiting").await?;
    let mut reader = kafka.read(2, 0)?;
    for n in 0..20 {
        // A wait that is given up loses nothing.
        let patience = Duration::from_millis(n);
        let early = timeout(patience, reader.next()).await;
        assert!(early.is_err(), "{early:?}");
        write(&kafka, 2, n).await?;
        assert_eq!(texts(&take(&mut reader, 1).await?), [n.to_string()]);
    }
    Ok(())
}

async fn places(place: &impl TopicProvider) -> Result {
    let (kafka, _) = place.topic("places").await?;
    assert_eq!(kafka.ends(&[0, 3]).await?, offsets([(0, 0), (3, 0)]));
    assert_eq!(kafka.ends(&[]).await?, offsets([]));
    for n in 0..3 {
        write(&kafka, 0, n).await?;
        sleep(Duration::from_millis(30)).await;
    }
    assert_eq!(kafka.ends(&[0, 1]).await?, offsets([(0, 3), (1, 0)]));
    assert_eq!(kafka.starts(&[0, 1]).await?, offsets([(0, 0), (1, 0)]));
    let records = take(&mut kafka.read(0, 0)?, 3).await?;
    let second = records[1].timestamp_millis;
    for (millis, expected) in [(0, 0), (second, 1), (second + 1, 2), (second + 100_000, 3)] {
        assert_eq!(kafka.offset_at(0, millis).await?, expected, "{millis}");
    }
    let end = kafka.leader_ends(&[0]).await?[&0];
    assert!(end.leader_epoch.is_some());
    assert_eq!((end.offset, end.leader_epoch), (3, records[2].leader_epoch));
    // It may be added. Whoever asks for others at the same time gets them.
    let missing = kafka.ends(&[77, 0]);
    let (missing, others) = futures_util::future::join(missing, kafka.ends(&[0])).await;
    assert!(missing.unwrap_err().is_retryable());
    assert_eq!(others?, offsets([(0, 3)]));
    for partitions in [&[0, 77, 1][..], &[0, 1]] {
        assert_eq!(
            kafka.ends_of_available(partitions).await?,
            offsets([(0, 3), (1, 0)])
        );
    }
    Ok(())
}

async fn commits(place: &impl TopicProvider) -> Result {
    let (kafka, control) = place.topic("commits").await?;
    assert_eq!(kafka.committed("builder").await?, offsets([]));
    write(&kafka, 0, "a").await?;
    kafka.commit("builder", &offsets([(0, 1), (2, 0)])).await?;
    kafka.commit("builder", &offsets([(3, 0)])).await?;
    kafka.commit("other", &offsets([(0, 0)])).await?;
    let expected = offsets([(0, 1), (2, 0), (3, 0)]);
    assert_eq!(control.client()?.committed("builder").await?, expected);
    // Back, if somebody wants it.
    kafka.commit("builder", &offsets([(0, 0)])).await?;
    assert_eq!(kafka.committed("builder").await?[&0], 0);
    let metadata = "generation 2".to_owned();
    let commits = BTreeMap::from([(
        0,
        CommittedOffset {
            offset: 1,
            metadata,
        },
    )]);
    kafka.commit_all("other", &commits).await?;
    assert_eq!(control.client()?.commits("other").await?, commits);
    Ok(())
}

async fn partitions(place: &impl TopicProvider) -> Result {
    let (kafka, control) = place.topic("partitions").await?;
    write(&kafka, 0, "a").await?;
    let error = write(&kafka, 4, "nowhere").await.unwrap_err();
    assert!(error.to_string().contains("partition"), "{error}");
    let before = kafka.topic().await?;
    let other = control.client()?;
    other.ends(&[0]).await?;
    control.add_partition().await?;
    // One that knows the topic as it was.
    assert_eq!(other.ends(&[4]).await?, offsets([(4, 0)]));
    let after = kafka.topic().await?;
    assert_eq!((after.id, after.partitions), (before.id, 5));
    assert_eq!(write(&kafka, 4, "new").await?, 0);
    assert_eq!(texts(&take(&mut kafka.read(4, 0)?, 1).await?), ["new"]);
    assert_eq!(kafka.ends(&[4]).await?, offsets([(4, 1)]));
    Ok(())
}

async fn retention(place: &impl TopicProvider) -> Result {
    let (kafka, control) = place.topic("retention").await?;
    for n in 0..10 {
        write(&kafka, 0, n).await?;
    }
    control.delete_before(0, 6).await?;
    assert_eq!(kafka.starts(&[0]).await?, offsets([(0, 6)]));
    assert_eq!(kafka.ends(&[0]).await?, offsets([(0, 10)]));
    let gone = |wanted| ConsumeError::Gone {
        partition: 0,
        wanted,
        start: 6,
    };
    for wanted in [0, 5] {
        assert_eq!(
            kafka.read(0, wanted)?.next().await.unwrap_err(),
            gone(wanted)
        );
    }
    assert_eq!(
        texts(&take(&mut kafka.read(0, 6)?, 4).await?),
        ["6", "7", "8", "9"]
    );
    let beyond = kafka.read(0, 11)?.next().await.unwrap_err();
    assert!(
        matches!(beyond, ConsumeError::Beyond { end: 10, .. }),
        "{beyond}"
    );
    Ok(())
}

async fn replaced(place: &impl TopicProvider) -> Result {
    let (kafka, control) = place.topic("replaced").await?;
    let before = kafka.topic().await?;
    write(&kafka, 0, "old").await?;
    let mut reader = kafka.read(0, 0)?;
    assert_eq!(texts(&take(&mut reader, 1).await?), ["old"]);
    control.replace().await?;
    let told = reader.next().await.unwrap_err();
    let after = kafka.topic().await?;
    assert_ne!(after.id, before.id);
    assert_eq!(told, ConsumeError::Replaced { id: after.id });
    assert_eq!(write(&kafka, 0, "new").await?, 0);
    assert_eq!(texts(&take(&mut kafka.read(0, 0)?, 1).await?), ["new"]);
    Ok(())
}

async fn closed(place: &impl TopicProvider) -> Result {
    let (kafka, _) = place.topic("closed").await?;
    write(&kafka, 0, "a").await?;
    let mut reader = kafka.read(0, 0)?;
    take(&mut reader, 1).await?;
    kafka.close().await;
    assert_eq!(reader.next().await.unwrap_err(), ConsumeError::Closed);
    let error = kafka.produce(0, "t", vec![]).await.unwrap_err();
    assert_eq!(error, ProduceError::Canceled);
    assert!(!kafka.topic().await.unwrap_err().is_retryable());
    Ok(())
}

/// Waits until a member has so many partitions.
async fn holding(member: &GroupMember, count: usize) -> Result<BTreeSet<u32>> {
    loop {
        let held = member.partitions().await?;
        if held.len() == count {
            return Ok(held);
        }
        member.changed().await;
    }
}

/// Members share out the partitions, and have none twice at any time.
async fn members(place: &impl TopicProvider) -> Result {
    let (kafka, control) = place.topic("members").await?;
    let membership = |name: &str, leaves_at_once| Membership {
        group: "members".to_owned(),
        name: name.to_owned(),
        leaves_at_once,
    };
    let first = kafka.join(membership("first", false)).await?;
    assert_eq!(holding(&first, 4).await?.last(), Some(&3));
    assert_eq!(first.committed(&[0, 3]).await?, BTreeMap::new());
    let commit = |offset, metadata: &str| CommittedOffset {
        offset,
        metadata: metadata.to_owned(),
    };
    let commits = BTreeMap::from([(0, commit(7, "from 5")), (3, commit(1, ""))]);
    first.commit(&commits).await?;
    assert_eq!(first.committed(&[0, 1, 3]).await?, commits);

    let second = control.client()?.join(membership("second", true)).await?;
    first.changed().await;
    // What the first one still works on is not the other's.
    let none = timeout(Duration::from_secs(2), holding(&second, 1)).await;
    assert!(none.is_err());
    first.commit(&commits).await?;
    let (one, other) = try_join(holding(&first, 2), holding(&second, 2)).await?;
    assert!(one.is_disjoint(&other));
    assert_eq!(second.committed(&[0, 1, 3]).await?, commits);

    drop(second);
    holding(&first, 4).await?;
    Ok(())
}
