// The list of recent events.
/* global dom, format */
/* exported eventsView */
"use strict";

const eventsView = (() => {
  const { el } = dom;
  const KINDS = new Map([
    ["start", "Start"],
    ["peer", "Connection"],
    ["leader", "Election"],
    ["members", "Members"],
    ["alarm", "Alarm"],
  ]);
  /** Groups that one event links to; more would not fit on its line. */
  const NAMED_MAX = 4;

  /** @param {number[]} groups @param {Record<number, string>} names */
  const named = (groups, names) => [
    groups.length > 1 ? " · groups " : " · group ",
    dom.groupLinks(groups.slice(0, NAMED_MAX), names),
    groups.length > NAMED_MAX && ", …",
  ];

  /**
   * @param {string} id @param {EventRow[]} events @param {number} since Seconds since the node reported them.
   * @param {Tenant[]} [tenants]
   */
  function show(id, events, since, tenants = [], none = "None") {
    const names = Object.fromEntries(tenants.map((it) => [it.group, it.name]));
    const items = events.map(({ kind, text, groups, age_seconds: age }) =>
      el(
        "li",
        el("span", kind === "alarm" ? dom.badge("degraded", dom.prose(text)) : dom.prose(text)),
        el("span.when", `${format.duration(age + since)} ago`),
        el("span.ids", KINDS.get(kind) ?? kind, groups.length > 0 && named(groups, names)),
      ),
    );
    dom.show(id, items.length ? items : el("li.muted", none));
  }

  return { show };
})();
