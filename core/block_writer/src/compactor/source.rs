//! One input, some rows ahead.

use crate::Options;
use vivace_block::dedicated::assign;
use vivace_block_reader::{ReadError, Stretch, Stretches};
use vivace_model::TraceId;

use crate::compactor::merge::Input;

pub(crate) struct Source<'a> {
    rows: Stretches<'a>,
    /// Its leaves mean what those of the output do.
    is_alike: bool,
    /// Rows that are looked at now.
    known: usize,
}

impl<'a> Source<'a> {
    /// `bytes`: of all inputs.
    pub(crate) fn new(input: &Input<'a>, bytes: u64, options: &Options) -> Self {
        let format = input.block.format();
        let columns = |dedicated| assign(format, dedicated);
        Self {
            rows: (input.block.stretches(input.ranges))
                .sharing(input.meta.size, bytes)
                .with_leaf_bytes(options.bounds.dictionary_bytes / 2),
            is_alike: format == options.format
                && columns(&input.meta.dedicated_columns) == columns(&options.dedicated),
            known: 0,
        }
    }

    /// Reads ids: of as many rows as one looks at together, halved so many times.
    pub(crate) async fn look_ahead(&mut self, halved: u32) -> Result<(), ReadError> {
        let window = self.rows.window().checked_shr(halved).unwrap_or(0).max(1);
        self.rows.look_ahead(window).await?;
        self.known = self.rows.ids().len().min(window as usize);
        Ok(())
    }

    fn ids(&self) -> &[TraceId] {
        &self.rows.ids()[..self.known]
    }

    /// The last trace that is known; None: all are.
    pub(crate) fn known_until(&self) -> Option<TraceId> {
        let goes_on = self.known < self.rows.ids().len() || self.rows.goes_on();
        goes_on.then(|| self.ids().last().copied().unwrap_or_default())
    }

    /// Traces up to one.
    pub(crate) fn ids_until(&self, last: TraceId) -> &[TraceId] {
        let ids = self.ids();
        &ids[..ids.partition_point(|id| *id <= last)]
    }

    /// Whether rows can be taken over as they are.
    pub(crate) fn can_be_copied(&self) -> bool {
        self.is_alike && !self.rows.has_odd_ids()
    }

    pub(crate) fn stretch(&mut self, last: TraceId) -> Stretch<'_> {
        let count = self.ids_until(last).len();
        self.rows.stretch(count as u32)
    }

    /// Everything up to a trace is written.
    pub(crate) fn written(&mut self, last: TraceId) {
        let count = self.ids_until(last).len();
        self.rows.pass(count as u32);
    }
}
