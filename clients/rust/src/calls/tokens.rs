//! API calls for bearer tokens.

use wire::{CreateToken, CreatedToken, Page, RenewToken, Token, TokenKind, Tokens};

use super::{Call, with_page};
use crate::request::encode;
use crate::{Client, Error, Request};

impl Client {
    /// Creates a bearer token. Its secret cannot be retrieved again. A `renewable` token may renew
    /// itself, and must have a `ttl`.
    pub async fn create_token(&self, body: &CreateToken) -> Result<CreatedToken, Error> {
        self.change("/v1/tokens", Some(body)).await
    }

    /// Returns one page of tokens.
    pub async fn tokens(&self, page: &Page) -> Result<Tokens, Error> {
        let request = with_page(Request::get("/v1/tokens"), page);
        Ok(self.call(request).await?.value)
    }

    /// Lists all tokens, fetching every page.
    pub async fn all_tokens(&self) -> Result<Vec<Token>, Error> {
        self.all_pages(Request::get("/v1/tokens"), split_page).await
    }

    /// Lists all login sessions.
    pub fn sessions(&self) -> Call<'_, Vec<Token>> {
        self.all_pages(Request::get("/v1/tokens").query("kind", TokenKind::Session), split_page)
    }

    /// Extends a token's lifetime.
    pub fn renew_token(&self, id: &str, body: &RenewToken) -> Call<'_, Token> {
        self.value(self.post_request(format!("/v1/tokens/{}/renew", encode(id)), body))
    }

    /// Revokes a token or a login session.
    pub async fn revoke_token(&self, id: &str) -> Result<(), Error> {
        self.delete(&format!("/v1/tokens/{}", encode(id))).await
    }
}

fn split_page(page: Tokens) -> (Vec<Token>, Option<String>) {
    (page.tokens, page.next_page_token)
}
