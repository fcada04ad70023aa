//! Drives the samplers of some processes as `vivace-sampler-io` does, in memory and on the virtual clock.

use std::collections::BTreeSet;
use std::time::Duration;

use vivace_anomaly::Episode;
use vivace_model::{Partitions, SpanBatch};
use vivace_sampler::{
    ActiveSet, AdaptiveRecord, Copier, Learning, RowSelection, Rows, Sampled, Sampler,
    SamplerSettings, Step, TenantStep,
};
use vivace_sampling::PolicySet;

use crate::Result;
use crate::workload::{MINUTE, NANOS, Partition, START, TENANT};

const INGEST_PARTITIONS: Partitions = Partitions::new(1);

pub struct Cluster {
    set: PolicySet,
    processes: Vec<Learning>,
    /// By partition. Partition p runs in process p modulo their number.
    samplers: Vec<Sampler>,
    copier: Copier,
    /// The decision log and the ingest log, since the caller has last taken them.
    pub steps: Vec<Step>,
    pub forwarded: Vec<SpanBatch>,
}

impl Cluster {
    pub fn new(set: PolicySet, processes: u32, partitions: u32) -> Self {
        let processes: Vec<Learning> = (0..processes).map(|_| Learning::default()).collect();
        // The defaults of the configuration, with ample memory.
        let settings = SamplerSettings {
            recent: Duration::from_secs(300),
            recent_bytes: 0,
            memory_bytes: 1 << 30,
            share: 1.0 / f64::from(partitions),
            seed: 1,
        };
        let owners = processes.iter().cycle().take(partitions as usize);
        Self {
            set,
            samplers: owners
                .map(|owner| Sampler::with_learning(settings, owner))
                .collect(),
            processes,
            copier: Copier::default(),
            steps: Vec::new(),
            forwarded: Vec::new(),
        }
    }

    /// Does all that is due at a second since the start. Call it for each second.
    pub fn turn(&mut self, second: u32, log: &[Partition]) -> Result<()> {
        let now = START + u64::from(second);
        for (number, partition) in log.iter().enumerate() {
            self.samplers[number].advance(now * NANOS);
            self.step(number, partition)?;
            let sampler = &mut self.samplers[number];
            while let Some((_, record)) =
                partition.get(sampler.lead()).filter(|one| one.0 <= second)
            {
                if !sampler.knows(TENANT) {
                    let active = ActiveSet {
                        set: &self.set,
                        version: 1,
                        fingerprint: 1,
                        now,
                    };
                    sampler.set_policies(TENANT, Some(active));
                }
                sampler.observe(record);
            }
            while sampler.expire() {}
        }
        if second.is_multiple_of(MINUTE) {
            self.exchange(now);
        }
        Ok(())
    }

    fn step(&mut self, number: usize, partition: &Partition) -> Result<()> {
        let now = self.samplers[number].clock();
        while self.samplers[number]
            .next_step(now)
            .is_some_and(|at| at <= now)
        {
            let due = self.samplers[number].due();
            let records = due
                .offsets
                .iter()
                .filter_map(|offset| partition.get(*offset));
            let records: Vec<AdaptiveRecord> = records.map(|(_, record)| record.clone()).collect();
            let step = self.samplers[number].decide(&due, &records);
            for part in &step.parts {
                self.forward(part, Rows::Due, &records.iter().collect::<Vec<_>>())?;
                let traces = part.sampled.iter().flat_map(Sampled::brought_back);
                let offsets = traces.flat_map(|id| partition.offsets_of(id));
                let earlier: BTreeSet<u64> = offsets
                    .filter(|at| (step.floor..part.from).contains(at))
                    .collect();
                let earlier = earlier
                    .into_iter()
                    .filter_map(|offset| Some(partition.get(offset)?.1));
                self.forward(part, Rows::Earlier, &earlier.collect::<Vec<_>>())?;
            }
            self.steps.push(step);
        }
        Ok(())
    }

    fn forward(
        &mut self,
        part: &TenantStep,
        rows: Rows,
        records: &[&AdaptiveRecord],
    ) -> Result<()> {
        if records.is_empty() {
            return Ok(());
        }
        let batches = records.iter().map(|record| &record.batch);
        let mut selection = RowSelection::new(part, rows, batches, &INGEST_PARTITIONS, |_| false);
        while let Some(batch) = selection.next(&mut self.copier)? {
            self.forwarded.push(batch);
        }
        Ok(())
    }

    /// Each process gets the others' statistics of the minute, as through the bucket.
    fn exchange(&self, now: u64) {
        let detectors = self
            .processes
            .iter()
            .filter_map(|one| one.detectors().get(TENANT));
        let detectors: Vec<_> = detectors.collect();
        let reports: Vec<Vec<u8>> = detectors.iter().map(|detector| detector.cut(now)).collect();
        for (own, detector) in detectors.iter().enumerate() {
            let mut others: Vec<&[u8]> = reports.iter().map(Vec::as_slice).collect();
            others.remove(own);
            detector.evaluate(now, &others);
        }
    }

    /// As the first process lists them.
    pub fn episodes(&self) -> Vec<Episode> {
        let detector = self.processes[0].detectors().get(TENANT);
        detector
            .map(|detector| detector.episodes())
            .unwrap_or_default()
    }
}
