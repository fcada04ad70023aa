//! Tokens: `tgw1_`, an ID, `_`, a secret and check digits, all in base 62.

use ring::rand::{SecureRandom, SystemRandom};

pub const PREFIX: &str = "tgw1_";
const ID_DIGITS: usize = 16;
/// Just over 256 bits.
const SECRET_DIGITS: usize = 43;
const CHECK_DIGITS: usize = 6;
const SEPARATOR_AT: usize = PREFIX.len() + ID_DIGITS;
const CHECKED_BYTES: usize = SEPARATOR_AT + 1 + SECRET_DIGITS;
/// Of a whole token.
pub const BYTES: usize = CHECKED_BYTES + CHECK_DIGITS;
const DIGITS: &[u8; 62] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

#[derive(Debug, thiserror::Error)]
#[error("the operating system provides no random numbers")]
pub struct NoRandomness;

/// A new token. It has no `Debug` or `Display`, so that it can't be logged by accident.
#[derive(Clone)]
pub struct Secret(String);

impl Secret {
    pub fn generate() -> Result<Self, NoRandomness> {
        let mut text = format!(
            "{PREFIX}{}_{}",
            random_digits(ID_DIGITS)?,
            random_digits(SECRET_DIGITS)?
        );
        text.extend(check_digits(text.as_bytes()).map(char::from));
        Ok(Self(text))
    }

    /// The public part.
    pub fn id(&self) -> &str {
        &self.0[PREFIX.len()..SEPARATOR_AT]
    }

    pub fn reveal(&self) -> &str {
        &self.0
    }
}

pub fn random_digits(count: usize) -> Result<String, NoRandomness> {
    let mut text = String::with_capacity(count);
    while text.len() < count {
        let mut bytes = [0; 64];
        SystemRandom::new()
            .fill(&mut bytes)
            .map_err(|_| NoRandomness)?;
        // Two of the 64 values are discarded, so all digits are equally likely.
        let digits = bytes
            .iter()
            .filter_map(|byte| DIGITS.get(usize::from(byte % 64)));
        text.extend(
            digits
                .take(count - text.len())
                .map(|digit| char::from(*digit)),
        );
    }
    Ok(text)
}

fn check_digits(checked: &[u8]) -> [u8; CHECK_DIGITS] {
    let mut sum = crc32fast::hash(checked);
    let mut digits = [0; CHECK_DIGITS];
    for digit in digits.iter_mut().rev() {
        *digit = DIGITS[(sum % 62) as usize];
        sum /= 62;
    }
    digits
}

/// Whether a text could be a token: a mistyped or truncated one is not.
pub fn is_well_formed(text: &str) -> bool {
    let Some((checked, check)) = text.as_bytes().split_at_checked(CHECKED_BYTES) else {
        return false;
    };
    let fits = |(at, byte): (usize, &u8)| match at {
        SEPARATOR_AT => *byte == b'_',
        _ => byte.is_ascii_alphanumeric(),
    };
    text.starts_with(PREFIX)
        && checked.iter().enumerate().skip(PREFIX.len()).all(fits)
        && check == check_digits(checked)
}
