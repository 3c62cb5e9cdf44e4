import { byId, compact, count, show } from "./ui.js";

const box = byId("chart");
const size = () => ({ width: box.clientWidth, height: box.clientHeight });

/** @type {import("uplot") | undefined} */
let plot;

/** A canvas cannot read CSS variables, so resolve one at each redraw. @param {string} name */
const color = (name, percent = 100) => () => {
  box.style.color = `color-mix(in srgb, var(--${name}) ${percent}%, transparent)`;
  return getComputedStyle(box).color;
};

/** @param {number} second */
const clock = (second) => new Date(second * 1000).toLocaleTimeString("en-GB");

/** @param {string} name */
const line = (name) => ({ stroke: color(name), fill: color(name, 10), width: 1.75, points: { show: false } });

/** @param {number[]} counts */
function summary([allowed = 0, denied = 0, commands = 0]) {
  const decisions = allowed + denied > 0 ? `${count(allowed)} allowed and ${count(denied)} denied` : "";
  return [decisions, commands ? `${count(commands)} scripts and data commands` : ""].filter(Boolean).join(", and ") || "No calls";
}

/** Describes the second under the pointer, or else the whole chart. @param {import("uplot")} u */
function caption({ data, cursor: { idx } }) {
  const [time, ...counts] = data.map((values) => values[idx ?? -1]);
  const [, ...sums] = data.map((values) => Array.from(values, Number).reduce((a, b) => a + b, 0));
  if (time != null && counts[0] != null) {
    show("reading", `${summary(counts.map(Number))} at ${clock(time)}`);
  } else if (sums.some(Boolean)) {
    show("reading", `${summary(sums)} in this period, across the cluster`);
  } else {
    show("reading", "No calls in this period. Point your Redis library at this cluster, or send one with: limitd take user:42 5/1m");
  }
}

/** @param {import("uplot").AlignedData} data */
export function draw(data) {
  const axis = { stroke: color("muted"), font: "11px Inter, system-ui, sans-serif", ticks: { show: false } };
  plot ??= new uPlot({
    ...size(),
    legend: { show: false },
    cursor: { y: false, drag: { x: false } },
    scales: { y: { range: (_u, _min, max) => [0, Math.max(5, max * 1.1)] } },
    series: [{}, line("accent"), line("bad"), line("good")],
    axes: [
      { ...axis, size: 28, space: 90, grid: { show: false }, values: (_u, ticks) => ticks.map(clock) },
      { ...axis, size: 40, grid: { stroke: color("line"), width: 1 }, values: (_u, ticks) => ticks.map(compact) },
    ],
    hooks: { setCursor: [caption], draw: [caption] },
  }, data, box);
  const used = [1, 2, 3].filter((i) => Array.from(data[i] ?? []).some(Boolean));
  for (const i of [1, 2, 3]) plot.setSeries(i, { show: used.includes(i) || used.length === 0 });
  plot.setData(data);
}

export const repaint = () => plot?.setSize(size());

new ResizeObserver(repaint).observe(box);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", repaint);
