//! What an entry of the table becomes.

use pipeline::{Error, Invocation, Turn};

use crate::node::{Kind, Serving};
use crate::services::Services;

/// What follows every attempt of a service, whatever was asked.
#[derive(Default)]
pub(super) struct Serves {
    turn: Turn,
    has_looked_for_key: bool,
}

impl Serves {
    /// Whether the request is served again. If not, its answer is recorded: none goes around the audit log.
    pub(super) fn again<'a>(
        &'a mut self,
        services: &'a Services,
        (kind, invocation): (Kind, &'a Invocation),
        refusal: Option<&'a Error>,
    ) -> Serving<'a, bool> {
        // Every request passes here, so what is rare does not make this future large.
        Box::pin(async move {
            if refusal == Some(&Error::Superseded) {
                return Box::pin(self.turn.again(&services.lane, invocation)).await.map(|()| true);
            }
            if refusal == Some(&Error::Unauthenticated)
                && !std::mem::replace(&mut self.has_looked_for_key, true)
                && Box::pin(services.look_for_key(invocation)).await
            {
                return Ok(true);
            }
            self.turn = Turn::default();
            services
                .lane
                .account(invocation, kind.nature(invocation.action), refusal)
                .await
                .map(|()| false)
        })
    }
}

/// What an entry has in parentheses is what it is about.
macro_rules! asks {
    (
        not_forwarded { $($local:ident: $local_kind:ident,)* }
        $(
            $(#[$doc:meta])*
            $name:ident { $($(#[$of_field:meta])* $field:ident: $type:ty),* } $kind:ident $(($about:expr))? -> $answer:ty =
                |$services:ident, $invocation:ident| $serve:expr;
        )*
    ) => {
        $(
            $(#[$doc])*
            #[derive(Debug, Deserialize, Serialize)]
            #[serde(deny_unknown_fields)]
            pub struct $name { $($(#[$of_field])* pub $field: $type),* }

            impl Ask<Services> for $name {
                const ACTION: Action = Action::$name;
                const KIND: Kind = Kind::$kind;
                type Answer = $answer;

                #[allow(unused_variables, reason = "an entry names only the fields that it is about")]
                fn about(&self) -> About {
                    let Self { $($field),* } = self;
                    None$(.or(Some(About::from($about))))?.unwrap_or_default()
                }

                #[allow(unused_variables, reason = "a field may only say what it is about")]
                fn serve<'a>(
                    &'a self,
                    $services: &'a Services,
                    $invocation: &'a Invocation,
                ) -> Serving<'a, $answer> {
                    let Self { $($field),* } = self;
                    Box::pin(async move {
                        let mut serves = table::Serves::default();
                        loop {
                            let answer: Result<$answer, Error> = $serve.await;
                            if !serves.again($services, (Kind::$kind, $invocation), answer.as_ref().err()).await? {
                                return answer;
                            }
                        }
                    })
                }
            }
        )*

        /// What may be done with a request for this action when an attempt fails.
        pub const fn kind(action: Action) -> Kind {
            match action {
                $(Action::$name => Kind::$kind,)*
                $(Action::$local => Kind::$local_kind,)*
            }
        }

        /// Generated from the table, so that no request can be added without golden bytes.
        #[cfg(test)]
        pub(crate) fn add_to_golden_test(requests: &mut forwarded::golden_tests::Requests) {
            $(requests.add::<$name>();)*
        }

        pub(crate) fn serve<'a>(
            services: &'a Services,
            body: &'a [u8],
            invocation: Invocation,
        ) -> Answering<'a> {
            match invocation.action {
                $(Action::$name => Box::pin(forwarded::serve::<_, $name>(services, body, invocation)),)*
                $(Action::$local)|* => Box::pin(async { None }),
            }
        }
    };
}

pub(super) use asks;
