//! Gives the tests of one crate the Cargo features of the whole workspace, so that they reuse its build.
//!
//! Cargo unifies features over the packages on its command line. `./test.sh only` names this one beside the crate under test, which
//! turns on the features of its dev-dependencies without building them. `.ci/lint/run.sh features` checks that none is missing.
