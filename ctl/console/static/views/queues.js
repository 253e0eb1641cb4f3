// All queues.

import * as api from '../lib/api.js';
import { chosen } from '../lib/choices.js';
import { copiesOf, copy } from '../lib/copies.js';
import { check, dialog, field, vhostField } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { bytes, count, known, rate } from '../lib/format.js';
import { asText, parse } from '../lib/json.js';
import { ListView } from '../lib/list.js';
import { badge, button, empty, link, status } from '../lib/parts.js';
import { summary, summarySeconds, to } from '../lib/view.js';
import { keyFields, missingExchanges, readKeys } from './keys.js';

export const queueName = (q) => [link(to(['queues', q.vhost, q.name]), q.name), q.vhost !== '/' && h('small', { class: 'beside' }, q.vhost)];

// stateOf is a queue's state as a mark and a word.
export function stateOf(q) {
  const kinds = { running: 'ok', down: 'bad', stopped: 'bad', crashed: 'bad', syncing: 'busy', unknown: 'warn', minority: 'bad' };
  if (q.paused && q.state === 'running') return status('warn', 'paused');
  return status(kinds[q.state] ?? 'off', q.state);
}

// healthOf marks a queue with the doctor's findings about it, the worst first. Only a queue that is known to have none is green.
export function healthOf(q, findings) {
  if (!findings) return q.state === 'running' ? status('off', 'running, not examined') : stateOf(q);
  const marks = findings.map((f) => h('span', { title: f.detail }, status(f.mark, f.label)));
  const stateSaysMore = q.state !== 'running' && !findings.some((f) => f.label === q.state);
  return h('span', { class: 'health' }, (findings.length === 0 || stateSaysMore) && stateOf(q), marks);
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

// failureRate is how many messages a second are rejected or dropped. The rate is unknown if the master has not answered.
export const failureRate = (q, name) => (q.warren_failure_rates ? speed({ rate: q.warren_failure_rates[name] }) : h('span', { class: 'zero', title: 'Unknown: the master does not tell' }, '?'));
const failuresOf = (head, name, title) => ({ head, title, sort: `warren_failure_rates.${name}`, number: true, from: 'm', cell: (q) => failureRate(q, name) });

class Queues extends ListView {
  title = 'Queues';
  word = 'queue';
  rowsAre = 'Queues';
  fields = [
    'name', 'vhost', 'node', 'state', 'policy', 'messages', 'messages_ready', 'messages_delayed', 'messages_unacknowledged', 'consumers', 'message_stats',
    'slave_nodes', 'synchronised_slave_nodes', 'exclusive', 'durable', 'auto_delete', 'effective_policy_definition', 'type',
    'arguments', 'message_bytes', 'paused', 'warren_figures_known', 'copies_wanted', 'warren_failure_rates', 'warren_findings',
  ];

  from = () => (chosen('vhost') ? api.path`queues/${chosen('vhost')}` : 'queues');
  filter = { name: 'findings', label: 'Only with findings', nothing: 'No such queue has a finding' };
  // The filter lists the worst first, since a phone has no column to sort by.
  more = ({ query }) => this.filtered(query) && { warren_with_findings: true, ...(!query.sort && { sort: 'warren_severity', sort_reverse: true }) };
  choosable = true;
  key = (q) => q.vhost + '\n' + q.name;

  beside = ({ user }) => ({ nodes: api.may(user, 'monitoring') && 'nodes?columns=name', summary: [summary, summarySeconds] });

  read = ({ rows, access, nodes, summary: { node } }) => ({ ...rows, access, beside: { node, vhosts: access.configurable, nodes: (nodes ?? []).map((n) => n.name) } });

  columns({ beside }) {
    const alone = (q) => q.copies_wanted > 1 && !q.synchronised_slave_nodes?.length;
    const health = (q) => healthOf(q, q.warren_findings);
    const isWell = (q) => q.state === 'running' && q.warren_findings?.length === 0;
    const places = (q) => beside.nodes.length > 1 && copiesOf(q, beside.nodes).map((role, i) => copy(role, { title: `${beside.nodes[i]}: ${role}`, alone: role === 'master' && alone(q) }));
    return [
      { head: 'Name', sort: 'name', cell: (q) => [queueName(q), ' ', traits(q), h('span', { class: 'only-s' }, places(q)), !isWell(q) && h('span', { class: 'only-m' }, health(q))], class: 'name' },
      beside.nodes.length > 1 && { head: 'Copies', from: 's', cell: places, tight: true },
      { head: 'State', sort: 'warren_severity', downFirst: true, from: 'm', cell: health },
      { head: 'Node', sort: 'node', optional: true, cell: (q) => q.node },
      { head: 'Features', from: 'l', cell: featuresOf },
      { head: 'Policy', sort: 'policy', from: 'xl', cell: (q) => q.policy && h('span', { class: 'second' }, q.policy) },
      { head: 'Ready', sort: 'messages_ready', number: true, cell: (q) => [measured(q.messages_ready), q.messages_delayed > 0 && ` + ${known(q.messages_delayed)} delayed`] },
      { head: 'Unacked', sort: 'messages_unacknowledged', number: true, from: 's', cell: (q) => measured(q.messages_unacknowledged) },
      { head: 'Total', sort: 'messages', number: true, optional: true, cell: (q) => measured(q.messages) },
      { head: 'Size', sort: 'message_bytes', number: true, optional: true, cell: (q) => known(q.message_bytes, bytes) },
      rateOf('In', 'publish'), rateOf('Out', 'deliver_get'), rateOf('Acks', 'ack'),
      failuresOf('Rejects', 'rejected', 'Rejected or nacked by consumers, with or without requeueing'),
      failuresOf('Drops', 'dropped', 'Expired, rejected or pushed out, and kept by no other queue'),
      rateOf('Redeliveries', 'redeliver', { optional: true }),
      { head: 'Consumers', sort: 'consumers', number: true, cell: (q) => measured(q.consumers) },
    ].filter(Boolean);
  }

  actions = ({ beside }) => beside.vhosts.length > 0 && button('Declare a queue', () => declare(beside));
  nothing = (place) => empty(place ? `There is no queue${place}` : 'There are no queues yet', 'Clients declare the queues that they need.', this.actions(this.data));
}
customElements.define('view-queues', Queues);

function declare({ vhosts, nodes, node }) {
  dialog({
    title: 'Declare a queue', action: 'Declare',
    fields: () => h('div', { class: 'fields' },
      field('Name', 'name', { required: true, whole: true }),
      vhostField(vhosts),
      field('Type', 'type', { options: [['', 'default of the virtual host'], ['classic', 'classic'], ['quorum', 'quorum'], ['stream', 'stream']] }),
      nodes.length > 1 && field('Master on', 'node', { options: [['', node], ...nodes.filter((n) => n !== node).map((n) => [n, n])] }),
      h('div', { class: 'whole' }, check('Durable: it outlives a restart', 'durable', { checked: true })),
      h('fieldset', { class: 'fields whole' }, h('legend', {}, 'Usual arguments'), keyFields('queue')),
      field('Other arguments, as JSON', 'arguments', { text: true, whole: true, placeholder: '{"x-max-age": "7D"}' })),
    preview: async (values) => missingExchanges(values.vhost, readKeys('queue', values, readObject(values.arguments))),
    run: async (values) => {
      const { name, vhost, node, type, durable } = values;
      const typed = { ...readKeys('queue', values, readObject(values.arguments)), ...(type && { 'x-queue-type': type }) };
      await api.create(api.path`queues/${vhost}/${name}`, { durable: durable === 'on', node: node || undefined, arguments: typed });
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
    throw Object.assign(new Error(`This is not JSON: ${error.message}`), { status: 400, typed: text });
  }
}
