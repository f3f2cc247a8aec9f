//! The `requests!` macro, which declares requests as the rows of a table.

/// Defines a struct for each request, named like its action, and implements `ServiceRequest` for it.
///
/// After the fields and the response, a row gives the request's attributes or just its target, and
/// the future that serves it: one call, or a short `async` block. Implement the trait by hand for a
/// request that needs more.
///
/// A table without the `|request, services, context|` header declares operations that
/// `KeyService::perform` executes. Their first field is the key's `name`, and a row gives the rest:
///
/// - `Wrap { item: WrapItem };` performs one operation whose result has no secret.
/// - `Agree { item: AgreeItem, recipient };` can seal the result's secret to a `recipient`.
/// - `Sign { items: SignItem };` performs a batch whose results have no secrets.
macro_rules! requests {
    (|$request:ident, $services:ident, $context:ident| $(
        $(#[$meta:meta])*
        $name:ident { $($(#[$field_meta:meta])* $field:ident: $type:ty),* $(,)? } -> $response:ty,
        on $attributes:expr, $call:expr;
    )+) => {$(
        $(#[$meta])*
        #[derive(Debug, serde::Deserialize, serde::Serialize)]
        #[serde(deny_unknown_fields)]
        pub struct $name {
            $($(#[$field_meta])* pub $field: $type,)*
        }

        impl $crate::requests::execute::ServiceRequest for $name {
            const ACTION: model_types::Action = model_types::Action::$name;
            type Response = $response;

            fn attributes(&self) -> pipeline::RequestAttributes {
                #[allow(unused_variables, reason = "some targets are constant")]
                let $request = self;
                pipeline::RequestAttributes::from($attributes)
            }

            async fn handle(
                &self,
                $services: &$crate::services::Services,
                $context: &mut pipeline::RequestContext,
            ) -> Result<$response, pipeline::Error> {
                #[allow(unused_variables, reason = "some requests have no fields")]
                let $request = self;
                $call.await
            }
        }
    )+};
    ($($(#[$meta:meta])* $name:ident $fields:tt;)+) => {
        $(requests!(@operation $(#[$meta])* $name $fields);)+
    };
    (@operation $(#[$meta:meta])* $name:ident { item: $item:ty }) => {
        requests! {
            |request, services, context|
            $(#[$meta])*
            $name { name: model_types::KeyName, item: $item } -> super::sealing::OperationResult,
                on &request.name,
                super::sealing::perform_one(&services.keys, context, &request.name, &request.item,
                    None);
        }
    };
    (@operation $(#[$meta:meta])* $name:ident { item: $item:ty, recipient }) => {
        requests! {
            |request, services, context|
            $(#[$meta])*
            $name {
                name: model_types::KeyName,
                item: $item,
                recipient: Option<super::sealing::Recipient>,
            } -> super::sealing::OperationResult,
                on super::sealing::for_recipient(&request.name, request.recipient.as_ref()),
                super::sealing::perform_one(&services.keys, context, &request.name, &request.item,
                    request.recipient.as_ref());
        }
    };
    (@operation $(#[$meta:meta])* $name:ident { items: $item:ty }) => {
        requests! {
            |request, services, context|
            $(#[$meta])*
            $name { name: model_types::KeyName, items: Vec<$item> } -> super::sealing::BatchResults,
                on &request.name,
                super::sealing::perform_batch(&services.keys, context, &request.name,
                    super::sealing::as_operation_items(&request.items));
        }
    };
}
pub(super) use requests;
