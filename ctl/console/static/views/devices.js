// MQTT's devices, connected or not.

import * as api from '../lib/api.js';
import { chosen } from '../lib/choices.js';
import { h } from '../lib/dom.js';
import { count, duration, known, plural } from '../lib/format.js';
import { ListView } from '../lib/list.js';
import { empty, facts, head, inside, link, panel, status, table } from '../lib/parts.js';
import { View, to } from '../lib/view.js';
import { queueName, stateOf } from './queues.js';

/**
 * @typedef {{client_id: string, vhost: string, state: string, user?: string, node?: string, protocol?: string, messages_dropped?: number}} Row
 * @typedef {{filter: string, qos: number}} Subscription
 * @typedef {{messages_ready?: number, messages_unacknowledged?: number}} Queue
 * @typedef {Row & {connection: {name: string, connected_at: number}?, subscriptions: Subscription[], queues: Queue[]}} Whole
 */

/** @param {Row} d */
const presence = (d) => status(d.state === 'connected' ? 'ok' : d.state === 'away' ? 'off' : 'warn', d.state);

/** @type {(d: Row) => unknown} */
const deviceName = (d) => [link(to(['devices', d.vhost, d.client_id]), d.client_id), d.vhost !== '/' && h('small', { class: 'beside' }, d.vhost)];

class Devices extends ListView {
  title = 'Devices';
  word = 'device';
  rowsAre = 'Devices';
  from = () => (chosen('vhost') ? api.path`mqtt/devices/${chosen('vhost')}` : 'mqtt/devices');
  /** @param {Row} d */
  key = (d) => d.vhost + '\n' + d.client_id;
  nothing = (/** @type {string} */ place) => empty(`There is no device${place}`, 'Clients of MQTT are here while they are connected or have a session.');

  /** @type {() => {head: string, cell: (d: Row) => unknown, [more: string]: unknown}[]} */
  columns = () => [
    { head: 'Client identifier', sort: 'client_id', cell: deviceName, class: 'name' },
    { head: 'State', sort: 'state', cell: presence },
    { head: 'User', from: 's', cell: (d) => d.user },
    { head: 'Node', from: 'm', cell: (d) => d.node },
    { head: 'Protocol', from: 'm', cell: (d) => d.protocol },
    { head: 'Dropped', number: true, from: 's', cell: (d) => d.state !== 'away' && known(d.messages_dropped) },
  ];
}
customElements.define('view-devices', Devices);

/** @type {{head: string, cell: (s: Subscription) => unknown, [more: string]: unknown}[]} */
const subscriptionColumns = [{ head: 'Filter', cell: (s) => s.filter, class: 'name' }, { head: 'QoS', cell: (s) => s.qos, number: true }];

/** @type {{head: string, cell: (q: Queue) => unknown, [more: string]: unknown}[]} */
const queueColumns = [
  { head: 'Queue', cell: queueName, class: 'name' },
  { head: 'State', from: 's', cell: stateOf },
  { head: 'Waiting', cell: (q) => known(q.messages_ready), number: true },
  { head: 'Unacked', from: 's', cell: (q) => known(q.messages_unacknowledged), number: true },
];

class Device extends View {
  /** @param {{path: string[]}} where */
  asks = ({ path: [, vhost, id] }) => ({ device: api.path`mqtt/devices/${vhost}/${id}` });

  /** @param {{device: Whole}} data */
  show({ device: d }) {
    const { connection: c, subscriptions, queues } = d;
    // Only its connection knows the subscriptions that need no queue.
    const subscribed = d.state === 'unknown' ? 'Those without a queue are unknown' : plural('subscription', subscriptions.length);
    return [
      head(d.client_id, { where: [link('#/devices', 'Devices'), ' in ', d.vhost === '/' ? 'the virtual host /' : d.vhost], about: presence(d) }),
      panel('Connection', {}, c ? inside(facts([
        ['Name', link(to(['connections', c.name]), c.name)], ['Open for', duration((Date.now() - c.connected_at) / 1000)], ['User', d.user],
        ['Node', d.node], ['Protocol', d.protocol], ['Dropped messages', count(d.messages_dropped)],
      ])) : d.state === 'away' ? empty('The device is not connected', null) : empty('The connection is unknown', 'A node does not answer.')),
      panel('Subscriptions', { about: subscribed },
        subscriptions.length > 0 && table(subscriptionColumns, subscriptions, { label: 'Subscriptions' })),
      panel('Backlog', {}, queues.length > 0 ? table(queueColumns, queues, { label: 'Backlog' })
        : empty('The device has no queue', 'A clean session needs none for QoS 0, and a shared subscription has that of its group.')),
    ];
  }
}
customElements.define('view-device', Device);
