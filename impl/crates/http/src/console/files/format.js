// Turns figures and the server's texts into what a person reads.
/* exported format */
"use strict";

const format = (() => {
  const NONE = "–";
  const UNKNOWN = "?";
  const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
  const short = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });

  /** @param {number | null | undefined} value */
  const count = (value) => (value == null ? UNKNOWN : whole.format(value));

  /** @param {number} value @param {string} noun */
  const counted = (value, noun) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;

  /** @param {number} [value] */
  const rate = (value = 0) => (value >= 10 ? whole.format(value) : String(Number(value.toFixed(value < 1 ? 2 : 1))));

  /**
   * A figure that is only a lower bound if some node has not reported.
   * @param {number | undefined} value @param {boolean | undefined} isPartial @param {(value: number) => string} text
   */
  function atLeast(value = 0, isPartial = false, text = rate) {
    if (!isPartial) return text(value);
    return value ? `≥ ${text(value)}` : UNKNOWN;
  }

  /** Without requests there is no latency, rather than one of 0. @param {number | null} [seconds] */
  function latency(seconds) {
    if (!seconds) return NONE;
    return seconds < 1 ? `${short.format(seconds * 1e3)} ms` : `${short.format(seconds)} s`;
  }

  /** @param {number} [value] */
  function bytes(value) {
    if (value == null) return UNKNOWN;
    const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
    const power = Math.min(Math.floor(Math.log2(Math.max(value, 1)) / 10), units.length - 1);
    return `${short.format(value / 1024 ** power)} ${units[power]}`;
  }

  /** @param {number} seconds */
  function duration(seconds) {
    if (seconds < 120) return `${Math.max(0, Math.floor(seconds))} s`;
    if (seconds < 7_200) return `${Math.floor(seconds / 60)} min`;
    return seconds < 172_800 ? `${Math.floor(seconds / 3_600)} h` : `${Math.floor(seconds / 86_400)} days`;
  }

  /**
   * Spells out control characters. They are invisible, may reverse the text around them, and would act in a
   * terminal into which the text is pasted.
   * @param {string} text
   */
  const printable = (text) =>
    text.replace(/[\p{Cc}\p{Bidi_Control}]/gu, (it) =>
      it === "\n" || it === "\t" ? " " : `\\u{${it.charCodeAt(0).toString(16)}}`,
    );

  /** @param {string} text */
  const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);

  /** @param {{ id: number, tenant?: string }} group */
  const group = ({ id, tenant }) => (tenant ? `${tenant} (group ${id})` : `Group ${id}`);

  return { NONE, UNKNOWN, count, counted, rate, atLeast, latency, bytes, duration, printable, capital, group };
})();
