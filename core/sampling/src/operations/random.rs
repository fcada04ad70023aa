//! Tells random IDs, such as `x7Kq2ZpL0a`, from identifiers, such as `ListObjectsV2`.

const MIN_BYTES: usize = 10;

/// Numbers, words that may begin with a capital, and runs of capitals.
fn parts(mut rest: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let run = |from: usize, belongs: fn(&u8) -> bool| {
            rest[from..].iter().take_while(|one| belongs(one)).count()
        };
        let length = match run(0, u8::is_ascii_uppercase) {
            0 => run(0, u8::is_ascii_digit).max(run(0, u8::is_ascii_lowercase)),
            1 => 1 + run(1, u8::is_ascii_lowercase),
            capitals => capitals - run(capitals, u8::is_ascii_lowercase).min(1),
        };
        rest.split_off(..length).filter(|part| !part.is_empty())
    })
}

fn is_pronounceable(part: &[u8]) -> bool {
    let is_vowel = |letter: &u8| b"aeiouy".contains(&letter.to_ascii_lowercase());
    let vowels = part.iter().filter(|letter| is_vowel(letter)).count();
    part.len() >= 3 && 4 * vowels >= part.len() && part.split(is_vowel).all(|run| run.len() < 5)
}

/// Of a word of ASCII letters and digits.
pub(crate) fn looks_random(word: &[u8]) -> bool {
    let length = word.len();
    if length < MIN_BYTES {
        return false;
    }
    let readable = parts(word).filter(|part| is_pronounceable(part));
    let readable: usize = readable.map(<[u8]>::len).sum();
    match parts(word).filter(|part| part[0].is_ascii_digit()).count() {
        0 => 3 * parts(word).count() >= length && 2 * readable < length,
        1 => 2 * readable < length,
        2 => 2 * readable < length + length / 5,
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use crate::operations::mask_ids;

    fn masked(name: &str) -> String {
        let mut masked = String::new();
        mask_ids(name, &mut masked);
        masked
    }

    #[test]
    fn most_random_ids_are_masked_whole() {
        let letters = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ".as_bytes();
        let mut random = fastrand::Rng::with_seed(1);
        for (alphabet, length) in [(62, 10), (62, 14), (36, 10), (36, 14), (62, 18)] {
            let names = (0..1000).map(|_| {
                let id = (0..length).map(|_| char::from(letters[random.usize(..alphabet)]));
                format!("GET /für/acct_{}/edit", String::from_iter(id))
            });
            let whole = names.filter(|name| masked(name) == "GET /für/acct_*/edit");
            assert!(whole.count() > 750, "{length} of {alphabet}");
        }
    }

    #[test]
    fn identifiers_stay() {
        let names = "S3.ListObjectsV2 S3PutObject /oauth2callback base64Encode x509Certificate EC2DescribeInstances \
                     getUserV2ById v1beta1Service Route53Domains XMLHttpRequest strengthscheck";
        assert_eq!(masked(names), names);
    }
}
