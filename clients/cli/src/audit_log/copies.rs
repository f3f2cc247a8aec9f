//! A node answers 500 for leaves that it lacks: it is new, found damage, or has a small disk. Another one may
//! have them.

use client::{Client, Error};
use wire::Code;

const LACKING: &str = "each node that was asked may lack these leaves: see `audit status`, and give --addr the others";

pub(super) async fn from_any<T>(
    client: &Client,
    ask: impl AsyncFn(&Client) -> Result<T, Error>,
) -> Result<T, Error> {
    let (mut answer, mut nodes) = (ask(client).await, 0..client.addresses().len());
    while let Err(Error::Problem(problem)) = &mut answer
        && problem.code == Code::Internal
    {
        let Some(node) = nodes.next() else {
            problem.detail.get_or_insert_with(|| LACKING.into());
            break;
        };
        answer = ask(&client.starting_at(node)).await;
    }
    answer
}
