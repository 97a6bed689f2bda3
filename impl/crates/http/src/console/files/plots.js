// Plots the rate and the latency of one group, with uPlot.
/* global dom, format, theme, uPlot */
/* exported plots */
"use strict";

const plots = (() => {
  const HEIGHT = 200;
  /** The least that the time axis spans, so that the first samples are not stretched over all of it. */
  const SPAN_SECONDS_MIN = 60;

  /** @param {number} seconds */
  const clock = (seconds) => new Date(seconds * 1e3).toLocaleTimeString("en-GB");

  /**
   * While the pointer is elsewhere, the legend shows the newest sample.
   * @param {(value: number) => string} text
   * @returns {(plot: uPlot, value: number, series: number, at: number | null) => string}
   */
  const legendValue = (text) => (plot, value, series, at) => {
    const shown = at == null ? plot.data[series]?.[plot.data[series].length - 1] : value;
    return shown == null ? format.NONE : text(shown);
  };

  /**
   * @param {string} id
   * @param {string[]} names Of the lines, and of their colours in theme.css.
   * @param {(value: number) => string} text
   * @param {number} topMin The least that the value axis reaches.
   */
  function create(id, names, text, topMin) {
    const parent = dom.byId(id);
    const line = { stroke: () => theme.colour("line"), width: 1 };
    const font = `11px ${getComputedStyle(parent).fontFamily}`;
    const axis = { stroke: () => theme.colour("muted"), grid: line, ticks: line, font };
    /** @type {uPlot.Options} */
    const options = {
      width: parent.clientWidth,
      height: HEIGHT,
      padding: [10, 28, 0, 0],
      cursor: { y: false, drag: { x: false, y: false }, sync: { key: "group" } },
      scales: {
        x: { range: (_, first, last) => [Math.min(first, last - SPAN_SECONDS_MIN), last] },
        y: { range: (_, __, top) => [0, Math.max(1.15 * top, topMin)] },
      },
      axes: [
        { ...axis, size: 30, space: 80, values: (_, ticks) => ticks.map(clock) },
        { ...axis, size: 62, values: (_, ticks) => ticks.map((it) => (it ? text(it) : "0")) },
      ],
      series: [
        { label: "Time", value: legendValue(clock) },
        ...names.map((name) => ({
          label: format.capital(name),
          value: legendValue(text),
          width: 2,
          stroke: () => theme.colour(name),
          fill: () => `${theme.colour(name)}1a`,
          points: { size: 4, fill: () => theme.colour(name) },
        })),
      ],
    };
    const plot = new uPlot(options, [[], ...names.map(() => [])], parent);
    const observer = new ResizeObserver(() => {
      if (parent.clientWidth) plot.setSize({ width: parent.clientWidth, height: HEIGHT });
    });
    observer.observe(parent);
    return { plot, observer };
  }

  /** @type {ReturnType<typeof create>[]} */
  let both = [];

  /** @param {Series} series */
  function show({ seconds, writes, reads, latency }) {
    if (!both.length) {
      both = [
        create("rate-plot", ["writes", "reads"], format.rate, 5),
        create("latency-plot", ["latency"], format.latency, 0.005),
      ];
    }
    both[0].plot.setData([seconds, writes, reads]);
    both[1].plot.setData([seconds, latency]);
  }

  // uPlot colours its legend only once, so the next `show` makes the plots anew.
  addEventListener("themechange", () => {
    for (const { plot, observer } of both.splice(0)) {
      observer.disconnect();
      plot.destroy();
    }
  });

  return { show };
})();
