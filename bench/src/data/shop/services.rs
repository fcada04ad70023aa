//! The services of the shop and their instrumentation libraries.

/// Pods of each service.
pub const PODS: usize = 3;

/// A service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "names say it")]
pub enum Service {
    Frontend,
    Catalog,
    Currency,
    Recommendation,
    Checkout,
    Payment,
    Cart,
    Shipping,
    Email,
    Fraud,
    Accounting,
    Ads,
}

/// What a service's resource says of it.
pub(super) struct Deployment {
    pub name: &'static str,
    pub language: &'static str,
    pub namespace: &'static str,
    pub cluster: &'static str,
}

impl Service {
    pub(super) const ALL: [Self; 12] = [
        Self::Frontend,
        Self::Catalog,
        Self::Currency,
        Self::Recommendation,
        Self::Checkout,
        Self::Payment,
        Self::Cart,
        Self::Shipping,
        Self::Email,
        Self::Fraud,
        Self::Accounting,
        Self::Ads,
    ];

    /// `service.name`
    pub fn name(self) -> &'static str {
        self.deployment().name
    }

    pub(super) fn deployment(self) -> Deployment {
        let (name, language, namespace, cluster) = match self {
            Self::Frontend => ("frontend", "nodejs", "store", "eu-1"),
            Self::Catalog => ("catalog", "go", "store", "us-1"),
            Self::Currency => ("currency", "cpp", "store", "us-1"),
            Self::Recommendation => ("recommendation", "python", "models", "us-2"),
            Self::Checkout => ("checkout", "go", "store", "eu-1"),
            Self::Payment => ("payment", "java", "billing", "eu-2"),
            Self::Cart => ("cart", "dotnet", "store", "eu-1"),
            Self::Shipping => ("shipping", "rust", "delivery", "us-1"),
            Self::Email => ("email", "ruby", "delivery", "eu-2"),
            Self::Fraud => ("fraud", "java", "billing", "eu-2"),
            Self::Accounting => ("accounting", "go", "billing", "eu-2"),
            Self::Ads => ("ads", "java", "models", "us-2"),
        };
        Deployment {
            name,
            language,
            namespace,
            cluster,
        }
    }
}

/// An instrumentation scope.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "names say it")]
pub enum Scope {
    Http,
    Grpc,
    Sql,
    Kafka,
    Application,
}

impl Scope {
    /// In the order of the variants.
    pub(super) const NAMES: [&str; 5] = [
        "io.opentelemetry.http",
        "io.opentelemetry.grpc",
        "io.opentelemetry.sql",
        "io.opentelemetry.kafka",
        "shop.application",
    ];
}
