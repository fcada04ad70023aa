//! The resources and scopes of shared traces: which are equal, and the names of services.

use std::sync::Arc;

use hashbrown::HashMap;
use vivace_block::WellKnown;
use vivace_block::schema::{AttributeOwner, Column as Meaning};
use vivace_block_reader::{Corrupt, Group, Slots, Stretch};
use vivace_pause::Pacer;

use super::prints::{Print, Prints, Wanted};
use super::rows::by_source;
use super::texts::texts_of;
use super::{NO_NAME, Orders, Part, Unit};
use crate::column::Entries;
use crate::copy::Layout;
use crate::error::CopyError;

/// Those of all sources. Numbers go on from one source to the next.
#[derive(Default)]
pub(super) struct Contexts {
    pub(super) resources: Numbered,
    pub(super) scopes: Numbered,
    /// By resource: the name that stands in its leaf.
    pub(super) services: Vec<u32>,
    /// Of resources with several names: the first that is not empty.
    first_services: HashMap<u32, u32, foldhash::fast::RandomState>,
}

/// What stands in the slots of one group.
#[derive(Default)]
pub(super) struct Numbered {
    /// By source, with the number of its first slot.
    slots: Vec<(u32, Arc<Slots>)>,
    /// By number: the same for those that are equal.
    pub(super) alike: Vec<u32>,
    known: HashMap<Print, u32, foldhash::fast::RandomState>,
}

impl Numbered {
    fn add(&mut self, slots: Arc<Slots>, prints: &[Print]) {
        self.slots.push((self.alike.len() as u32, slots));
        for print in prints {
            let next = self.known.len() as u32;
            let number = *self.known.entry(*print).or_insert(next);
            self.alike.push(number);
        }
    }

    /// The number of what the first slot of a row has.
    fn first_of(&self, part: &Part) -> u32 {
        let (first, slots) = &self.slots[part.source as usize];
        first + slots.of_row(part.row).0.start
    }

    pub(super) fn unit(&self, number: u32, rep: u8) -> Unit {
        // Of sources without a slot the last one has it.
        let source = self.slots.partition_point(|(first, _)| *first <= number) - 1;
        Unit::new(source as u32, number - self.slots[source].0, rep)
    }
}

impl Contexts {
    pub(super) async fn read(
        sources: &mut [Stretch<'_>],
        parts: &[Part],
        layout: &Layout,
        names: &mut Entries,
        orders: &mut Orders,
        pause: &mut Pacer,
    ) -> Result<Self, CopyError> {
        let prints = Prints::default();
        let mut contexts = Self::default();
        let by_source = by_source(parts, sources.len());
        for ((number, source), parts) in (0..).zip(sources).zip(by_source) {
            let rows: Vec<u32> = parts.iter().map(|part| part.row).collect();
            let read = contexts.add(
                source,
                (number, &rows),
                &prints,
                layout,
                names,
                orders,
                pause,
            );
            let read = read.await;
            read.map_err(|corrupt| CopyError::corrupt(source, corrupt))?;
        }
        Ok(contexts)
    }

    #[expect(clippy::too_many_arguments)]
    async fn add(
        &mut self,
        source: &mut Stretch<'_>,
        (number, rows): (u32, &[u32]),
        prints: &Prints,
        layout: &Layout,
        names: &mut Entries,
        orders: &mut Orders,
        pause: &mut Pacer,
    ) -> Result<(), Corrupt> {
        for (group, owner) in [
            (Group::Resources, AttributeOwner::Resource),
            (Group::Scopes, AttributeOwner::Scope),
        ] {
            let wanted = Wanted {
                source: number,
                rows,
                owner,
            };
            let found = match rows {
                [] => Vec::new(),
                _ => (prints.read(source, &wanted, &layout.schema, orders, pause)).await?,
            };
            let slots = source.slots(group, pause.given()).await?;
            match owner {
                AttributeOwner::Resource => self.resources.add(slots, &found),
                _ => self.scopes.add(slots, &found),
            }
        }
        if !rows.is_empty() {
            self.add_services(source, rows, layout, names, pause)
                .await?;
        }
        Ok(())
    }

    async fn add_services(
        &mut self,
        source: &mut Stretch<'_>,
        rows: &[u32],
        layout: &Layout,
        names: &mut Entries,
        pause: &mut Pacer,
    ) -> Result<(), Corrupt> {
        let slots = source.slots(Group::Resources, pause.given()).await?;
        let before = self.services.len() as u32;
        self.services.resize(self.resources.alike.len(), NO_NAME);
        let name = WellKnown::ServiceName;
        let own = layout.schema.find(Meaning::WellKnown(name));
        let own = own.map(|(position, _)| position);
        let attributes = texts_of(
            source,
            AttributeOwner::Resource,
            name.attribute(),
            rows,
            &layout.schema,
            pause,
        );
        for (slot, text) in attributes.await? {
            self.add_first(before + slot, &text, names);
        }
        for leaf in layout.named_service.into_iter().chain(own) {
            let Some(column) = source.column(leaf, pause.given()).await? else {
                continue;
            };
            column.each_of_rows(&slots, rows.iter().copied(), |slot, places| {
                let text = column.text(places.start);
                if Some(leaf) == own {
                    names.reserve_now(1);
                    self.services[(before + slot) as usize] = names.number(text);
                } else if places.len() == 1 {
                    self.add_first(before + slot, text, names);
                }
            });
            source.give_back(leaf, column);
            pause.now().await;
        }
        Ok(())
    }

    fn add_first(&mut self, resource: u32, text: &[u8], names: &mut Entries) {
        if !text.is_empty() {
            names.reserve_now(1);
            let name = names.number(text);
            self.first_services.entry(resource).or_insert(name);
        }
    }

    /// The name that a trace gets from the resource of its root.
    pub(super) fn first_service(&self, resource: u32) -> u32 {
        let first = self.first_services.get(&resource);
        first.copied().unwrap_or(self.services[resource as usize])
    }

    /// Resource and scope of the first slot of a row.
    pub(super) fn first_of(&self, part: &Part) -> (u32, u32) {
        (self.resources.first_of(part), self.scopes.first_of(part))
    }
}
