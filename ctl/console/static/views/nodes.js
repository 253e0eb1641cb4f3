// The nodes, and one node.

import * as api from '../lib/api.js';
import { chart, levels } from '../lib/chart.js';
import { sampled } from '../lib/choices.js';
import { dialog, field } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { bytes, count, duration, known } from '../lib/format.js';
import { badge, button, facts, head, inside, link, meter, panel, shell, status, table } from '../lib/parts.js';
import { View, to } from '../lib/view.js';
import { absence } from './absence.js';
import { pools } from './pools.js';
import { service } from './stopping.js';
import { nodeCharts } from './vitals.js';

function nodeStatus(n) {
  const kinds = { running: 'ok', down: 'bad', unreachable: 'bad', paused: 'bad', starting: 'busy', stopped: 'warn' };
  return n.being_drained ? status('warn', 'in maintenance') : status(kinds[n.warren_status] ?? 'off', n.warren_status);
}

const share = (part, of, alarm) => [meter(of > 0 ? part / of : 0, alarm ? 'bad' : part > 0.8 * of ? 'warn' : ''), ' ', h('span', { class: 'second' }, bytes(part))];

// reclaimable says how much space of removed messages a node with a disk alarm is still freeing; it is empty if there is none.
const reclaimable = (n) => (n.warren_disk_reclaimable > 0 ? `${bytes(n.warren_disk_reclaimable)} still to come back` : '');

// kept says how much a node keeps so that removals and deletions can be undone.
const kept = (k) => `${count(k.removed_messages)} removed messages (${bytes(k.removed_message_bytes)}), and ${bytes(k.deleted_queue_bytes)} of deleted queues. `
  + `The node frees their ${bytes(k.disk_bytes)} of disk space when it needs them.`;

function diskFree(n) {
  if (n.disk_free_alarm) return [badge('bad', bytes(n.disk_free)), reclaimable(n) && h('small', {}, reclaimable(n))];
  return n.disk_free === null ? 'unknown' : bytes(n.disk_free);
}

const aboutDisk = (n) => [`Publishers are held up below ${bytes(n.disk_free_limit)}`, reclaimable(n)].filter(Boolean).join(' · ');

// nodeColumns are the columns of tables of nodes. A node that is down has its row, without figures.
export function nodeColumns() {
  const up = (f) => (n) => (n.running ? f(n) : h('span', { class: 'zero' }, '–'));
  return [
    { head: 'Node', cell: (n) => [link(to(['nodes', n.name]), n.name), n.witness && h('small', {}, 'witness: it votes and keeps no queues')], class: 'name' },
    { head: 'State', cell: nodeStatus, tight: true },
    { head: 'Memory', from: 's', cell: up((n) => share(n.mem_used, n.mem_limit, n.mem_alarm)) },
    { head: 'Disk free', from: 'm', cell: up(diskFree), number: true },
    { head: 'Descriptors', from: 'l', cell: up((n) => `${count(n.fd_used)} of ${count(n.fd_total)}`), number: true, title: 'Open files and sockets' },
    { head: 'Connections', from: 'm', cell: up((n) => known(n.warren_connections)), number: true, title: 'Of clients, without those of shovels, federation links and the HTTP API' },
    { head: 'Masters', from: 's', cell: up((n) => count(n.warren_masters)), number: true, title: 'Queues whose master is there' },
    { head: 'Version', from: 'l', cell: (n) => n.warren_version },
    { head: 'Up for', from: 's', cell: up((n) => duration(n.uptime / 1000)), number: true },
  ];
}

class Nodes extends View {
  asks = () => ({ nodes: 'nodes', cluster: 'cluster-name' });

  show = ({ nodes, cluster }) => [
    head('Nodes', {
      about: `${nodes.filter((n) => n.running).length} of ${nodes.length} run in the cluster ${cluster.name}`,
      actions: api.may(this.where.user, 'administrator') && button('Rename the cluster', () => this.rename(cluster)),
    }),
    panel(null, {}, table(nodeColumns(), nodes, { key: (n) => n.name, label: 'Nodes' })),
  ];

  rename({ name }) {
    dialog({
      title: 'Rename the cluster', action: 'Rename', done: 'The cluster has its new name', text: 'Clients and monitoring see the name.',
      fields: () => field('Name', 'name', { required: true, value: name }), commandOf: (v) => `rabbitmqctl set_cluster_name ${shell(v.name || 'NAME')}`,
      run: async (v) => { await api.put('cluster-name', v); this.refresh(); },
    });
  }
}
customElements.define('view-nodes', Nodes);

class Node extends View {
  seconds = 2;

  asks = ({ path: [, name] }) => ({
    node: api.path`nodes/${name}` + api.query(sampled('node_stats')), outcome: api.path`what-if/stop/${name}`, failure: api.path`what-if/stop/${name}?reason=failure`, behind: 'synchronisations', overview: 'overview?columns=listeners',
    ends: 'events?kind=node_down,node_up&limit=1000', diagnosis: ['findings', 5],
  });

  read = ({ node, outcome, failure, behind, overview, ends, diagnosis }) => ({
    diagnosis, last: ends.find((e) => e.node === node.name),
    listeners: overview.listeners.filter((l) => l.node === node.name), node, failure, trial: { node: node.name, outcome }, behind: behind.filter((s) => s.node === node.name),
  });

  show(data) {
    const n = data.node;
    return [
      head(n.name, { where: link('#/nodes', 'Nodes'), about: [nodeStatus(n), n.running && ` · up for ${duration(n.uptime / 1000)}`] }),
      n.running ? service(this, data) : absence(data, service(this, data)),
      h('div', { class: 'columns' },
        chart('Memory', [{ name: 'Used', points: levels(n.mem_used_details), shape: 'area' }], { about: n.running && `Publishers are held up at ${bytes(n.mem_limit)}`, format: bytes }),
        chart('Disk', [{ name: 'Free', points: levels(n.disk_free_details), shape: 'area' }], { about: n.running && aboutDisk(n), format: bytes }),
        nodeCharts(n.warren_vitals)),
      pools(n.warren_memory),
      panel('About this node', {}, inside(facts([
        ['Version', n.warren_version], ['Role in Raft', n.warren_metadata_leader ? 'leader' : n.warren_metadata_voter ? 'follower with a vote' : 'follower without a vote'],
        ['Files', n.running && `${count(n.fd_used)} of ${count(n.fd_total)} open`], ['Sockets', n.running && count(n.sockets_used)],
        ['Kept for undo', n.warren_kept && kept(n.warren_kept)],
        ['Listens on', data.listeners.map((l) => `${l.port} (${l.protocol})`).join(', ')], ['Data', n.db_dir], ['Configuration', n.config_files?.join(', ')], ['Log', n.log_files?.join(', ')],
      ]))),
    ];
  }
}
customElements.define('view-node', Node);
