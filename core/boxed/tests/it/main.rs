//! A boxed function behaves like the `async fn` that it was written as.

use std::cell::RefCell;
use std::error::Error;
use std::fmt::Display;

use vivace_boxed::boxed;
use vivace_pause::{Yield, block_on};

type Log = RefCell<Vec<&'static str>>;

struct Dropped<'l>(&'static str, &'l Log);

impl Drop for Dropped<'_> {
    fn drop(&mut self) {
        self.1.borrow_mut().push(self.0);
    }
}

macro_rules! drops {
    ($(#[$attribute:meta])? $name:ident) => {
        impl Dropped<'_> {
            $(#[$attribute])?
            async fn $name(self, _unused: Dropped<'_>, _: Dropped<'_>, (log, _): (&Log, Dropped<'_>)) {
                let _local = Dropped("local", log);
                Yield::when(true).await;
                log.borrow_mut().push("body");
            }
        }
    };
}
drops!(plain);
drops!(
    #[boxed]
    in_box
);

#[test]
fn nothing_runs_before_the_first_poll_and_arguments_are_dropped_in_the_same_order() {
    let log = Log::default();
    let new = |name| Dropped(name, &log);
    block_on(new("self").plain(new("a"), new("b"), (&log, new("c"))));
    let expected = log.take();
    assert_eq!(expected, ["body", "local", "c", "b", "a", "self"]);

    let future = new("self").in_box(new("a"), new("b"), (&log, new("c")));
    assert!(log.borrow().is_empty());
    block_on(future);
    assert_eq!(log.take(), expected);
}

struct Words<'t>(Vec<&'t str>);

impl<'t> Words<'t> {
    #[boxed]
    async fn new(text: &'t str) -> Self {
        Self(text.split(' ').collect())
    }

    #[boxed]
    async fn find(&self, mut prefix: &str, is_wanted: &impl Fn(&str) -> bool) -> Option<&str> {
        prefix = prefix.trim();
        let mut words = self.0.iter().copied();
        words.find(|word| word.starts_with(prefix) && is_wanted(word))
    }
}

#[test]
fn the_output_borrows_as_elision_says() {
    #[boxed]
    async fn first(text: &str) -> &str {
        &text[..1]
    }

    let text = "ab bc bcd".to_owned();
    let words = block_on(Words::new(&text));
    let found = block_on(words.find(&" b".to_uppercase().to_lowercase(), &|word| word.len() > 2));
    assert_eq!(found, Some("bcd"));
    assert_eq!(block_on(first(&text)), "a");
}

#[test]
fn errors_and_returns_are_converted() {
    #[boxed]
    async fn parse<T: Display>(value: T) -> Result<Box<dyn Display>, Box<dyn Error>> {
        let number: u8 = value.to_string().parse()?;
        if number == 0 {
            return Ok(Box::new("none"));
        }
        Ok(Box::new(number))
    }

    assert_eq!(block_on(parse(0)).unwrap().to_string(), "none");
    assert_eq!(block_on(parse("7")).unwrap().to_string(), "7");
    let error = block_on(parse(256)).err().unwrap();
    assert!(error.is::<std::num::ParseIntError>());
}

#[test]
fn a_send_future_moves_to_another_thread() {
    #[boxed(Send)]
    async fn double(number: u8) -> u8 {
        number * 2
    }

    let future = double(4);
    assert_eq!(std::thread::spawn(|| block_on(future)).join().unwrap(), 8);
}
