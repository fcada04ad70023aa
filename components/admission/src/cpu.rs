//! The CPU time of jobs, and their rank while they run.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::LazyLock;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use prometheus::CounterVec;
use vivace_shards::metrics::{BoundedLabel, float_counter_vec};
use vivace_shards::time::thread_cpu_time;

use crate::Scheduler;

/// Orders the jobs that wait for memory or for their turn to decode: by their tenant's work when they began, then by age.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobRank(Duration, u64);

thread_local! {
    static CURRENT_RANK: Cell<JobRank> = const { Cell::new(JobRank(Duration::ZERO, 0)) };
}

static TENANTS: BoundedLabel = BoundedLabel::new();
static CPU_SECONDS: LazyLock<CounterVec> = LazyLock::new(|| {
    let help =
        "CPU time that shards have spent on queries and their jobs, including abandoned ones.";
    float_counter_vec("vivace_query_cpu_seconds_total", help, &["tenant"])
});

/// Returns the rank of the job that is being polled. Other work, such as a lookup, goes before all jobs.
pub fn current_job_rank() -> JobRank {
    CURRENT_RANK.get()
}

pub(crate) fn count_cpu_time(tenant: &str, time: Duration) {
    // An error means that there is no such series.
    let label = TENANTS.admit(tenant, |idle| {
        drop(CPU_SECONDS.remove_label_values(&[idle]))
    });
    CPU_SECONDS
        .with_label_values(&[label])
        .inc_by(time.as_secs_f64());
}

/// Counts for the tenant when it is dropped, so also for a job that is abandoned.
struct JobTime<'t>(&'t str, Duration);

impl Drop for JobTime<'_> {
    fn drop(&mut self) {
        count_cpu_time(self.0, self.1);
    }
}

impl Scheduler {
    /// Runs a job on this shard with its rank. Also returns its CPU time.
    pub async fn measure_job<T>(
        &self,
        tenant: &str,
        job: impl Future<Output = T>,
    ) -> (T, Duration) {
        let rank = JobRank(
            self.lock().policy.tenant_work(tenant),
            self.next_number.fetch_add(1, Relaxed),
        );
        let (mut job, mut time) = (pin!(job), JobTime(tenant, Duration::ZERO));
        let output = poll_fn(|context| {
            let (outer, began) = (CURRENT_RANK.replace(rank), thread_cpu_time());
            let poll = job.as_mut().poll(context);
            time.1 += thread_cpu_time().saturating_sub(began);
            CURRENT_RANK.set(outer);
            poll
        });
        (output.await, time.1)
    }
}
