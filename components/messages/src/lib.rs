//! Messages between shards, and the types that they carry; see README.md.
