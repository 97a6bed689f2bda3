// What the controller is working on, and what blocks it.
/* global dom, format */
/* exported repairsView */
"use strict";

const repairsView = (() => {
  /** @typedef {{ state: Child, groups: Child, text: string }} Row */

  /** @type {Column<Row>[]} */
  const COLUMNS = [
    { title: "State", cell: (it) => it.state },
    { title: "Groups", isNumber: true, cell: (it) => it.groups },
    { title: "For each group", cell: (it) => dom.el("span.wraps", dom.prose(it.text)) },
  ];

  /** @param {Overview} overview */
  function show({ nodes, evacuations = [], waiting = [] }) {
    const leaving = evacuations.map(({ node, groups }) => {
      const isDead = nodes.find((it) => it.id === node)?.state === "down";
      return {
        state: dom.badge(isDead ? "unavailable" : "unknown", `Node ${node} is ${isDead ? "dead" : "draining"}`),
        groups: dom.searchLink(`node:${node}`, format.count(groups)),
        text: `the replica on node ${node} has yet to be rebuilt on another node`,
      };
    });
    const tasks = waiting.map(({ blocked, groups, text }) => ({
      state: blocked ? dom.badge("degraded", "Blocked") : dom.badge("ok", "Running or queued"),
      groups: format.count(groups),
      text,
    }));
    dom.byId("repairs-card").hidden = leaving.length + tasks.length === 0;
    dom.show("repairs", dom.table(COLUMNS, [...leaving, ...tasks]));
  }

  return { show };
})();
