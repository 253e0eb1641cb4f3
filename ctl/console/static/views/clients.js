// Connections and channels.

import * as api from '../lib/api.js';
import { chart, rates } from '../lib/chart.js';
import { chosen, sampled } from '../lib/choices.js';
import { dialog, field } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { bytes, duration, plural, rate } from '../lib/format.js';
import { asText, isTable } from '../lib/json.js';
import { ListView } from '../lib/list.js';
import { badge, button, empty, facts, head, inside, link, panel, status, table } from '../lib/parts.js';
import { View, to } from '../lib/view.js';
import { figure, speed } from './queues.js';

const stateKinds = { running: 'ok', blocked: 'warn', closing: 'off' };
const clientName = (c) => [link(to(['connections', c.name]), c.user_provided_name || c.name), c.user_provided_name && h('small', {}, c.name)];

// Without the tag monitoring, users see only their own clients.
const onlyOwn = (user, things) => !api.may(user, 'monitoring') && `The ${things} of other users are not shown to you.`;
const whose = (user) => (api.may(user, 'monitoring') ? '' : ' of yours');

class Connections extends ListView {
  title = 'Connections';
  word = 'connection';
  first = { by: 'warren_shown_name' };
  fields = ['name', 'user_provided_name', 'user', 'vhost', 'node', 'state', 'channels', 'protocol', 'ssl', 'recv_oct_details', 'send_oct_details', 'connected_at', 'timeout', 'auth_mechanism', 'client_properties.product'];
  from = () => (chosen('vhost') ? api.path`vhosts/${chosen('vhost')}/connections` : 'connections');
  // The longest time connected is that of the earliest connected_at.
  more = ({ query }) => ({ match_provided_name: !!query.name, warren_hide_live: true, ...(query.sort === 'connected_at' && { sort_reverse: query.down !== 'true' }) });
  about = () => onlyOwn(this.where.user, 'connections');
  choosable = true;
  key = (c) => c.name;
  nothing = (place) => empty(`No client${whose(this.where.user)} is connected${place}`, 'Shovels and federation links are listed on their own screens.');

  columns = () => [
    { head: 'Client', sort: 'warren_shown_name', cell: clientName, class: 'name' },
    { head: 'Virtual host', sort: 'vhost', from: 's', cell: (c) => c.vhost, class: 'any' },
    { head: 'User', sort: 'user', cell: (c) => c.user },
    { head: 'State', sort: 'state', from: 's', cell: (c) => status(stateKinds[c.state] ?? 'off', c.state) },
    { head: 'Node', sort: 'node', from: 'm', cell: (c) => c.node },
    { head: 'Protocol', sort: 'protocol', from: 'l', cell: (c) => c.protocol, tight: true },
    { head: 'TLS', sort: 'ssl', from: 'l', cell: (c) => (c.ssl ? 'yes' : h('span', { class: 'zero' }, 'no')) },
    { head: 'Channels', sort: 'channels', number: true, cell: (c) => figure(c.channels) },
    { head: 'From client', sort: 'recv_oct_details.rate', number: true, from: 'm', cell: (c) => bytes(c.recv_oct_details.rate) + '/s' },
    { head: 'To client', sort: 'send_oct_details.rate', number: true, from: 'm', cell: (c) => bytes(c.send_oct_details.rate) + '/s' },
    { head: 'Library', optional: true, cell: (c) => c.client_properties?.product },
    { head: 'Login', sort: 'auth_mechanism', optional: true, cell: (c) => c.auth_mechanism },
    { head: 'Heartbeat', sort: 'timeout', number: true, optional: true, cell: (c) => (c.timeout ? `${c.timeout} s` : 'off') },
    { head: 'Connected for', sort: 'connected_at', number: true, optional: true, cell: (c) => duration((Date.now() - c.connected_at) / 1000) },
  ];
}
customElements.define('view-connections', Connections);

class Connection extends View {
  asks = ({ path: [, name] }) => ({
    connection: api.path`connections/${name}` + api.query(sampled('data_rates')), channels: api.path`connections/${name}/channels`,
  });
  read = (answers, { path: [, name] }) => ({ ...answers, at: api.path`connections/${name}` });

  show({ connection: c, channels, at }) {
    const { capabilities, connection_name: _, ...properties } = c.client_properties;
    return [
      head(c.user_provided_name || c.name, {
        where: link('#/connections', 'Connections'), about: [status(stateKinds[c.state] ?? 'off', c.state), ` · ${c.user} in ${c.vhost} · for ${duration((Date.now() - c.connected_at) / 1000)}`],
        actions: (c.user === this.where.user.name || api.may(this.where.user, 'administrator')) && button('Close', () => close(c, at), 'danger'),
      }),
      c.state === 'blocked' && h('p', { class: 'notice warn' }, 'The node does not read from this client, so that it cannot publish: an alarm is on.'),
      chart('Bytes a second', [
        { name: 'From the client', points: rates(c.recv_oct_details), shape: 'area' },
        { name: 'To the client', points: rates(c.send_oct_details), shape: 'line' },
      ], { format: bytes }),
      panel('Channels', { about: plural('channel', channels.length) }, channels.length > 0
        ? table(channelColumns().slice(0, -1), channels, { key: (ch) => ch.name, label: 'Channels' }) : empty('No channel is open', null)),
      panel('Client', {}, inside(facts([
        ['Address', `${c.peer_host}:${c.peer_port}`], ['Node', api.may(this.where.user, 'monitoring') ? link(to(['nodes', c.node]), c.node) : c.node], ['TLS', c.ssl ? `${c.ssl_protocol}, ${c.ssl_cipher}` : 'no'],
        ['Protocol', c.protocol], ['Certificate', c.peer_cert_subject], ['Login', c.auth_mechanism], ['Heartbeat', c.timeout ? `${c.timeout} s` : 'off'],
        ['Received', bytes(c.recv_oct)], ['Sent', bytes(c.send_oct)], ...Object.entries(properties).map(([k, v]) => [k, asText(v)]),
        ['Capabilities', isTable(capabilities)
          ? Object.keys(capabilities).filter((k) => capabilities[k]).map((k) => k.replaceAll('_', ' ')).join(', ') : capabilities],
      ]))),
    ];
  }
}
customElements.define('view-connection', Connection);

export const close = (c, at, closed = () => { location.hash = '#/connections'; }) => dialog({
  title: 'Close this connection?', action: 'Close it', danger: true, done: 'The connection is closed',
  text: 'Messages that the client has not acknowledged go back to their queues. Most clients connect again by themselves.',
  fields: () => field('Reason that the client is told', 'reason', { value: 'Closed by an operator' }),
  run: async ({ reason }) => {
    await api.remove(at, { headers: { 'X-Reason': api.headerText(reason) } });
    closed();
  },
});

// channelState is that of the channel's connection if that is blocked or closing. RabbitMQ calls a channel without traffic idle.
function channelState({ warren_connection_state: ofConnection, idle_since: idle }) {
  if (!ofConnection) return status('off', 'unknown');
  if (ofConnection !== 'running') return status(stateKinds[ofConnection] ?? 'off', ofConnection);
  return idle ? status('off', 'idle') : status('ok', 'running');
}

const channelName = (c) => [link(to(['channels', c.name]), `${c.connection_details.peer_host}:${c.connection_details.peer_port} (${c.number})`), c.warren_client_name && h('small', {}, c.warren_client_name)];

const channelColumns = () => [
  { head: 'Channel', sort: 'name', cell: channelName, class: 'name' },
  { head: 'State', cell: channelState },
  { head: 'Mode', from: 'l', cell: (c) => [c.confirm && badge('', 'confirms'), c.transactional && badge('', 'transactions')] },
  { head: 'Consumers', sort: 'consumer_count', number: true, from: 's', cell: (c) => figure(c.consumer_count) },
  { head: 'Unconfirmed', sort: 'messages_unconfirmed', number: true, from: 's', cell: (c) => figure(c.messages_unconfirmed) },
  { head: 'Unacked', sort: 'messages_unacknowledged', number: true, cell: (c) => figure(c.messages_unacknowledged) },
  { head: 'Prefetch', sort: 'prefetch_count', number: true, from: 'm', cell: (c) => c.prefetch_count || c.global_prefetch_count || h('span', { class: 'zero' }, 'no limit') },
  { head: 'Publishes', sort: 'message_stats.publish_details.rate', number: true, from: 's', cell: (c) => speed(c.message_stats?.publish_details) },
  { head: 'Deliveries', sort: 'message_stats.deliver_get_details.rate', number: true, from: 'm', cell: (c) => speed(c.message_stats?.deliver_get_details) },
  { head: 'Acks', sort: 'message_stats.ack_details.rate', number: true, from: 's', cell: (c) => speed(c.message_stats?.ack_details) },
  { head: 'User', sort: 'user', from: 'l', cell: (c) => c.user },
];

class Channels extends ListView {
  title = 'Channels';
  word = 'channel';
  fields = [
    'name', 'number', 'user', 'connection_details', 'warren_client_name', 'warren_connection_state', 'idle_since', 'confirm', 'transactional', 'consumer_count',
    'messages_unconfirmed', 'messages_unacknowledged', 'prefetch_count', 'global_prefetch_count', 'message_stats',
  ];

  from = () => (chosen('vhost') ? api.path`vhosts/${chosen('vhost')}/channels` : 'channels');
  key = (c) => c.name;
  more = ({ query }) => ({ match_provided_name: !!query.name });
  about = () => onlyOwn(this.where.user, 'channels');
  columns = channelColumns;
  choosable = true;
  nothing = (place) => empty(`No channel${whose(this.where.user)} is open${place}`, 'Clients open channels on their connections to publish and consume.');
}
customElements.define('view-channels', Channels);
