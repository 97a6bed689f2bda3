// Draws one cell per group on a canvas, and lets the pointer and the keyboard choose one.
/* global address, dom, format, known, scales, search */
/* exported heatmap */
"use strict";

const heatmap = (() => {
  // In CSS pixels. The map grows beyond its height only when its cells cannot shrink further.
  const HEIGHT = 250;
  const PITCH_MIN = 2;
  const PITCH_MAX = 48;
  const MARKED_PITCH_MIN = 7;
  const NAMED_PITCH_MIN = 40;
  /** Among tiny cells, groups that are not ok are drawn larger if at most so many share their health. */
  const ENLARGED_MAX = 200;
  const ENLARGED_SIZE = 10;

  const canvas = /** @type {HTMLCanvasElement} */ (dom.byId("map"));
  const pen = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
  const [cursor, tip] = [dom.byId("map-cursor"), dom.byId("map-tip")];

  /** @type {Group[]} */
  let groups = [];
  let colour = "health";
  /** `pitch` and `size` are whole device pixels, which keeps the cells sharp. */
  let grid = { columns: 1, pitch: 1, size: 1, scale: 1, width: 0 };
  /** The keyboard's choice is an id, so that it stays on its group when the order changes. @type {number | undefined} */
  let chosen;
  /** The cell under the pointer, or -1. */
  let hovered = -1;

  /** @param {number} width */
  function layOut(width) {
    const scale = devicePixelRatio;
    /** @param {number} pitch */
    const columnsAt = (pitch) => Math.max(1, Math.floor((width * scale) / pitch));
    /** @param {number} pitch */
    const heightAt = (pitch) => Math.ceil(groups.length / columnsAt(pitch)) * pitch;
    let pitch = Math.round(PITCH_MAX * scale);
    while (pitch > PITCH_MIN * scale && heightAt(pitch) > HEIGHT * scale) pitch--;
    const gap = pitch < 4 * scale ? 0 : Math.round(pitch < 12 * scale ? scale : 2 * scale);
    grid = { columns: columnsAt(pitch), pitch, size: pitch - gap, scale, width };
    canvas.width = Math.round(width * scale);
    canvas.height = Math.max(heightAt(pitch), Math.round(PITCH_MAX * scale));
    canvas.style.height = `${canvas.height / scale}px`;
  }

  /** @param {number} at */
  const xOf = (at) => (at % grid.columns) * grid.pitch;
  /** @param {number} at */
  const yOf = (at) => Math.floor(at / grid.columns) * grid.pitch;

  function draw() {
    if (!canvas.clientWidth) return;
    layOut(canvas.clientWidth);
    const [{ pitch, size, scale }, shadeOf] = [grid, scales.shader(colour)];
    let fill = "";
    /** @type {number[]} */
    const unwell = [];
    groups.forEach((group, at) => {
      // Setting a style parses it, which would take most of the time with 100,000 cells.
      const wanted = shadeOf(group).fill;
      if (wanted !== fill) pen.fillStyle = fill = wanted;
      pen.fillRect(xOf(at), yOf(at), size, size);
      if (group.state !== "ok") unwell.push(at);
    });
    if (pitch >= NAMED_PITCH_MIN * scale) drawNames(shadeOf);
    else if (pitch >= MARKED_PITCH_MIN * scale) {
      for (const at of unwell) scales.mark(pen, groups[at].state, shadeOf(groups[at]).ink, xOf(at), yOf(at), size);
    } else {
      const counts = search.countByHealth(groups);
      drawEnlarged(unwell.filter((at) => counts[groups[at].state] <= ENLARGED_MAX), shadeOf);
    }
    point();
  }

  /** @param {(group: Group) => Shade} shadeOf */
  function drawNames(shadeOf) {
    const { size, scale } = grid;
    pen.font = `${12 * scale}px ${getComputedStyle(canvas).fontFamily}`;
    pen.textAlign = "center";
    pen.textBaseline = "middle";
    groups.forEach((group, at) => {
      const { ink } = shadeOf(group);
      pen.fillStyle = ink;
      const name = group.tenant?.replace(/^(.{6}).{2,}/, "$1…") ?? String(group.id);
      pen.fillText(name, xOf(at) + size / 2, yOf(at) + size / 2, size - 4 * scale);
      scales.mark(pen, group.state, ink, xOf(at) + 0.6 * size, yOf(at), 0.4 * size);
    });
  }

  /** @param {number[]} cells @param {(group: Group) => Shade} shadeOf */
  function drawEnlarged(cells, shadeOf) {
    const size = Math.round(ENLARGED_SIZE * grid.scale);
    // Backwards, so that the first in the order is on top.
    for (const at of cells.reverse()) {
      const [x, y] = [Math.min(xOf(at), canvas.width - size), Math.min(yOf(at), canvas.height - size)];
      const { fill, ink } = shadeOf(groups[at]);
      pen.fillStyle = fill;
      pen.fillRect(x, y, size, size);
      scales.mark(pen, groups[at].state, ink, x, y, size);
    }
  }

  /** @param {Group} group */
  const describe = (group) => known.COLUMNS.map((it) => [it.title, it.cell(group)]);

  const chosenCell = () => Math.max(0, groups.findIndex((it) => it.id === chosen));

  /** Puts the cursor and the tooltip at the cell of the pointer, or else of the keyboard. */
  function point() {
    const at = hovered < 0 && canvas.matches(":focus-visible") ? chosenCell() : hovered;
    const group = groups[at];
    cursor.hidden = tip.hidden = !group;
    if (!group) return;
    const [x, y, size] = [xOf(at), yOf(at), grid.size].map((it) => it / grid.scale);
    Object.assign(cursor.style, { left: `${x}px`, top: `${y}px`, width: `${size}px`, height: `${size}px` });
    const { el } = dom;
    dom.show(
      "map-tip",
      el("div", el("strong", format.group(group)), known.badge(group)),
      group.stale && el("div.muted", "Stale data: no member is responding"),
      describe(group).map(([name, value]) => el("div", el("span.muted", name), value)),
    );
    const fitsBelow = canvas.getBoundingClientRect().top + y + size + 8 + tip.offsetHeight < innerHeight;
    tip.style.left = `${Math.max(0, Math.min(x, grid.width - tip.offsetWidth))}px`;
    tip.style.top = `${fitsBelow ? y + size + 8 : y - tip.offsetHeight - 8}px`;
  }

  /** @param {MouseEvent} event */
  function cellAt({ offsetX, offsetY }) {
    const [column, row] = [offsetX, offsetY].map((it) => Math.floor((Math.max(it, 0) * grid.scale) / grid.pitch));
    return column < grid.columns ? row * grid.columns + column : -1;
  }

  /** @param {number} at */
  function choose(at) {
    const group = groups[Math.max(0, Math.min(at, groups.length - 1))];
    if (!group) return;
    [chosen, hovered] = [group.id, -1];
    point();
    const figures = describe(group).map((it) => it.join(" "));
    const state = known.label(group) + (group.stale ? ", old" : "");
    dom.show("map-spoken", [format.group(group), state, ...figures].join("; "));
  }

  /** @param {Group | undefined} group */
  function open(group) {
    if (!group) return;
    [chosen, hovered] = [group.id, -1];
    location.hash = address.ofGroup(group.id);
  }

  canvas.addEventListener("keydown", (event) => {
    if (event.altKey || event.ctrlKey || event.metaKey) return;
    const [at, { columns }] = [chosenCell(), grid];
    /** @type {Record<string, number | undefined>} */
    const targets = {
      ArrowLeft: at - 1,
      ArrowRight: at + 1,
      ArrowUp: at < columns ? at : at - columns,
      ArrowDown: at + columns < groups.length ? at + columns : at,
      PageUp: at - 10 * columns,
      PageDown: at + 10 * columns,
      Home: 0,
      End: groups.length - 1,
    };
    const target = targets[event.key];
    if (event.key === "Enter") open(groups[at]);
    else if (target === undefined) return;
    else {
      choose(target);
      cursor.scrollIntoView({ block: "nearest" });
    }
    event.preventDefault();
  });
  canvas.addEventListener("focus", () => canvas.matches(":focus-visible") && choose(chosenCell()));
  canvas.addEventListener("blur", point);
  canvas.addEventListener("click", (event) => open(groups[cellAt(event)]));
  canvas.addEventListener("mousemove", (event) => {
    hovered = cellAt(event);
    point();
  });
  canvas.addEventListener("mouseleave", () => {
    hovered = -1;
    point();
  });
  // In the next frame, since drawing changes the height that is being observed.
  new ResizeObserver(() => canvas.clientWidth !== grid.width && requestAnimationFrame(draw)).observe(canvas);

  /** @param {Group[]} inOrder @param {string} by */
  function show(inOrder, by) {
    [groups, colour] = [inOrder, by];
    draw();
  }

  return { show };
})();
