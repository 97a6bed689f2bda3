// The table of replicas that are catching up.
/* global dom, format */
/* exported transfersView */
"use strict";

const transfersView = (() => {
  const { el } = dom;
  const ROWS_MAX = 50;

  /** @param {Transfer} transfer */
  function snapshot({ phase, sent_bytes: sent, snapshot_bytes: total }) {
    if (phase === "log") return format.NONE;
    if (!total) return format.bytes(sent);
    const done = el("span");
    done.style.width = `${Math.round((100 * sent) / total)}%`;
    return [el("span.meter", done), `${format.bytes(sent)} of about ${format.bytes(total)}`];
  }

  /** @type {Column<Transfer>[]} */
  const COLUMNS = [
    { title: "Group", cell: (it) => dom.groupLinks([it.group]) },
    { title: "From", cell: (it) => `Node ${it.from}` },
    { title: "To", cell: (it) => `Node ${it.to}` },
    { title: "Phase", cell: (it) => el("span.name", it.phase) },
    { title: "Snapshot", cell: snapshot },
    { title: "Log to send", isNumber: true, cell: (it) => format.bytes(it.log_bytes) },
    { title: "Age", isNumber: true, cell: (it) => format.duration(it.seconds) },
  ];

  /** @param {Transfer[]} transfers */
  function show(transfers) {
    const rows = [...transfers].sort((a, b) => Number(a.phase === "queued") - Number(b.phase === "queued"));
    dom.byId("transfers-card").hidden = rows.length === 0;
    dom.show("transfers-title", `${format.counted(rows.length, "replica")} catching up`);
    dom.show("transfers", dom.table(COLUMNS, rows.slice(0, ROWS_MAX)));
  }

  return { show };
})();
