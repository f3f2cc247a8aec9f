//! Lists keys. Lists in name order scan the state; other orders and selective filters use the
//! in-memory index.

use model::{Records, view};
use model_types::{KeyOrder, Namespace, Time};
use pipeline::{Error, Invocation, Page, ReadKeys, Seen, Sight};

use super::read::foreign_token;
use crate::index::{KeyFilter, Place};
use crate::keys::{Keys, SeenKey};

/// How many keys are scanned for one page before falling back to the in-memory index.
const LOOKED_AT: usize = 2_000;

type Listed = (Vec<SeenKey>, Option<String>);

impl Keys {
    /// Returns a page of keys and the token for the next page. A page may be short even though more
    /// keys follow.
    pub async fn keys(
        &self,
        invocation: &mut Invocation,
        filter: &KeyFilter,
        page: &Page,
    ) -> Result<Seen<Listed>, Error> {
        let namespace = &invocation.namespace.clone();
        let after = page.after.as_deref().map(|token| place(filter.order, token)).transpose()?;
        let look = |sight: &Sight<'_>| {
            let found = if filter.order == KeyOrder::Name {
                by_name(sight, namespace, filter, page)?
            } else {
                None
            };
            Ok((found, sight.now()))
        };
        let Seen { value: (found, now), index } =
            self.requests.read::<ReadKeys, _>(invocation, look).await?;
        if let Some(value) = found {
            return Ok(Seen { value, index });
        }
        let asked = (namespace.clone(), filter.clone(), after, page.size + 1);
        let (keys, local) = (self.index.clone(), self.local.clone());
        let found = tokio::task::spawn_blocking(move || {
            let (namespace, filter, after, limit) = asked;
            keys.find(&local, &namespace, &filter, after.as_ref(), limit)
        });
        let places = found.await.map_err(|error| Error::Internal(error.to_string()))??;
        let value =
            self.local.read(|view| at_places(view, namespace, filter, &places, page.size, now))?;
        Ok(Seen { value, index })
    }
}

/// Fills a page by scanning the state in name order. Returns `None` if too few keys match within
/// the scan limit.
fn by_name(
    sight: &Sight<'_>,
    namespace: &Namespace,
    filter: &KeyFilter,
    page: &Page,
) -> Result<Option<Listed>, Error> {
    let (mut found, mut after) = (Vec::new(), page.after.clone());
    for _ in 0..LOOKED_AT.div_ceil(page.size + 1) {
        let chunk = view::keys(sight, namespace, after.as_deref(), page.size + 1)?;
        let is_last = chunk.len() <= page.size;
        for key in chunk {
            if found.len() == page.size {
                return Ok(Some((found, after)));
            }
            after = Some(key.name.to_string());
            let key = key.at(sight.now());
            if filter.fits(&key) {
                found.push(SeenKey::of(sight, key)?);
            }
        }
        if is_last {
            return Ok(Some((found, None)));
        }
    }
    Ok(None)
}

/// Reads the keys that the index found from the state, and applies the filter to them again.
fn at_places(
    records: &impl Records,
    namespace: &Namespace,
    filter: &KeyFilter,
    places: &[Place],
    size: usize,
    now: Time,
) -> Result<Listed, Error> {
    let mut found = Vec::new();
    for (_, name) in places.iter().take(size) {
        let key = view::key(records, namespace, name)?.map(|key| key.at(now));
        if let Some(key) = key.filter(|key| filter.fits(key)) {
            found.push(SeenKey::of(records, key)?);
        }
    }
    let last = (places.len() > size).then(|| &places[size - 1]);
    let token = |(rank, name): &Place| match filter.order {
        KeyOrder::Name => name.clone(),
        order @ (KeyOrder::Created | KeyOrder::LastUsed | KeyOrder::NextRotation) => {
            format!("{order} {rank} {name}")
        }
    };
    Ok((found, last.map(token)))
}

fn place(order: KeyOrder, token: &str) -> Result<Place, Error> {
    match token.split(' ').collect::<Vec<_>>()[..] {
        [name] if order == KeyOrder::Name => Ok((0, name.into())),
        [of, rank, name] if of == order.as_str() => {
            Ok((rank.parse().map_err(|_| foreign_token())?, name.into()))
        }
        _ => Err(foreign_token()),
    }
}
