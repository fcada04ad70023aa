//! The primitives of stored baselines and reports. A reader checks each count before it allocates.

use std::fmt;
use std::sync::Arc;

use vivace_model::TraceId;
use vivace_sampling::operations::{MAX_NAME_BYTES, Operation, Source};

const VERSION: u8 = 1;

/// No time or count is larger, so that sums of them cannot overflow.
const MAX_NUMBER: u64 = 1 << 56;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FormatError {
    /// Written by a later release.
    Version(u8),
    Malformed(&'static str),
}

impl fmt::Display for FormatError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Version(found) => write!(
                f,
                "unsupported anomaly format version {found}; this build supports {VERSION}"
            ),
            Self::Malformed(what) => write!(f, "malformed anomaly data: {what}"),
        }
    }
}

impl std::error::Error for FormatError {}

pub(crate) type Parsed<T> = Result<T, FormatError>;

pub(crate) struct Writer(pub Vec<u8>);

impl Writer {
    pub fn new(magic: &[u8; 3]) -> Self {
        Self([magic.as_slice(), &[VERSION]].concat())
    }

    pub fn number(&mut self, number: impl Into<u64>) {
        let mut rest = number.into().min(MAX_NUMBER);
        while rest >= 0x80 {
            self.0.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        self.0.push(rest as u8);
    }

    pub fn key(&mut self, key: u64) {
        self.0.extend(key.to_le_bytes());
    }

    pub fn floats(&mut self, floats: &[f64]) {
        for float in floats {
            self.0.extend((*float as f32).to_le_bytes());
        }
    }

    pub fn text(&mut self, text: &str) {
        self.number(text.len() as u64);
        self.0.extend(text.as_bytes());
    }

    pub fn list<T>(
        &mut self,
        items: impl ExactSizeIterator<Item = T>,
        mut write: impl FnMut(&mut Self, T),
    ) {
        self.number(items.len() as u64);
        items.for_each(|item| write(self, item));
    }

    pub fn traces(&mut self, ids: &[TraceId]) {
        self.list(ids.iter(), |out, id| out.0.extend(id.0));
    }

    pub fn operation(&mut self, operation: &Operation) {
        self.text(&operation.service);
        self.text(&operation.name);
        self.0.extend([operation.kind, operation.source as u8]);
    }
}

pub(crate) struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    pub fn new(bytes: &'a [u8], magic: &[u8; 3]) -> Parsed<Self> {
        match bytes.strip_prefix(magic) {
            Some([VERSION, rest @ ..]) => Ok(Self(rest)),
            Some([version, ..]) if *version > VERSION => Err(FormatError::Version(*version)),
            _ => Err(FormatError::Malformed("wrong magic number")),
        }
    }

    pub fn rest(self) -> &'a [u8] {
        self.0
    }

    fn array<const N: usize>(&mut self) -> Parsed<[u8; N]> {
        let (array, rest) = self
            .0
            .split_first_chunk()
            .ok_or(FormatError::Malformed("truncated"))?;
        self.0 = rest;
        Ok(*array)
    }

    pub fn number<T: TryFrom<u64>>(&mut self) -> Parsed<T> {
        let too_large = FormatError::Malformed("a number is too large");
        let mut number = 0;
        for shift in (0..63).step_by(7) {
            let [byte] = self.array()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 && number <= MAX_NUMBER {
                return T::try_from(number).map_err(|_| too_large);
            }
        }
        Err(too_large)
    }

    pub fn byte(&mut self) -> Parsed<u8> {
        self.array().map(u8::from_le_bytes)
    }

    pub fn flag(&mut self) -> Parsed<bool> {
        Ok(self.byte()? != 0)
    }

    pub fn key(&mut self) -> Parsed<u64> {
        self.array().map(u64::from_le_bytes)
    }

    /// Finite and not negative.
    pub fn floats<const N: usize>(&mut self) -> Parsed<[f64; N]> {
        let mut floats = [0.0; N];
        for float in &mut floats {
            *float = f32::from_le_bytes(self.array()?).into();
            if !(0.0..1e30).contains(float) {
                return Err(FormatError::Malformed("a statistic is out of range"));
            }
        }
        Ok(floats)
    }

    pub fn text(&mut self) -> Parsed<String> {
        let length: usize = self.number()?;
        // The longest is the service and the operation of a caller.
        let parts = self
            .0
            .split_at_checked(length)
            .filter(|_| length <= 3 * MAX_NAME_BYTES);
        let (text, rest) = parts.ok_or(FormatError::Malformed("a name is too long"))?;
        self.0 = rest;
        let text =
            str::from_utf8(text).map_err(|_| FormatError::Malformed("a name is not UTF-8"))?;
        Ok(text.to_owned())
    }

    pub fn list<T, C: FromIterator<T>>(
        &mut self,
        most: usize,
        mut read: impl FnMut(&mut Self) -> Parsed<T>,
    ) -> Parsed<C> {
        let count: usize = self.number()?;
        if count > most.min(self.0.len()) {
            return Err(FormatError::Malformed("a list is too long"));
        }
        (0..count).map(|_| read(self)).collect()
    }

    pub fn traces(&mut self, most: usize) -> Parsed<Vec<TraceId>> {
        self.list(most, |input| input.array().map(TraceId))
    }

    pub fn operation(&mut self) -> Parsed<Arc<Operation>> {
        let (service, name, [kind, source]) = (self.text()?, self.text()?, self.array()?);
        let source = match source {
            1 => Source::HttpRoute,
            2 => Source::UrlTemplate,
            3 => Source::PeerService,
            4 => Source::ServerAddress,
            5 => Source::NetPeerName,
            6 => Source::ServicePeerName,
            7 => Source::ServerServiceName,
            _ => Source::Name,
        };
        Ok(Arc::new(Operation {
            service,
            name,
            kind,
            source,
        }))
    }
}
