// All screens, with their addresses and their places in the menu. The addresses of lists and of what is in them are RabbitMQ's.

import './views/adoptions.js';
import './views/overview.js';
import './views/copies.js';
import './views/syncs.js';
import './views/events.js';
import './views/queues.js';
import './views/queue.js';
import './views/deleted.js';
import './views/clients.js';
import './views/channel.js';
import './views/devices.js';
import './views/exchanges.js';
import './views/trace.js';
import './views/shovels.js';
import './views/federation.js';
import './views/policies.js';
import './views/users.js';
import './views/vhosts.js';
import './views/definitions.js';
import './views/nodes.js';
import './views/flags.js';

// screen has an address, such as queues/:vhost/:name, and the custom element that shows it. menu is its entry; under names the entry of
// a screen that has none.
function screen(address, element, title, { menu, under } = {}) {
  const parts = address.split('/').filter(Boolean);
  return {
    address, element, menu: menu && { to: parts, ...menu }, under: menu?.name ?? under,
    title: typeof title === 'function' ? title : () => title,
    matches: (path) => path.length === parts.length && parts.every((p, i) => p.startsWith(':') || p === path[i]),
  };
}

const last = (path) => path.at(-1);

export const screens = [
  screen('', 'view-overview', 'Overview', { menu: { group: 'Cluster', name: 'Overview' } }),
  screen('copies', 'view-copies', 'Copies', { menu: { group: 'Cluster', name: 'Copies' } }),
  screen('synchronisations', 'view-synchronisations', 'Synchronisations', { menu: { group: 'Cluster', name: 'Synchronisations' } }),
  screen('history', 'view-events', 'History', { menu: { group: 'Cluster', name: 'History' } }),
  screen('nodes', 'view-nodes', 'Nodes', { menu: { group: 'Cluster', name: 'Nodes', tag: 'monitoring' } }),
  screen('nodes/:name', 'view-node', last, { under: 'Nodes' }),
  screen('queues', 'view-queues', 'Queues', { menu: { group: 'Messages', name: 'Queues', total: 'queues' } }),
  screen('queues/:vhost/:name', 'view-queue', last, { under: 'Queues' }),
  screen('deleted', 'view-deleted', 'Deleted', { menu: { group: 'Messages', name: 'Deleted' } }),
  screen('exchanges', 'view-exchanges', 'Exchanges', { menu: { group: 'Messages', name: 'Exchanges', total: 'exchanges' } }),
  screen('exchanges/:vhost/:name', 'view-exchange', last, { under: 'Exchanges' }),
  screen('connections', 'view-connections', 'Connections', { menu: { group: 'Messages', name: 'Connections', total: 'connections' } }),
  screen('connections/:name', 'view-connection', last, { under: 'Connections' }),
  screen('channels', 'view-channels', 'Channels', { menu: { group: 'Messages', name: 'Channels', total: 'channels' } }),
  screen('channels/:name', 'view-channel', last, { under: 'Channels' }),
  screen('devices', 'view-devices', 'Devices', { menu: { group: 'Messages', name: 'Devices', tag: 'monitoring' } }),
  screen('devices/:vhost/:name', 'view-device', last, { under: 'Devices' }),
  screen('trace', 'view-trace', 'Live messages', { menu: { group: 'Messages', name: 'Live messages' } }),
  screen('shovels', 'view-shovels', 'Shovels', { menu: { group: 'Messages', name: 'Shovels', tag: ['policymaker', 'monitoring'] } }),
  screen('dynamic-shovels', 'view-shovels', 'Shovels', { under: 'Shovels' }),
  screen('federation', 'view-federation', 'Federation', { menu: { group: 'Messages', name: 'Federation', tag: ['policymaker', 'monitoring'] } }),
  screen('federation-upstreams', 'view-federation', 'Federation', { under: 'Federation' }),
  screen('policies', 'view-policies', 'Policies', { menu: { group: 'Administration', name: 'Policies', tag: 'policymaker' } }),
  screen('vhosts', 'view-vhosts', 'Virtual hosts', { menu: { group: 'Administration', name: 'Virtual hosts', tag: 'administrator' } }),
  screen('vhosts/:name', 'view-vhost', last, { under: 'Virtual hosts' }),
  screen('users', 'view-users', 'Users', { menu: { group: 'Administration', name: 'Users', tag: 'administrator' } }),
  screen('users/:name', 'view-user', last, { under: 'Users' }),
  screen('feature-flags', 'view-flags', 'Feature flags', { menu: { group: 'Administration', name: 'Feature flags', tag: 'administrator' } }),
  screen('adoption', 'view-adoptions', 'Adoption', { menu: { group: 'Administration', name: 'Adoption', tag: 'administrator' } }),
  screen('definitions', 'view-definitions', 'Definitions', { menu: { group: 'Administration', name: 'Definitions', tag: 'administrator' } }),
];
