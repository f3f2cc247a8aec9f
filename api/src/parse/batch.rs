//! Parses a body that holds one item or a batch, and renders the response in the same form.
//!
//! An invalid item gets its own error in the results, and the request fails only if no item is
//! valid. A dry run returns no per-item results, so it fails if any item is invalid.

use std::collections::VecDeque;

use pipeline::Error;
use serde::Serialize;
use serde::de::DeserializeOwned;
use wire::body::Malformed;
use wire::{BATCH_MAX, Input, Outcome};

use crate::parse::request::RestRequest;
use crate::problem::{ApiError, Problem};
use crate::response::json::{self, HandlerResult};
use crate::response::reply::Reply;

/// The valid items of a request, and whether the response is a single result or a batch.
pub(crate) struct BatchItems<T> {
    pub(crate) items: Vec<T>,
    pub(crate) form: ResponseForm,
}

#[derive(Debug)]
pub(crate) enum ResponseForm {
    One,
    /// The request was a batch. `rejected` holds the index and error of each invalid item, in
    /// order.
    Batch {
        rejected: VecDeque<(usize, Problem)>,
    },
}

impl<U> BatchItems<U> {
    /// Parses one item or a batch from the request body. `convert` receives each item and the
    /// prefix to put before field names in error messages, such as `batch[3].`.
    pub(crate) fn read<T: DeserializeOwned>(
        call: &RestRequest,
        convert: impl FnMut(T, &str) -> Result<U, ApiError>,
    ) -> Result<Self, ApiError> {
        Self::from_input(call.items()?, call.request.dry_run, convert)
    }

    fn from_input<T>(
        input: Input<Result<T, Malformed>>,
        dry_run: bool,
        mut convert: impl FnMut(T, &str) -> Result<U, ApiError>,
    ) -> Result<Self, ApiError> {
        let batch = match input {
            Input::One(item) => {
                return Ok(Self { items: vec![convert(item?, "")?], form: ResponseForm::One });
            }
            Input::Batch { batch } => batch,
        };
        if !(1..=BATCH_MAX).contains(&batch.len()) {
            let has = if batch.is_empty() { "no" } else { "too many" };
            return Err(ApiError::invalid(format!(
                "`batch` has {has} items: it must have 1 to {BATCH_MAX}"
            )));
        }
        let mut items = Vec::with_capacity(batch.len());
        let mut rejected = VecDeque::new();
        for (index, item) in batch.into_iter().enumerate() {
            let item = item.map_err(ApiError::from);
            match item.and_then(|item| convert(item, &format!("batch[{index}]."))) {
                Ok(item) => items.push(item),
                Err(error) => rejected.push_back((index, error)),
            }
        }
        if (items.is_empty() || dry_run)
            && let Some((_, first)) = rejected.pop_front()
        {
            return Err(first);
        }
        let rejected =
            rejected.into_iter().map(|(index, error)| Ok((index, error.into_problem()?)));
        let rejected = rejected.collect::<Result<_, ApiError>>()?;
        Ok(Self { items, form: ResponseForm::Batch { rejected } })
    }
}

impl ResponseForm {
    pub(crate) fn json<T, U: Serialize>(
        self,
        results: Vec<Result<T, Error>>,
        render: impl Fn(T) -> U,
        call: &RestRequest,
    ) -> HandlerResult {
        Reply::json(&self.response(results, render, call)?)
    }

    /// Builds the JSON response for results that contain secrets. `size` is the buffer size to
    /// preallocate, and must be enough for a response in which every item succeeded.
    pub(crate) fn secret<T, U: Serialize>(
        self,
        results: Vec<Result<T, Error>>,
        render: impl Fn(T) -> U,
        size: usize,
        call: &RestRequest,
    ) -> HandlerResult {
        let rejected = matches!(&self, Self::Batch { rejected } if !rejected.is_empty());
        let failed = rejected || results.iter().any(Result::is_err);
        let response = self.response(results, render, call)?;
        // The `size` estimate may be too small for error messages, so compute the exact JSON length
        // if any item failed.
        let size = if failed { json::length(&response)? } else { size };
        Reply::secret(&response, size)
    }

    fn response<T, U>(
        self,
        results: Vec<Result<T, Error>>,
        render: impl Fn(T) -> U,
        call: &RestRequest,
    ) -> Result<wire::Answer<U>, ApiError> {
        let mut results = results.into_iter();
        let Self::Batch { mut rejected } = self else {
            let none = || Error::Internal("no result".to_owned());
            return Ok(wire::Answer::One(render(results.next().ok_or_else(none)??)));
        };
        let failed = |problem: Problem| Outcome::Failed { problem: problem.item(&call.request.id) };
        let mut all = Vec::with_capacity(results.len() + rejected.len());
        loop {
            if let Some((_, problem)) = rejected.pop_front_if(|(index, _)| *index == all.len()) {
                all.push(failed(problem));
                continue;
            }
            match results.next() {
                Some(Ok(item)) => all.push(Outcome::Done(render(item))),
                Some(Err(error)) => all.push(failed(error.into())),
                None => return Ok(wire::Answer::Batch { results: all }),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::problem::status_and_detail;

    fn items(batch: Vec<Result<u8, Malformed>>) -> Result<BatchItems<u8>, ApiError> {
        BatchItems::from_input(Input::Batch { batch }, false, |item, prefix| match item {
            0 => Err(ApiError::invalid(format!("`{prefix}x` is 0"))),
            item => Ok(item),
        })
    }

    #[test]
    fn batches_have_bounds() {
        assert!(items((0..1_000).map(|_| Ok(1)).collect()).is_ok());
        for (wrong, has) in [(0, "no items"), (1_001, "too many")] {
            let rejected = items((0..wrong).map(|_| Ok(1)).collect()).err().unwrap();
            let (status, detail) = status_and_detail(rejected);
            assert_eq!(status, 422);
            assert!(detail.contains("1000") && detail.contains(has), "{detail}");
        }
    }

    #[test]
    fn a_single_item_fails_the_request_but_a_batch_item_does_not() {
        let call = crate::frontend::tests::call();
        let one =
            ResponseForm::One.response(vec![Err::<u8, _>(Error::Cryptographic)], |it| it, &call);
        assert!(matches!(one, Err(ApiError::Problem(_))));

        let malformed = || Err(Malformed("`batch[3].x`: expected base64".into()));
        let BatchItems { items, form } =
            items(vec![Ok(0), Ok(5), Ok(6), malformed(), Ok(7), malformed()]).unwrap();
        assert_eq!(items, [5, 6, 7]);
        let results = vec![Ok(5), Err(Error::Cryptographic), Ok(7)];
        let response =
            serde_json::to_value(form.response(results, |it| it, &call).unwrap()).unwrap();
        let code_at = |index: usize| response["results"][index]["problem"]["code"].clone();
        assert_eq!((&response["results"][1], &response["results"][4]), (&5.into(), &7.into()));
        assert_eq!(
            [code_at(0), code_at(2), code_at(3), code_at(5)],
            ["invalid_argument", "cryptographic_failure", "malformed", "malformed"]
        );
        assert_eq!(response["results"][0]["problem"]["detail"], "`batch[0].x` is 0");
        assert_eq!(response["results"].as_array().unwrap().len(), 6);
    }

    #[test]
    fn a_dry_run_fails_on_its_first_invalid_item() {
        let dry_run =
            |batch| BatchItems::<u8>::from_input(Input::Batch { batch }, true, |item, _| Ok(item));
        assert_eq!(dry_run(vec![Ok(1), Ok(2)]).unwrap().items, [1, 2]);
        let rejected = dry_run(vec![Ok(1), Err(Malformed("not base64".into()))]).err().unwrap();
        assert_eq!(status_and_detail(rejected), (400, "not base64".into()));
    }

    #[test]
    fn a_batch_without_a_valid_item_is_rejected() {
        let rejected = items(vec![Ok(0), Err(Malformed("no".into()))]).err().unwrap();
        assert_eq!(status_and_detail(rejected), (422, "`batch[0].x` is 0".into()));
    }
}
