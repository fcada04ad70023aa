//! What a query requires, as a formula over terms.

use vivace_columns::Column;
use vivace_engine::Required;

use super::index::Granules;
use super::limits::TERMS;
use super::term::{Key, Term};

/// The terms to look up for a query, and how their answers combine.
#[derive(Debug)]
pub struct Lookup {
    terms: Vec<Term>,
    formula: Formula,
}

#[derive(Debug)]
enum Formula {
    /// Its position in `Lookup::terms`.
    Term(usize),
    All(Vec<Formula>),
    Any(Vec<Formula>),
}

impl Lookup {
    /// None: the index cannot rule anything out.
    pub fn new(required: &Required) -> Option<Self> {
        let mut terms = Vec::new();
        let formula = Formula::new(required, &mut terms)?;
        Some(Self { terms, formula })
    }

    /// No two are equal.
    pub fn terms(&self) -> &[Term] {
        &self.terms
    }

    /// The granules that may match, given those that may contain each term.
    pub fn evaluate(&self, by_term: &[Granules]) -> Granules {
        self.formula.evaluate(by_term)
    }
}

impl Formula {
    /// None: always true; `terms` is unchanged then.
    fn new(required: &Required, terms: &mut Vec<Term>) -> Option<Self> {
        let term = match required {
            // Every span has its intrinsics, and most chunks have events.
            Required::Column(Column::Intrinsic(_))
            | Required::Between(Column::Intrinsic(_), ..) => return None,
            Required::Column(column) | Required::Between(column, ..) => {
                Key::of_column(column)?.present()
            }
            Required::Value(column, needle) => Key::of_column(column)?.needle(needle),
            Required::All(parts) => {
                let parts = parts.iter().filter_map(|part| Self::new(part, terms));
                let parts: Vec<Self> = parts.collect();
                return (!parts.is_empty()).then_some(Self::All(parts));
            }
            Required::Any(parts) => {
                let before = terms.len();
                let parts: Option<_> = parts.iter().map(|part| Self::new(part, terms)).collect();
                if parts.is_none() {
                    terms.truncate(before);
                }
                return parts.map(Self::Any);
            }
        };
        let known = terms.iter().position(|known| *known == term);
        if known.is_none() && terms.len() < TERMS {
            terms.push(term);
            return Some(Self::Term(terms.len() - 1));
        }
        known.map(Self::Term)
    }

    fn evaluate(&self, by_term: &[Granules]) -> Granules {
        let of = |part: &Self| part.evaluate(by_term);
        match self {
            Self::Term(number) => by_term.get(*number).copied().unwrap_or(Granules::MAX),
            Self::All(parts) => parts.iter().map(of).fold(Granules::MAX, |a, b| a & b),
            Self::Any(parts) => parts.iter().map(of).fold(0, |a, b| a | b),
        }
    }
}
