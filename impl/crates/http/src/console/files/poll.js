// Asks the node for one path again and again: one request at a time, and none while the tab is hidden.
/* global login */
/* exported Poll */
"use strict";

/** @template Answer */
class Poll {
  static TIMEOUT_SECONDS_MIN = 10;
  /** A node that is slow to answer still gets a rest between two requests. */
  static PAUSE_MS_MIN = 500;

  /** The last good answer. @type {Answer | undefined} */
  answer;
  /** Why the last request failed, if it did. @type {Failure | undefined} */
  failure;
  /** By the calendar, because `performance.now()` may stop while a laptop sleeps. */
  answeredAt = 0;

  #timer = 0;
  #isAsking = false;
  #dueAt = 0;
  #stopped = new AbortController();

  /** @param {string} path @param {() => number} intervalSeconds @param {() => void} onChange */
  constructor(path, intervalSeconds, onChange) {
    this.path = path;
    this.intervalSeconds = intervalSeconds;
    this.onChange = onChange;
    const { signal } = this.#stopped;
    document.addEventListener("visibilitychange", () => this.#schedule(), { signal });
    addEventListener("login", () => this.#schedule(0), { signal });
    this.#schedule();
  }

  stop() {
    this.#stopped.abort();
    clearTimeout(this.#timer);
  }

  get ageSeconds() {
    return (Date.now() - this.answeredAt) / 1e3;
  }

  /** An answer is also old while the next one is overdue: a node that hangs fails no request until the timeout. */
  get isOld() {
    return Boolean(this.answer) && (Boolean(this.failure) || this.ageSeconds > 1.5 * this.intervalSeconds() + 3);
  }

  #schedule(dueAt = this.#dueAt) {
    clearTimeout(this.#timer);
    // Nodes log each failed login, so only the operator retries one.
    if (document.hidden || this.#isAsking || (this.failure?.needsLogin && !login.hasCredentials())) return;
    this.#timer = setTimeout(() => this.#ask(), Math.max(0, dueAt - performance.now()));
  }

  async #ask() {
    const began = performance.now();
    this.#isAsking = true;
    this.failure = await this.#fetch();
    this.#isAsking = false;
    if (this.#stopped.signal.aborted) return;
    this.#dueAt = Math.max(began + this.intervalSeconds() * 1e3, performance.now() + Poll.PAUSE_MS_MIN);
    this.#schedule();
    this.onChange();
  }

  /** @returns {Promise<Failure | undefined>} */
  async #fetch() {
    const seconds = Math.ceil(Math.max(Poll.TIMEOUT_SECONDS_MIN, this.intervalSeconds()));
    const signal = AbortSignal.timeout(seconds * 1e3);
    try {
      const headers = login.headers();
      const response = await fetch(this.path, { signal, headers, cache: "no-store" });
      const isRefused = response.status === 401 || (response.status === 403 && "authorization" in headers);
      if (isRefused || response.ok) login.note(headers, isRefused);
      if (isRefused) {
        this.answer = undefined;
        return { text: "a login is required", needsLogin: true };
      }
      if (!response.ok) {
        // A proxy's error is not JSON.
        const body = await response.json().catch(() => null);
        return { status: response.status, text: String(body?.error ?? `HTTP ${response.status}`), hint: body?.hint };
      }
      this.answer = await response.json();
      this.answeredAt = Date.now();
      return undefined;
    } catch (error) {
      if (signal.aborted) return { text: `no response within ${seconds} s` };
      return { text: error instanceof SyntaxError ? "the response is not JSON" : "the connection failed" };
    }
  }
}
