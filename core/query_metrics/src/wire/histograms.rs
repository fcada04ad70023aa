//! Partial results with exponential histograms. Only a query that asks for them gets this form.

use rkyv::{Archive, Serialize};
use vivace_traceql::wire::Damage;

use super::PartialsForm;
use crate::accumulate::{Points, Room, Slot as _};
use crate::exponential::Step;
use crate::histogram::{Histograms, Tile, scale_for};
use crate::partials::Partials;
use crate::plan::MetricsPlan;

/// `Partials` for which `has_histograms` holds.
#[derive(Archive, Serialize)]
pub struct HistogramPartialsForm {
    /// Groups with histograms have no buckets here.
    rest: PartialsForm,
    series: Vec<SeriesForm>,
}

#[derive(Archive, Serialize)]
struct SeriesForm {
    leaf: u32,
    group: u32,
    scale: u8,
    octaves: Vec<OctaveForm>,
}

#[derive(Archive, Serialize)]
struct OctaveForm {
    octave: i16,
    first: u32,
    /// For each interval, a bit for each bucket with spans, and the place of the highest step.
    tiles: Vec<(u16, u8)>,
    /// One for each bit.
    counts: Vec<f64>,
}

impl From<&Partials> for HistogramPartialsForm {
    fn from(partials: &Partials) -> Self {
        let mut series = Vec::new();
        for (leaf, part) in (0..).zip(&partials.leaves) {
            for (group, (_, points)) in (0..).zip(&part.groups.all) {
                if let Points::Histograms(histograms) = points {
                    series.push(SeriesForm {
                        leaf,
                        group,
                        scale: histograms.scale(),
                        octaves: octaves(histograms),
                    });
                }
            }
        }
        let rest = partials.into();
        Self { rest, series }
    }
}

fn octaves(histograms: &Histograms) -> Vec<OctaveForm> {
    let forms = histograms.octaves().into_iter().map(|(octave, window)| {
        let mut counts = Vec::new();
        let tiles = window.iter().map(|(_, tile)| {
            let mut filled = 0;
            if tile != Tile::EMPTY {
                for (bucket, count) in histograms.counts(tile).enumerate() {
                    filled |= u16::from(count > 0.0) << bucket;
                    counts.extend((count > 0.0).then_some(count));
                }
            }
            (filled, tile.top())
        });
        OctaveForm {
            octave,
            first: window.first,
            tiles: tiles.collect(),
            counts,
        }
    });
    forms.collect()
}

const MISMATCH: Damage = Damage("histograms do not match the query");

impl MetricsPlan {
    /// Like `read`.
    pub fn read_histograms(
        &self,
        form: &ArchivedHistogramPartialsForm,
    ) -> Result<Partials, Damage> {
        let mut partials = self.read(&form.rest)?;
        let of_octaves = form.series.iter().flat_map(|series| series.octaves.iter());
        let tiles = of_octaves.flat_map(|octave| octave.tiles.iter());
        let highest = scale_for(tiles.filter(|tile| tile.0 != 0).count());
        for series in form.series.iter() {
            let (leaf, group) = (series.leaf.to_native(), series.group.to_native());
            let empty = self
                .leaves()
                .get(leaf as usize)
                .map(|leaf| leaf.no_points());
            let Some(Points::Histograms(mut histograms)) = empty else {
                return Err(MISMATCH);
            };
            if series.scale > histograms.scale().min(highest) {
                return Err(MISMATCH);
            }
            histograms.lower_to(series.scale);
            for octave in series.octaves.iter() {
                octave.read(&mut histograms, self.intervals, &mut partials.room)?;
            }
            let groups = &mut partials.leaves[leaf as usize].groups.all;
            groups.get_mut(group as usize).ok_or(MISMATCH)?.1 = Points::Histograms(histograms);
        }
        Ok(partials)
    }
}

impl ArchivedOctaveForm {
    fn read(&self, into: &mut Histograms, intervals: u32, room: &mut Room) -> Result<(), Damage> {
        let (octave, first) = (self.octave.to_native(), self.first.to_native());
        if !Step::is_octave(octave) || first as usize + self.tiles.len() > intervals as usize {
            return Err(MISMATCH);
        }
        let mut counts = self.counts.iter().map(|count| count.to_native());
        for (interval, tile) in (first..).zip(self.tiles.iter()) {
            let (mut filled, top) = (tile.0.to_native(), tile.1);
            if u32::from(filled) >> (1 << into.scale()) != 0 || top > Step::LAST_PLACE {
                return Err(MISMATCH);
            }
            while filled != 0 {
                let (first, steps) = into.steps_of(filled.trailing_zeros() as usize);
                filled &= filled - 1;
                // The count stays in its bucket wherever `top` lies: release 0.4 sends one above all of a tile's filled buckets.
                let step = Step::new(octave, top.clamp(first, first + (steps - 1)));
                let count = counts.next().filter(|count| *count > 0.0);
                if !into.add(interval, step, count.ok_or(MISMATCH)?, room) {
                    return Err(Damage("value count exceeds the per-query limit"));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rkyv::rancor::Error;

    use super::*;
    use crate::histogram::Small;
    use crate::limits::MAX_SCALE;

    #[test]
    fn a_top_above_the_filled_buckets_moves_no_count() {
        let as_release_0_4_sends_it = OctaveForm {
            octave: 30,
            first: 0,
            tiles: vec![(0b101, Step::LAST_PLACE)],
            counts: vec![7.0, 98.0],
        };
        let bytes = rkyv::to_bytes::<Error>(&as_release_0_4_sends_it).unwrap();
        let form = rkyv::access::<ArchivedOctaveForm, Error>(&bytes).unwrap();
        let mut histograms = Histograms::new(MAX_SCALE, Small::Kept);
        form.read(&mut histograms, 1, &mut Room::default()).unwrap();
        let read = &octaves(&histograms)[0];
        assert_eq!(read.tiles, [(0b101, 5)]);
        assert_eq!(read.counts, [7.0, 98.0]);
    }
}
