//! One item or many in a body, and its answer in the same form.
//!
//! An invalid item gets its own error in the results, and the request fails only if no item is valid. A dry run
//! returns no per-item results, so it fails if any item is invalid.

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

/// The items of a request that can be served, and the form of its answer.
pub(crate) struct Items<T> {
    pub(crate) items: Vec<T>,
    pub(crate) form: Form,
}

#[derive(Debug)]
pub(crate) enum Form {
    One,
    /// With the places and the problems of items that can not be served, in order.
    Batch {
        refused: VecDeque<(usize, Problem)>,
    },
}

impl<U> Items<U> {
    /// Reads each item; the second argument of `convert` says where it stands.
    pub(crate) fn read<T: DeserializeOwned>(
        call: &RestRequest,
        convert: impl FnMut(T, &str) -> Result<U, ApiError>,
    ) -> Result<Self, ApiError> {
        Self::of(call.items()?, call.request.dry_run, convert)
    }

    fn of<T>(
        input: Input<Result<T, Malformed>>,
        dry_run: bool,
        mut convert: impl FnMut(T, &str) -> Result<U, ApiError>,
    ) -> Result<Self, ApiError> {
        let batch = match input {
            Input::One(item) => {
                return Ok(Self { items: vec![convert(item?, "")?], form: Form::One });
            }
            Input::Batch { batch } => batch,
        };
        if !(1..=BATCH_MAX).contains(&batch.len()) {
            let has = if batch.is_empty() { "no" } else { "too many" };
            return Err(ApiError::invalid(format!(
                "`batch` has {has} items, allowed are 1 to {BATCH_MAX}"
            )));
        }
        let (mut items, mut refused) = (Vec::with_capacity(batch.len()), VecDeque::new());
        for (index, item) in batch.into_iter().enumerate() {
            let item = item.map_err(ApiError::from);
            match item.and_then(|item| convert(item, &format!("batch[{index}]."))) {
                Ok(item) => items.push(item),
                Err(error) => refused.push_back((index, error)),
            }
        }
        if (items.is_empty() || dry_run)
            && let Some((_, first)) = refused.pop_front()
        {
            return Err(first);
        }
        let refused = refused.into_iter().map(|(index, error)| Ok((index, error.into_problem()?)));
        let refused = refused.collect::<Result<_, ApiError>>()?;
        Ok(Self { items, form: Form::Batch { refused } })
    }
}

impl Form {
    pub(crate) fn json<T, U: Serialize>(
        self,
        results: Vec<Result<T, Error>>,
        render: impl Fn(T) -> U,
        call: &RestRequest,
    ) -> HandlerResult {
        Reply::json(&self.answer(results, render, call)?)
    }

    /// With secrets in it. Where nothing failed they take at most `size` bytes.
    pub(crate) fn secret<T, U: Serialize>(
        self,
        results: Vec<Result<T, Error>>,
        render: impl Fn(T) -> U,
        size: usize,
        call: &RestRequest,
    ) -> HandlerResult {
        let refused = matches!(&self, Self::Batch { refused } if !refused.is_empty());
        let failed = refused || results.iter().any(Result::is_err);
        let answer = self.answer(results, render, call)?;
        // The texts of problems have any length.
        let size = if failed { json::length(&answer)? } else { size };
        Reply::secret(&answer, size)
    }

    fn answer<T, U>(
        self,
        results: Vec<Result<T, Error>>,
        render: impl Fn(T) -> U,
        call: &RestRequest,
    ) -> Result<wire::Answer<U>, ApiError> {
        let mut results = results.into_iter();
        let Self::Batch { mut refused } = self else {
            let none = || Error::Internal("no result".to_owned());
            return Ok(wire::Answer::One(render(results.next().ok_or_else(none)??)));
        };
        let failed = |problem: Problem| Outcome::Failed { problem: problem.item(&call.request.id) };
        let mut all = Vec::with_capacity(results.len() + refused.len());
        loop {
            if let Some((_, problem)) = refused.pop_front_if(|(index, _)| *index == all.len()) {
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
    use crate::problem::told;

    fn items(batch: Vec<Result<u8, Malformed>>) -> Result<Items<u8>, ApiError> {
        Items::of(Input::Batch { batch }, false, |item, at| match item {
            0 => Err(ApiError::invalid(format!("`{at}x` is 0"))),
            item => Ok(item),
        })
    }

    #[test]
    fn batches_have_bounds() {
        assert!(items((0..1_000).map(|_| Ok(1)).collect()).is_ok());
        for (wrong, has) in [(0, "no items"), (1_001, "too many")] {
            let refused = items((0..wrong).map(|_| Ok(1)).collect()).err().unwrap();
            let (status, detail) = told(refused);
            assert_eq!(status, 422);
            assert!(detail.contains("1000") && detail.contains(has), "{detail}");
        }
    }

    #[test]
    fn one_failure_is_the_requests_and_one_of_many_stands_in_its_place() {
        let call = crate::frontend::tests::call();
        let one = Form::One.answer(vec![Err::<u8, _>(Error::Cryptographic)], |it| it, &call);
        assert!(matches!(one, Err(ApiError::Problem(_))));

        let unread = || Err(Malformed("`batch[3].x`: expected base64".into()));
        let Items { items, form } =
            items(vec![Ok(0), Ok(5), Ok(6), unread(), Ok(7), unread()]).unwrap();
        assert_eq!(items, [5, 6, 7]);
        let results = vec![Ok(5), Err(Error::Cryptographic), Ok(7)];
        let answer = serde_json::to_value(form.answer(results, |it| it, &call).unwrap()).unwrap();
        let said = |index: usize| answer["results"][index]["problem"]["code"].clone();
        assert_eq!((&answer["results"][1], &answer["results"][4]), (&5.into(), &7.into()));
        assert_eq!(
            [said(0), said(2), said(3), said(5)],
            ["invalid_argument", "cryptographic_failure", "malformed", "malformed"]
        );
        assert_eq!(answer["results"][0]["problem"]["detail"], "`batch[0].x` is 0");
        assert_eq!(answer["results"].as_array().unwrap().len(), 6);
    }

    #[test]
    fn a_dry_run_fails_on_its_first_invalid_item() {
        let dry_run = |batch| Items::<u8>::of(Input::Batch { batch }, true, |item, _| Ok(item));
        assert_eq!(dry_run(vec![Ok(1), Ok(2)]).unwrap().items, [1, 2]);
        let refused = dry_run(vec![Ok(1), Err(Malformed("not base64".into()))]).err().unwrap();
        assert_eq!(told(refused), (400, "not base64".into()));
    }

    #[test]
    fn a_batch_without_a_good_item_is_refused_as_a_whole() {
        let refused = items(vec![Ok(0), Err(Malformed("no".into()))]).err().unwrap();
        assert_eq!(told(refused), (422, "`batch[0].x` is 0".into()));
    }
}
