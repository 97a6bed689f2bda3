// Selects and sorts groups.
/* exported search */
"use strict";

const search = (() => {
  /** From best to worst. @type {State[]} */
  const HEALTHS = ["ok", "degraded", "restricted", "unknown", "unavailable"];

  /** A deleted tenant needs no attention, and stays for days. @param {Group} group */
  const urgency = ({ state, restriction }) => (restriction === "deleted" ? -1 : HEALTHS.indexOf(state));

  /** @param {Group} group */
  const rate = (group) => (group.writes_per_second ?? 0) + (group.reads_per_second ?? 0);

  /** @type {Record<string, { title: string, compare: (a: Group, b: Group) => number }>} */
  const ORDERS = {
    health: {
      title: "Worst, then busiest",
      compare: (a, b) => urgency(b) - urgency(a) || rate(b) - rate(a),
    },
    id: { title: "Id", compare: (a, b) => a.id - b.id },
    rate: { title: "Highest rate", compare: (a, b) => rate(b) - rate(a) },
    latency: { title: "Highest latency", compare: (a, b) => (b.latency_seconds ?? 0) - (a.latency_seconds ?? 0) },
    lag: { title: "Highest lag", compare: (a, b) => (b.lag ?? 0) - (a.lag ?? 0) },
    size: { title: "Largest", compare: (a, b) => (b.bytes ?? 0) - (a.bytes ?? 0) },
    leader: { title: "Leader", compare: (a, b) => (a.leader ?? -1) - (b.leader ?? -1) },
  };

  /**
   * @param {string} word @param {Group[]} groups
   * @returns {{ kind: string, test: (group: Group) => boolean } | undefined}
   */
  function parse(word, groups) {
    const range = /^(\d+)(?:(?:\.\.|-)(\d*))?$/.exec(word);
    if (range) {
      const [first, last] = [Number(range[1]), range[2] === "" ? Infinity : Number(range[2] ?? range[1])];
      return { kind: "id", test: (it) => first <= it.id && it.id <= last };
    }
    const [, kind, digits] = /^(node|leader):(\d+)$/.exec(word) ?? [];
    const node = Number(digits);
    if (kind === "node") return { kind, test: (it) => it.members.includes(node) };
    if (kind === "leader") return { kind, test: (it) => it.leader === node };
    if (word === "leader:none") return { kind: "leader", test: (it) => it.leader == null };
    if (word === "old") return { kind: word, test: (it) => Boolean(it.stale) };
    /** @param {Group} group */
    const isNamed = (group) => Boolean(group.tenant?.includes(word));
    const states = [...HEALTHS, "full", "suspended", "deleted"];
    if (!states.includes(word) && groups.some(isNamed)) return { kind: "id", test: isNamed };
    // The beginning is enough, so that the map does not go blank while the word is typed.
    const wanted = states.filter((it) => it.startsWith(word));
    if (!wanted.length) return undefined;
    return { kind: "health", test: (it) => wanted.includes(it.state) || wanted.includes(it.restriction ?? "") };
  }

  /**
   * Words of one kind are alternatives; words of different kinds must all match.
   * @param {Group[]} groups Ascending by id, which breaks ties. @param {string} query @param {string} order
   * @returns {{ groups: Group[], malformed?: string }}
   */
  function select(groups, query, order) {
    /** @type {Map<string, ((group: Group) => boolean)[]>} */
    const kinds = new Map();
    const words = query.toLowerCase().split(/[\s,]+/).filter(Boolean);
    for (const word of words) {
      const term = parse(word, groups);
      if (!term) return { groups: [], malformed: word };
      // A tenant may be called `old` or `7`.
      kinds.set(term.kind, [...(kinds.get(term.kind) ?? []), (it) => it.tenant === word || term.test(it)]);
    }
    const all = [...kinds.values()];
    const found = groups.filter((group) => all.every((tests) => tests.some((test) => test(group))));
    // Enter opens the first, and a name may be part of many others.
    /** @param {Group} group */
    const isExact = (group) => Number(words.length === 1 && group.tenant === words[0]);
    return { groups: found.sort((a, b) => isExact(b) - isExact(a) || ORDERS[order].compare(a, b)) };
  }

  /** @param {Group[]} groups */
  function countByHealth(groups) {
    const counts = { ok: 0, degraded: 0, restricted: 0, unknown: 0, unavailable: 0 };
    for (const { state } of groups) counts[state in counts ? state : "unknown"]++;
    return counts;
  }

  return { HEALTHS, ORDERS, rate, select, countByHealth };
})();
