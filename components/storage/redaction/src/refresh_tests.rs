use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use vivace_model::TraceId;
use vivace_shards::sim::{self, Sim};
use vivace_shards::time::sleep;
use vivace_shards::{BoxError, Class, spawn};
use vivace_storage::Storage;
use vivace_storage::sim::{Effect, Fault, Operation, SimStore};

use crate::tests::batch;
use crate::{
    Barrier, Document, NotRead, READ_EVERY, Redactions, RunningRedaction, VALID_FOR, change,
    tombstones,
};

const KEY: &str = "vivace_redactions.json";
const MOMENT: Duration = Duration::from_secs(1);

fn simulate<F>(test: fn(Storage, Rc<SimStore>) -> F)
where
    F: Future<Output = Result<(), BoxError>> + 'static,
{
    let run = Sim::new(1).run(move || async move {
        let store = sim::durable(SimStore::new).ok_or("not simulated")?;
        test(Storage::open(&Default::default())?, store).await
    });
    run.unwrap();
}

async fn redact(storage: &Storage, tenant: &str) -> Result<Document, BoxError> {
    let redaction = Arc::new(RunningRedaction {
        traces: [TraceId([1; 16])].into_iter().collect(),
        ..RunningRedaction::default()
    });
    let tenant = tenant.to_owned();
    let add =
        move |all: &mut Document| drop(all.pending.insert(tenant.clone(), Arc::clone(&redaction)));
    change(storage, None, Arc::new(add)).await
}

fn refuse_reads(store: &SimStore) {
    store.inject(Fault::new(Operation::Get, KEY, Effect::Refused, u64::MAX));
}

#[test]
fn nothing_is_answered_until_the_bucket_was_read() {
    simulate(|storage, store| async move {
        redact(&storage, "a").await?;
        refuse_reads(&store);
        let known = Arc::<Redactions>::default();
        let loading = spawn(
            Class::Background,
            Arc::clone(&known).load(storage, Arc::default(), false),
        );
        sleep(VALID_FOR).await;
        assert!(known.of("a").is_err());
        store.heal();
        assert!(loading.await.is_none());
        // A process that starts all redactions itself has no copy that could get stale.
        sleep(VALID_FOR * 2).await;
        assert!(known.of("a")?.is_some());
        assert!(known.of("b")?.is_none());
        Ok(())
    });
}

#[test]
fn a_copy_learns_of_other_processes_or_expires() {
    simulate(|storage, store| async move {
        let known = Arc::<Redactions>::default();
        let _reloading = Arc::clone(&known)
            .load(storage.clone(), Arc::default(), true)
            .await;
        assert!(known.of("a")?.is_none());
        redact(&storage, "a").await?;
        sleep(READ_EVERY + MOMENT).await;
        assert!(known.of("a")?.is_some());
        refuse_reads(&store);
        sleep(VALID_FOR + MOMENT).await;
        assert!(known.of("b").is_err());
        store.heal();
        sleep(READ_EVERY + MOMENT).await;
        assert!(known.of("b")?.is_none());
        Ok(())
    });
}

#[test]
fn a_copy_stays_valid_although_two_reads_hang() {
    simulate(|storage, store| async move {
        let known = Arc::<Redactions>::default();
        let _reloading = Arc::clone(&known).load(storage, Arc::default(), true).await;
        let hangs = Effect::Late(VALID_FOR * 10);
        store.inject(Fault::new(Operation::Get, KEY, hangs, 2));
        for _ in 0..30 {
            sleep(MOMENT).await;
            known.of("a")?;
        }
        Ok(())
    });
}

#[test]
fn only_queries_get_a_stale_copy_and_only_of_an_intact_object() {
    simulate(|storage, store| async move {
        redact(&storage, "a").await?;
        let known = Arc::<Redactions>::default();
        known.set_stale_ttl(VALID_FOR * 2);
        assert_eq!(known.for_queries("a"), Err(NotRead::Unavailable));
        let _reloading = Arc::clone(&known).load(storage, Arc::default(), true).await;
        assert_eq!(known.stale_age(), None);
        refuse_reads(&store);
        sleep(VALID_FOR + MOMENT).await;
        assert!(known.for_queries("a")?.is_some() && known.stale_age().is_some());
        assert_eq!(known.of("a"), Err(NotRead::Stale));
        store.insert(KEY, "{");
        store.heal();
        sleep(READ_EVERY + MOMENT).await;
        assert_eq!(known.for_queries("a"), Err(NotRead::Damaged));
        Ok(())
    });
}

#[test]
fn concurrent_changes_are_all_kept() {
    simulate(|storage, _| async move {
        let tenants = ["a", "b", "c", "d"];
        try_join_all(tenants.map(|tenant| redact(&storage, tenant))).await?;
        let all = change(&storage, None, Arc::new(|_| {})).await?;
        assert_eq!(all.pending.keys().collect::<Vec<_>>(), tenants);
        Ok(())
    });
}

#[test]
fn a_damaged_object_fails_queries_until_it_is_restored() {
    simulate(|storage, store| async move {
        let intact = redact(&storage, "a").await?;
        let [running, alone, member] = [(); 3].map(|()| Arc::<Redactions>::default());
        let load = |known: &Arc<Redactions>, others_redact| {
            Arc::clone(known).load(storage.clone(), Arc::default(), others_redact)
        };
        let _running = load(&running, true).await;
        store.insert(KEY, "{\"redactions\":[");
        let _started = (load(&alone, false).await, load(&member, true).await);
        sleep(VALID_FOR + MOMENT).await;
        for known in [&running, &alone, &member] {
            assert_eq!(known.of("b"), Err(NotRead::Damaged));
        }
        let refused = redact(&storage, "b").await.err().ok_or("overwritten")?;
        assert!(refused.to_string().contains(KEY), "{refused}");

        for _ in ["damaged", "deleted"] {
            assert_eq!(
                change(&storage, Some(&intact), Arc::new(|_| {})).await?,
                intact
            );
            storage.delete(KEY).await?;
        }
        change(&storage, Some(&intact), Arc::new(|_| {})).await?;
        let aside = &store.objects()[&format!("{KEY}.unreadable")];
        assert_eq!(aside, "{\"redactions\":[");
        sleep(READ_EVERY + MOMENT).await;
        for known in [&running, &alone, &member] {
            assert!(known.of("a")?.is_some());
        }
        Ok(())
    });
}

#[test]
fn tombstones_apply_only_to_old_records_of_their_tenant_and_topic() {
    simulate(|storage, store| async move {
        let redaction = RunningRedaction {
            batch: "b".into(),
            traces: [TraceId([1; 16])].into_iter().collect(),
            barrier: Barrier {
                key: 7,
                until: [(1, 5)].into(),
                ..Barrier::default()
            },
            verified_at: 0,
            earlier: Vec::new(),
        };
        let (name, barrier) = (redaction.batch.clone(), redaction.barrier.clone());
        tombstones::write(&storage, "a", Arc::new(redaction), name, barrier).await?;
        let stored = r#"{"tenant":"a","barrier":{"log":0,"key":7,"generations":{},"until":{"1":5}},"traceIdHashes":"zIzUHO+QfE0hYGkSLEuJkw=="}"#;
        assert_eq!(store.objects()["vivace_redacted=b.json"], stored);
        store.insert("vivace_redacted=damaged.json", "{");
        assert_eq!(tombstones::list(&storage).await?.len(), 1);
        for (tenant, consumed_again, spans) in [
            ("a", (7, 1, 9), [2, 2, 4]),
            ("a", (7, 1, 4), [2, 4, 4]),
            ("a", (7, 0, 9), [4, 4, 4]),
            ("a", (8, 1, 9), [4, 4, 4]),
            ("b", (7, 1, 9), [4, 4, 4]),
        ] {
            let batches = (3..6).map(|offset| (offset, batch(2))).collect();
            let mut records = [(tenant.to_owned(), batches)].into();
            tombstones::apply(&storage, consumed_again, &mut records).await?;
            let left = records[tenant].iter().map(|(_, batch)| batch.span_count());
            assert_eq!(left.collect::<Vec<_>>(), spans, "{consumed_again:?}");
        }
        Ok(())
    });
}

#[test]
fn a_named_set_is_the_own_copy_or_one_of_the_last_two_received() {
    simulate(|storage, _| async move {
        let redactions = Arc::new(Redactions::default());
        redactions.replace(redact(&storage, "a").await?);
        let has = |tenant, number| {
            let digest = crate::HiddenSet::from_iter([TraceId([number; 16])]).digest();
            redactions.set_with_digest(tenant, digest).is_some()
        };
        for number in [2, 3, 4, 4] {
            sleep(MOMENT).await;
            redactions
                .keep_received("a".into(), vec![TraceId([number; 16])])
                .await?;
        }
        assert_eq!(
            [1, 2, 3, 4].map(|number| has("a", number)),
            [true, false, true, true]
        );
        assert!(!has("b", 1) && !has("b", 4));
        sleep(300 * MOMENT).await;
        assert!(has("a", 1) && !has("a", 4));
        assert_eq!(vivace_shards::memory::used(), 0);
        Ok(())
    });
}
