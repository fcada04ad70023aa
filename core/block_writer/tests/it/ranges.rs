//! A block of a range of trace IDs.

use vivace_block::Format;
use vivace_block_writer::Options;
use vivace_model::{SpanBatchBuilder, TraceId};

use crate::common::{conformance, options, write};
use crate::file::File;

#[test]
fn a_range_has_the_rows_of_batches_that_have_no_other_traces() {
    let batches = conformance();
    let ids = batches
        .iter()
        .flat_map(|batch| Vec::from_iter(batch.view().trace_ids().iter()));
    let mut ids: Vec<TraceId> = ids.map(TraceId).collect();
    ids.sort_unstable();
    ids.dedup();
    let last = ids.len() - 1;
    for (first, last) in [(0, 0), (3, last / 2), (last / 3, last), (last, last)] {
        let traces = ids[first]..=ids[last];
        let copied = batches.iter().filter_map(|batch| {
            let (view, mut builder) = (batch.view(), SpanBatchBuilder::new());
            let own = view.trace_runs().filter(|(id, _)| traces.contains(id));
            builder
                .append_row_ranges(&view, own.map(|(_, rows)| rows))
                .unwrap();
            builder.finish()
        });
        let all = options(Format::VParquet5);
        let (expected, _) = write(&Vec::from_iter(copied), &all);
        let (built, bytes) = write(&batches, &Options { traces, ..all });
        let rows = File::open(bytes).metadata.file_metadata().num_rows();
        assert_eq!(rows as usize, last + 1 - first);
        assert_eq!(
            (built.spans, &built.index),
            (expected.spans, &expected.index)
        );
        let times = |meta: &vivace_block::BlockMeta| (meta.start_time, meta.end_time);
        assert_eq!(times(&built.meta), times(&expected.meta));
    }
}
