//! The `requests!` macro, which declares the requests that make one call to a service.

/// Defines a struct for each request, named like its action, and implements `ServiceRequest` for it.
///
/// After the fields and the response, a row gives the request's attributes or just its target, and
/// the call that serves it. Implement the trait by hand for a request that needs more.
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
}
pub(super) use requests;
