// <warren-chart>: figures over time. Properties: series, a list of {name, points, shape}, where points are [ms, value] in the order of
// time, with the value null where there is no figure, and shape is 'area' or 'line'; partial, points that say how many queues the figures lack; format, which writes a value; nothing, what is said if there are no figures at all; marks, a list of {time, kind, text} that stand on the time line.

import { range, ranges } from './choices.js';
import { draw, h } from './dom.js';
import { bytes, compact, count, duration, plural, time } from './format.js';
import { inside, panel } from './parts.js';
import { amend } from './view.js';

const height = 148;
const usualMargin = { top: 8, right: 4, bottom: 20, left: 40 };
const marginOfBytes = { ...usualMargin, left: 56 };

// levels and rates read the samples that the API adds to a figure: its values, or how much it grew a second.
export function levels(details) {
  if (!details?.samples) return [];
  const { age, step } = range();
  const at = new Map(details.samples.map((s) => [s.timestamp, s.sample]));
  const until = details.warren_until ?? Math.max(0, ...at.keys());
  const all = Array.from({ length: age / step + 1 }, (_, i) => until - (age - i * step) * 1000).map((t) => [t, at.get(t) ?? null]);
  return at.has(until) ? all : all.slice(0, -1); // the newest figures may still be on their way from the other nodes
}
export function rates(details) {
  const all = levels(details);
  return all.slice(1).map(([t, n], i) => [t, n === null || all[i][1] === null ? null : Math.max(0, (n - all[i][1]) / ((t - all[i][0]) / 1000))]);
}

// runs are the stretches of points that have a property.
function runs(points, has) {
  const all = [];
  points.forEach((p, i) => {
    if (!has(p)) return;
    if (i === 0 || !has(points[i - 1])) all.push([]);
    all.at(-1).push(p);
  });
  return all;
}
const measured = (p) => p[1] !== null;
const sampleText = (point, write, none) => (point && measured(point) ? write(point[1]) : none);

// steps are round values for an axis from 0 to most; of bytes they are round in KiB, MiB and so on.
function steps(most, isBytes, isCount) {
  const unit = isBytes ? 1024 ** Math.floor(Math.log(Math.max(1, most)) / Math.log(1024)) : 1;
  const raw = Math.max(isCount ? 1 : 0, most / unit / 3);
  const size = 10 ** Math.floor(Math.log10(raw));
  const step = [1, 2, 2.5, 5, 10].map((f) => f * size).find((s) => s >= raw);
  return [0, 1, 2, 3].map((i) => i * step * unit);
}

// stepsOfTime are whole seconds, minutes, hours or days.
function stepsOfTime(most) {
  const step = [1, 2, 5, 10, 20, 60, 120, 300, 600, 1200, 3600, 7200, 14400, 28800].find((s) => 3 * s >= most) ?? 86400 * Math.ceil(most / 3 / 86400);
  return [0, 1, 2, 3].map((i) => i * step);
}

class Chart extends HTMLElement {
  #width = 0;
  #at = null; // the time under the pointer
  #observer = new ResizeObserver(([entry]) => {
    this.#width = Math.round(entry.contentRect.width);
    this.paint();
  });

  set series(value) { this.given = value; this.paint(); }
  set nothing(value) { this.idle = value; }
  set format(value) { this.write = value; }
  set marks(value) { this.events = value; this.paint(); }
  set partial(value) { this.lacking = value; this.paint(); }
  set label(value) { this.setAttribute('aria-label', value); this.setAttribute('role', 'group'); }

  connectedCallback() { this.#observer.observe(this); }
  disconnectedCallback() { this.#observer.disconnect(); }

  paint() {
    if (!this.#width || !this.given) return;
    const write = this.write ?? compact;
    const nearest = (points) => this.#at === null ? points.at(-1) : points.reduce((a, b) => (Math.abs(b[0] - this.#at) < Math.abs(a[0] - this.#at) ? b : a), points[0]);
    const legend = this.given.map(({ name, points }, i) =>
      h('li', {}, h('i', { class: `series-${i + 1}` }), name, h('b', {}, sampleText(nearest(points), write, '–'))));
    const lacks = this.lacking?.length > 0 && nearest(this.lacking)[1];
    const shaded = this.lacking?.some((p) => p[1] > 0) && h('li', {}, h('i', { class: 'partial' }), lacks ? `Without ${plural('queue', lacks)}` : 'Some queues unknown');
    draw(this, h('ul', { class: 'legend' }, legend, shaded), this.plot());
  }

  plot() {
    const all = this.given.flatMap((s) => s.points);
    const width = this.#width;
    const isBytes = this.write === bytes;
    const isTime = this.write === duration;
    const margin = isBytes || isTime ? marginOfBytes : usualMargin;
    const inner = { w: width - margin.left - margin.right, h: height - margin.top - margin.bottom };
    if (!all.some(measured)) return h('p', { class: 'no-samples' }, all.length === 0 && this.idle ? this.idle : 'There are no figures for this time.');
    const last = all.reduce((a, p) => Math.max(a, p[0]), -Infinity);
    const first = all.filter(measured).reduce((a, p) => Math.min(a, p[0]), last - range().step * 4000); // a young cluster has no long past
    const most = Math.max(1, ...all.map((p) => p[1]));
    const ticks = isTime ? stepsOfTime(most) : steps(most, isBytes, this.write === count);
    const x = (t) => margin.left + (inner.w * (t - first)) / Math.max(1, last - first);
    const y = (v) => margin.top + inner.h * (1 - v / ticks.at(-1));
    const line = (points) => points.map(([t, v], i) => `${i ? 'L' : 'M'}${x(t).toFixed(1)} ${y(v).toFixed(1)}`).join('') + 'h0';
    const half = (inner.w * range().step * 500) / Math.max(1, last - first);
    const shade = (points) => {
      const from = Math.max(margin.left, x(points[0][0]) - half);
      return h('rect', { class: 'partial', x: from, y: margin.top, width: Math.min(width - margin.right, x(points.at(-1)[0]) + half) - from, height: inner.h });
    };
    const move = (event) => {
      const box = event.currentTarget.getBoundingClientRect();
      const part = (event.clientX - box.left - margin.left) / inner.w;
      this.#at = first + Math.min(1, Math.max(0, part)) * (last - first);
      this.paint();
    };
    const leave = () => { this.#at = null; this.paint(); };
    const times = width < 420 ? [0, 1] : [0, 1 / 3, 2 / 3, 1];
    return h('svg', { width, height, viewBox: `0 0 ${width} ${height}`, onpointermove: move, onpointerleave: leave, role: 'img', 'aria-label': this.summary() },
      ticks.map((v) => [
        h('line', { class: 'grid', x1: margin.left, x2: width - margin.right, y1: y(v), y2: y(v) }),
        h('text', { x: margin.left - 6, y: y(v) + 4, 'text-anchor': 'end' }, (isBytes || isTime ? this.write : compact)(v)),
      ]),
      times.map((part) => h('text', {
        x: x(first + part * (last - first)), y: height - 4, 'text-anchor': part === 0 ? 'start' : part === 1 ? 'end' : 'middle',
      }, time(first + part * (last - first)))),
      runs(this.lacking ?? [], (p) => p[1] > 0 && p[0] >= first).map(shade),
      this.given.map(({ points: some, shape }, i) => runs(some, measured).map((points) => [
        shape === 'area' && h('path', { class: `area series-${i + 1}`, d: `${line(points)}L${x(points.at(-1)[0])} ${y(0)}L${x(points[0][0])} ${y(0)}Z` }),
        h('path', { class: `line series-${i + 1}`, d: line(points) }),
      ])),
      (this.events ?? []).filter((e) => e.time >= first && e.time <= last).sort((a, b) => (a.kind === 'bad') - (b.kind === 'bad')).map((e) =>
        h('g', { class: `event ${e.kind}` }, h('title', {}, `${time(e.time)} ${e.text}`),
          h('line', { x1: x(e.time), x2: x(e.time), y1: margin.top, y2: y(0) }), h('circle', { cx: x(e.time), cy: margin.top, r: 3.5 }))),
      this.#at !== null && [
        h('line', { class: 'cursor', x1: x(this.#at), x2: x(this.#at), y1: margin.top, y2: y(0) }),
        h('text', { class: 'now', x: Math.min(width - 30, Math.max(margin.left + 26, x(this.#at))), y: height - 4, 'text-anchor': 'middle' }, time(this.#at)),
      ]);
  }

  summary() {
    return this.given.map((s) => `${s.name}: ${sampleText(s.points.at(-1), this.write ?? compact, 'no figures')}`).join(', ');
  }
}
customElements.define('warren-chart', Chart);

// chart is a panel with a chart and the choice of its time range, which holds for all charts.
export function chart(title, series, options = {}) {
  const { about, label = title, ...more } = options;
  const choice = h('select', { class: 'range', 'aria-label': 'Time shown', value: String(range().age), onchange: (e) => amend({ range: e.target.value }) },
    Object.entries(ranges).map(([age, [text]]) => h('option', { value: age }, text)));
  return panel(title, { about, actions: choice }, inside(h('warren-chart', { label, series, ...more })));
}
