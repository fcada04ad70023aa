//! Partial results for other processes. A form here belongs to a version of their messages and stays as it is: a new version gets new
//! forms beside these.
//!
//! Both sides have the plan: what follows from it does not travel, and is checked where the results arrive.

mod histograms;
mod read;
mod write;

use rkyv::{Archive, Serialize};
use vivace_traceql::wire::ValueForm;

pub use self::histograms::ArchivedHistogramPartialsForm;
pub use self::histograms::HistogramPartialsForm;
use crate::accumulate::{Count, Greatest, Least, Slot, Total};

/// `Partials`.
#[derive(Archive, Serialize)]
pub struct PartialsForm {
    leaves: Vec<LeafForm>,
    has_run: bool,
}

#[derive(Archive, Serialize)]
struct LeafForm {
    groups: Vec<(Vec<ValueForm>, Vec<BucketForm>)>,
    lacks_groups: bool,
    lacks_values: bool,
    compared: Vec<AttributeForm>,
    lacks_attributes: bool,
    lacks_child_counts: bool,
    exemplars: Vec<ExemplarForm>,
}

/// Of functions without buckets there is one, with the number 0.
#[derive(Archive, Serialize)]
struct BucketForm {
    number: u8,
    counts: WindowForm,
}

#[derive(Archive, Serialize)]
struct WindowForm {
    first: u32,
    /// As many for each interval as its value has.
    numbers: Vec<f64>,
}

#[derive(Archive, Serialize)]
struct AttributeForm {
    name: String,
    totals: [WindowForm; 2],
    values: Vec<(ValueForm, [WindowForm; 2])>,
}

#[derive(Archive, Serialize)]
struct ExemplarForm {
    rank: u64,
    trace: u64,
    unix_nano: u64,
    interval: u32,
    series: u32,
    bucket: u8,
    value: f64,
    labels: Vec<(String, ValueForm)>,
}

/// The value of an interval as plain numbers.
trait Plain: Slot {
    const NUMBERS: usize;
    fn numbers(self) -> [f64; 3];
    fn of_numbers(numbers: [f64; 3]) -> Self;
}

macro_rules! one_number {
    ($($slot:ident),*) => {$(
        impl Plain for $slot {
            const NUMBERS: usize = 1;

            fn numbers(self) -> [f64; 3] {
                [self.0, 0.0, 0.0]
            }

            fn of_numbers([number, ..]: [f64; 3]) -> Self {
                Self(number)
            }
        }
    )*};
}

one_number!(Count, Least, Greatest);

impl Plain for Total {
    const NUMBERS: usize = 3;

    fn numbers(self) -> [f64; 3] {
        [self.sum, self.error, self.weight]
    }

    fn of_numbers([sum, error, weight]: [f64; 3]) -> Self {
        Self { sum, error, weight }
    }
}
