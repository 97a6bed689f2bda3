// Starts the polls, and shows the view that the address names: `#group=7`, or else the whole cluster.
/* global Poll, address, dom, eventsView, format, groupView, groupsView, known, nodesView, place */
/* global repairsView, samples, summary, tenantsView, theme, transfersView */
"use strict";

(() => {
  /** Until the node has named an interval; and the least, whatever it names. */
  const INTERVAL_SECONDS_MIN = 2;

  /** @type {{ id: number, poll: Poll<GroupDetail> } | undefined} */
  let opened;
  /** The overview as it was when a group was opened. @type {{ address: string, restore: () => void } | undefined} */
  let left;
  let wasOld = false;

  /** @returns {number} */
  const interval = () => Math.max(INTERVAL_SECONDS_MIN, cluster.answer?.interval_seconds || 0);

  /** @type {Poll<Overview>} */
  const cluster = new Poll("../v1/cluster", interval, () => {
    if (cluster.answer && !cluster.failure) {
      known.annotate(cluster.answer.groups, cluster.answer);
      samples.record(cluster.answer, cluster.answeredAt / 1e3, opened?.id);
    }
    render();
  });

  function render() {
    const { answer, isOld, failure } = cluster;
    wasOld = isOld;
    const needsLogin = Boolean(failure?.needsLogin || opened?.poll.failure?.needsLogin);
    dom.byId("home").setAttribute("href", address.ofSearch(""));
    dom.byId("back").setAttribute("href", address.ofOverview());
    dom.byId("loading").hidden = Boolean(answer || failure || opened);
    dom.byId("overview").hidden = Boolean(opened) || !answer;
    dom.byId("overview").classList.toggle("is-old", isOld);
    dom.byId("group").hidden = !opened || needsLogin;
    dom.show("theme", `${format.capital(theme.other())} theme`);
    summary.showFreshness(cluster);
    const state = isOld ? "stale data" : answer?.health;
    document.title = format.printable([opened && `Group ${opened.id}`, state, "Roadstead"].filter(Boolean).join(" · "));
    if (opened) return groupView.show(opened.id, opened.poll, cluster);
    if (!answer) return;
    summary.show(answer, isOld);
    repairsView.show(answer);
    nodesView.show(answer.nodes);
    transfersView.show(answer.transfers ?? []);
    tenantsView.show(answer);
    eventsView.show("events", answer.events, cluster.ageSeconds, answer.tenants);
    groupsView.show(answer.groups);
  }

  function route() {
    const [group, before] = [address.get("group"), opened];
    before?.poll.stop();
    opened = undefined;
    if (/^\d{1,10}$/.test(group)) {
      if (!before) left = { address: address.ofOverview(), restore: place.save() };
      opened = { id: Number(group), poll: new Poll(`../v1/cluster/groups/${Number(group)}`, interval, render) };
    }
    render();
    if (opened) {
      dom.byId("group-title").focus();
      scrollTo(0, 0);
    } else if (before && left?.address === address.ofOverview()) left.restore();
    else if (address.get("find")) dom.byId("find").focus();
  }

  addEventListener("hashchange", route);
  addEventListener("choicechange", render);
  addEventListener("themechange", render);
  dom.byId("theme").addEventListener("click", theme.toggle);
  addEventListener("keydown", (event) => {
    if (event.altKey || event.ctrlKey || event.metaKey || event.target instanceof HTMLInputElement) return;
    if (event.key === "Escape" && opened) location.hash = address.ofOverview();
    if (event.key === "/" && !opened) {
      event.preventDefault();
      dom.byId("find").focus();
    }
  });
  // Data grows old also while no request ends.
  setInterval(() => {
    if (document.hidden) return;
    if (cluster.isOld !== wasOld || opened?.poll.isOld) render();
    else summary.showFreshness(cluster);
  }, 1_000);
  route();
})();
