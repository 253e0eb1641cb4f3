// How a queue's copies look, everywhere: a filled square is the master, an outlined one a synchronised mirror, a hatched one a mirror
// that is not synchronised, a dotted one a mirror that is away.

import { h } from './dom.js';

export const words = { master: 'master', mirror: 'synchronised mirror', behind: 'mirror, not synchronised', away: 'mirror, its node is down', none: 'no copy' };

// copy draws one copy. alone: no other copy could take over without loss.
export function copy(role, { alone = false, title = words[role], size = 14 } = {}) {
  return h('svg', { class: `copy ${role} ${alone ? 'alone' : ''}`, width: size, height: size, viewBox: '0 0 14 14', role: 'img', 'aria-label': title },
    h('title', {}, title),
    role === 'none' ? h('circle', { cx: 7, cy: 7, r: 1.2 }) : h('rect', { x: 1, y: 1, width: 12, height: 12, rx: 3 }),
    role === 'master' && alone && h('path', { d: 'M7 3.5v4M7 10.4v.1' }),
    role === 'behind' && h('path', { d: 'M3 9.5 9.5 3M5 11.5 11.5 5' }));
}

// copiesOf says for each node what a queue, as the API lists it, has there.
export function copiesOf(queue, nodes) {
  const mirrors = queue.slave_nodes ?? [];
  const synchronised = queue.synchronised_slave_nodes ?? [];
  return nodes.map((node) => {
    if (node === queue.node) return ['down', 'unknown'].includes(queue.state) ? 'away' : 'master';
    if (!mirrors.includes(node)) return 'none';
    return synchronised.includes(node) ? 'mirror' : 'behind';
  });
}

export const legend = () =>
  h('ul', { class: 'copy-legend' }, ['master', 'mirror', 'behind', 'away'].map((role) => h('li', {}, copy(role), words[role])),
    h('li', {}, copy('master', { alone: true, title: 'only copy' }), 'mirrored, without a synchronised spare'));
