//! Hands records to the sink, as OTLP.

use std::fmt::Display;

use vivace_formats::{Format, Options, Translator};
use vivace_protocol::otlp::ScanError;

use crate::limits::RECORD_BYTES;
use crate::traces::{InputError, SinkError, TraceSink};

pub struct Output<'s> {
    pub sink: &'s mut dyn TraceSink,
    /// The number and offset of the length-prefixed record that is being read.
    pub record: Option<(u64, u64)>,
    translator: Translator,
    translated: Vec<u8>,
}

impl<'s> Output<'s> {
    pub fn new(sink: &'s mut dyn TraceSink) -> Self {
        Self {
            sink,
            record: None,
            translator: Translator::new(),
            translated: Vec::new(),
        }
    }

    pub fn otlp(
        &mut self,
        request: &[u8],
        locate: impl FnOnce(ScanError) -> InputError,
    ) -> Result<(), InputError> {
        match self.sink.request(request) {
            Ok(()) => Ok(()),
            Err(SinkError::Invalid(error)) => self.invalid(locate(error)),
            Err(SinkError::Stop) => Err(InputError::new("reading was stopped".to_owned())),
        }
    }

    /// `locate` also gets the offset in `input` of what is wrong.
    pub fn translate(
        &mut self,
        format: Format,
        input: &[u8],
        locate: impl Fn(&dyn Display, usize) -> InputError,
    ) -> Result<(), InputError> {
        let options = Options {
            parse_string_tags: false,
            max_output_bytes: RECORD_BYTES,
        };
        let mut request = std::mem::take(&mut self.translated);
        request.clear();
        let done = match self
            .translator
            .to_otlp(format, input, &options, &mut request)
        {
            Ok(_) => self.otlp(&request, |error| locate(&error, 0)),
            Err(error) => self.invalid(locate(&error, error.offset())),
        };
        self.translated = request;
        done
    }

    pub fn invalid(&mut self, error: InputError) -> Result<(), InputError> {
        let error = self.in_record(error);
        self.sink.invalid(error)
    }

    /// Names the current record, unless the error does already.
    pub fn in_record(&self, error: InputError) -> InputError {
        match self.record {
            Some((number, offset)) if !error.names_record => InputError {
                message: format!("record {number} at byte {offset}: {error}"),
                names_record: true,
            },
            _ => error,
        }
    }
}
