// One group: its state, its members, its plots and its events.
/* global dom, eventsView, format, known, plots, samples, summary, tenantsView */
/* exported groupView */
"use strict";

const groupView = (() => {
  const { el } = dom;
  const EVENTS_MAX = 16;
  /** @type {Record<string, string>} */
  const MEANINGS = {
    ok: "All members are healthy.",
    full: "The group has reached its quota, and rejects writes.",
    suspended: "The tenant rejects all clients until it is resumed.",
    deleted: "The tenant rejects all clients, and will be purged.",
    degraded: "The group accepts writes, but a member is missing or lagging.",
    unknown: "No member has responded.",
    unavailable: "The group cannot accept writes.",
  };

  /** @param {Replica} replica */
  function state({ state }) {
    if (state === "running") return dom.badge("ok", state);
    return dom.badge(state === "down" ? "unavailable" : state === "unknown" ? state : "degraded", state);
  }

  /** A replica that has not opened its data reports zeros. @param {Replica} replica */
  const hasFigures = ({ state, epoch }) => (["recovering", "failed"].includes(state) ? Boolean(epoch) : epoch != null);

  /** @param {string} title @param {"epoch" | "commit" | "applied" | "lag"} key @returns {Column<Replica>} */
  const figure = (title, key) => ({
    title,
    isNumber: true,
    cell: (it) => format.count(hasFigures(it) ? it[key] : null),
  });

  /** @param {Replica} replica */
  function role({ role, epoch }) {
    if (role === "leader") return el("strong", role);
    return role === "follower" && epoch == null ? "voter" : role;
  }

  /** @param {string} epoch What the protocol calls its epoch. @returns {Column<Replica>[]} */
  const columns = (epoch) => [
    { title: "Node", cell: (it) => `Node ${it.node}` },
    { title: "Role", cell: role },
    { title: "State", cell: state },
    figure(epoch, "epoch"),
    figure("Commit index", "commit"),
    figure("Applied index", "applied"),
    figure("Lag", "lag"),
  ];

  /** @param {GroupDetail} group */
  function showFigures(group) {
    const isPbft = group.consensus_protocol === "pbft";
    const epoch = isPbft ? "View" : "Term";
    const isReported = group.replicas.some(hasFigures);
    const facts = dom.facts([
      ["Protocol", isPbft ? "PBFT" : format.capital(group.consensus_protocol)],
      ["Service", group.service],
      [epoch, format.count(isReported ? group.epoch : null)],
      ["Leader", known.leader(group)],
      ["Commit index", format.count(isReported ? group.commit : null)],
      ["Lag", known.lag(group)],
      ["Keys", format.count(group.keys)],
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
    if (isOld) return [dom.badge("unknown", `was ${known.label(group)}`), ` · This data is ${age} old.`];
    const isUnsure = group.state === "ok" ? group.partial : group.state === "unknown" && !group.stale;
    return [known.badge(group), " · ", isUnsure ? "Some nodes have not reported." : MEANINGS[known.label(group)]];
  }

  /** @param {GroupDetail} group @param {Poll<GroupDetail>} poll @param {Poll<Overview>} cluster */
  function showEvents({ id, consensus_protocol: protocol, elections, stale }, poll, cluster) {
    const won = elections.map(({ age_seconds: age, leader, epoch }) => ({
      age_seconds: age + poll.ageSeconds,
      node: leader,
      kind: "leader",
      text: `node ${leader} was elected in ${protocol === "pbft" ? "view" : "term"} ${epoch}`,
      groups: [],
    }));
    const others = (cluster.answer?.events ?? [])
      .filter((it) => it.groups.includes(id) && (it.kind !== "leader" || !won.length))
      .map((it) => ({ ...it, age_seconds: it.age_seconds + cluster.ageSeconds, groups: [] }));
    const events = [...won, ...others].sort((a, b) => a.age_seconds - b.age_seconds).slice(0, EVENTS_MAX);
    eventsView.show("group-events", events, 0, [], stale ? "Unknown, because no member has responded" : "None");
  }

  /** @param {number} id @param {Poll<GroupDetail>} poll @param {Poll<Overview>} cluster */
  function show(id, poll, cluster) {
    const { failure } = poll;
    // A group that was removed has no figures worth keeping.
    const overview = cluster.answer;
    // Only the overview says whether a tenant is suspended, so wait for it unless it has failed.
    const group = failure?.status === 404 || !(overview || cluster.failure) ? undefined : poll.answer;
    if (group) known.annotate([group], overview);
    dom.show("group-title", format.group(group ?? { id }));
    dom.show("group-health", health(poll, group));
    dom.show(
      "group-cluster",
      overview && dom.badge(cluster.isOld ? "unknown" : overview.health, summary.verdict(overview, cluster.isOld)),
    );
    const failed = failure ? [{ critical: true, text: failure.text, advice: failure.hint ?? "", groups: [] }] : [];
    dom.show(
      "group-problems",
      [...failed, ...(group?.problems ?? [])].map((it) => summary.problem({ ...it, groups: [] })),
      group?.notices.map((it) => summary.problem({ ...it, groups: [] }, true)),
    );
    dom.byId("group").classList.toggle("is-old", Boolean(group) && poll.isOld);
    dom.byId("group-body").hidden = !group;
    if (!group) return dom.show("group-facts");
    showFigures(group);
    const tenants = (overview?.tenants ?? []).filter((it) => it.group === id);
    dom.byId("usage-card").hidden = tenants.length === 0;
    dom.show("usage", tenantsView.table(tenants, overview?.nodes ?? []));
    plots.show(samples.of(id));
    showEvents(group, poll, cluster);
  }

  return { show };
})();
