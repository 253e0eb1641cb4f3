// All queues.

import * as api from '../lib/api.js';
import { copiesOf, copy } from '../lib/copies.js';
import { check, dialog, field } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { count, known, rate } from '../lib/format.js';
import { parse } from '../lib/json.js';
import { ListView } from '../lib/list.js';
import { badge, button, empty, link, status } from '../lib/parts.js';
import { amend, summary, summarySeconds, to } from '../lib/view.js';

export const queueName = (q) => [link(to(['queues', q.vhost, q.name]), q.name), q.vhost !== '/' && h('small', { class: 'beside' }, q.vhost)];

// stateOf is a queue's state as a mark and a word.
export function stateOf(q) {
  const kinds = { running: 'ok', down: 'bad', stopped: 'bad', crashed: 'bad', syncing: 'busy', unknown: 'warn', minority: 'bad' };
  return status(kinds[q.state] ?? 'off', q.state);
}

export const figure = (n) => h('span', { class: n > 0 ? '' : 'zero' }, count(n));
export const measured = (n) => h('span', { class: n > 0 ? '' : 'zero', title: n >= 0 && n !== null ? undefined : 'Unknown: the master does not answer' }, known(n));
export const speed = (details) => h('span', { class: details?.rate > 0 ? '' : 'zero' }, rate(details?.rate));

// traits are what a queue is that most are not.
const traits = (q) => [q.type && q.type !== 'classic' && badge('', q.type), q.exclusive && badge('', 'exclusive'), !q.durable && !q.exclusive && badge('', 'transient'), q.auto_delete && badge('', 'deletes itself')];

// vhostFilter restricts a list to a virtual host, if there are several.
export const vhostFilter = (vhosts, vhost = '') => vhosts.length > 1
  && h('select', { 'aria-label': 'Virtual host', value: vhost, onchange: (e) => amend({ vhost: e.target.value, page: '' }) },
    h('option', { value: '' }, 'All virtual hosts'), vhosts.map((v) => h('option', { value: v }, v)));

// isMirrored says whether a policy wants more copies than the master.
function isMirrored(policy) {
  const { 'ha-mode': mode, 'ha-params': params } = policy ?? {};
  return mode === 'all' || (mode === 'exactly' && params > 1) || (mode === 'nodes' && params.length > 1);
}

class Queues extends ListView {
  title = 'Queues';
  word = 'queue';
  fields = [
    'name', 'vhost', 'node', 'state', 'policy', 'messages', 'messages_ready', 'messages_unacknowledged', 'consumers', 'message_stats',
    'slave_nodes', 'synchronised_slave_nodes', 'exclusive', 'durable', 'auto_delete', 'effective_policy_definition', 'type', 'members',
  ];

  from = ({ query }) => (query.vhost ? api.path`queues/${query.vhost}` : 'queues');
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
      { head: 'Policy', sort: 'policy', from: 'l', cell: (q) => q.policy && h('span', { class: 'second' }, q.policy) },
      { head: 'Ready', sort: 'messages_ready', number: true, cell: (q) => measured(q.messages_ready) },
      { head: 'Unacked', sort: 'messages_unacknowledged', number: true, from: 's', cell: (q) => measured(q.messages_unacknowledged) },
      { head: 'In', sort: 'message_stats.publish_details.rate', number: true, from: 'm', cell: (q) => speed(q.message_stats?.publish_details) },
      { head: 'Out', sort: 'message_stats.deliver_get_details.rate', number: true, from: 'm', cell: (q) => speed(q.message_stats?.deliver_get_details) },
      { head: 'Consumers', sort: 'consumers', number: true, cell: (q) => (q.consumers === 0 && q.messages_ready > 0 && q.type !== 'stream' ? badge('warn', 'none') : measured(q.consumers)) },
    ].filter(Boolean);
  }

  actions = ({ beside }) => button('Declare a queue', () => declare(beside));
  nothing = () => empty('There are no queues yet', 'Clients declare the queues that they need; you can also declare one here.', button('Declare a queue', () => declare(this.data.beside)));

  filters = ({ beside }, { vhost }) => vhostFilter(beside.vhosts, vhost);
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
