// Builds and updates elements. Every string becomes a text node here, so no data is ever parsed as HTML.
/* global address, format */
/* exported dom */
"use strict";

const dom = (() => {
  /** @param {Child[]} children @returns {Node[]} */
  const nodesOf = (children) =>
    children.flatMap((it) => {
      if (Array.isArray(it)) return nodesOf(it);
      if (it instanceof Node) return [it];
      return it == null || it === false ? [] : [document.createTextNode(format.printable(String(it)))];
    });

  /** @param {string} name A tag and its classes, as in `span.badge.ok`. @param {Child[]} children */
  function el(name, ...children) {
    const [tag, ...classes] = name.split(".");
    const element = document.createElement(tag);
    if (classes.length) element.className = classes.join(" ");
    element.append(...nodesOf(children));
    return element;
  }

  /** @param {string} href Never a text of the server's as it came. @param {Child[]} children */
  function link(href, ...children) {
    const element = el("a", ...children);
    element.setAttribute("href", href);
    return element;
  }

  /** @param {number} id @param {Child} [label] */
  const groupLink = (id, label = id) => link(address.ofGroup(id), label);

  /** @param {string} query @param {Child} label */
  const searchLink = (query, label) => link(address.ofSearch(query), label);

  /** @param {number[]} ids @param {Record<number, string>} [names] */
  const groupLinks = (ids, names) => ids.map((id, at) => [at > 0 && ", ", groupLink(id, names?.[id])]);

  /** @param {string} health @param {Child} [label] */
  function badge(health, label = health) {
    const tone = ["ok", "degraded", "restricted", "unavailable"].includes(health) ? health : "unknown";
    return el(`span.badge.${tone}`, label);
  }

  /** A text of the server's, which has backticks around commands. @param {string} text */
  const prose = (text) => format.capital(text).split(/`([^`]*)`/).map((part, at) => (at % 2 ? el("code", part) : part));

  /** @param {[string, Child][]} pairs */
  const facts = (pairs) => pairs.map(([name, value]) => el("div", el("dt", name), el("dd", value)));

  /**
   * The contents of a table whose first column names the row.
   * @template Row
   * @param {Column<Row>[]} columns @param {Row[]} rows @param {(row: Row) => boolean} [isOld]
   * @param {(row: Row) => string | null} [noteOf] A text too long for a cell, which gets a line under its row.
   */
  function table(columns, rows, isOld, noteOf) {
    /** @param {Column<Row>} column */
    const align = (column) => (column.isNumber ? ".number" : "");
    /** @param {Row} row */
    const cells = (row) =>
      columns.map((it, at) => {
        const cell = el(`${at ? "td" : "th"}${align(it)}${isOld?.(row) ? ".old" : ""}`, it.cell(row));
        cell.dataset.title = it.title;
        return cell;
      });
    /** @param {string | null | undefined} text */
    const note = (text) =>
      text && el("tr.remark", el("td"), Object.assign(el("td.prose", prose(text)), { colSpan: columns.length - 1 }));
    return [
      el("thead", el("tr", columns.map((it) => el(`th${align(it)}`, it.title)))),
      el("tbody", rows.map((row) => [el("tr", cells(row)), note(noteOf?.(row))])),
    ];
  }

  /** @param {Node} parent @param {Node[]} wanted */
  function patch(parent, wanted) {
    wanted.forEach((node, at) => {
      const old = parent.childNodes[at];
      if (!old) parent.appendChild(node);
      else if (old.isEqualNode(node)) return;
      else if (old.cloneNode().isEqualNode(node.cloneNode())) patch(old, [...node.childNodes]);
      else parent.replaceChild(node, old);
    });
    while (parent.childNodes.length > wanted.length) parent.lastChild?.remove();
  }

  /**
   * Changes only what differs, so that a poll disturbs no selected text, scroll position or screen reader.
   * @param {string} id @param {Child[]} children
   */
  function show(id, ...children) {
    const parent = byId(id);
    const focused = parent.contains(document.activeElement) && document.activeElement?.getAttribute("href");
    patch(parent, nodesOf(children));
    if (parent instanceof HTMLTableElement) fit(parent);
    if (!focused || parent.contains(document.activeElement)) return;
    // The focused link has moved to another row, or is gone.
    const links = [...parent.querySelectorAll("a")];
    (links.find((it) => it.getAttribute("href") === focused) ?? links[0])?.focus({ preventScroll: true });
  }

  /** The width that each stacked table needed. @type {WeakMap<Element, number>} */
  const widths = new WeakMap();

  /**
   * Stacks the cells of a table that is too wide, so that no column is out of sight. Its width depends on the data.
   * @param {Element} table
   */
  function fit(table) {
    const room = table.parentElement?.clientWidth;
    if (!room || room < (widths.get(table) ?? 0)) return;
    table.classList.remove("stacked");
    widths.set(table, table.scrollWidth > room ? table.scrollWidth : 0);
    table.classList.toggle("stacked", table.scrollWidth > room);
  }

  addEventListener("resize", () => document.querySelectorAll(".scroll > table").forEach(fit));

  /** @param {string} id */
  function byId(id) {
    const element = document.getElementById(id);
    if (!element) throw new Error(`index.html has no element ${id}`);
    return element;
  }

  return { el, link, groupLink, searchLink, groupLinks, badge, prose, facts, table, show, byId };
})();
