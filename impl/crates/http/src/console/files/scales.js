// Says how a cell of the heat map looks, and makes the legend for that.
/* global dom, format, search, theme */
/* exported scales */
"use strict";

const scales = (() => {
  /** @param {boolean | undefined} isPartial */
  const zeroUnless = (isPartial) => (isPartial ? undefined : 0);

  /**
   * The steps are fixed, so that a colour means the same at each poll and in each cluster. `of` returns nothing for
   * a figure that is unknown.
   * @type {Record<string, { title: string, zero: string, steps: number[], of: (group: Group) => number | undefined,
   *   text: (value: number) => string }>}
   */
  const FIGURES = {
    rate: {
      title: "Rate", zero: "idle", steps: [10, 100, 1e3, 1e4],
      of: (it) => search.rate(it) || zeroUnless(it.isLoadPartial), text: (it) => `${format.count(it)}/s`,
    },
    latency: {
      title: "Latency", zero: "idle", steps: [0.003, 0.01, 0.1, 1],
      of: (it) => it.latency_seconds || zeroUnless(it.isLoadPartial), text: format.latency,
    },
    lag: {
      title: "Lag", zero: "no lag", steps: [10, 100, 1e3, 1e4],
      of: (it) => it.lag || zeroUnless(it.partial || it.stale), text: format.count,
    },
    size: {
      title: "Size", zero: "empty", steps: [2 ** 15, 2 ** 20, 2 ** 25, 2 ** 30],
      of: (it) => it.bytes, text: format.bytes,
    },
  };

  /** Black or white, whichever is legible on this colour. @param {string} fill As `#rrggbb`. */
  function inkOn(fill) {
    const [red, green, blue] = [1, 3, 5].map((at) => parseInt(fill.slice(at, at + 2), 16));
    return 0.299 * red + 0.587 * green + 0.114 * blue > 130 ? "#000000a8" : "#ffffffd8";
  }

  /** @param {string} name @returns {Shade} */
  function shade(name) {
    const fill = theme.colour(name);
    return { fill, ink: inkOn(fill) };
  }

  /** @param {string} colour `health`, or a key of `FIGURES`. @returns {(group: Group) => Shade} */
  function shader(colour) {
    const figure = FIGURES[colour];
    if (!figure) {
      const shades = Object.fromEntries(search.HEALTHS.map((it) => [it, shade(`cell-${it}`)]));
      return (group) => shades[group.state] ?? shades.unknown;
    }
    const shades = [0, 1, 2, 3, 4, 5].map((it) => shade(`heat-${it}`));
    const unknown = shade("heat-unknown");
    return (group) => {
      const value = figure.of(group);
      if (value == null) return unknown;
      let level = value > 0 ? 1 : 0;
      for (const step of figure.steps) if (value >= step) level++;
      return shades[level];
    };
  }

  /**
   * Draws health as a shape: a stroke for degraded, a bar for restricted, a cross for unavailable, a dot for unknown.
   * @param {CanvasRenderingContext2D} pen @param {State} health @param {string} ink
   * @param {number} x @param {number} y @param {number} size
   */
  function mark(pen, health, ink, x, y, size) {
    if (health === "ok") return;
    const [near, far] = [0.3 * size, 0.7 * size];
    pen.strokeStyle = pen.fillStyle = ink;
    pen.lineWidth = Math.max(1, size / 12);
    if (health === "restricted") return pen.fillRect(x + 0.25 * size, y + 0.43 * size, 0.5 * size, 0.14 * size);
    if (health !== "degraded" && health !== "unavailable") {
      return pen.fillRect(x + 0.38 * size, y + 0.38 * size, 0.24 * size, 0.24 * size);
    }
    pen.beginPath();
    pen.moveTo(x + near, y + far);
    pen.lineTo(x + far, y + near);
    if (health === "unavailable") {
      pen.moveTo(x + near, y + near);
      pen.lineTo(x + far, y + far);
    }
    pen.stroke();
  }

  /** @param {Shade} shade @param {State} health @param {Child} label */
  function entry({ fill, ink }, health, label) {
    const canvas = document.createElement("canvas");
    const size = (canvas.width = canvas.height = 24);
    const pen = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
    // `dom.show` compares attributes, not pictures.
    canvas.dataset.look = `${fill} ${health}`;
    pen.fillStyle = fill;
    pen.fillRect(0, 0, size, size);
    mark(pen, health, ink, 0, 0, size);
    return dom.el("li", canvas, label);
  }

  /** @param {string} colour @param {Group[]} groups */
  function legend(colour, groups) {
    const [figure, counts] = [FIGURES[colour], search.countByHealth(groups)];
    /** @param {State} health */
    const label = (health) => {
      const text = `${format.count(counts[health])} ${health}`;
      return counts[health] ? dom.searchLink(health, text) : text;
    };
    if (!figure) return search.HEALTHS.map((it) => entry(shade(`cell-${it}`), it, label(it)));
    const { zero, steps, text } = figure;
    const labels = [zero, `< ${text(steps[0])}`, ...steps.map((it) => `≥ ${text(it)}`)];
    const unwell = search.HEALTHS.filter((it) => it !== "ok" && counts[it]);
    return [
      labels.map((it, level) => entry(shade(`heat-${level}`), "ok", it)),
      groups.some((it) => figure.of(it) == null) && entry(shade("heat-unknown"), "ok", "no data"),
      unwell.map((it) => entry(shade("heat-0"), it, label(it))),
    ];
  }

  return { FIGURES, shader, mark, legend };
})();
