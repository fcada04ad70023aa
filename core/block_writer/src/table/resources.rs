//! Resources.

use std::ops::Range;

use foldhash::HashMap;
use vivace_block::WellKnown;
use vivace_block::schema::{AttributeOwner, Column, Schema};

use super::attributes::{Attributes, Position};
use super::estimate::Estimate;
use super::slots::Slots;
use crate::EncodeError;
use crate::column::{Finished, Layout, Leaf, Levels, Numbers, PageEnd, Texts};
use crate::limits::PAGE_BYTES;
use crate::pool::{Pool, Text};
use crate::trace::{Resource, Scalar};

pub(crate) struct Resources<'b> {
    levels: Levels,
    service_name: Leaf<Texts>,
    attributes: Attributes,
    dropped_attributes: Leaf<Numbers<i32>>,
    slots: Slots<'b>,
    rows: u32,
    estimate: Estimate,
    /// By number: the resources in the current page of `attributes`. Each trace has its own copy of a resource.
    written: HashMap<u32, Written>,
    /// Their attributes that have dedicated columns, each with its index in the resource.
    dedicated: Vec<((Text, Scalar), usize)>,
}

/// Where a page has a resource's attributes.
struct Written {
    generic: Range<Position>,
    dedicated: Range<usize>,
    cost: u64,
}

impl<'b> Resources<'b> {
    pub(crate) fn new(schema: &Schema, slots: Slots<'b>, estimate: Estimate) -> Option<Self> {
        let service_name = Column::WellKnown(WellKnown::ServiceName);
        let (service_name, leaf) = schema.find(service_name)?;
        let (dropped, _) = schema.find(Column::ResourceDroppedAttributes)?;
        Some(Self {
            levels: Levels::new(leaf.max_rep, leaf.max_def),
            service_name: Leaf::new(service_name, Texts::new()),
            attributes: Attributes::new(schema, AttributeOwner::Resource)?,
            dropped_attributes: Leaf::new(dropped, Numbers::new(Layout::Plain)),
            slots,
            rows: 0,
            estimate,
            written: HashMap::default(),
            dedicated: Vec::new(),
        })
    }

    /// A resource. Returns its estimated bytes and the service name that stands in its leaf.
    pub(crate) fn push(
        &mut self,
        number: u32,
        resource: &Resource<'b>,
        rep: u8,
        pool: &Pool<'_>,
    ) -> (u64, Text) {
        let max_def = self.levels.max_def;
        self.levels.push(rep, max_def);
        let dropped = resource.dropped_attributes.cast_signed();
        self.dropped_attributes.values.push(dropped);
        self.attributes.begin(rep, max_def);
        if self.attributes.position().slots == 0 {
            self.written.clear();
            self.dedicated.clear();
        }
        let cost = match self.written.get(&number) {
            Some(written) => {
                self.attributes.repeat(&written.generic, pool);
                for &(attribute, at) in &self.dedicated[written.dedicated.clone()] {
                    self.slots.push(
                        &mut self.attributes,
                        attribute,
                        || resource.attributes[at].other.clone(),
                        pool,
                    );
                }
                self.attributes.end(pool);
                written.cost
            }
            None => self.push_attributes(number, resource, pool),
        };
        self.slots.end_owner(pool);
        let service_name = resource.named.map_or(Text::EMPTY, |(_, name)| name);
        self.service_name.values.push(service_name, pool);
        (self.estimate.resource(cost), service_name)
    }

    /// Adds a resource's attributes one by one, and returns their estimated bytes.
    fn push_attributes(&mut self, number: u32, resource: &Resource<'b>, pool: &Pool<'_>) -> u64 {
        let (start, first) = (self.attributes.position(), self.dedicated.len());
        let (mut cost, mut generic) = (0, 0);
        for (at, one) in resource.attributes.iter().enumerate() {
            if resource.named.is_some_and(|(named, _)| named == at) {
                continue;
            }
            match self.slots.has_leaf(one.key) {
                true => self.dedicated.push(((one.key, one.scalar), at)),
                false => generic += 1,
            }
            cost += self.slots.push(
                &mut self.attributes,
                (one.key, one.scalar),
                || one.other.clone(),
                pool,
            );
        }
        // A value that does not fit its dedicated column is among the generic ones, and would be repeated twice.
        let fits_columns = self.attributes.end(pool) == generic;
        let end = self.attributes.position();
        if fits_columns && start.unsupported == end.unsupported {
            self.written.insert(
                number,
                Written {
                    generic: start..end,
                    dedicated: first..self.dedicated.len(),
                    cost,
                },
            );
        } else {
            self.dedicated.truncate(first);
        }
        cost
    }

    /// Repetition level of a resource that is not its row's first.
    pub(crate) fn max_rep(&self) -> u8 {
        self.levels.max_rep
    }

    pub(crate) async fn end_row(&mut self, end: &mut PageEnd<'_, '_>) -> Result<(), EncodeError> {
        self.attributes.end_row(end).await?;
        self.rows += 1;
        if self.levels.len() < end.owners && self.slots.bytes() < PAGE_BYTES {
            return Ok(());
        }
        self.end_own_page(end).await
    }

    pub(crate) async fn end_page(&mut self, end: &mut PageEnd<'_, '_>) -> Result<(), EncodeError> {
        self.attributes.end_page(end).await?;
        self.end_own_page(end).await
    }

    async fn end_own_page(&mut self, end: &mut PageEnd<'_, '_>) -> Result<(), EncodeError> {
        if self.rows == 0 {
            return Ok(());
        }
        end.rows = std::mem::take(&mut self.rows);
        let levels = &mut self.levels;
        self.service_name.end_page(levels, end).await?;
        self.dropped_attributes.end_page(levels, end).await?;
        self.slots.end_page(levels, end).await?;
        self.levels.clear();
        Ok(())
    }

    pub(crate) async fn take(
        &mut self,
        end: &mut PageEnd<'_, '_>,
        out: &mut Vec<Finished>,
    ) -> Result<(), EncodeError> {
        out.push(self.service_name.take(end).await?);
        out.push(self.dropped_attributes.take(end).await?);
        self.attributes.take(end, out).await?;
        self.slots.take(end, out).await
    }
}
