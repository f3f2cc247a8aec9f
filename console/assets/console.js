// Adds the theme switch, a search shortcut, a copy button and live updates. Every page also works without this script.
"use strict";

const root = document.documentElement;
// Set before the first paint, so that a page does not flash in the other theme.
if (localStorage.theme) root.dataset.theme = localStorage.theme;

/** @returns {void} */
function switchTheme() {
  const systemTheme = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  localStorage.theme = root.dataset.theme = (root.dataset.theme ?? systemTheme) === "dark" ? "light" : "dark";
}

/**
 * Fetches the page again, and replaces its live regions.
 * @returns {Promise<boolean>} whether that worked
 */
async function refresh() {
  const response = await fetch(location.href, { signal: AbortSignal.timeout(20000) });
  if (response.redirected) location.assign(response.url);
  if (!response.ok) return false;
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  for (const region of document.querySelectorAll("[data-live]")) {
    const fresh = page.getElementById(region.id);
    const selection = getSelection();
    const isSelected = selection?.isCollapsed === false && selection.containsNode(region, true);
    if (fresh && !isSelected && !fresh.isEqualNode(region)) replaceKeepingPosition(region, fresh);
  }
  return true;
}

/**
 * Keeps the keyboard focus and the scroll positions inside the region.
 * @param {Element} region
 * @param {Element} fresh
 */
function replaceKeepingPosition(region, fresh) {
  const selector = "a, [tabindex]";
  const focused = [...region.querySelectorAll(selector)].findIndex((it) => it === document.activeElement);
  const offsets = [...region.querySelectorAll(".scroll")].map((it) => it.scrollLeft);
  region.replaceWith(fresh);
  fresh.querySelectorAll(".scroll").forEach((it, index) => (it.scrollLeft = offsets[index] ?? 0));
  const next = fresh.querySelectorAll(selector)[focused];
  if (next instanceof HTMLElement) next.focus({ preventScroll: true });
}

/** @param {number} seconds */
async function keepRefreshing(seconds) {
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, seconds * 1000));
    if (!document.hidden) document.getElementById("offline")?.toggleAttribute("hidden", await refresh().catch(() => false));
  }
}

/**
 * Shows a button that needs this script.
 * @param {string} selector
 * @param {() => void} action
 */
function enableButton(selector, action) {
  document.querySelector(selector)?.addEventListener("click", action);
  document.querySelector(selector)?.removeAttribute("hidden");
}

async function copySecret() {
  const isCopied = await navigator.clipboard.writeText(document.getElementById("secret")?.textContent ?? "").then(() => true, () => false);
  document.getElementById("copy")?.replaceChildren(isCopied ? "Copied" : "Copying failed");
}

addEventListener("DOMContentLoaded", () => {
  enableButton("#theme", switchTheme);
  enableButton("#copy", copySecret);
  enableButton("[data-back]", () => history.back());
  const seconds = document.querySelector("main")?.dataset.refresh;
  if (seconds) keepRefreshing(Number(seconds));
  // A partial result stays visible while the complete one loads. Opening a dialog stops the loading.
  const rest = document.getElementById("continue");
  if (rest instanceof HTMLAnchorElement) {
    const label = rest.textContent;
    rest.textContent = "Reading the rest";
    addEventListener("beforetoggle", () => (stop(), (rest.textContent = label)), { capture: true, once: true });
    location.replace(rest.href);
  }
});

addEventListener("keydown", (event) => {
  const search = document.getElementById("search");
  if (event.key === "/" && search && !document.activeElement?.matches("input, textarea, select")) {
    event.preventDefault();
    search.focus();
  }
});

// A double click must not rotate a key twice.
let hasPosted = false;
addEventListener("pageshow", () => (hasPosted = false));
addEventListener("submit", (event) => {
  if (!(event.target instanceof HTMLFormElement) || event.target.method !== "post") return;
  if (hasPosted) event.preventDefault();
  hasPosted = true;
  setTimeout(() => (hasPosted = false), 15000);
});
