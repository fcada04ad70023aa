//! JSON of any size: documents in a row, arrays of them, and the members `batches`, `trace`, `result` and `data` around spans.
//!
//! Only the outer structure is parsed here. Each element of `resourceSpans`, each Jaeger trace and each Zipkin span is cut out
//! and given to the receiver's parser.

use std::fmt::Display;
use std::io::BufRead;

use vivace_protocol::otlp::json_to_protobuf;

use crate::limits::{JSON_WRAPPERS, RECORD_BYTES};
use crate::traces::output::Output;
use crate::traces::shape::{Kind, Shape};
use crate::traces::{InputError, grafana};

pub const BOM: &[u8] = b"\xef\xbb\xbf";

/// What makes a request of one element.
const PREFIX: &[u8] = br#"{"resourceSpans":["#;
const SUFFIX: &[u8] = b"]}";

type Result<T = ()> = std::result::Result<T, InputError>;

pub fn read(input: &mut dyn BufRead, output: &mut Output<'_>) -> Result {
    let mut parser = Parser {
        input,
        output,
        position: Position { line: 1, column: 1 },
        value: Vec::new(),
        is_broken: false,
    };
    while let Some(byte) = parser.peek()? {
        match byte {
            // Files that were joined have byte order marks inside, and those of DOS a Ctrl-Z. 0x1e begins a JSON text sequence.
            b',' | 0x1a | 0x1e => parser.consume(byte),
            _ if BOM.contains(&byte) => parser.consume(byte),
            _ => parser.document(0).or_else(|error| parser.recover(error))?,
        }
    }
    Ok(())
}

/// From 1. Columns count bytes.
#[derive(Clone, Copy)]
struct Position {
    line: usize,
    column: usize,
}

impl Position {
    fn advance(&mut self, byte: u8) {
        match byte {
            b'\n' => (self.line, self.column) = (self.line + 1, 1),
            _ => self.column += 1,
        }
    }

    fn error(self, what: impl Display) -> InputError {
        InputError::new(format!(
            "line {}, column {}: {what}",
            self.line, self.column
        ))
    }
}

/// Offsets in a text that was cut out, ascending from 0, with their positions in the file. Whitespace may be missing before each.
struct Marks(Vec<(usize, Position)>);

impl Marks {
    fn new(start: Position) -> Self {
        Self(vec![(0, start)])
    }

    fn position(&self, text: &[u8], offset: usize) -> Position {
        let after = self.0.partition_point(|mark| mark.0 <= offset);
        let (from, mut position) = self.0[after - 1];
        for byte in text.iter().take(offset).skip(from) {
            position.advance(*byte);
        }
        position
    }
}

struct Parser<'a, 's> {
    input: &'a mut dyn BufRead,
    output: &'a mut Output<'s>,
    position: Position,
    /// The text of the last value that was cut out.
    value: Vec<u8>,
    /// The last error is one of the text, not of the input or the sink.
    is_broken: bool,
}

impl Parser<'_, '_> {
    fn broken<T>(&mut self, at: Position, what: impl Display) -> Result<T> {
        self.is_broken = true;
        Err(at.error(what))
    }

    /// Continues at the next line that begins a document: a writer that was killed leaves a torn line, and appends after its restart.
    fn recover(&mut self, error: InputError) -> Result {
        if !std::mem::take(&mut self.is_broken) {
            return Err(error);
        }
        let mut begins_line = self.position.column == 1;
        loop {
            match self.input.fill_buf()?.first().copied() {
                None => return Err(error),
                Some(b'{') if begins_line => break,
                Some(byte) => {
                    // After a power failure, a file can have zeros in place of its last lines.
                    begins_line = matches!(byte, b'\n' | 0);
                    self.consume(byte);
                }
            }
        }
        let skipped = format!("{error}; skipped to line {}", self.position.line);
        self.output
            .invalid(InputError::new(skipped))
            .map_err(|_| error)
    }

    /// The next byte that is no whitespace. It is not consumed.
    fn peek(&mut self) -> Result<Option<u8>> {
        loop {
            match self.input.fill_buf()?.first().copied() {
                Some(byte) if byte.is_ascii_whitespace() => self.consume(byte),
                other => return Ok(other),
            }
        }
    }

    fn consume(&mut self, byte: u8) {
        self.position.advance(byte);
        self.input.consume(1);
    }

    fn take(&mut self, byte: u8) -> Result<bool> {
        let is_next = self.peek()? == Some(byte);
        if is_next {
            self.consume(byte);
        }
        Ok(is_next)
    }

    fn expected<T>(&mut self, what: &str) -> Result<T> {
        let found = match self.peek()? {
            Some(byte) => format!("`{}`", byte.escape_ascii()),
            None => "the end of the file".to_owned(),
        };
        self.broken(self.position, format!("expected {what}, found {found}"))
    }

    /// Items with commas between them, after the opening bracket and up to `close`.
    fn items(&mut self, close: u8, mut item: impl FnMut(&mut Self) -> Result) -> Result {
        if self.take(close)? {
            return Ok(());
        }
        loop {
            item(self)?;
            if self.take(close)? {
                return Ok(());
            }
            if !self.take(b',')? {
                return self.expected(&format!("`,` or `{}`", char::from(close)));
            }
        }
    }

    fn document(&mut self, depth: usize) -> Result {
        self.peek()?;
        let start = self.position;
        if depth > JSON_WRAPPERS {
            self.broken(start, "nested too deeply for a file of traces")
        } else if self.take(b'[')? {
            self.items(b']', |parser| parser.document(depth + 1))
        } else if self.take(b'{')? {
            let (mut shape, mut object) = (Shape::default(), b"{".to_vec());
            let mut marks = Marks::new(start);
            self.items(b'}', |parser| {
                parser.member(depth, &mut shape, &mut object, &mut marks)
            })?;
            let is_empty = object.len() == 1;
            object.push(b'}');
            match shape.kind() {
                _ if is_empty => {}
                Kind::Wrapper => {}
                Kind::OtherSignal => self.output.sink.ignored(true),
                Kind::Unknown => self.output.sink.ignored(false),
                Kind::ResourceSpans => {
                    self.value = [PREFIX, &object].concat();
                    self.resource_spans(&marks, 0, false)?;
                }
                Kind::Other(format, before, after) => {
                    object.splice(..0, before.bytes());
                    object.extend(after.bytes());
                    self.output.translate(format, &object, |error, offset| {
                        let offset = offset.saturating_sub(before.len());
                        marks.position(&object[before.len()..], offset).error(error)
                    })?;
                }
            }
            Ok(())
        } else {
            self.expected("a JSON object with spans")
        }
    }

    /// Reads the spans of a member that wraps them. Any other member is appended to `object`.
    fn member(
        &mut self,
        depth: usize,
        shape: &mut Shape,
        object: &mut Vec<u8>,
        marks: &mut Marks,
    ) -> Result {
        if self.peek()? != Some(b'"') {
            return self.expected("the name of a member");
        }
        self.cut(b"")?;
        if !self.take(b':')? {
            return self.expected("`:`");
        }
        let next = self.peek()?;
        match &self.value[..] {
            b"\"resourceSpans\"" | b"\"resource_spans\"" | b"\"batches\"" if next != Some(b'n') => {
                let is_download = self.value == b"\"batches\"";
                if !self.take(b'[')? {
                    return self.expected("an array");
                }
                shape.is_wrapper = true;
                let mut index = 0;
                self.items(b']', |parser| {
                    parser.peek()?;
                    let start = parser.position;
                    parser.cut(PREFIX)?;
                    index += 1;
                    parser.resource_spans(&Marks::new(start), index - 1, is_download)
                })
            }
            b"\"trace\"" | b"\"result\"" | b"\"data\"" | b"\"hits\"" | b"\"_source\""
                if matches!(next, Some(b'{' | b'[')) =>
            {
                shape.is_wrapper = true;
                self.document(depth + 1)
            }
            name => {
                if object.len() > 1 {
                    object.push(b',');
                }
                let from = object.len();
                object.extend_from_slice(name);
                marks.0.push((object.len() + 1, self.position));
                self.cut(b":")?;
                shape.note(&object[from..], &self.value);
                object.extend_from_slice(&self.value);
                match object.len() > RECORD_BYTES {
                    true => self.broken(
                        self.position,
                        format!("an object exceeds the limit of {RECORD_BYTES} bytes"),
                    ),
                    false => Ok(()),
                }
            }
        }
    }

    /// `value` has `PREFIX` and the element that `marks` locate. `is_download`: Grafana may have written it.
    fn resource_spans(&mut self, marks: &Marks, index: usize, is_download: bool) -> Result {
        self.value.extend_from_slice(SUFFIX);
        let request = json_to_protobuf(&self.value).or_else(|error| {
            let repaired = is_download.then(|| grafana::repair(&self.value)).flatten();
            let request = repaired.and_then(|text| json_to_protobuf(&text).ok());
            request.ok_or(error)
        });
        let start = marks.position(&[], 0);
        let error = match request {
            Ok(request) => return self.output.otlp(&request, |error| start.error(error)),
            Err(error) => error,
        };
        let lines = self.value.split_inclusive(|byte| *byte == b'\n');
        let before: usize = lines
            .take(error.line.saturating_sub(1))
            .map(<[u8]>::len)
            .sum();
        let offset = (before + error.column).saturating_sub(PREFIX.len() + 1);
        let position = marks.position(&self.value[PREFIX.len()..], offset);
        let path = error.path.replacen("[0]", &format!("[{index}]"), 1);
        self.output
            .invalid(position.error(format!("{path}: {}", error.message)))
    }

    /// Sets `value` to `prefix` and the text of the next value. Only its brackets and quotes are looked at.
    fn cut(&mut self, prefix: &[u8]) -> Result {
        if matches!(self.peek()?, None | Some(b',' | b']' | b'}')) {
            return self.expected("a value");
        }
        self.value.clear();
        self.value.extend_from_slice(prefix);
        let (start, mut extent) = (self.position, Extent::default());
        while !extent.is_complete {
            let chunk = self.input.fill_buf()?;
            if chunk.is_empty() {
                return self.broken(
                    start,
                    "the file ends inside this value; it may be truncated",
                );
            }
            let used = extent.scan(chunk, &mut self.position);
            self.value.extend_from_slice(&chunk[..used]);
            self.input.consume(used);
            if let Some(fault) = extent.fault {
                return self.broken(self.position, fault);
            }
            if self.value.len() > RECORD_BYTES {
                let why = format!("this value exceeds the limit of {RECORD_BYTES} bytes");
                return self.broken(start, why);
            }
        }
        Ok(())
    }
}

/// Finds the end of one value.
#[derive(Default)]
struct Extent {
    depth: usize,
    in_string: bool,
    is_escaped: bool,
    is_complete: bool,
    /// The last byte that is no whitespace.
    last: u8,
    /// Why the next byte cannot belong to the value.
    fault: Option<&'static str>,
}

impl Extent {
    /// How many bytes of the chunk belong to the value.
    fn scan(&mut self, chunk: &[u8], position: &mut Position) -> usize {
        for (index, &byte) in chunk.iter().enumerate() {
            match (self.in_string, byte) {
                (true, b'\n') => {
                    self.fault = Some("the line ends inside a string; it may be truncated");
                    return index;
                }
                (false, b'{')
                    if position.column == 1 && self.depth > 0 && !b"[,:".contains(&self.last) =>
                {
                    self.fault = Some("a document begins inside another, which may be truncated");
                    return index;
                }
                (true, _) if self.is_escaped => self.is_escaped = false,
                (true, b'\\') => self.is_escaped = true,
                (true, b'"') => (self.in_string, self.is_complete) = (false, self.depth == 0),
                (true, _) => {}
                (false, b'"') => self.in_string = true,
                (false, b'{' | b'[') => self.depth += 1,
                // After a number or a literal.
                (false, b'}' | b']' | b',') if self.depth == 0 => {
                    self.is_complete = true;
                    return index;
                }
                (false, b'}' | b']') => {
                    self.depth -= 1;
                    self.is_complete = self.depth == 0;
                }
                (false, _) => {}
            }
            if !byte.is_ascii_whitespace() {
                self.last = byte;
            }
            position.advance(byte);
            if self.is_complete {
                return index + 1;
            }
        }
        chunk.len()
    }
}
