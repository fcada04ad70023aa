//! Values and fields for other processes. A form here belongs to a version of their messages and stays as it is: a new version gets new
//! forms beside these.

use rkyv::{Archive, Serialize};
use thiserror::Error;

use crate::ast::{Attribute, Field, Kind, Scope, Static, Status};

/// A message whose parts have the right forms, but say what can't be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct Damage(pub &'static str);

/// A `Static`.
#[derive(Archive, Serialize)]
pub enum ValueForm {
    One(ScalarForm),
    Ints(Vec<i64>),
    Floats(Vec<f64>),
    Texts(Vec<String>),
    Bools(Vec<bool>),
    Mixed(Vec<ScalarForm>),
}

/// A `Static` that is no list.
#[derive(Archive, Serialize)]
pub enum ScalarForm {
    Nil,
    Int(i64),
    Float(f64),
    Text(String),
    Bool(bool),
    Duration(i64),
    /// Its keyword.
    Status(String),
    /// Its keyword.
    Kind(String),
}

impl From<&Static> for ValueForm {
    fn from(value: &Static) -> Self {
        match value {
            Static::IntArray(values) => Self::Ints(values.clone()),
            Static::FloatArray(values) => Self::Floats(values.clone()),
            Static::StringArray(values) => {
                Self::Texts(values.iter().map(|text| text.to_string()).collect())
            }
            Static::BoolArray(values) => Self::Bools(values.clone()),
            Static::MixedArray(values) => Self::Mixed(values.iter().map(scalar).collect()),
            one => Self::One(scalar(one)),
        }
    }
}

fn scalar(value: &Static) -> ScalarForm {
    match value {
        Static::Int(number) => ScalarForm::Int(*number),
        Static::Float(number) => ScalarForm::Float(*number),
        Static::String(text) => ScalarForm::Text(text.to_string()),
        Static::Bool(bit) => ScalarForm::Bool(*bit),
        Static::Duration(nanos) => ScalarForm::Duration(*nanos),
        Static::Status(status) => ScalarForm::Status(status.name().to_owned()),
        Static::Kind(kind) => ScalarForm::Kind(kind.name().to_owned()),
        // Lists have no lists in them.
        Static::Nil
        | Static::IntArray(_)
        | Static::FloatArray(_)
        | Static::StringArray(_)
        | Static::BoolArray(_)
        | Static::MixedArray(_) => ScalarForm::Nil,
    }
}

impl ArchivedValueForm {
    pub fn read(&self) -> Result<Static, Damage> {
        Ok(match self {
            Self::One(value) => value.read()?,
            Self::Ints(values) => {
                Static::IntArray(values.iter().map(|one| one.to_native()).collect())
            }
            Self::Floats(values) => {
                Static::FloatArray(values.iter().map(|one| one.to_native()).collect())
            }
            Self::Texts(values) => {
                Static::StringArray(values.iter().map(|one| one.as_str().into()).collect())
            }
            Self::Bools(values) => Static::BoolArray(values.to_vec()),
            Self::Mixed(values) => {
                let values = values.iter().map(ArchivedScalarForm::read);
                Static::MixedArray(values.collect::<Result<_, _>>()?)
            }
        })
    }
}

impl ArchivedScalarForm {
    fn read(&self) -> Result<Static, Damage> {
        const STATUSES: [Status; 3] = [Status::Error, Status::Ok, Status::Unset];
        const KINDS: [Kind; 6] = [
            Kind::Unspecified,
            Kind::Internal,
            Kind::Client,
            Kind::Server,
            Kind::Producer,
            Kind::Consumer,
        ];
        Ok(match self {
            Self::Nil => Static::Nil,
            Self::Int(number) => Static::Int(number.to_native()),
            Self::Float(number) => Static::Float(number.to_native()),
            Self::Text(text) => Static::String(text.as_str().into()),
            Self::Bool(bit) => Static::Bool(*bit),
            Self::Duration(nanos) => Static::Duration(nanos.to_native()),
            Self::Status(word) => {
                let found = STATUSES.into_iter().find(|one| one.name() == word.as_str());
                Static::Status(found.ok_or(Damage("unknown status"))?)
            }
            Self::Kind(word) => {
                let found = KINDS.into_iter().find(|one| one.name() == word.as_str());
                Static::Kind(found.ok_or(Damage("unknown span kind"))?)
            }
        })
    }
}

/// A `Field`.
#[derive(Archive, Serialize)]
pub enum FieldForm {
    /// Its canonical name.
    Intrinsic(String),
    Attribute {
        /// The word, which is empty for unscoped ones.
        scope: String,
        parent: bool,
        key: String,
    },
}

impl From<&Field> for FieldForm {
    fn from(field: &Field) -> Self {
        match field {
            Field::Intrinsic(intrinsic) => Self::Intrinsic(intrinsic.name().to_owned()),
            Field::Attribute(attribute) => Self::Attribute {
                scope: attribute.scope.name().to_owned(),
                parent: attribute.parent,
                key: attribute.key.to_string(),
            },
        }
    }
}

impl ArchivedFieldForm {
    pub fn read(&self) -> Result<Field, Damage> {
        const SCOPES: [Scope; 6] = [
            Scope::Unscoped,
            Scope::Span,
            Scope::Resource,
            Scope::Event,
            Scope::Link,
            Scope::Instrumentation,
        ];
        match self {
            Self::Intrinsic(name) => match Field::parse(name) {
                Ok(field @ Field::Intrinsic(_)) => Ok(field),
                _ => Err(Damage("unknown intrinsic")),
            },
            Self::Attribute { scope, parent, key } => {
                let found = SCOPES.into_iter().find(|one| one.name() == scope.as_str());
                Ok(Field::Attribute(Attribute {
                    scope: found.ok_or(Damage("unknown scope"))?,
                    parent: *parent,
                    key: key.as_str().into(),
                }))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rkyv::rancor::Error;

    use super::*;
    use crate::ast::Intrinsic;

    #[test]
    fn every_value_arrives() {
        let texts = ["", "a text that is longer than eight bytes"].map(Into::into);
        let mut all = vec![
            Static::Nil,
            Static::Int(i64::MIN),
            Static::Float(f64::NAN),
            Static::Bool(true),
            Static::Duration(-1),
            Static::IntArray(vec![1, -2]),
            Static::FloatArray(vec![0.5]),
            Static::StringArray(texts.into()),
            Static::BoolArray(vec![true, false]),
        ];
        all.extend([Status::Error, Status::Ok, Status::Unset].map(Static::Status));
        all.push(Static::Kind(Kind::Unspecified));
        all.push(Static::MixedArray(all[..5].to_vec()));
        for value in all {
            let bytes = rkyv::to_bytes::<Error>(&ValueForm::from(&value)).unwrap();
            let form = rkyv::access::<ArchivedValueForm, Error>(&bytes).unwrap();
            assert_eq!(form.read(), Ok(value));
        }
    }

    #[test]
    fn every_field_arrives() {
        let attributes = [
            Field::attribute(Scope::Unscoped, ""),
            Field::attribute(Scope::Instrumentation, "a \"b\""),
        ];
        for field in Intrinsic::ALL
            .map(Field::Intrinsic)
            .into_iter()
            .chain(attributes)
        {
            let bytes = rkyv::to_bytes::<Error>(&FieldForm::from(&field)).unwrap();
            let form = rkyv::access::<ArchivedFieldForm, Error>(&bytes).unwrap();
            assert_eq!(form.read(), Ok(field));
        }
    }
}
