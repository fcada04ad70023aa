//! Services and operations: the values of `resource.service.name` and `name`.

use std::collections::BTreeSet;

use vivace_protocol::internal::Caller;
use vivace_traceql::{Expr, Kind};

use super::missing::Missing;
use super::search::{Range, filter, of_kind, of_service};
use super::{NO_SERVICE, kind_named};
use crate::api::Api;
use crate::error::QueryError;
use crate::execute::TagsOf;
use crate::params::{BadParameter, Extent, RawTags};
use crate::schedule::Submission;

const CUT: &str = "The list was cut at max_bytes_per_tag_values_query";

/// The lists of one request.
pub struct Names<'a> {
    api: &'a Api,
    callers: &'a [Caller],
    range: Range,
    pub missing: Missing,
}

impl<'a> Names<'a> {
    pub fn new(api: &'a Api, callers: &'a [Caller], range: Range) -> Self {
        Self {
            api,
            callers,
            range,
            missing: Missing::default(),
        }
    }

    pub async fn services(&mut self) -> Result<BTreeSet<String>, QueryError> {
        let mut services = self.values("resource.service.name", Vec::new()).await?;
        if services.remove("") {
            services.insert(NO_SERVICE.to_owned());
        }
        Ok(services)
    }

    pub async fn operation_names(&mut self, service: &str) -> Result<BTreeSet<String>, QueryError> {
        self.values("name", vec![of_service(service)]).await
    }

    /// Names with their span kinds, sorted; of one kind unless `kind` is empty. Spans without a kind count as internal, as in Jaeger.
    pub async fn operations(
        &mut self,
        service: &str,
        kind: &str,
    ) -> Result<BTreeSet<(String, &'static str)>, QueryError> {
        if service.is_empty() {
            return Err(BadParameter("the parameter service is required".into()).into());
        }
        let shown = |kind| match kind {
            Kind::Unspecified => Kind::Internal,
            kind => kind,
        };
        let invalid = || BadParameter(format!("invalid span kind {kind:?}"));
        let wanted = (!kind.is_empty()).then(|| kind_named(kind).ok_or_else(invalid));
        let wanted = wanted.transpose()?.map(shown);
        let present = self.values("kind", vec![of_service(service)]).await?;
        let mut operations = BTreeSet::new();
        for kind in present.iter().filter_map(|name| kind_named(name)) {
            if wanted.is_none_or(|wanted| wanted == shown(kind)) {
                let names = self.values("name", vec![of_service(service), of_kind(kind)]);
                let names = names.await?.into_iter();
                operations.extend(names.map(|name| (name, shown(kind).name())));
            }
        }
        Ok(operations)
    }

    async fn values(
        &mut self,
        name: &str,
        conditions: Vec<Expr>,
    ) -> Result<BTreeSet<String>, QueryError> {
        let (api, callers) = (self.api, self.callers);
        let Some(time) = api.jaeger_time(callers, self.range)? else {
            return Ok(BTreeSet::new());
        };
        let is_filtered = !conditions.is_empty();
        let raw = RawTags {
            scope: String::new(),
            name: name.to_owned(),
            query: match is_filtered {
                true => filter(conditions),
                false => String::new(),
            },
            extent: Ok(Extent {
                time,
                ..Extent::default()
            }),
        };
        let plan = api.plan_tags(callers, &raw, TagsOf::Values { v1: false })?;
        // Tag queries drop a filter that they cannot use.
        if is_filtered && plan.filter.is_none() {
            return Err(BadParameter("invalid service name".into()).into());
        }
        api.check_deny_list_as(
            &TagsOf::Values { v1: false }.path(name),
            &[("q", &raw.query)],
        )?;
        let found =
            api.schedule_for_result(callers, Submission::tags(&raw, &plan), async |query| {
                let mut run = api.tags(query, &plan).await?;
                run.advance(None).await?;
                let (is_full, progress) = (run.is_full(), run.progress());
                Ok(((run.into_answer().await, is_full), progress))
            });
        let ((found, is_full), progress) = found.await?;
        self.missing.gaps.merge(&progress.gaps);
        if is_full {
            self.missing.add("size limit", CUT.into());
        }
        let values = found.values.into_iter();
        Ok(values.map(|(_, value)| value.into()).collect())
    }
}
