//! The texts of a recorder, each stored once.

use std::sync::Arc;

use super::{INSTANCE_ATTRIBUTE, Name, Recorder, SpanPurpose};
use crate::limits::{NAME_BYTES, OPEN_ROWS};
use crate::peers::PORT_SEPARATOR;

impl Recorder {
    /// It is valid until [`Recorder::release_names`].
    pub fn name(&mut self, text: &str) -> Name {
        let cut;
        let text = match text.len() {
            0 => return Name::default(),
            1..=NAME_BYTES => text,
            _ => {
                cut = format!("{}*", &text[..text.floor_char_boundary(NAME_BYTES)]);
                &cut
            }
        };
        if let Some(name) = self.numbers.get(text) {
            return *name;
        }
        let text: Arc<str> = text.into();
        self.name_bytes += text.len() + 4 * size_of::<Arc<str>>();
        self.purposes.push(SpanPurpose::of_name(&text));
        self.names.push(Arc::clone(&text));
        let name = Name(self.names.len() as u32);
        self.numbers.insert(text, name);
        name
    }

    /// Returns the name of a peer at one port of a host.
    #[inline]
    pub fn name_with_port(&mut self, host: Name, port: u16) -> Name {
        if matches!(port, 0 | 80 | 443) || host == Name::default() {
            return host;
        }
        if let Some(name) = self.addresses.get(&(host, port)) {
            return *name;
        }
        let name = self.name(&format!("{}{PORT_SEPARATOR}{port}", self.text(host)));
        self.addresses.insert((host, port), name);
        name
    }

    /// Returns what stands for the pod in the [`Place`](super::Place) of a process that has only an [`INSTANCE_ATTRIBUTE`].
    pub fn instance_name(&mut self, id: &str) -> Name {
        self.name(&format!("{INSTANCE_ATTRIBUTE}={id}"))
    }

    pub fn text(&self, name: Name) -> &str {
        name.among(&self.names).map_or("", |text| text)
    }

    /// Says that no [`Name`] is in use any more. Call it between batches: it bounds the memory of names.
    pub fn release_names(&mut self) {
        if self.names.len() > OPEN_ROWS {
            self.flush();
            self.names.clear();
            self.purposes.clear();
            self.addresses.clear();
            self.numbers.clear();
            self.name_bytes = 0;
        }
    }
}
