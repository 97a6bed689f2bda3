// Says whether the cluster is well, why not and what to do; and whether the page's data is current.
/* global dom, format, known, search */
/* exported summary */
"use strict";

const summary = (() => {
  const { el } = dom;
  /** Nodes that are offered when the serving one does not answer. */
  const OTHERS_MAX = 8;
  const HEALTHY = "and all their members are healthy";
  /** Notices about tenants whose writes fail. */
  const RESTRICTING = ["tenant_no_space", "tenant_suspended"];

  /** @param {Overview} overview @param {boolean} isOld */
  function verdict({ health, groups }, isOld) {
    const verb = isOld ? "was" : "is";
    if (health === "ok") return `The cluster ${verb} healthy`;
    if (health === "degraded") return `The cluster ${verb} degraded`;
    const count = groups.filter((it) => it.health === health).length;
    if (health !== "unavailable") return `The state of ${format.counted(count, "group")} ${verb} unknown`;
    return `${format.counted(count, "group")} ${count === 1 ? verb : isOld ? "were" : "are"} unavailable`;
  }

  /** @param {Overview} overview */
  function explain({ groups, nodes }) {
    if (!groups.length) {
      if (nodes.some((it) => it.state !== "up")) return "The nodes that have responded have no groups.";
      return dom.prose("the cluster has no groups yet; create one with `roadstead group add`.");
    }
    const counts = search.countByHealth(groups);
    if (counts.ok === groups.length) {
      const members = groups.some((it) => it.partial) ? "but some members have not responded" : HEALTHY;
      return `All groups accept writes, ${members}.`;
    }
    /** @type {Map<string, number>} */
    const labels = new Map();
    for (const state of [...search.HEALTHS].reverse()) {
      for (const label of groups.filter((it) => it.state === state).map(known.label)) {
        labels.set(label, (labels.get(label) ?? 0) + 1);
      }
    }
    const parts = [...labels].map(([label, count], at) => [
      at > 0 && ", ",
      dom.searchLink(label, `${format.count(count)} ${label}`),
    ]);
    return [counts.ok + counts.degraded < groups.length ? "Groups: " : "All groups accept writes: ", parts, "."];
  }

  /** @param {Problem} problem */
  function problem({ critical, cause = "", text, advice, groups, tenants }, isNotice = false) {
    const links = dom.groupLinks(groups, tenants);
    const ofNotice = RESTRICTING.includes(cause) ? "restricted" : "unknown";
    const tone = isNotice ? ofNotice : critical ? "unavailable" : "degraded";
    return el(
      `li.${tone}`,
      el("span.spoken", isNotice ? "Notice: " : critical ? "Critical: " : "Warning: "),
      dom.badge(tone, dom.prose(text)),
      groups.length > 0 && el("span.ids", groups.length > 1 ? " such as " : tenants ? " show " : " show group ", links),
      advice && el("p", dom.prose(advice)),
    );
  }

  /** @param {Overview} overview @param {boolean} isOld */
  function show(overview, isOld) {
    const { nodes, groups } = overview;
    const title = dom.badge(isOld ? "unknown" : overview.health, verdict(overview, isOld));
    const details = isOld ? "The cluster's current state is unknown." : explain(overview);
    dom.show("verdict", el("h1", title), el("p", details));
    const isPartial = groups.some((it) => it.isLoadPartial);
    let [writes, reads] = [0, 0];
    /** @type {Group | undefined} */
    let busiest;
    for (const group of groups) {
      if (group.stale) continue;
      writes += group.writes_per_second ?? 0;
      reads += group.reads_per_second ?? 0;
      if (search.rate(group) > (busiest ? search.rate(busiest) : 0)) busiest = group;
    }
    const totals = dom.facts([
      ["Nodes up", `${nodes.filter((it) => it.state === "up").length} of ${nodes.length}`],
      ["Groups", format.count(groups.length)],
      ["Writes/s", format.atLeast(writes, isPartial)],
      ["Reads/s", format.atLeast(reads, isPartial)],
      ["Busiest group", busiest ? dom.groupLink(busiest.id, busiest.tenant) : isPartial ? format.UNKNOWN : format.NONE],
    ]);
    dom.show("totals", totals);
    // Evacuations have a card of their own.
    const notices = (overview.notices ?? []).filter((it) => it.cause !== "evacuating");
    dom.show("problems", overview.problems.map((it) => problem(it)), notices.map((it) => problem(it, true)));
  }

  /**
   * Only a plain `host:port` becomes a link, so that no address can name a scheme, a user or a path.
   * @param {NodeRow} node
   */
  function consoleLink({ id, addr }) {
    const label = `node ${id} (${addr})`;
    if (!/^([a-z\d][a-z\d.-]*|\[[a-f\d:.]+\]):\d{1,5}$/i.test(addr)) return null;
    try {
      const url = new URL(`${location.protocol}//${addr}/ui/${location.hash}`);
      return ["0.0.0.0", "[::]"].includes(url.hostname) ? null : dom.link(url.href, label);
    } catch {
      return null;
    }
  }

  /** @param {Poll<Overview>} poll */
  function showFreshness({ answer, failure, isOld, ageSeconds, answeredAt }) {
    const age = format.duration(ageSeconds);
    dom.show("source", answer && `From node ${answer.node} · updated ${age} ago`);
    const isFine = failure ? Boolean(failure.needsLogin) : !isOld;
    dom.byId("outage").hidden = isFine;
    if (isFine) return dom.show("outage-reason");
    const who = answer ? `Node ${answer.node}, which serves this page,` : "The node that serves this page";
    const what = failure?.status ? "returns an error" : failure ? "does not respond" : "has not responded recently";
    const why = failure && [" ", dom.prose([failure.text, failure.hint].filter(Boolean).join("; ")), "."];
    dom.show("outage-reason", dom.badge("unavailable", `${who} ${what}.`), why);
    const time = new Date(answeredAt).toLocaleTimeString("en-GB");
    const old = answer && [el("strong", `The data below is ${age} old`), `, from ${time}. `];
    dom.show("outage-age", old, "Retrying automatically.");
    const others = (answer?.nodes ?? []).filter((it) => it.id !== answer?.node);
    others.sort((a, b) => Number(b.state === "up") - Number(a.state === "up"));
    const links = others.map(consoleLink).filter(Boolean).slice(0, OTHERS_MAX);
    dom.show("outage-others", links.length > 0 && ["Open the console of another node:", links.map((it) => [" ", it])]);
  }

  return { verdict, problem, show, showFreshness };
})();
