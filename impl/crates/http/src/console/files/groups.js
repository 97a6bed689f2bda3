// All groups: the search, the order and the colour, and the heat map and the table that follow them.
/* global address, dom, format, heatmap, known, scales, search */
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
    { title: "Group", cell: (it) => dom.groupLink(it.id, dom.el("span.name", format.group(it))) },
    { title: "Health", cell: (it) => [known.badge(it), it.stale && dom.el("span.tag", "old")] },
    ...known.COLUMNS,
  ];

  /** @type {Group | undefined} */
  let first;

  const rowsWanted = () => Math.max(ROWS_FIRST, Math.min(Number(address.get("rows")) || 0, ROWS_MAX));

  /** An address may name an option that does not exist. @param {HTMLSelectElement} select @param {string} key */
  function choose(select, key) {
    const at = Math.max(0, [...select.options].findIndex((it) => it.value === address.get(key)));
    if (select.selectedIndex !== at) select.selectedIndex = at;
  }

  /** @param {Group[]} all */
  function show(all) {
    if (find.value !== address.get("find")) find.value = address.get("find");
    choose(colour, "colour");
    choose(order, "sort");
    const [{ groups: found, malformed }, rows] = [search.select(all, find.value, order.value), rowsWanted()];
    first = found[0];
    heatmap.show(found, colour.value);
    dom.show("legend", scales.legend(colour.value, found));
    const share = `${find.value.trim() && `${format.count(found.length)} of `}${format.counted(all.length, "group")}`;
    dom.show("found", malformed ? `“${malformed}” matches no tenant, id, range, node:N, leader:N or health` : share);
    dom.show("groups", found.length > 0 && dom.table(COLUMNS, found.slice(0, rows), (it) => Boolean(it.stale)));
    more.hidden = rows >= Math.min(found.length, ROWS_MAX);
  }

  colour.add(new Option("Health", "health"));
  for (const [name, { title }] of Object.entries(scales.FIGURES)) colour.add(new Option(title, name));
  for (const [name, { title }] of Object.entries(search.ORDERS)) order.add(new Option(title, name));
  colour.addEventListener("change", () => address.replace({ colour: colour.selectedIndex ? colour.value : "" }));
  order.addEventListener("change", () => address.replace({ sort: order.selectedIndex ? order.value : "" }));
  find.addEventListener("input", () => address.replace({ find: find.value, rows: "" }));
  find.addEventListener("keydown", (event) => {
    if (event.key === "Enter" && first) location.hash = address.ofGroup(first.id);
  });
  more.addEventListener("click", () => address.replace({ rows: String(rowsWanted() + ROWS_MORE) }));

  return { show };
})();
