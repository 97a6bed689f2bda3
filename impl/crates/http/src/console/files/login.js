// Asks for a name and a password when the node wants them, and keeps them until the tab is closed.
/* global dom */
/* exported login */
"use strict";

const login = (() => {
  const KEY = "roadstead-login";
  const [form, logOut] = [dom.byId("login"), dom.byId("log-out")];
  const name = /** @type {HTMLInputElement} */ (dom.byId("login-name"));
  const password = /** @type {HTMLInputElement} */ (dom.byId("login-password"));

  let authorization = "";

  /** A browser may forbid storage. The login then lasts until a reload. @param {() => void} use */
  function withStorage(use) {
    try {
      use();
    } catch (error) {
      if (!(error instanceof DOMException)) throw error;
    }
  }

  /** @param {string} value */
  function remember(value) {
    authorization = value;
    withStorage(() => (value ? sessionStorage.setItem(KEY, value) : sessionStorage.removeItem(KEY)));
  }

  /**
   * The first header keeps the node from opening the browser's own dialog, which reports no wrong password.
   * @returns {Record<string, string>}
   */
  const headers = () => ({ "x-requested-with": "console", ...(authorization && { authorization }) });

  /** @param {Record<string, string>} sent A request's headers. @param {boolean} isRefused */
  function note(sent, isRefused) {
    // Another poll has had the same refusal, or the operator has tried again since.
    if ((sent.authorization ?? "") !== authorization) return;
    const wasHidden = form.hidden;
    form.hidden = !isRefused;
    logOut.hidden = isRefused || !authorization;
    if (isRefused && !authorization) return wasHidden ? name.focus() : undefined;
    password.value = "";
    dom.show("login-result", isRefused && dom.badge("unavailable", "Wrong name or password, or not an operator."));
    if (!isRefused) return;
    remember("");
    password.focus();
  }

  const hasCredentials = () => Boolean(authorization);

  withStorage(() => (authorization = sessionStorage.getItem(KEY) ?? ""));
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    // Source: RFC 7617, with UTF-8.
    remember(`Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${name.value}:${password.value}`)))}`);
    dom.show("login-result", "Logging in…");
    dispatchEvent(new Event("login"));
  });
  logOut.addEventListener("click", () => {
    remember("");
    location.reload();
  });

  return { headers, note, hasCredentials };
})();
