//! Every maximum of the command.

/// The file of policies.
pub const POLICY_FILE_BYTES: usize = 64 << 20;
