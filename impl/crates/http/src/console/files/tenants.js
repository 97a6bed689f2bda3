// The tenants, with their usage against their limits.
/* global address, dom, format, known */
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
    tenant_backup: "not backed up",
    tenant_change_pending: "change pending",
  };

  const find = /** @type {HTMLInputElement} */ (dom.byId("find-tenant"));

  /** @param {number | undefined} value @param {number | null} [limit] @param {(value: number) => string} [text] */
  function usage(value, limit, text = format.count, prefix = "") {
    if (value == null) return format.UNKNOWN;
    if (limit == null) return prefix + text(value);
    const used = el("span");
    used.style.width = `${Math.min(100, Math.round((100 * value) / Math.max(limit, 1)))}%`;
    return [el("span.meter", used), `${prefix}${text(value)} of ${text(limit)}`];
  }

  /** @param {Tenant} tenant */
  const notes = ({ causes }) => causes.map((it) => Object.hasOwn(NOTES, it) && el("span.tag", NOTES[it]));

  /** @param {Tenant} tenant @param {keyof TenantLoad} key @param {number | null} limit @param {boolean} isPartial */
  function load({ usage: { data, peak } }, key, limit, isPartial) {
    if (!isPartial && data) return usage(peak[key], limit);
    return peak[key] ? usage(peak[key], limit, format.count, "≥ ") : format.UNKNOWN;
  }

  /** @param {boolean} isPartial Clients may use a node that has not reported. @returns {Column<Tenant>[]} */
  const columns = (isPartial) => [
    { title: "Tenant", cell: (it) => dom.groupLink(it.group, el("span.name", it.name)) },
    { title: "Health", cell: known.tenantBadge },
    { title: "State", cell: (it) => [it.state, notes(it)] },
    { title: "Size", cell: (it) => usage(it.usage.data?.bytes, it.limits.quota_bytes, format.bytes) },
    { title: "Leases", cell: (it) => usage(it.usage.data?.leases, it.limits.leases) },
    { title: "Requests/s", cell: (it) => load(it, "requests_per_second", it.limits.rate, isPartial) },
    { title: "Connections", cell: (it) => load(it, "connections", it.limits.connections, isPartial) },
    { title: "Watches", cell: (it) => load(it, "watches", it.limits.watches, isPartial) },
  ];

  /** @type {Column<Tenant>} */
  const RESTORABLE = {
    title: "Restorable until",
    cell: ({ usage: { restorable_at: at } }) => (at ? new Date(at * 1000).toLocaleString() : format.UNKNOWN),
  };

  /** @param {Tenant[]} tenants @param {NodeRow[]} nodes */
  function table(tenants, nodes) {
    const shown = columns(nodes.some((it) => it.state === "unknown"));
    if (tenants.some((it) => it.usage.restorable_at)) shown.push(RESTORABLE);
    return tenants.length > 0 && dom.table(shown, tenants);
  }

  /** @param {Overview} overview */
  function show({ tenants: all = [], nodes }) {
    if (find.value !== address.get("tenant")) find.value = address.get("tenant");
    const query = find.value.trim().toLowerCase();
    const found = all.filter((it) => it.name.includes(query));
    // A name that is part of many others must not fall off the end.
    const rows = found.sort((a, b) => Number(b.name === query) - Number(a.name === query)).slice(0, ROWS_MAX);
    dom.byId("tenants-card").hidden = all.length === 0;
    dom.show("tenants", table(rows, nodes));
    dom.show("tenants-found", rows.length < all.length && `${rows.length} of `, format.counted(all.length, "tenant"));
  }

  find.addEventListener("input", () => address.replace({ tenant: find.value }));

  return { show, table };
})();
