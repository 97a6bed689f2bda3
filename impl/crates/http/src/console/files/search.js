// Selects and sorts groups.
/* exported search */
"use strict";

const search = (() => {
  /** From best to worst. @type {Health[]} */
  const HEALTHS = ["ok", "degraded", "unknown", "unavailable"];

  /** @param {Group} group */
  const rate = (group) => (group.writes_per_second ?? 0) + (group.reads_per_second ?? 0);

  /** @type {Record<string, { title: string, compare: (a: Group, b: Group) => number }>} */
  const ORDERS = {
    health: {
      title: "Worst, then busiest",
      compare: (a, b) => HEALTHS.indexOf(b.health) - HEALTHS.indexOf(a.health) || rate(b) - rate(a),
    },
    id: { title: "Id", compare: (a, b) => a.id - b.id },
    rate: { title: "Highest rate", compare: (a, b) => rate(b) - rate(a) },
    latency: { title: "Highest latency", compare: (a, b) => (b.latency_seconds ?? 0) - (a.latency_seconds ?? 0) },
    lag: { title: "Highest lag", compare: (a, b) => (b.lag ?? 0) - (a.lag ?? 0) },
    size: { title: "Largest", compare: (a, b) => (b.bytes ?? 0) - (a.bytes ?? 0) },
    leader: { title: "Leader", compare: (a, b) => (a.leader ?? -1) - (b.leader ?? -1) },
  };

  /** @param {string} word @returns {{ kind: string, test: (group: Group) => boolean } | undefined} */
  function parse(word) {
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
    // The beginning is enough, so that the map does not go blank while the word is typed.
    const healths = HEALTHS.filter((it) => it.startsWith(word));
    return healths.length ? { kind: "health", test: (it) => healths.includes(it.health) } : undefined;
  }

  /**
   * Words of one kind are alternatives; words of different kinds must all match.
   * @param {Group[]} groups Ascending by id, which breaks ties. @param {string} query @param {string} order
   * @returns {{ groups: Group[], malformed?: string }}
   */
  function select(groups, query, order) {
    /** @type {Map<string, ((group: Group) => boolean)[]>} */
    const kinds = new Map();
    for (const word of query.toLowerCase().split(/[\s,]+/).filter(Boolean)) {
      const term = parse(word);
      if (!term) return { groups: [], malformed: word };
      kinds.set(term.kind, [...(kinds.get(term.kind) ?? []), term.test]);
    }
    const all = [...kinds.values()];
    const found = groups.filter((group) => all.every((tests) => tests.some((test) => test(group))));
    return { groups: found.sort(ORDERS[order].compare) };
  }

  /** @param {Group[]} groups */
  function countByHealth(groups) {
    const counts = { ok: 0, degraded: 0, unknown: 0, unavailable: 0 };
    for (const { health } of groups) counts[health in counts ? health : "unknown"]++;
    return counts;
  }

  return { HEALTHS, ORDERS, rate, select, countByHealth };
})();
