//! The parts of sampler messages that unsampled queries use.

use bytes::Bytes;
use vivace_query_frontend_io::RecentRange;

/// Unix nanoseconds, both included.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Window {
    #[prost(uint64, tag = 1)]
    pub start: u64,
    #[prost(uint64, tag = 2)]
    pub end: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct RangeJob {
    /// As queriers get it, with the tenant and the reader's label policy.
    #[prost(bytes = "bytes", tag = 1)]
    pub job: Bytes,
    #[prost(message, optional, tag = 2)]
    pub range: Option<Range>,
}

/// A [`RecentRange`] of the request's partition.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Range {
    #[prost(uint64, tag = 1)]
    from: u64,
    #[prost(uint64, tag = 2)]
    to: u64,
    #[prost(uint64, tag = 3)]
    until: u64,
    #[prost(uint64, tag = 4)]
    end: u64,
    #[prost(uint64, tag = 5)]
    bytes: u64,
    #[prost(uint64, tag = 6)]
    newest: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct Answer {
    /// For a [`Window`].
    #[prost(message, repeated, tag = 1)]
    pub ranges: Vec<Range>,
    /// For a [`RangeJob`]: its partial result, as queriers send it.
    #[prost(bytes = "bytes", tag = 2)]
    pub partial: Bytes,
    /// Unix nanoseconds: no record that was received later has expired.
    #[prost(uint64, tag = 3)]
    pub complete_since: u64,
    /// Why some records are missing.
    #[prost(string, optional, tag = 4)]
    pub gap: Option<String>,
    /// Why the job has failed, and whether that was for lack of memory.
    #[prost(string, optional, tag = 5)]
    pub error: Option<String>,
    #[prost(bool, tag = 6)]
    pub is_busy: bool,
    /// For a [`Window`], in Unix nanoseconds: when the sampler took the partition over.
    #[prost(uint64, tag = 7)]
    pub restored: u64,
    /// The job has failed at a limit, and would do so again.
    #[prost(bool, tag = 8)]
    pub is_too_large: bool,
}

impl From<&RecentRange> for Range {
    fn from(range: &RecentRange) -> Self {
        Self {
            from: range.offsets.start,
            to: range.offsets.end,
            until: range.until,
            end: range.end,
            bytes: range.bytes,
            newest: range.newest,
        }
    }
}

impl Range {
    /// Offsets come from another process: none of the result lies beyond its `end`.
    pub fn of(self, partition: u32) -> RecentRange {
        let until = self.until.min(self.end);
        RecentRange {
            partition,
            offsets: self.from.min(until)..self.to.min(until),
            until,
            end: self.end,
            bytes: self.bytes,
            newest: self.newest,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::{Question, Request, Response, decode, encode};

    const RANGE: Range = Range {
        from: 1,
        to: 2,
        until: 3,
        end: 4,
        bytes: 5,
        newest: 6,
    };
    const STORED_RANGE: &[u8] = b"\x0c\x08\x01\x10\x02\x18\x03\x20\x04\x28\x05\x30\x06";

    #[test]
    fn messages_of_version_1_stay_readable() {
        let job = RangeJob {
            job: "j".into(),
            range: Some(RANGE),
        };
        for (question, stored) in [
            (
                Question::Ranges(Window { start: 1, end: 2 }),
                b"\x81\x52\x04\x08\x01\x10\x02".to_vec(),
            ),
            (
                Question::Run(job),
                [b"\x81\x5a\x11\x0a\x01j\x12", STORED_RANGE].concat(),
            ),
        ] {
            let request = Request {
                question: Some(question),
                ..Request::default()
            };
            assert_eq!(encode(&request), stored);
            assert_eq!(decode(stored.into()), Ok(request));
        }
        let rest = b"\x12\x01p\x18\x07\x22\x01g\x2a\x01e\x30\x01";
        let stored = [b"\x81\x52\x1b\x0a", STORED_RANGE, rest].concat();
        let answer = Answer {
            ranges: vec![RANGE],
            partial: "p".into(),
            complete_since: 7,
            gap: Some("g".into()),
            error: Some("e".into()),
            is_too_large: false,
            is_busy: true,
            restored: 0,
        };
        let response: Response = decode(stored.into()).unwrap();
        assert_eq!(response.unsampled, Some(answer));
    }
}
