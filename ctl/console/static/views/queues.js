// All queues.

import * as api from '../lib/api.js';
import { chosen } from '../lib/choices.js';
import { copiesOf, copy } from '../lib/copies.js';
import { check, dialog, field } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { bytes, count, known, rate } from '../lib/format.js';
import { asText, parse } from '../lib/json.js';
import { ListView } from '../lib/list.js';
import { badge, button, empty, link, status } from '../lib/parts.js';
import { summary, summarySeconds, to } from '../lib/view.js';

export const queueName = (q) => [link(to(['queues', q.vhost, q.name]), q.name), q.vhost !== '/' && h('small', { class: 'beside' }, q.vhost)];

// stateOf is a queue's state as a mark and a word.
export function stateOf(q) {
  const kinds = { running: 'ok', down: 'bad', stopped: 'bad', crashed: 'bad', syncing: 'busy', unknown: 'warn', minority: 'bad' };
  if (q.paused && q.state === 'running') return status('warn', 'paused');
  return status(kinds[q.state] ?? 'off', q.state);
}

export const figure = (n) => h('span', { class: n > 0 ? '' : 'zero' }, count(n));
export const measured = (n) => h('span', { class: n > 0 ? '' : 'zero', title: n >= 0 && n !== null ? undefined : 'Unknown: the master does not answer' }, known(n));
export const speed = (details) => h('span', { class: details?.rate > 0 ? '' : 'zero' }, rate(details?.rate));

// features are the short names that RabbitMQ's list gives to a queue's settings.
const features = {
  'message-ttl': 'TTL', expires: 'Exp', 'max-length': 'Lim', 'max-length-bytes': 'Lim B', 'dead-letter-exchange': 'DLX', 'dead-letter-routing-key': 'DLK',
  'max-priority': 'Pri', overflow: 'Ovfl', 'single-active-consumer': 'SAC', 'delivery-limit': 'Deliveries', 'max-age': 'Age', 'delayed-retry-type': 'Retry',
};

// featuresOf has a badge for each setting that the queue has, from its arguments or from a policy.
const featuresOf = (q) => h('span', { class: 'chips' }, Object.entries(features).map(([key, text]) => {
  const [own, given] = [q.arguments?.[`x-${key}`], q.effective_policy_definition?.[key]];
  const said = [own !== undefined && `x-${key}: ${asText(own)}`, given !== undefined && `${key}: ${asText(given)}, by a policy`].filter(Boolean);
  return said.length > 0 && own !== false && badge('', text, said.join('; '));
}));

// traits are what a queue is that most are not.
const traits = (q) => [q.type && q.type !== 'classic' && badge('', q.type), q.exclusive && badge('', 'exclusive'), !q.durable && !q.exclusive && badge('', 'transient'), q.auto_delete && badge('', 'deletes itself')];

// rateOf is a column with one of a queue's rates, which is unknown while its master does not answer.
const rateOf = (head, deed, more) => ({
  head, sort: `message_stats.${deed}_details.rate`, number: true, from: 'm', ...more,
  cell: (q) => (q.warren_figures_known === false ? measured(null) : speed(q.message_stats?.[`${deed}_details`])),
});

// isMirrored says whether a policy wants more copies than the master.
function isMirrored(policy) {
  const { 'ha-mode': mode, 'ha-params': params } = policy ?? {};
  return mode === 'all' || (mode === 'exactly' && params > 1) || (mode === 'nodes' && params.length > 1);
}

class Queues extends ListView {
  title = 'Queues';
  word = 'queue';
  fields = [
    'name', 'vhost', 'node', 'state', 'policy', 'messages', 'messages_ready', 'messages_delayed', 'messages_unacknowledged', 'consumers', 'message_stats',
    'slave_nodes', 'synchronised_slave_nodes', 'exclusive', 'durable', 'auto_delete', 'effective_policy_definition', 'type', 'members',
    'arguments', 'message_bytes', 'paused', 'warren_figures_known', 'warren_needs_no_consumer',
  ];

  from = () => (chosen('vhost') ? api.path`queues/${chosen('vhost')}` : 'queues');
  choosable = true;
  key = (q) => q.vhost + '\n' + q.name;

  beside = ({ user }) => ({ vhosts: 'vhosts?columns=name', nodes: api.may(user, 'monitoring') && 'nodes?columns=name', summary: [summary, summarySeconds] });

  read = ({ rows, vhosts, nodes, summary: { node } }) => ({ ...rows, beside: { node, vhosts: vhosts.map((v) => v.name), nodes: (nodes ?? []).map((n) => n.name) } });

  columns({ beside }) {
    const alone = (q) => (q.members?.length > 1 || isMirrored(q.effective_policy_definition)) && !q.synchronised_slave_nodes?.length;
    const places = (q) => beside.nodes.length > 1 && copiesOf(q, beside.nodes).map((role, i) => copy(role, { title: `${beside.nodes[i]}: ${role}`, alone: role === 'master' && alone(q) }));
    return [
      { head: 'Name', sort: 'name', cell: (q) => [queueName(q), ' ', traits(q), h('span', { class: 'only-s' }, places(q), ' ', q.state !== 'running' && stateOf(q))], class: 'name' },
      beside.nodes.length > 1 && { head: 'Copies', from: 's', cell: places, tight: true },
      { head: 'State', sort: 'state', from: 'm', cell: stateOf },
      { head: 'Node', sort: 'node', optional: true, cell: (q) => q.node },
      { head: 'Features', from: 'l', cell: featuresOf },
      { head: 'Policy', sort: 'policy', from: 'l', cell: (q) => q.policy && h('span', { class: 'second' }, q.policy) },
      { head: 'Ready', sort: 'messages_ready', number: true, cell: (q) => [measured(q.messages_ready), q.messages_delayed > 0 && ` + ${known(q.messages_delayed)} delayed`] },
      { head: 'Unacked', sort: 'messages_unacknowledged', number: true, from: 's', cell: (q) => measured(q.messages_unacknowledged) },
      { head: 'Total', sort: 'messages', number: true, optional: true, cell: (q) => measured(q.messages) },
      { head: 'Size', sort: 'message_bytes', number: true, optional: true, cell: (q) => known(q.message_bytes, bytes) },
      rateOf('In', 'publish'), rateOf('Out', 'deliver_get'), rateOf('Acks', 'ack', { optional: true }), rateOf('Redeliveries', 'redeliver', { optional: true }),
      { head: 'Consumers', sort: 'consumers', number: true, cell: (q) => (q.consumers === 0 && q.messages_ready > 0 && !q.warren_needs_no_consumer ? badge('warn', 'none') : measured(q.consumers)) },
    ].filter(Boolean);
  }

  actions = ({ beside }) => button('Declare a queue', () => declare(beside));
  nothing = () => empty('There are no queues yet', 'Clients declare the queues that they need; you can also declare one here.', button('Declare a queue', () => declare(this.data.beside)));
}
customElements.define('view-queues', Queues);

function declare({ vhosts, nodes, node }) {
  dialog({
    title: 'Declare a queue', action: 'Declare',
    fields: () => h('div', { class: 'fields' },
      field('Name', 'name', { required: true, whole: true }),
      field('Virtual host', 'vhost', { options: vhosts.map((v) => [v, v]) }),
      field('Type', 'type', { options: [['', 'default of the virtual host'], ['classic', 'classic'], ['quorum', 'quorum'], ['stream', 'stream']] }),
      nodes.length > 1 && field('Master on', 'node', { options: [['', node], ...nodes.filter((n) => n !== node).map((n) => [n, n])] }),
      h('div', { class: 'whole' }, check('Durable: it outlives a restart', 'durable', { checked: true })),
      field('Arguments, as JSON', 'arguments', { text: true, whole: true, placeholder: '{"x-message-ttl": 60000}' }, 'x-message-ttl, x-expires, x-max-length, x-max-length-bytes, x-overflow, x-dead-letter-exchange, x-dead-letter-routing-key, x-max-priority, x-single-active-consumer')),
    run: async ({ name, vhost, node, type, durable, arguments: args }) => {
      const typed = { ...readObject(args), ...(type && { 'x-queue-type': type }) };
      await api.put(api.path`queues/${vhost}/${name}`, { durable: durable === 'on', node: node || undefined, arguments: typed });
      location.hash = to(['queues', vhost, name]);
    },
    done: 'The queue is declared',
  });
}

// readObject reads a JSON object that someone typed.
export function readObject(text) {
  if (!text?.trim()) return {};
  try {
    return parse(text);
  } catch (error) {
    throw Object.assign(new Error(`This is not JSON: ${error.message}`), { status: 400 });
  }
}
