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

use crate::{READ_EVERY, Redactions, RunningRedaction, VALID_FOR, change};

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

async fn redact(storage: &Storage, tenant: &str) -> Result<(), BoxError> {
    let redaction = Arc::new(RunningRedaction {
        traces: [TraceId([1; 16])].into_iter().collect(),
        ..RunningRedaction::default()
    });
    let add = |all: &mut crate::ByTenant| drop(all.insert(tenant.into(), Arc::clone(&redaction)));
    change(storage, add).await.map(drop)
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
        let loading = spawn(Class::Background, Arc::clone(&known).load(storage, false));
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
        let _reloading = Arc::clone(&known).load(storage.clone(), true).await;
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
fn concurrent_changes_are_all_kept() {
    simulate(|storage, _| async move {
        let tenants = ["a", "b", "c", "d"];
        try_join_all(tenants.map(|tenant| redact(&storage, tenant))).await?;
        let all = crate::stored::read(&storage).await?;
        assert_eq!(all.keys().collect::<Vec<_>>(), tenants);
        Ok(())
    });
}

#[test]
fn an_unreadable_object_is_kept_aside() {
    simulate(|storage, store| async move {
        store.insert(KEY, "{\"redactions\":[");
        redact(&storage, "a").await?;
        let aside = &store.objects()[&format!("{KEY}.unreadable")];
        assert_eq!(aside, "{\"redactions\":[");
        assert_eq!(crate::stored::read(&storage).await?.len(), 1);
        Ok(())
    });
}
