// Remembers the load of the groups from poll to poll, since the nodes keep no history.
/* global search */
/* exported samples */
"use strict";

const samples = (() => {
  // Together at most 15 MB.
  const POLLS_MAX = 450;
  const GROUPS_MAX = 2_000;

  /**
   * `values` has the writes, reads and latency of each of `ids`. If `isComplete`, all other groups were idle.
   * @type {{ seconds: number, interval: number, ids: Int32Array, values: Float32Array, isComplete: boolean }[]}
   */
  const polls = [];

  /** @param {Overview} overview @param {number} seconds @param {number | undefined} watched Is always kept. */
  function record(overview, seconds, watched) {
    const kept = overview.groups.filter((it) => search.rate(it) > 0 || it.isLoadPartial || it.id === watched);
    const isComplete = kept.length <= GROUPS_MAX;
    if (!isComplete) {
      kept.sort((a, b) => Number(b.id === watched) - Number(a.id === watched) || search.rate(b) - search.rate(a));
      kept.length = GROUPS_MAX;
    }
    const values = kept.flatMap((it) =>
      it.isLoadPartial
        ? [NaN, NaN, NaN]
        : [it.writes_per_second ?? 0, it.reads_per_second ?? 0, it.latency_seconds || NaN],
    );
    const ids = Int32Array.from(kept, (it) => it.id);
    // Plots need ascending times, and the clock may have been set back.
    while (polls.length > 0 && polls[polls.length - 1].seconds > seconds) polls.pop();
    polls.push({ seconds, interval: overview.interval_seconds, ids, values: Float32Array.from(values), isComplete });
    if (polls.length > POLLS_MAX) polls.shift();
  }

  /** What is not known is `null`, which a plot shows as a gap. @param {number} id @returns {Series} */
  function of(id) {
    /** @type {Series} */
    const series = { seconds: [], writes: [], reads: [], latency: [] };
    /** @param {number} seconds @param {ArrayLike<number>} values */
    const add = (seconds, values) => {
      series.seconds.push(seconds);
      [series.writes, series.reads, series.latency].forEach((it, at) => it.push(isNaN(values[at]) ? null : values[at]));
    };
    polls.forEach(({ seconds, interval, ids, values, isComplete }, at) => {
      // The tab was hidden, or the node did not answer.
      if (at > 0 && seconds - polls[at - 1].seconds > 3 * interval) add(seconds - interval, [NaN, NaN, NaN]);
      const found = ids.indexOf(id);
      const otherwise = isComplete ? [0, 0, NaN] : [NaN, NaN, NaN];
      add(seconds, found < 0 ? otherwise : values.subarray(3 * found, 3 * found + 3));
    });
    return series;
  }

  return { record, of };
})();
