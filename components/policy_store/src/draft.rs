//! Sets for callers that evaluate them without putting them in force.

use serde_json::Value;
use uuid::Uuid;
use vivace_boxed::boxed;
use vivace_sampling::{Checked, PolicySet};
use vivace_shards::side;
use vivace_storage::Storage;

use crate::api::request;
use crate::current::Current;
use crate::edit::{Change, Edit};
use crate::effective::unix_seconds;
use crate::policies::PolicyStore;
use crate::refusal::PolicyApiError;

/// A set that is not stored, beside the one that it would replace.
pub struct Draft {
    pub checked: Checked,
    /// Has no policies if the stored set is unusable: all spans are kept then.
    pub current: PolicySet,
}

impl PolicyStore {
    /// The tenant's set as the bucket has it now, active or not.
    pub(crate) async fn current(
        &self,
        storage: &Storage,
        tenant: &str,
    ) -> Result<Current, PolicyApiError> {
        let object = self.read(storage).await?.usable()?;
        let (this, tenant) = (self.clone(), tenant.to_owned());
        Ok(side::blocking(move || Current::of(&this, &object, &tenant, unix_seconds())).await?)
    }

    /// Validates a document as `PUT /policy-set` does. None: the draft is the current set.
    #[boxed]
    pub async fn draft(
        &self,
        storage: &Storage,
        tenant: &str,
        document: Option<Value>,
    ) -> Result<Draft, PolicyApiError> {
        let current = self.current(storage, tenant).await?;
        let (this, tenant) = (self.clone(), tenant.to_owned());
        side::blocking(move || {
            let checked = match document {
                Some(document) => {
                    let change = Change {
                        tenant,
                        edit: Edit::Replace(request::policy_set(document)),
                        author: String::new(),
                        if_match: None,
                        is_dry_run: true,
                        id: Uuid::nil(),
                    };
                    let edited = change.apply(&this, &current, unix_seconds())?;
                    Checked {
                        set: edited.after.usable()?.clone(),
                        warnings: edited.warnings,
                    }
                }
                None => {
                    let set = current.usable()?.clone();
                    let warnings = set.check().map_err(PolicyApiError::invalid)?;
                    Checked { set, warnings }
                }
            };
            let unusable = PolicySet {
                version: current.version,
                ..PolicySet::default()
            };
            Ok(Draft {
                checked,
                current: current.set.unwrap_or(unusable),
            })
        })
        .await?
    }
}
