// What is wrong, what moves, and where: the first screen.

import { access, notShown } from '../lib/access.js';
import * as api from '../lib/api.js';
import { chart, levels, rates } from '../lib/chart.js';
import { inVHost, narrowed, sampled } from '../lib/choices.js';
import { h } from '../lib/dom.js';
import { count, duration, plural, rate } from '../lib/format.js';
import { keepsAll } from '../lib/mqtt.js';
import { empty, head, link, mark, notice, panel, table } from '../lib/parts.js';
import { View, to } from '../lib/view.js';
import { finding } from './findings.js';
import { nodeColumns } from './nodes.js';
import { queueName } from './queues.js';
import { timeCharts } from './vitals.js';

const topQueues = 6;
const hastyClients = 10; // new connections a second that are worth a word
const topSeconds = 15; // the node measures all queues for them

class Overview extends View {
  asks({ user }) {
    const first = (sort, more) => ['queues' + api.query({
      page: 1, page_size: 5 * topQueues, sort, sort_reverse: 'true', columns: 'name,vhost,messages,messages_details,consumers,state,type,message_stats.publish_details.rate', ...narrowed(), ...more,
    }), topSeconds];
    return {
      overview: 'overview' + api.query({ ...sampled('lengths', 'msg_rates'), ...narrowed(), warren_hide_live: true }), nodes: api.may(user, 'monitoring') && 'nodes', diagnosis: 'findings',
      times: api.may(user, 'monitoring') && 'nodes' + api.query({ ...sampled('node_stats'), columns: 'warren_vitals' }),
      growing: first('messages_details.rate', { lengths_age: 60, lengths_incr: 5 }), longest: first('messages'), access,
    };
  }

  read = ({ growing, longest, ...others }) => ({
    ...others, growing: top(growing, grows), longest: top(longest, (q) => q.messages > 0),
  });

  show({ overview, nodes, times, diagnosis, growing, longest, access: seen }) {
    const hidden = notShown(seen, 'Queues');
    const unknown = overview.warren_unknown_queues > 0 && `The figures of ${plural('queue', overview.warren_unknown_queues)} are unknown.`;
    const { message_stats: stats, queue_totals: totals, object_totals: objects } = overview;
    return [
      head(overview.cluster_name, {
        about: [nodes && `${plural('node', nodes.length)} · `, `${plural('queue', objects.queues)} · `, `${plural('connection', objects.connections)} · `, plural('consumer', objects.consumers), inVHost(),
          overview.warren_last_backup ? ` · last backup ${duration(backupAge(overview))} ago` : ' · no backup yet',
          overview.warren_standby_age ? ` · standby ${duration(Math.ceil(overview.warren_standby_age))} behind` : ''],
      }),
      troubles(overview, { ...diagnosis, healthy: diagnosis.healthy && !this.failure }, !!nodes),
      nodes && panel('Nodes', {}, table(nodeColumns(nodes), nodes, { key: (n) => n.name, label: 'Nodes' })),
      h('div', { key: 'charts', class: 'columns pairs' },
        chart('Messages a second', [
          { name: 'Published', points: rates(stats.publish_details), shape: 'area' },
          { name: 'Delivered', points: rates(stats.deliver_get_details), shape: 'line' },
          { name: 'Acknowledged', points: rates(stats.ack_details), shape: 'line' },
          { name: 'Confirmed', points: rates(stats.confirm_details), shape: 'line' },
        ], { format: rate, nothing: 'No traffic' }),
        chart('Messages in queues', [
          { name: 'Ready', points: levels(totals.messages_ready_details), shape: 'area' },
          { name: 'Unacknowledged', points: levels(totals.messages_unacknowledged_details), shape: 'line' },
          { name: 'Delayed', points: levels(totals.messages_delayed_details), shape: 'line' },
        ], { about: unknown, format: count, partial: levels(overview.warren_unknown_queues_details) }),
        chart('Messages that need a look', [
          { name: 'Delivered again', points: rates(stats.redeliver_details), shape: 'area' },
          { name: 'Unroutable, dropped', points: rates(stats.drop_unroutable_details), shape: 'line' },
          { name: 'Unroutable, returned', points: rates(stats.return_unroutable_details), shape: 'line' },
        ], { format: rate }),
        churn(overview.churn_rates),
        times && timeCharts(times.map((n) => n.warren_vitals ?? {}), 'Mean of the slowest node, in milliseconds')),
      h('div', { class: 'columns' },
        panel('Queues that grow', { about: 'More messages come than go' }, growing.length > 0
          ? queues(growing, 'Growth', (q) => '+' + rate(q.messages_details.rate))
          : hidden || (unknown ? empty('No queue is known to grow', unknown) : empty('No queue grows', unconsumed(overview.warren_unconsumed_queues) ?? 'Consumers keep up with publishers.'))),
        panel('Longest queues', { actions: link(to(['queues'], { sort: 'messages', down: 'true' }), 'All queues') }, longest.length > 0
          ? queues(longest, 'Messages', (q) => count(q.messages))
          : hidden || (overview.warren_unconsumed_queues > 0 ? empty('Streams are longer than all queues', null) : unknown ? empty('No queue is known to hold messages', unknown) : empty('All queues are empty', 'Streams are not counted. Neither are retained messages.')))),
    ];
  }
}
customElements.define('view-overview', Overview);

// top leaves streams and MQTT's tables out: they keep what was read, so their length is no backlog.
const top = ({ items }, that) => items.filter((q) => !keepsAll(q) && that(q)).slice(0, topQueues);

// churn is how fast connections, channels and queues come, in the whole cluster.
const churn = (all) => chart('Churn', [
  { name: 'Connections', points: rates(all.connection_created_details), shape: 'area' },
  { name: 'Channels', points: rates(all.channel_created_details), shape: 'line' },
  { name: 'Queues', points: rates(all.queue_created_details), shape: 'line' },
  { name: 'Declarations', points: rates(all.queue_declared_details), shape: 'line' },
], { format: rate, about: 'New ones a second, in all virtual hosts' });

// grows says whether a queue is longer than it ever was in the first half of the last minute, by more than the jitter of its traffic. The
// rate of the last seconds alone would take a retry queue, or one that is fed in bursts, for a growing one half of the time.
function grows(q) {
  const lengths = (q.messages_details?.samples ?? []).map((s) => s.sample).reverse();
  const before = Math.max(...lengths.slice(0, Math.ceil(lengths.length / 2)));
  return q.messages_details?.rate >= 0.1 && lengths.length > 1 && q.messages > before + 2 + (q.message_stats?.publish_details?.rate ?? 0) / 2;
}

const queues = (rows, title, figure) => table([
  { head: 'Queue', cell: queueName, class: 'name' },
  { head: 'Consumers', cell: (q) => count(q.consumers), number: true },
  { head: title, cell: figure, number: true },
], rows, { key: (q) => q.vhost + '\n' + q.name, label: title });

// unconsumed says how many queues hold messages that nobody fetches.
const unconsumed = (n) => (n > 0 ? `${plural('queue', n)} ${n === 1 ? 'holds' : 'hold'} messages and ${n === 1 ? 'has' : 'have'} no consumer.` : null);

const backupAge = (overview) => Date.now() / 1000 - overview.warren_last_backup;

// troubles are what an operator should know first: the findings of warren doctor, and what it does not examine.
function troubles(overview, diagnosis, mayMonitor) {
  const all = [];
  for (const vhost of overview.warren_refusing_vhosts ?? []) all.push(['bad', `Clients of ${vhost} are refused`, 'The old cluster cannot be reached.', ['adoption']]);
  const opened = overview.churn_rates.connection_created_details?.rate ?? 0;
  if (opened >= hastyClients) all.push(['warn', `${rate(opened)} connections are opened`, 'Clients that keep theirs cost much less.', ['connections'], { sort: 'connected_at' }]);
  const findings = diagnosis.findings.filter((f) => !f.follows && f.kind !== 'no_backup'); // the line under the cluster's name says that
  const rows = (some) => some.map((f) => finding(f, mayMonitor, diagnosis.findings));
  const notes = findings.filter((f) => f.mark === 'off');
  return [
    diagnosis.healthy && all.length === 0 && notes.length === findings.length && notice('ok', 'No alarms, all nodes run, and no queue needs attention.'),
    findings.length + all.length > 0 && panel(null, {}, h('ul', { class: 'troubles', 'aria-label': 'What is wrong' },
      rows(findings.filter((f) => !notes.includes(f))),
      all.map(([kind, what, more, where, query]) =>
        h('li', {}, mark(kind), h('div', {}, h('strong', {}, what), more && h('span', { class: 'second' }, ' · ', more)), where && link(to(where, query), 'Look'))),
      rows(notes))),
  ];
}
