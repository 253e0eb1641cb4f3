// What becomes of queues when a node stops, and how to put a node into maintenance without loss.

import * as api from '../lib/api.js';
import { dialog, tell } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { count, placed, plural, shortNode } from '../lib/format.js';
import { button, command, inside, link, mark, notice, panel } from '../lib/parts.js';
import { amend, to } from '../lib/view.js';
import { progress } from './syncs.js';

// fateOf finds what an outcome of what-if says of a queue: its kind and where it moves; nothing if it stays.
export function fateOf({ node, outcome }, q) {
  for (const kind of ['lose', 'stop', 'delete', 'move']) {
    const found = outcome[kind].queues?.find((f) => f.name === q.name && f.vhost === q.vhost);
    if (found) return { kind, to: found.to };
  }
  // An outcome names the first queues only.
  return (outcome.nodes ?? [node]).some((n) => q.copies?.[n]?.role === 'master') && q.risk < 2 ? { kind: 'move' } : null;
}

const sentences = {
  lose: (n) => [`${plural('queue', n)} would lack messages`, 'The mirror that takes over is not synchronised. A durable queue gets them back when a complete copy returns.'],
  stop: (n) => [`${plural('queue', n)} would stop`, 'Nobody can use them until the node is back. Durable queues keep their persistent messages, but a classic queue loses its transient ones.'],
  delete: (n) => [`${plural('queue', n)} would be deleted`, 'They are not durable and have no mirror.'],
  refuse: (n) => [`${plural('queue', n)} would refuse publishes`, 'Too few copies would be left to confirm them.'],
  alone: (n) => [`${plural('queue', n)} would have no spare until it is back`, 'One synchronised copy is left: one more fault stops the queue, or costs messages.'],
  move: (n, harmless) => [`${plural('queue', n)} would go on elsewhere`, `A synchronised mirror becomes the master.${harmless ? ' Nothing is lost.' : ''}`],
};

const named = 12;

// names are links to queues, of which the first are known.
function names({ count: n, queues }) {
  const shown = queues.slice(0, named);
  return h('p', { class: 'names' }, shown.map((q) => link(to(['queues', q.vhost, q.name]), placed(q.name, q.vhost))), n > shown.length && h('span', { class: 'quiet' }, `and ${count(n - shown.length)} more`));
}

// verdict says in a list what would become of queues, the worst first.
function verdict({ outcome }) {
  const costs = clusterCosts(outcome).map((cost) => notice('bad', sentence(cost)));
  return [costs, !outcome.no_majority && fates(outcome)];
}

// clusterCosts are those for which the checks before a stop refuse it, in their words.
const clusterCosts = (outcome) => outcome.cluster_costs ?? [];
const sentence = (clause) => (/^[^ ]*@/.test(clause) ? clause : clause[0].toUpperCase() + clause.slice(1)) + '.';
const unchecked = (outcome) => (outcome.unchecked ?? []).map((what) => notice('warn', `Not checked: ${what}.`));

function fates(outcome) {
  const kinds = ['lose', 'delete', 'stop', 'refuse', 'alone', 'move'].filter((k) => outcome[k]?.count > 0 && !(k === 'move' && outcome.move.count === outcome.lose.count));
  if (kinds.length === 0) return clusterCosts(outcome).length === 0 && notice('ok', 'No queue has its master there: nothing changes for clients of other nodes.');
  return h('ul', { class: 'why' }, kinds.map((kind) => {
    const lossless = kind === 'move'; // those that move and lose messages have their own line
    const n = outcome[kind].count - (lossless ? outcome.lose.count : 0);
    const [first, then] = sentences[kind](n, clusterCosts(outcome).length === 0);
    const loses = (q) => outcome.lose.queues?.some((l) => l.name === q.name && l.vhost === q.vhost);
    const shown = outcome[kind].queues.filter((q) => !lossless || !loses(q));
    return h('li', { key: kind }, mark({ lose: 'bad', delete: 'bad', stop: 'warn', refuse: 'warn', alone: 'warn', move: 'ok' }[kind]), h('div', {},
      h('p', {}, h('strong', {}, first + '. '), h('span', { class: 'second' }, then)),
      names({ count: n, queues: shown })));
  }));
}

const isSafe = ({ outcome }) => outcome.costs.length === 0 && outcome.lose.count + outcome.stop.count + outcome.delete.count + outcome.refuse.count === 0;

// outcome is the panel above the grid of copies.
export function outcome(trial, nodes) {
  const { node, failure } = trial;
  const way = (fails, text) => h('button', { type: 'button', 'aria-pressed': String(failure === fails), onclick: () => amend({ planned: fails ? '' : 'true' }) }, text);
  return panel(`If ${shortNode(node, nodes)} stops`, {
    actions: [h('div', { class: 'choice', role: 'group', 'aria-label': 'How it stops' }, way(true, 'by a failure'), way(false, 'by an operator')),
      link(to(['nodes', node]), 'Put it into maintenance'), button('Close', () => amend({ without: '', planned: '' }), 'plain')],
  }, inside(verdict(trial)));
}

// zoneChoice has a button for each zone of the cluster.
export function zoneChoice(nodes, chosen) {
  const zones = [...new Set(nodes.map((n) => n.zone).filter(Boolean))].sort();
  const ask = (zone) => h('button', {
    type: 'button', key: zone, 'aria-pressed': String(zone === chosen), onclick: () => amend({ zone: zone === chosen ? '' : zone, without: '', planned: '' }),
  }, `What if ${zone} fails?`);
  return zones.length > 0 && h('div', { class: 'actions' }, h('div', { class: 'choice', role: 'group', 'aria-label': 'Zones' }, zones.map(ask)));
}

// zoneOutcome is the panel above the grid of copies for a zone.
export const zoneOutcome = (trial) => panel(`If zone ${trial.zone} fails`, { actions: button('Close', () => amend({ zone: '' }), 'plain') }, inside(trial.outcome.no_majority
  ? notice('bad', 'The cluster would lose its majority: all nodes would pause until the zone is back. Put the nodes into three zones, or add a witness in a third one.')
  : verdict(trial)));

// service is the panel of a node's page with which it is put into maintenance and taken out of it.
export function service(view, data) {
  const { node: n, trial: { outcome: o } } = data;
  if (n.being_drained) return maintained(view, data);
  if (n.running) return before(view, data);
  return notice(['down', 'unreachable'].includes(n.warren_status) ? 'bad' : 'warn', `${n.name} is ${n.warren_status}. It comes back with what it has, and its mirrors fill up by themselves.`,
    o.alone?.count > 0 && h('p', {}, h('strong', {}, `${plural('queue', o.alone.count)} ${o.alone.count === 1 ? 'has' : 'have'} no spare until it is back. `), names(o.alone)));
}

const post = (view, { name }, what, said) => view.act(() => api.post(api.path`nodes/${name}/${what}`, {}), said);

const moveMasters = (path) => api.post(`${path}?warren_report=true`, {});

// moves words what moveMasters has reported.
function moves({ moved, finished }) {
  const so = moved === 0 ? 'No master has moved' : `${plural('master', moved)} ${moved === 1 ? 'has' : 'have'} moved`;
  return finished ? so : `${so} so far. The node is still at it.`;
}

// drainCosts warns of what the maintenance costs at once, and of what a stop after it would add. Clients that would find no node after a
// stop find none during the maintenance either.
function drainCosts(trial) {
  const { no_service: noService, no_majority: noMajority, costs } = trial.outcome;
  const atOnce = noService && !noMajority ? clusterCosts(trial.outcome) : []; // a lost majority takes the place of these costs
  const later = costs.filter((cost) => !atOnce.includes(cost));
  return [
    noService && notice('bad', atOnce.map(sentence).join(' ') || 'No other node would serve its clients.', ' They are all shut out until a node is in service for them again.'),
    later.length > 0 && notice('warn', `If it is stopped afterwards, ${later.join(', and ')}.`),
    costs.length === 0 && !isSafe(trial) && notice('warn', 'Some masters have no synchronised mirror, and will stay on the node.'),
  ];
}

// drain asks first: it closes all of a node's connections.
const drain = (view, n, trial) => dialog({
  title: `Put ${n.name} into maintenance?`, action: 'Put it into maintenance', danger: true, done: (report) => `${n.name} is in maintenance. ${moves(report)}`,
  text: 'Its clients are disconnected, and it takes no new ones. Masters that have a synchronised mirror move there.',
  fields: () => drainCosts(trial),
  commandOf: () => `rabbitmq-upgrade -n ${n.name} drain`,
  run: () => moveMasters(api.path`nodes/${n.name}/drain`).finally(() => view.refresh()),
});

// maintained is the panel of a node in maintenance. The command that stops it is there when that harms no queue.
function maintained(view, { node: n, trial, behind }) {
  const o = trial.outcome;
  const admin = api.may(view.where.user, 'administrator');
  const stuck = [...new Map([...o.stop.queues, ...o.delete.queues, ...o.lose.queues].map((q) => [q.vhost + '\n' + q.name, q])).values()];
  const ready = o.move.count - o.lose.count;
  const left = o.move.count + o.stop.count + o.delete.count;
  const stoppable = left === 0 && isSafe(trial);
  return panel('In maintenance', {
    about: 'It serves no clients and gets no new masters', actions: admin && button('Take it out of maintenance', () => post(view, n, 'revive', `${n.name} serves clients again`), left > 0 ? '' : 'primary'),
  }, inside(h('div', { class: 'stack' },
    stoppable && notice('ok', 'No master is left on the node. It can be stopped.'),
    left === 0 && !stoppable && notice('warn', h('strong', {}, 'Do not stop it yet. '), 'No master is left on the node, but its stop has a cost.'),
    stuck.length > 0 && notice('warn', h('strong', {}, `Do not stop it yet: ${plural('master', left - ready)} could not move away. `), 'No other node has a synchronised mirror.'),
    left > 0 && verdict(trial),
    left === 0 && (o.alone?.count > 0 || !stoppable) && verdict(trial),
    unchecked(o),
    admin && stuck.length > 0 && cures(view, behind, stuck),
    admin && ready > 0 && h('div', { class: 'actions' }, button('Move the rest away', () => view.act(async () => tell(moves(await moveMasters(api.path`nodes/${n.name}/drain`)))), 'primary')),
    stoppable && command(`rabbitmqctl -n ${n.name} stop`))));
}

// cures lists what gives queues a synchronised mirror on another node: behind are those with mirrors that lack messages.
function cures(view, behind, queues) {
  const waiting = behind.filter((s) => !s.running);
  const synchronise = () => view.act(async () => {
    for (const s of waiting) await api.post(api.path`queues/${s.vhost}/${s.queue}/actions`, { action: 'sync' });
  }, 'The synchronisation has begun');
  const single = queues.filter((q) => !behind.some((s) => s.queue === q.name && s.vhost === q.vhost));
  return h('ul', { class: 'steps', 'aria-label': 'Before it is stopped' },
    behind.length > 0 && h('li', { key: 'behind' }, h('p', {}, `${plural('queue', behind.length)} with mirrors that are not synchronised`), behind.filter((s) => s.running).map(progress),
      waiting.length > 0 && button(waiting.length === 1 ? `Synchronise ${placed(waiting[0].queue, waiting[0].vhost)}` : `Synchronise ${plural('queue', waiting.length)}`, synchronise, 'primary')),
    single.slice(0, named).map((q) => h('li', { key: q.vhost + '\n' + q.name }, h('p', {}, `${placed(q.name, q.vhost)} has no mirror that could take over after this stop`), link(to(['policies'], { mirror: q.name, vhost: q.vhost }), 'Set a policy that mirrors it'))));
}

// before is the panel of a node that serves clients.
function before(view, { node: n, trial, failure, behind }) {
  const admin = api.may(view.where.user, 'administrator');
  const safe = isSafe(trial);
  const o = trial.outcome;
  const idle = o.move.count + o.stop.count + o.delete.count === 0 && !n.warren_witness;
  return panel('Put it into maintenance', { about: 'What becomes of queues if the node is stopped now' }, inside(h('div', { class: 'stack' },
    idle && notice('', 'No masters here yet. ', admin && button('Spread the masters', spread)),
    (!idle || !safe || o.alone?.count > 0) && verdict(trial),
    unchecked(o),
    failure.no_majority && !o.no_majority && notice('warn', 'If it failed instead, the cluster would lose its majority, and all nodes would pause.'),
    failure.lose.count > 0 && notice('bad', `If it failed instead, ${plural('queue', failure.lose.count)} would lack messages while it is away: ${failure.lose.queues.slice(0, named).map((q) => placed(q.name, q.vhost)).join(', ')}${failure.lose.count > named ? ' …' : ''}. `,
      link(to(['copies'], { without: n.name }), 'Look')),
    admin && !safe && cures(view, behind, o.stop.queues),
    admin && h('div', { class: 'actions' }, button('Put it into maintenance', () => drain(view, n, trial), safe ? 'primary' : '')),
    h('p', { class: 'second small' }, `Each master moves to a synchronised mirror, and clients go to other nodes.${safe ? ' Then the node can be stopped.' : ''}`),
    command(`rabbitmq-upgrade -n ${n.name} drain`))));
}

// spread asks whether masters should be spread over the nodes.
export const spread = () => dialog({
  title: 'Spread the masters', action: 'Spread them', done: moves, commandOf: () => 'rabbitmq-queues rebalance all',
  text: 'Masters move between synchronised copies until all nodes have about as many. Publishers and consumers go on, and nothing is lost.',
  run: () => moveMasters('rebalance/queues'),
});
