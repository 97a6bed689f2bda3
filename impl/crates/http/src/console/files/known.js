// Says what is known of a group. The JSON omits both zeros and figures that no node has reported.
/* global dom, format */
/* exported known */
"use strict";

const known = (() => {
  /** @param {Tenant} tenant */
  function restrictionOf({ state, usage }) {
    if (state !== "serving") return state;
    return usage.data?.no_space ? "full" : undefined;
  }

  /**
   * Sets the fields that the console adds. A restriction leaves the replicas healthy, but fails the clients' writes.
   * @param {Group[]} groups @param {Overview | undefined} overview
   */
  function annotate(groups, overview) {
    const tenants = new Map(overview?.tenants?.map((it) => [it.group, it]));
    const silent = new Set(overview?.nodes.filter((it) => it.state === "unknown").map((it) => it.id));
    for (const group of groups) {
      const tenant = tenants.get(group.id);
      group.restriction = (tenant && restrictionOf(tenant)) ?? (group.no_space ? "full" : undefined);
      group.state = stateOf(group.health, group.restriction, !group.tenant || Boolean(tenant?.usage.data));
      // A node that is down serves no requests, but a silent one may.
      group.isLoadPartial = Boolean(group.stale) || group.members.some((it) => silent.has(it));
    }
  }

  /**
   * @param {Health} health @param {string | undefined} restriction
   * @param {boolean} hasUsage Without it, a tenant may be full.
   * @returns {State}
   */
  function stateOf(health, restriction, hasUsage) {
    if (health !== "ok" && health !== "degraded") return health;
    if (restriction) return "restricted";
    return hasUsage ? health : "unknown";
  }

  /** @param {Pick<Group, "state" | "restriction">} group */
  const label = ({ state, restriction }) => (state === "restricted" && restriction) || state;

  /** @param {Pick<Group, "state" | "restriction">} group */
  const badge = (group) => dom.badge(group.state, label(group));

  /** @param {Tenant} tenant */
  function tenantBadge(tenant) {
    const restriction = restrictionOf(tenant);
    return badge({ state: stateOf(tenant.health, restriction, Boolean(tenant.usage.data)), restriction });
  }

  /** @param {Group} group */
  const leader = ({ leader, stale }) => (leader != null ? `node ${leader}` : stale ? format.UNKNOWN : "none");

  /** @param {Group} group */
  const lag = (group) => format.atLeast(group.lag, group.partial || group.stale, format.count);

  /** @param {Group} group */
  const latency = ({ latency_seconds: seconds, isLoadPartial }) =>
    !seconds && isLoadPartial ? format.UNKNOWN : format.latency(seconds);

  /** What the table and the heat map's tooltip show. @type {Column<Group>[]} */
  const COLUMNS = [
    { title: "Leader", cell: leader },
    { title: "Members", cell: (it) => it.members.join(", ") || format.UNKNOWN },
    { title: "Writes/s", isNumber: true, cell: (it) => format.atLeast(it.writes_per_second, it.isLoadPartial) },
    { title: "Reads/s", isNumber: true, cell: (it) => format.atLeast(it.reads_per_second, it.isLoadPartial) },
    { title: "Latency", isNumber: true, cell: latency },
    { title: "Lag", isNumber: true, cell: lag },
    { title: "Size", isNumber: true, cell: (it) => format.bytes(it.bytes) },
  ];

  return { COLUMNS, annotate, label, badge, tenantBadge, leader, lag };
})();
