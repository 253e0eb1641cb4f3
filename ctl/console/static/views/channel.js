// One channel: what it publishes and consumes.

import * as api from '../lib/api.js';
import { chart, rates } from '../lib/chart.js';
import { sampled } from '../lib/choices.js';
import { count, plural, rate } from '../lib/format.js';
import { badge, empty, facts, head, inside, link, panel, table } from '../lib/parts.js';
import { View, to } from '../lib/view.js';

/** @typedef {Record<string, any>} Consumer as the API lists it */

/** @type {({cell: (c: Consumer) => unknown} & Record<string, unknown>)[]} */
const consumerColumns = [
  { head: 'Queue', cell: ({ queue: q }) => link(to(['queues', q.vhost, q.name]), q.name), class: 'name' },
  { head: 'Tag', cell: (c) => c.consumer_tag, class: 'name' },
  { head: 'State', from: 'm', cell: (c) => (c.active ? badge('ok', 'active') : badge('', c.activity_status.replaceAll('_', ' '))) },
  { head: 'Prefetch', cell: (c) => c.prefetch_count || 'no limit', number: true },
  { head: 'Acknowledges', from: 's', cell: (c) => (c.ack_required ? 'yes' : 'no') },
];

class Channel extends View {
  asks = (/** @type {{path: string[]}} */ { path: [, name] }) => ({
    channel: api.path`channels/${name}` + api.query(sampled('msg_rates')),
  });

  /** @param {{channel: Record<string, any>}} data */
  show({ channel: c }) {
    const { connection_details: client, consumer_details: consumers = [], message_stats: stats } = c;
    return [
      head(`${client.peer_host}:${client.peer_port} (${c.number})`, {
        where: link('#/channels', 'Channels'),
        about: [`${c.user} in ${c.vhost} · `, link(to(['connections', client.name]), 'its connection')],
      }),
      chart('Messages a second', [
        { name: 'Published', points: rates(stats?.publish_details), shape: 'area' },
        { name: 'Delivered', points: rates(stats?.deliver_get_details), shape: 'line' },
        { name: 'Acknowledged', points: rates(stats?.ack_details), shape: 'line' },
      ], { format: rate, nothing: 'No traffic' }),
      panel('Consumers', { about: plural('consumer', consumers.length) }, consumers.length > 0
        ? table(consumerColumns, consumers, { key: (/** @type {Consumer} */ one) => one.consumer_tag, label: 'Consumers' })
        : empty('The channel consumes from no queue', null)),
      panel('State', {}, inside(facts([
        ['Mode', c.confirm ? 'confirms' : c.transactional ? 'transactions' : 'no confirms'],
        ['Prefetch', c.prefetch_count ? `${count(c.prefetch_count)} for each consumer` : 'no limit'],
        ['Shared prefetch', c.global_prefetch_count > 0 && count(c.global_prefetch_count)],
        ['Unacknowledged', plural('message', c.messages_unacknowledged)],
        ['Unconfirmed', c.confirm && plural('message', c.messages_unconfirmed)],
        ['Uncommitted', c.transactional && `${plural('message', c.messages_uncommitted)}, ${plural('acknowledgement', c.acks_uncommitted)}`],
        ['Idle since', c.idle_since && new Date(c.idle_since).toLocaleString('en-GB')],
        ['Node', api.may(this.where.user, 'monitoring') ? link(to(['nodes', c.node]), c.node) : c.node],
      ]))),
    ];
  }
}
customElements.define('view-channel', Channel);
