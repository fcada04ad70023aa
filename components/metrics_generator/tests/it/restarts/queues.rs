//! Where samples go, and how much each series grew there.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use vivace_config::blocks::tenant_limits::GeneratorLimits;
use vivace_metrics_generator::service::{Opened, SampleSink, SampleSinks};
use vivace_metrics_generator::{Sample, SampleValue};
use vivace_shards::{BoxError, rand};

/// What a tenant's receiver gets, and the newest checkpoint.
#[derive(Default)]
pub struct Queue {
    pub samples: Vec<Sample>,
    pub checkpoint: Option<Vec<u8>>,
    /// While the receiver is away and the folder is scratch space: the samples that wait there.
    pub unsent: Option<Vec<Sample>>,
}

#[derive(Default)]
pub struct Queues(pub Mutex<HashMap<String, Arc<Mutex<Queue>>>>);

pub struct TestSink {
    queue: Arc<Mutex<Queue>>,
    pending: Vec<Sample>,
}

impl SampleSinks for Queues {
    type Sink = TestSink;

    fn tenants(&self) -> Result<Vec<String>, BoxError> {
        Ok(self.0.lock().unwrap().keys().cloned().collect())
    }

    fn open(&self, tenant: &str, _: &GeneratorLimits) -> Result<Opened<TestSink>, BoxError> {
        let mut queues = self.0.lock().unwrap();
        let queue = Arc::clone(queues.entry(tenant.to_owned()).or_default());
        let checkpoint = queue.lock().unwrap().checkpoint.clone();
        let pending = Vec::new();
        Ok((TestSink { queue, pending }, checkpoint))
    }
}

impl SampleSink for TestSink {
    fn configure(&mut self, _: &GeneratorLimits) {}

    fn push(&mut self, sample: &Sample, _: &str) {
        self.pending.push(sample.clone());
    }

    fn finish(&mut self, checkpoint: &[u8]) -> Result<(), BoxError> {
        let samples = std::mem::take(&mut self.pending);
        if rand::below(10) == 0 {
            return Err("the disk is full".into());
        }
        let mut queue = self.queue.lock().unwrap();
        match &mut queue.unsent {
            Some(unsent) => unsent.extend(samples),
            None => queue.samples.extend(samples),
        }
        queue.checkpoint = Some(checkpoint.to_vec());
        Ok(())
    }

    fn is_sent(&self) -> bool {
        !self.is_at_risk()
    }

    fn is_at_risk(&self) -> bool {
        self.queue.lock().unwrap().unsent.is_some()
    }

    fn close(self, _: Duration) {}
}

pub type Increases = BTreeMap<String, f64>;

pub fn name_of(sample: &Sample) -> String {
    format!("{:?}", sample.all_labels())
}

/// By how much each series grew, as Prometheus' `increase` sees it.
pub fn increases(samples: &[Sample]) -> Increases {
    let (mut found, mut last) = (Increases::new(), HashMap::new());
    for sample in samples {
        let name = name_of(sample);
        let value = match sample.value {
            SampleValue::Number(value) => value,
            _ => 0.0,
        };
        let Some((at_ms, before)) = last.insert(name.clone(), (sample.at_ms, value)) else {
            assert_eq!(value, 0.0, "{name} begins without a zero");
            continue;
        };
        assert!(
            at_ms < sample.at_ms,
            "{name}: {at_ms}, then {}",
            sample.at_ms
        );
        let grown = if value < before {
            value
        } else {
            value - before
        };
        *found.entry(name).or_default() += grown;
    }
    found
}
