// One group: its state, its members, its plots and its events.
/* global dom, eventsView, format, plots, samples, summary, tenantsView */
/* exported groupView */
"use strict";

const groupView = (() => {
  const { el } = dom;
  const EVENTS_MAX = 10;
  const MEANINGS = {
    ok: "All members are healthy.",
    degraded: "The group accepts writes, but a member is missing or lagging.",
    unknown: "No member has responded.",
    unavailable: "The group cannot accept writes.",
  };

  /** @param {Replica} replica */
  function state({ state }) {
    if (state === "running") return dom.badge("ok", state);
    return dom.badge(state === "down" ? "unavailable" : state === "unknown" ? state : "degraded", state);
  }

  /** @param {string} epoch What the protocol calls its epoch. @returns {Column<Replica>[]} */
  const columns = (epoch) => [
    { title: "Node", cell: (it) => `Node ${it.node}` },
    { title: "Role", cell: (it) => (it.role === "leader" ? el("strong", it.role) : it.role) },
    { title: "State", cell: state },
    { title: epoch, isNumber: true, cell: (it) => format.count(it.epoch) },
    { title: "Commit index", isNumber: true, cell: (it) => format.count(it.commit) },
    { title: "Applied index", isNumber: true, cell: (it) => format.count(it.applied) },
    { title: "Lag", isNumber: true, cell: (it) => format.count(it.lag) },
  ];

  /** @param {GroupDetail} group */
  function showFigures(group) {
    const isPbft = group.consensus_protocol === "pbft";
    const epoch = isPbft ? "View" : "Term";
    const facts = dom.facts([
      ["Protocol", isPbft ? "PBFT" : format.capital(group.consensus_protocol)],
      ["Service", group.service],
      [epoch, format.count(group.epoch)],
      ["Leader", group.leader == null ? "none" : `node ${group.leader}`],
      ["Commit index", format.count(group.commit)],
      ["Lag", format.count(group.lag ?? 0)],
      ["Keys", format.count(group.keys ?? 0)],
      ["Size", format.bytes(group.bytes)],
      ["Generation", format.count(group.generation)],
    ]);
    dom.show("group-facts", facts);
    dom.show("members", dom.table(columns(epoch), group.replicas, undefined, (it) => it.reason));
  }

  /** @param {Poll<GroupDetail>} poll @param {GroupDetail | undefined} group */
  function health({ failure, isOld, ageSeconds }, group) {
    if (!group) return failure ? dom.badge("unknown", failure.status === 404 ? "not found" : "unknown") : "Loading…";
    const age = format.duration(ageSeconds);
    if (isOld) return [dom.badge("unknown", `was ${group.health}`), ` · This data is ${age} old.`];
    return [dom.badge(group.health), " · ", MEANINGS[group.health]];
  }

  /** @param {number} id @param {Poll<GroupDetail>} poll @param {Poll<Overview>} cluster */
  function show(id, poll, cluster) {
    const { failure } = poll;
    // A group that was removed has no figures worth keeping.
    const group = failure?.status === 404 ? undefined : poll.answer;
    const overview = cluster.answer;
    dom.show("group-title", format.group(group ?? { id }));
    dom.show("group-health", health(poll, group));
    dom.show(
      "group-cluster",
      overview && dom.badge(cluster.isOld ? "unknown" : overview.health, summary.verdict(overview, cluster.isOld)),
    );
    // The cluster's problems name only their first groups, but they include alarms.
    const own = group?.problem;
    const problems = (overview?.problems ?? []).filter((it) => it.groups.includes(id) && it.advice !== own?.advice);
    if (own) problems.unshift(own);
    if (failure) problems.unshift({ critical: true, text: failure.text, advice: failure.hint ?? "", groups: [] });
    dom.show("group-problems", problems.map((it) => summary.problem({ ...it, groups: [] })));
    dom.byId("group").classList.toggle("is-old", Boolean(group) && poll.isOld);
    dom.byId("group-body").hidden = !group;
    if (!group) return dom.show("group-facts");
    showFigures(group);
    const tenants = (overview?.tenants ?? []).filter((it) => it.group === id);
    dom.byId("usage-card").hidden = tenants.length === 0;
    dom.show("usage", tenantsView.table(tenants));
    plots.show(samples.of(id));
    const events = (overview?.events ?? []).filter((it) => it.groups.includes(id));
    eventsView.show("group-events", events.slice(0, EVENTS_MAX), cluster.ageSeconds, overview?.tenants);
  }

  return { show };
})();
