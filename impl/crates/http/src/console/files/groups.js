// All groups: the search, the order and the colour, and the heat map and the table that follow them.
/* global dom, format, heatmap, scales, search */
/* exported groupsView */
"use strict";

const groupsView = (() => {
  const ROWS_FIRST = 5;
  const ROWS_MORE = 25;
  const ROWS_MAX = 505;

  const find = /** @type {HTMLInputElement} */ (dom.byId("find"));
  const colour = /** @type {HTMLSelectElement} */ (dom.byId("colour"));
  const order = /** @type {HTMLSelectElement} */ (dom.byId("order"));
  const more = dom.byId("more");

  /** @type {Column<Group>[]} */
  const COLUMNS = [
    { title: "Group", cell: (it) => dom.groupLink(it.id, format.group(it)) },
    { title: "Health", cell: (it) => [dom.badge(it.health), it.stale && dom.el("span.tag", "old")] },
    { title: "Leader", cell: (it) => (it.leader == null ? "none" : `node ${it.leader}`) },
    { title: "Members", cell: (it) => it.members.join(", ") },
    { title: "Writes/s", isNumber: true, cell: (it) => format.rate(it.writes_per_second) },
    { title: "Reads/s", isNumber: true, cell: (it) => format.rate(it.reads_per_second) },
    { title: "Latency", isNumber: true, cell: (it) => format.latency(it.latency_seconds) },
    { title: "Lag", isNumber: true, cell: (it) => format.count(it.lag ?? 0) },
    { title: "Size", isNumber: true, cell: (it) => format.bytes(it.bytes) },
  ];

  /** @type {Group[]} */
  let all = [];
  /** @type {Group | undefined} */
  let first;
  let rows = ROWS_FIRST;

  /** @param {Group[]} [groups] */
  function show(groups = all) {
    all = groups;
    const { groups: found, malformed } = search.select(all, find.value, order.value);
    first = found[0];
    heatmap.show(found, colour.value);
    dom.show("legend", scales.legend(colour.value, found));
    const share = `${find.value.trim() && `${format.count(found.length)} of `}${format.counted(all.length, "group")}`;
    dom.show("found", malformed ? `“${malformed}” is not an id, range, node:N, leader:N or health state` : share);
    dom.show("groups", found.length > 0 && dom.table(COLUMNS, found.slice(0, rows), (it) => Boolean(it.stale)));
    more.hidden = rows >= Math.min(found.length, ROWS_MAX);
  }

  /** The address of this view with its search. */
  const address = () => `#${find.value && new URLSearchParams({ find: find.value })}`;

  /** @param {string} query */
  function setQuery(query) {
    [find.value, rows] = [query, ROWS_FIRST];
  }

  colour.add(new Option("Health", "health"));
  for (const [name, { title }] of Object.entries(scales.FIGURES)) colour.add(new Option(title, name));
  for (const [name, { title }] of Object.entries(search.ORDERS)) order.add(new Option(title, name));
  colour.addEventListener("change", () => show());
  order.addEventListener("change", () => show());
  find.addEventListener("input", () => {
    rows = ROWS_FIRST;
    show();
    history.replaceState(null, "", address());
  });
  find.addEventListener("keydown", (event) => {
    if (event.key === "Enter" && first) location.hash = `group=${first.id}`;
  });
  more.addEventListener("click", () => {
    rows += ROWS_MORE;
    show();
  });

  return { show, address, setQuery };
})();
