// The table of nodes.
/* global dom, format */
/* exported nodesView */
"use strict";

const nodesView = (() => {
  const { el } = dom;

  /** @param {NodeRow} node */
  function state({ state, age_seconds: age }) {
    if (state === "up") return dom.badge("ok", state);
    return [
      dom.badge(state === "down" ? "unavailable" : "unknown", state),
      el("span.tag", age == null ? "no data" : `data ${format.duration(age)} old`),
    ];
  }

  /** @param {NodeRow} node */
  function disk({ disk_bytes: total, disk_free_bytes: free }) {
    if (!total) return format.NONE;
    const used = el("span");
    used.style.width = `${Math.round(100 * Math.max(0, 1 - free / total))}%`;
    return [el("span.meter", used), `${format.bytes(free)} free of ${format.bytes(total)}`];
  }

  /**
   * A node that has never answered has zeros, which are not figures.
   * @param {string} title @param {(node: NodeRow) => Child} cell @returns {Column<NodeRow>}
   */
  const figure = (title, cell, isNumber = true) => ({
    title,
    isNumber,
    cell: (node) => (node.age_seconds == null ? format.UNKNOWN : cell(node)),
  });

  /** The search finds what is so now, which an old count may not match. @param {NodeRow} node @param {number} count */
  const leaders = (node, count) =>
    node.state === "up" ? dom.searchLink(`leader:${node.id}`, format.count(count)) : format.count(count);

  /** @type {Column<NodeRow>[]} */
  const COLUMNS = [
    { title: "Node", cell: (it) => `Node ${it.id}` },
    { title: "State", cell: state },
    { title: "Address", cell: (it) => el("span.name", it.addr) },
    { title: "Zone", cell: (it) => el("span.name", it.zone ?? format.NONE) },
    figure("Groups", (it) => dom.searchLink(`node:${it.id}`, format.count(it.groups))),
    figure("Leaders", (it) => leaders(it, it.leading)),
    figure("Writes/s", (it) => format.rate(it.writes_per_second)),
    figure("Reads/s", (it) => format.rate(it.reads_per_second)),
    figure("Disk", disk, false),
    figure("Fsync p50", (it) => format.latency(it.sync_seconds_p50)),
    figure("Fsync p99", (it) => format.latency(it.sync_seconds_p99)),
    figure("Uptime", (it) => (it.state === "up" ? format.duration(it.uptime_seconds) : format.UNKNOWN)),
    figure("Version", (it) => el("span.name", it.version), false),
  ];

  /** Those that are not up come first, since a long table scrolls. @param {NodeRow[]} nodes */
  function show(nodes) {
    const rows = [...nodes].sort((a, b) => Number(a.state === "up") - Number(b.state === "up"));
    dom.show("nodes", dom.table(COLUMNS, rows, (it) => it.state !== "up", (it) => it.reason));
  }

  return { show };
})();
