// Copies × nodes: which node has what of which queue. One look says whether a node may be stopped.

import * as api from '../lib/api.js';
import { narrowed } from '../lib/choices.js';
import { copy, legend, words } from '../lib/copies.js';
import { h } from '../lib/dom.js';
import { plural, shortNode } from '../lib/format.js';
import { ListView } from '../lib/list.js';
import { badge, button, empty, mark } from '../lib/parts.js';
import { amend } from '../lib/view.js';
import { measured, queueName } from './queues.js';
import { fateOf, outcome, spread, zoneChoice, zoneOutcome } from './stopping.js';

const roleOf = (queue, place) => {
  if (!place) return 'none';
  if (place.state !== 'up') return 'away';
  return place.role === 'master' ? (queue.state === 'down' ? 'away' : 'master') : place.synchronised ? 'mirror' : 'behind';
};

const risks = [
  ['ok', 'safe', 'Two synchronised mirrors or more'], ['ok', 'one spare', 'One synchronised mirror: one node may fail'],
  ['bad', 'none', 'No synchronised mirror: without its master’s node the queue stops, or lacks messages'],
];

const rests = (n) => n.status === 'draining';

// riskOf is a queue's risk in words; a spare on a node in maintenance goes away when that is stopped.
function riskOf(q, resting) {
  const spares = Object.entries(q.copies).filter(([, c]) => c.role === 'mirror' && c.synchronised && c.state === 'up').map(([node]) => node);
  const leaving = spares.length > 0 && spares.every((node) => resting.includes(node));
  return leaving ? ['warn', 'in maintenance', 'The only synchronised mirror is on a node in maintenance: no spare is left while that is stopped'] : risks[q.risk];
}

class Copies extends ListView {
  title = 'Copies';
  word = 'queue';
  rowsAre = 'Queues';
  first = { by: 'risk' };
  from = () => 'copies';
  key = (q) => q.vhost + '\n' + q.name;
  more = ({ query }) => ({ ...narrowed(), ...(query.sort === 'messages' && { sort_reverse: query.down !== 'true' }) }); // the API's order begins with the longest
  actions = () => api.may(this.where.user, 'administrator') && button('Spread the masters', spread);

  about = () => 'Where the queues are, those at risk first. Choose a node to see which queues would stop or lack messages without it.';
  nothing = (place) => empty(place ? `There is no queue${place}` : 'There are no queues yet', 'Each queue has a row here, and each node a column.');

  // Without a node or a zone: what would become of the queues.
  beside = ({ query: { without, planned, zone } }) => ({
    outcome: zone ? api.path`what-if/zone/${zone}` : without && api.path`what-if/stop/${without}` + api.query({ reason: planned !== 'true' && 'failure' }),
  });

  read = ({ rows, outcome, access }, { query }) => ({ ...rows, access, beside: outcome && { node: query.without, zone: query.zone, failure: query.planned !== 'true', outcome } });

  above = ({ beside, nodes }) => [
    api.may(this.where.user, 'monitoring') && zoneChoice(nodes, beside?.zone),
    beside && (beside.zone ? zoneOutcome(beside) : outcome(beside, nodes.map((n) => n.name))), legend(),
    nodes.filter(rests).map((n) => h('p', { class: 'only-s small' }, mark('warn'), ` ${n.name} is in maintenance`)), // the grid has no room for it there
  ];

  columns({ nodes, beside }) {
    const names = nodes.map((n) => n.name);
    const resting = nodes.filter(rests).map((n) => n.name);
    const most = Math.max(1, ...nodes.map((n) => n.masters));
    const mayAsk = api.may(this.where.user, 'monitoring');
    const gone = (n) => (beside?.zone ? beside.zone === n.zone : beside?.node === n.name);
    const column = (n) => ({
      class: `cell ${gone(n) ? 'gone' : ''}`,
      head: h('button', {
        type: 'button', class: 'node-head', disabled: !mayAsk, 'aria-pressed': String(gone(n)), onclick: () => amend({ without: gone(n) ? '' : n.name, planned: '', zone: '' }),
        title: gone(n) ? 'Show all nodes as they are' : `What if ${n.name} stops?`,
      },
      h('span', { class: 'node-name' }, n.status !== 'running' && mark(['down', 'unreachable'].includes(n.status) ? 'bad' : 'warn'), shortNode(n.name, names)),
      n.zone && h('small', { class: 'wide-s' }, n.zone),
      rests(n) && h('small', { class: 'rests wide-s' }, 'in maintenance'),
      h('span', { class: 'masters' }, h('i', { style: { width: `${(100 * n.masters) / most}%` } })),
      h('small', {}, plural('master', n.masters)),
      h('span', { class: 'ask' }, gone(n) ? 'Undo' : ['What if', h('span', { class: 'wide-s' }, ' it stops'), '?'])),
      cell: (q) => {
        const role = roleOf(q, q.copies[n.name]);
        const fate = beside && fateOf(beside, q);
        if (fate?.to === n.name) return copy('master', { title: `${n.name}: takes over`, size: 18, alone: fate.kind === 'lose' });
        return copy(role, { title: `${n.name}: ${words[role]}`, size: 18, alone: role === 'master' && q.copies_wanted > 1 && q.risk === 2 });
      },
    });
    return [
      { head: 'Queue', sort: 'name', cell: (q) => [queueName(q), beside && h('span', { class: 'only-s' }, fateWords(fateOf(beside, q), names, true))], class: 'name' },
      ...nodes.map(column),
      beside
        ? { head: `Without ${beside.zone || shortNode(beside.node, names)}`, cell: (q) => fateWords(fateOf(beside, q), names), from: 's' }
        : { head: 'Spare', sort: this.where.query.sort && this.where.query.sort !== 'risk' && 'risk', cell: (q) => (q.state !== 'running' ? badge('bad', q.state) : q.copies_wanted > 1 ? badge(...riskOf(q, resting)) : badge('', 'not mirrored', 'Without its master’s node the queue stops')), from: 's' },
      { head: 'Policy', from: 'l', cell: (q) => q.policy && h('span', { class: 'second' }, q.policy) },
      { head: 'Messages', sort: 'messages', number: true, from: 's', cell: (q) => measured(q.messages) },
    ];
  }
}
customElements.define('view-copies', Copies);

function fateWords(fate, names, brief = false) {
  if (!fate) return h('span', { class: 'zero' }, 'stays');
  const where = fate.to && shortNode(fate.to, names);
  return { move: () => badge('ok', where ? `${brief ? '' : 'moves '}to ${where}` : 'moves'), lose: () => badge('bad', brief ? 'lacks' : 'lacks messages'), stop: () => badge('warn', 'stops'), delete: () => badge('bad', 'is deleted') }[fate.kind]();
}
