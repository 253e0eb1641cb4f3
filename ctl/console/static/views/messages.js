// Messages: look at them where they are, and publish one.

import * as api from '../lib/api.js';
import { dialog, field } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { download } from '../lib/download.js';
import { bytes, count, duration, placed, plural } from '../lib/format.js';
import { asText, indented, isTable } from '../lib/json.js';
import { badge, button, empty, facts, inside, link, notice, panel } from '../lib/parts.js';
import { to } from '../lib/view.js';
import { Browsing, pageSize } from './browsing.js';
import { matchCount, moreAsText, searchForm, summary } from './finding.js';
import { readObject } from './queues.js';
import { askToMove, askToRemove, progress } from './tasks.js';

// messagesOf shows some messages of a queue, which stay as they are. They are fetched once for each page: they may be large.
export function messagesOf(view, { queue: q, at }) {
  const browsing = view.browsing ??= new Browsing(view, at);
  browsing.follow(view.where.query.find ?? '', q.messages);
  const { found, chosen, narrowed } = browsing;
  const messages = found?.messages ?? [];
  const changeable = q.type !== 'stream' && messages.some((m) => m.id);
  const disabled = browsing.busy;
  const verbs = changeable && h('div', { class: 'actions', key: 'verbs' },
    h('span', { class: 'second small' }, chosen.size > 0 ? `${count(chosen.size)} chosen:` : narrowed ? 'All that match:' : 'All messages:'),
    view.data.may.publish && messages.some((m) => m.source) && button('Send them back', () => askToMove(browsing, true), '', { disabled }),
    view.data.may.publish && button('Move', () => askToMove(browsing, false), '', { disabled }),
    (chosen.size > 0 || narrowed) && button('Remove', () => askToRemove(browsing), 'danger', { disabled }),
    chosen.size > 0 && button('Choose none', () => { chosen.clear(); view.paint(); }, 'plain'));
  const none = () => (found.after
    ? empty(`None of ${plural('message', found.examined)} matches`, null, button('Search on', () => browsing.look([...browsing.pages, found.after])))
    : empty(narrowed ? 'No message matches' : 'There are no messages here', null));
  return panel('Messages', { about: 'Oldest first. Looking changes nothing: they stay in their places.', actions: pager(browsing, q) },
    inside(h('div', { class: 'stack' }, progress(browsing), summary(browsing), searchForm(browsing), messages.length > 0 && matchCount(browsing), moreAsText(browsing), browsing.failure && notice('warn', browsing.failure),
      browsing.emptied && messages.length > 0 && notice('warn', 'The queue has been emptied since this look, so these messages have left it.'), verbs,
      messageList(browsing, q.vhost, changeable),
      found && messages.length === 0 && none())));
}

// messageList shows the messages that were found, with a checkbox for each if they can be chosen.
export function messageList(browsing, vhost, choosable) {
  const { view, found, chosen } = browsing;
  const tick = (m) => h('label', {}, h('input', {
    type: 'checkbox', 'aria-label': `Choose message ${m.id}`, checked: chosen.has(m.id),
    onchange: () => { if (!chosen.delete(m.id)) chosen.add(m.id); view.paint(); },
  }));
  return found?.messages.map((m, i) =>
    h('div', { class: 'choosable', key: m.id ?? m.position }, choosable && tick(m), message(m, i, vhost, () => view.act(() => downloadBody(browsing, m)))));
}

function pager(browsing, q) {
  const { pages, found, narrowed } = browsing;
  const shown = found?.messages.length ?? 0;
  const byOffset = q.type === 'stream' && !narrowed;
  // A stream's oldest offset rises as retention removes messages.
  const first = byOffset ? (shown > 0 ? found.messages[0].position - 1 : pages.at(-1)) : (pages.length - 1) * pageSize;
  const range = () => {
    if (byOffset) return `offsets ${count(first)}–${count(first + shown - 1)}`;
    return narrowed ? `page ${pages.length}` : `${count(first + 1)}–${count(first + shown)}${q.messages_dlx > 0 ? '' : ` of ${count(q.messages)}`}`;
  };
  const older = byOffset ? [Math.max(0, first - pageSize)] : pages.slice(0, -1);
  return [
    button('‹', () => browsing.look(older), 'plain', { disabled: pages.at(-1) === 0 || (byOffset && first > pages.at(-1)), 'aria-label': 'Older messages' }),
    h('span', { class: 'second small' }, shown > 0 ? range() : q.warren_figures_known && plural('message', q.messages)),
    button('›', () => browsing.look([...pages, found.after]), 'plain', { disabled: !found?.after, 'aria-label': 'Newer messages' }),
    button('Look again', () => { browsing.renew(); browsing.watch(); }),
    byOffset && button('Go to offset', () => askOffset(first, (offset) => browsing.look([offset]))),
  ];
}

const askOffset = (value, look) => dialog({
  title: 'Read from an offset', action: 'Read',
  fields: () => field('Offset', 'offset', { type: 'number', min: 0, value, required: true }),
  run: ({ offset }) => look(Number(offset)),
});

// moment is a time for people. Publishers write seconds, milliseconds or anything else there.
function moment(time) {
  const date = new Date(typeof time === 'number' && time < 1e11 ? time * 1000 : typeof time === 'object' ? NaN : time);
  return Number.isNaN(date.getTime()) ? asText(time) : date.toLocaleString('en-GB', { dateStyle: 'medium', timeStyle: 'medium' });
}

const states = { unacknowledged: 'unacknowledged', delayed: 'waits for a retry', moving: 'being moved', dead_lettering: 'leaving', gone: 'gone' };

// causes are the words for why a message was removed.
/** @type {Record<string, string>} */
export const causes = {
  purged: 'purged', deleted: 'removed by an operator', expired: 'expired', maxlen: 'pushed out by a limit', rejected: 'rejected',
  delivery_limit: 'delivered too often', acknowledged: 'acknowledged',
};

// deathsOf is the header x-death if it has the form that a broker gives it. Any publisher can send one of another form.
function deathsOf(m) {
  const deaths = m.properties.headers?.['x-death'];
  const isDeath = (d) => isTable(d) && typeof d.queue === 'string' && typeof d.reason === 'string' && typeof d.count === 'number';
  return Array.isArray(deaths) && deaths.every(isDeath) ? deaths : [];
}

function message(m, i, vhost, saveBody) {
  const { headers, ...properties } = m.properties;
  const deaths = deathsOf(m);
  const others = Object.entries(headers ?? {}).filter(([k]) => k !== 'x-death' || deaths.length === 0);
  const age = m.age !== undefined && `${m.age_at_least ? 'over ' : ''}${duration(m.age)}`;
  const readable = { delivery_mode: (v) => (v === 2 ? 'persistent' : 'transient'), timestamp: (v) => `${moment(v)} (${asText(v)})` };
  return h('details', { class: 'message', open: i === 0 },
    h('summary', {}, h('code', {}, (m.amqp10_value ?? m.payload).slice(0, 120) || '(empty)'),
      h('span', { class: 'chips' }, m.removal && badge('', causes[m.removal] ?? m.removal), m.replayed && badge('ok', 'replayed'), states[m.state] && badge('busy', states[m.state]), m.redelivered && badge('', 'redelivered'), deaths.length > 0 && badge('warn', deaths[0].reason.slice(0, 20)), h('span', { class: 'quiet' }, age), h('span', { class: 'quiet' }, bytes(m.payload_bytes)))),
    facts([
      ['Id', m.id], [m.removed ? 'Removed' : 'Arrived', age && `${m.age_at_least ? 'before ' : ''}${moment(m.removed ?? m.arrived)}, ${age} ago`], ['Failed deliveries', m.delivery_count],
      ...deaths.map((d) => ['Came from', [link(to(['queues', vhost, d.queue]), d.queue), `: ${d.reason}, ${d.count === 1 ? 'once' : `${count(d.count)} times`}`, typeof d.time === 'number' && `, ${d.count === 1 ? '' : 'first '}on ${moment(d.time)}`]]),
      ['Exchange', m.exchange || '(default)'], ['Routing key', m.routing_key],
      ...Object.entries(properties).map(([k, v]) => [title(k), (readable[k] ?? asText)(v)]),
      ...others.map(([k, v]) => [k, typeof v === 'object' ? h('code', {}, asText(v)) : String(v)]),
      ...Object.entries(m.amqp10_properties ?? {}).map(([k, v]) => [`AMQP 1.0 ${k}`, v]),
      ['Body', aboutBody(m, saveBody)],
    ]),
    body(m));
}

// body shows JSON indented, and offers it as it was sent.
function body(m) {
  const [shown, raw] = [pretty(m), m.amqp10_value ?? m.payload];
  return [shown !== raw && h('details', { class: 'raw' }, h('summary', {}, 'Raw body'), h('code', {}, raw)), h('pre', { tabindex: 0 }, shown)];
}

const title = (name) => name[0].toUpperCase() + name.slice(1).replaceAll('_', ' ');

// aboutBody says how what is shown differs from the body.
function aboutBody({ payload, payload_encoding: encoding, payload_bytes: size, amqp10_value: value }, saveBody) {
  const binary = encoding === 'base64';
  const shown = binary ? atob(payload).length : new TextEncoder().encode(payload).length;
  const about = [value !== undefined ? 'a value of AMQP 1.0' : binary && 'binary, shown in base64', shown < size && `only the first ${bytes(shown)} of ${bytes(size)}`].filter(Boolean).join('; ');
  if (shown >= size) return about;
  return [about, size > largestDownload ? '. warren messages export saves all of it.' : h('div', {}, button('Download all', saveBody))];
}

const largestDownload = 32 << 20; // bytes; the API returns no larger body

async function downloadBody(browsing, m) {
  const whole = await browsing.fetchWhole(m);
  if (whole?.payload_bytes !== m.payload_bytes) throw api.refusal(404, m.removed ? 'The message is no longer kept.' : 'The message has left the queue.');
  const content = whole.payload_encoding === 'base64' ? Uint8Array.from(atob(whole.payload), (c) => c.charCodeAt(0)) : whole.payload;
  download(`message-${m.id ?? m.position}.bin`, content);
}

const pretty = ({ payload, payload_encoding: encoding, amqp10_value: value }) =>
  (value === undefined && encoding === 'base64' ? payload : indented(value ?? payload));

// publish puts a message into a queue, or into an exchange.
export function publish({ queue, exchange }, published) {
  const { vhost } = queue ?? exchange;
  const name = exchange?.name || 'amq.default';
  dialog({
    title: `Publish to ${placed(queue?.name ?? name, vhost)}`, action: 'Publish',
    fields: () => h('div', { class: 'fields' },
      field('Body', 'payload', { text: true, whole: true }),
      !queue && field('Routing key', 'routing_key', { whole: true }),
      field('Content type', 'content_type', { placeholder: 'application/json' }),
      field('Delivery', 'delivery_mode', { options: [['2', 'persistent'], ['1', 'transient']] }),
      field('Headers, as JSON', 'headers', { text: true, whole: true, rows: 2, placeholder: '{"source": "console"}' })),
    run: async (v) => {
      const properties = { delivery_mode: Number(v.delivery_mode), headers: readObject(v.headers), ...(v.content_type && { content_type: v.content_type }) };
      const { routed, warren_refused: refused } = await api.post(api.path`exchanges/${vhost}/${name}/publish`, {
        routing_key: queue?.name ?? v.routing_key, properties, payload: v.payload, payload_encoding: 'string',
      });
      published();
      if (refused) throw api.refusal(200, 'The message was not confirmed: a queue has refused it, because that queue is full, down or short of copies. Any other queue that it was routed to has it, and would get it twice if you publish it again.');
      if (!routed) throw api.refusal(200, 'The message was not delivered: it was routed to no queue.');
    },
    done: 'The message is published and confirmed',
  });
}
