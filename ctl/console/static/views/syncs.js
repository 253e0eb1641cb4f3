// Synchronisations: all mirrors that lack messages, and how far they are.

import { access, notShown, partlyShown } from '../lib/access.js';
import * as api from '../lib/api.js';
import { inVHost, narrowed } from '../lib/choices.js';
import { dialog, field } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { bytes, count, duration, plural, rate, shortNode } from '../lib/format.js';
import { badge, button, empty, head, link, meter, panel, table } from '../lib/parts.js';
import { View } from '../lib/view.js';
import { queueName } from './queues.js';

class Synchronisations extends View {
  seconds = 1;
  asks = ({ user }) => ({ rows: 'synchronisations' + api.query(narrowed()), diagnosis: ['findings', 5], access, globals: api.may(user, 'administrator') && ['global-parameters', 5] });

  show({ rows, globals, diagnosis, access: seen }) {
    const limit = Number(globals?.find((g) => g.name === throughput)?.value ?? 0);
    const running = rows.filter((s) => s.running).length;
    const may = api.may(this.where.user, 'administrator');
    const decide = (s) => (s.running ? button('Cancel', act(s, 'cancel_sync', 'The synchronisation is cancelled'), 'plain danger')
      : button('Synchronise', act(s, 'sync', 'The synchronisation has begun'), 'plain'));
    const act = (s, action, said) => () => this.act(() => api.post(api.path`queues/${s.vhost}/${s.queue}/actions`, { action }), said);
    return [
      head('Synchronisations', {
        about: rows.length > 0 && `${plural('queue', rows.length)} with mirrors that lack messages; ${count(running)} being synchronised`,
        actions: may && button(limit > 0 ? `At most ${limit / mega} MB a second` : 'Limit the rate', () => throttle(limit, () => this.refresh())),
      }),
      rows.length > 0 && partlyShown(seen, 'Mirrors'),
      panel(null, {}, rows.length === 0 ? notShown(seen, 'Mirrors') || nothingToCopy(diagnosis) : table([
        { head: 'Queue', cell: (s) => queueName({ vhost: s.vhost, name: s.queue }), class: 'name' },
        { head: 'From', from: 'm', cell: (s) => shortNode(s.node, [s.node, ...s.mirrors]) },
        { head: 'To', from: 's', cell: (s) => s.mirrors.map((m) => shortNode(m, [s.node, ...s.mirrors])).join(', ') },
        { head: 'Progress', cell: (s) => [progress(s), may && h('span', { class: 'only-s' }, decide(s))] },
        { head: 'Rate', number: true, from: 'm', cell: (s) => s.running && rate(s.rate) },
        { head: 'To go', number: true, from: 's', cell: (s) => s.rate > 0 && duration(s.seconds_to_go) },
        may && { head: '', tight: true, from: 's', cell: decide },
      ].filter(Boolean), rows, { key: (s) => s.vhost + '\n' + s.queue, label: 'Synchronisations' })),
    ];
  }
}
customElements.define('view-synchronisations', Synchronisations);

// Findings under which a mirror may lack messages although none is listed: it is away, or nobody can tell.
const mirrorsInDoubt = /^(no_majority|partition|node_(unavailable|down|paused|starting)|queues_(down|unknown|one_disk|short_of_copies|not_confirming))$/;

function nothingToCopy({ findings }) {
  const doubts = findings.filter((f) => mirrorsInDoubt.test(f.kind));
  if (doubts.length === 0) return empty(`All mirrors${inVHost()} are synchronised`, 'A mirror that joins a queue lacks the messages from before it joined. It is listed here until it has them.');
  return empty('No mirror can be synchronised now', `${doubts.map((f) => f.summary).join('. ')}. A mirror on a node that is away is listed when it is back.`, link('#/copies', 'See the copies'));
}

const throughput = 'warren_sync_throughput'; // the global parameter
const mega = 1e6;

// throttle asks how fast mirrors may be synchronised, while they are.
function throttle(limit, changed) {
  const bytesOf = (v) => Math.round(Number(v.rate || 0) * mega);
  dialog({
    title: 'Limit the rate of synchronisations', action: 'Set', done: 'The limit applies, also to what runs',
    text: 'Synchronisations share networks and disks with your clients. The limit is for all that a node sends together.',
    fields: () => field('Megabytes a second, from each node', 'rate', { type: 'number', min: 0.1, step: 0.1, value: limit > 0 ? limit / mega : '', placeholder: 'no limit' }, 'Empty: no limit'),
    commandOf: (v) => `rabbitmqctl set_sync_throughput ${bytesOf(v) || 'none'}`,
    run: async (v) => {
      await api.put(api.path`global-parameters/${throughput}`, { value: bytesOf(v) });
      changed();
    },
  });
}

// progress says how far a synchronisation is, or what it waits for.
export function progress(s) {
  if (!s.running) return [badge('warn', 'not synchronised'), h('small', { class: 'quiet block' }, `${plural('message', s.queue_messages)} in the queue. Waits for ${s.waits_for}.`)];
  const all = s.messages + s.messages_to_go;
  return [meter(s.messages / Math.max(1, all)), h('small', { class: 'quiet block' }, `${count(s.messages)} of ${plural('message', all)}, ${bytes(s.bytes)}`),
    s.waits_for && h('small', { class: 'quiet block' }, `Waits for ${s.waits_for}.`)];
}
