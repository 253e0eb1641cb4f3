// <warren-ring>: a queue's ring as a picture. The master sends messages to its neighbour, who passes them on, until they are back.

import { draw, h } from './dom.js';
import { count, shortNode } from './format.js';

const radius = 12;
const usualLag = 1000; // operations that are on their way while messages flow

// behind is how many operations a member lacks that another one has.
export const behind = (ring, member) => Math.max(...ring.members.map((m) => m.received)) - member.received;

export const roleOf = (ring, m) =>
  m.state !== 'up' ? 'away' : m.node === ring.master && ring.status === 'running' ? 'master' : m.synchronised ? 'mirror' : 'behind';

function words(ring, m) {
  if (m.state === 'joining') return ['about to join'];
  if (m.state !== 'up') return [`node ${m.node_status}`, m.holder ? 'may hold messages' : ''];
  if (m.holder) return ['returns messages'];
  if (m.temporary) return ['temporary stand-in', m.synchronised ? 'in step' : 'new messages only'];
  const role = roleOf(ring, m);
  const first = { master: 'master', mirror: 'in step', behind: 'not synchronised' }[role];
  if (role === 'behind') return [first, m.missing > 0 ? `lacks ${m.more ? 'at least ' : ''}${count(m.missing)}` : ''];
  if (!m.answered) return [first, 'does not answer'];
  const lag = behind(ring, m);
  const late = lag > 0 && `${count(lag)} ${lag < usualLag ? 'under way' : 'behind'}`;
  return [(role === 'mirror' && late) || first, m.node === ring.on_failure.node ? 'takes over next' : ''];
}

class Ring extends HTMLElement {
  #width = 0;
  #observer = new ResizeObserver(([entry]) => { this.#width = Math.round(entry.contentRect.width); this.paint(); });

  set ring(value) { this.value = value; this.paint(); }
  set moving(value) { this.flows = value; this.paint(); }

  connectedCallback() { this.#observer.observe(this); }
  disconnectedCallback() { this.#observer.disconnect(); }

  paint() {
    if (!this.value || !this.#width) return;
    const ring = this.value;
    const inside = ring.members.filter((m) => m.state === 'up');
    const outside = ring.members.filter((m) => m.state !== 'up');
    const first = Math.max(0, inside.findIndex((m) => m.node === ring.master));
    const members = [...inside.slice(first), ...inside.slice(0, first)];
    const width = Math.min(this.#width, 460);
    const r = inside.length > 6 ? 110 : 78;
    const centre = { x: width / 2, y: r + 50 };
    const place = (angle, far = r) => ({ x: centre.x + far * Math.sin(angle), y: centre.y - far * Math.cos(angle) });
    const angle = (i) => (2 * Math.PI * i) / members.length;
    const nodes = ring.members.map((m) => m.node);
    const bottom = Math.max(...members.map((_, i) => place(angle(i)).y), 0) + 62;
    const height = bottom + (outside.length > 0 ? 58 : 0);
    const gap = (radius + 8) / r;
    draw(this, h('svg', { width, height, viewBox: `0 0 ${width} ${height}`, role: 'img', 'aria-label': this.summary() },
      h('defs', {}, h('marker', { id: 'arrow', viewBox: '0 0 8 8', refX: 5, refY: 4, markerWidth: 7, markerHeight: 7, orient: 'auto-start-reverse' }, h('path', { d: 'M1 1l5 3-5 3' }))),
      members.length > 1 && members.map((m, i) => {
        const a = place(angle(i) + gap);
        const b = place(angle(i + 1) - gap);
        return h('path', { class: `hop ${this.flows ? 'flows' : ''}`, d: `M${a.x} ${a.y}A${r} ${r} 0 0 1 ${b.x} ${b.y}`, 'marker-end': 'url(#arrow)' });
      }),
      members.map((m, i) => this.member(m, place(angle(i)), members.length === 1 ? 0 : angle(i), nodes, width)),
      outside.map((m, i) => this.member(m, { x: (width * (i + 1)) / (outside.length + 1), y: height - 46 }, Math.PI, nodes, width))));
  }

  // member draws a member at a place; its words stand outside of the ring.
  member(m, { x, y }, angle, nodes, width) {
    const role = roleOf(this.value, m);
    const side = width < 400 || Math.abs(Math.sin(angle)) < 0.3 ? 0 : Math.sign(Math.sin(angle));
    const lines = [shortNode(m.node, nodes), ...words(this.value, m).filter(Boolean)];
    const below = Math.cos(angle) < 0.3;
    const top = side !== 0 ? y + 4 - 7.5 * (lines.length - 1) - 12 * Math.cos(angle) : below ? y + radius + 16 : y - radius - 7 - 15 * (lines.length - 1);
    return h('g', { class: `member ${role} ${m.node === this.value.on_failure.node ? 'next' : ''}`, key: m.node },
      h('circle', { cx: x, cy: y, r: radius }),
      role === 'behind' && h('path', { class: 'hatch', d: `M${x - 7} ${y + 2}l9 -9M${x - 3.5} ${y + 6}l9.5 -9.5M${x + 1} ${y + 8}l6 -6` }),
      h('text', { 'text-anchor': side === 0 ? 'middle' : side > 0 ? 'start' : 'end' },
        lines.map((line, i) => h('tspan', { class: i === 0 ? 'node' : '', x: x + side * (radius + 9), y: top + 15 * i }, line))));
  }

  summary() {
    return `Ring: ${this.value.members.map((m) => `${m.node}: ${words(this.value, m).filter(Boolean).join(', ')}`).join('; ')}`;
  }
}
customElements.define('warren-ring', Ring);
