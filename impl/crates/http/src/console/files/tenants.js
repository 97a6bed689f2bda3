// The tenants, with their usage against their limits.
/* global dom, format */
/* exported tenantsView */
"use strict";

const tenantsView = (() => {
  const { el } = dom;
  const ROWS_MAX = 50;
  /** @type {Record<string, string>} */
  const NOTES = {
    tenant_no_space: "NOSPACE",
    tenant_throttled: "throttled",
    tenant_certificate: "renew certificate",
    tenant_change_pending: "change pending",
  };

  const find = /** @type {HTMLInputElement} */ (dom.byId("find-tenant"));

  /** @param {number | undefined} value @param {number | null} [limit] @param {(value: number) => string} [text] */
  function usage(value, limit, text = format.count) {
    if (value == null) return format.NONE;
    if (limit == null) return text(value);
    const used = el("span");
    used.style.width = `${Math.min(100, Math.round((100 * value) / Math.max(limit, 1)))}%`;
    return [el("span.meter", used), `${text(value)} of ${text(limit)}`];
  }

  /** @param {Tenant} tenant */
  const notes = ({ causes }) => causes.map((it) => Object.hasOwn(NOTES, it) && el("span.tag", NOTES[it]));

  /** @type {Column<Tenant>[]} */
  const COLUMNS = [
    { title: "Tenant", cell: (it) => dom.groupLink(it.group, el("span.name", it.name)) },
    { title: "Health", cell: (it) => dom.badge(it.health) },
    { title: "State", cell: (it) => [it.state, notes(it)] },
    { title: "Size", cell: (it) => usage(it.usage.data?.bytes, it.limits.quota_bytes, format.bytes) },
    { title: "Leases", cell: (it) => usage(it.usage.data?.leases, it.limits.leases) },
    { title: "Requests/s", cell: (it) => usage(it.usage.peak.requests_per_second, it.limits.rate) },
    { title: "Connections", cell: (it) => usage(it.usage.peak.connections, it.limits.connections) },
    { title: "Watches", cell: (it) => usage(it.usage.peak.watches, it.limits.watches) },
  ];

  /** @param {Tenant[]} tenants */
  const table = (tenants) => tenants.length > 0 && dom.table(COLUMNS, tenants);

  /** @type {Tenant[]} */
  let all = [];

  /** @param {Tenant[]} [tenants] The worst first. */
  function show(tenants = all) {
    all = tenants;
    const query = find.value.trim().toLowerCase();
    const found = all.filter((it) => it.name.includes(query));
    // A name that is part of many others must not fall off the end.
    const rows = found.sort((a, b) => Number(b.name === query) - Number(a.name === query)).slice(0, ROWS_MAX);
    dom.byId("tenants-card").hidden = all.length === 0;
    dom.show("tenants", table(rows));
    dom.show("tenants-found", rows.length < all.length && `${rows.length} of `, format.counted(all.length, "tenant"));
  }

  find.addEventListener("input", () => show());

  return { show, table };
})();
