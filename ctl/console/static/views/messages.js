// Messages: look at them where they are, and publish one.

import * as api from '../lib/api.js';
import { dialog, field, tell } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { bytes, count, plural } from '../lib/format.js';
import { asText, isTable, parse } from '../lib/json.js';
import { badge, button, empty, facts, inside, link, panel } from '../lib/parts.js';
import { to } from '../lib/view.js';
import { askToMove, movement, orderOf } from './moving.js';
import { readObject } from './queues.js';

const shown = 10;
const mostRemoved = 500;

// messagesOf shows some messages of a queue, which stay as they are. They are fetched once for each page: they may be large.
export function messagesOf(view, { queue: q, at }) {
  const { from = 0, messages } = view.peeked ?? {};
  const look = async (offset) => {
    view.peeked = { from: offset, messages: view.peeked?.messages ?? null };
    try {
      view.peeked = { from: offset, messages: await api.post(at + '/peek', { count: shown, offset }) };
    } catch (error) {
      view.peeked = { from: offset, messages: [] };
      tell(error.message);
    }
    view.paint();
  };
  if (!view.peeked) look(0);
  const dead = messages?.some((m) => deathsOf(m).length > 0);
  const isStream = q.type === 'stream';
  // A stream's oldest offset rises as retention removes messages.
  const first = isStream && messages?.length > 0 ? messages[0].position - 1 : from;
  const range = () => (isStream ? `offsets ${count(first)}–${count(first + messages.length - 1)}` : `${count(from + 1)}–${count(from + messages.length)}${q.messages_dlx > 0 ? '' : ` of ${count(q.messages)}`}`);
  const removable = !isStream && q.messages_ready > 0;
  const pages = [
    button('‹', () => look(Math.max(0, first - shown)), 'plain', { disabled: from === 0 || first > from, 'aria-label': 'Older messages' }),
    h('span', { class: 'second small' }, messages?.length > 0 ? range() : q.warren_figures_known && plural('message', q.messages)),
    button('›', () => look(first + shown), 'plain', { disabled: !(messages?.length === shown), 'aria-label': 'Newer messages' }),
    button('Look again', () => look(from)),
    isStream && button('Go to offset', () => askOffset(first, look)),
    removable && button('Remove', () => takeOut({ queue: q, at }, () => { view.peeked = null; view.refresh(); }), 'danger'),
    removable && !view.move && button(dead ? 'Send them back' : 'Move', () => askToMove(view, { queue: q, at }, dead)),
  ];
  return panel('Messages', { about: 'Oldest first. Looking changes nothing: they stay in their places.', actions: pages }, view.move && inside(movement(view)),
    messages && (messages.length === 0 ? empty('There are no messages here', null) : inside(h('div', { class: 'stack' }, messages.map((m, i) => message(m, i, q.vhost))))));
}

const askOffset = (value, look) => dialog({
  title: 'Read from an offset', action: 'Read',
  fields: () => field('Offset', 'offset', { type: 'number', min: 0, value, required: true }),
  run: ({ offset }) => look(Number(offset)),
});

// takeOut removes the messages that a consumer would get next, such as one that no consumer can handle.
const takeOut = ({ queue: q, at }, removed) => dialog({
  title: `Remove the next messages of ${q.name}?`, action: 'Remove', danger: true, done: (n) => `${plural('message', n)} removed`,
  text: `${orderOf(q)} They are gone from all copies. Messages that a client has are not touched.`,
  fields: () => field('How many', 'count', { type: 'number', min: 1, max: mostRemoved, value: 1, required: true }),
  run: async ({ count: n }) => {
    const gone = await api.post(at + '/get', { count: Number(n), ackmode: 'ack_requeue_false', encoding: 'auto', truncate: 1 });
    removed();
    return gone.length;
  },
});

// deathsOf is the header x-death if it has the form that a broker gives it. Any publisher can send one of another form.
function deathsOf(m) {
  const deaths = m.properties.headers?.['x-death'];
  const isDeath = (d) => isTable(d) && typeof d.queue === 'string' && typeof d.reason === 'string' && typeof d.count === 'number';
  return Array.isArray(deaths) && deaths.every(isDeath) ? deaths : [];
}

function message(m, i, vhost) {
  const { headers, ...properties } = m.properties;
  const deaths = deathsOf(m);
  const others = Object.entries(headers ?? {}).filter(([k]) => k !== 'x-death' || deaths.length === 0);
  return h('details', { class: 'message', key: m.position, open: i === 0 },
    h('summary', {}, h('code', {}, m.payload.slice(0, 120) || '(empty)'),
      h('span', { class: 'chips' }, m.unacknowledged && badge('busy', 'unacknowledged'), m.redelivered && badge('', 'redelivered'), deaths.length > 0 && badge('warn', 'dead letter'), h('span', { class: 'quiet' }, bytes(m.payload_bytes)))),
    facts([
      ...deaths.map((d) => ['Came from', [link(to(['queues', vhost, d.queue]), d.queue), `: ${d.reason}, ${d.count === 1 ? 'once' : `${count(d.count)} times`}`]]),
      ['Exchange', m.exchange || '(default)'], ['Routing key', m.routing_key],
      ...Object.entries(properties).map(([k, v]) => [title(k), k === 'delivery_mode' ? (v === 2 ? 'persistent' : 'transient') : asText(v)]),
      ...others.map(([k, v]) => [k, typeof v === 'object' ? h('code', {}, asText(v)) : String(v)]),
    ]),
    h('pre', { tabindex: 0 }, pretty(m)));
}

const title = (name) => name[0].toUpperCase() + name.slice(1).replaceAll('_', ' ');

function pretty({ payload, payload_encoding: encoding }) {
  if (encoding === 'base64') return payload;
  try {
    return JSON.stringify(parse(payload), null, 2);
  } catch {
    return payload;
  }
}

// publish puts a message into a queue, or into an exchange.
export function publish({ queue, exchange }, published) {
  const { vhost } = queue ?? exchange;
  const name = exchange?.name || 'amq.default';
  dialog({
    title: `Publish to ${queue?.name ?? name}`, action: 'Publish',
    fields: () => h('div', { class: 'fields' },
      field('Body', 'payload', { text: true, whole: true }),
      !queue && field('Routing key', 'routing_key', { whole: true }),
      field('Content type', 'content_type', { placeholder: 'application/json' }),
      field('Delivery', 'delivery_mode', { options: [['2', 'persistent'], ['1', 'transient']] }),
      field('Headers, as JSON', 'headers', { text: true, whole: true, rows: 2, placeholder: '{"source": "console"}' })),
    run: async (v) => {
      const properties = { delivery_mode: Number(v.delivery_mode), headers: readObject(v.headers), ...(v.content_type && { content_type: v.content_type }) };
      const { routed } = await api.post(api.path`exchanges/${vhost}/${name}/publish`, {
        routing_key: queue?.name ?? v.routing_key, properties, payload: v.payload, payload_encoding: 'string',
      });
      if (!routed) throw Object.assign(new Error('The message was not confirmed: no queue is bound for this routing key, or one is full or down.'), { status: 200 });
      published();
    },
    done: 'The message is published and confirmed',
  });
}
