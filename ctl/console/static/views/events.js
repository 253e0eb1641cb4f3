// History: what happened to nodes, queues and policies, under the message rates of that time.

import * as api from '../lib/api.js';
import { chart, levels, rates } from '../lib/chart.js';
import { inVHost, narrowed, sampled } from '../lib/choices.js';
import { h } from '../lib/dom.js';
import { count, date, plural, rate, time } from '../lib/format.js';
import { button, empty, head, link, mark, panel } from '../lib/parts.js';
import { View, amend, to } from '../lib/view.js';

export const kinds = {
  promotion: ['busy', 'Master moved'], mirror_joined: ['off', 'Mirror joined'], mirror_dropped: ['warn', 'Mirror dropped'], mirror_synchronised: ['ok', 'Mirror synchronised'],
  queue_down: ['bad', 'Queue down'], queue_up: ['ok', 'Queue up'], loss: ['bad', 'Messages lost'], doubt: ['warn', 'Messages in doubt'], alarm: ['warn', 'Alarm'], node_up: ['ok', 'Node up'], node_down: ['bad', 'Node down'],
  policy: ['off', 'Policies changed'], maintenance: ['warn', 'Maintenance'], queue_deleted: ['bad', 'Queue deleted with its node'],
  pause: ['warn', 'Node paused'], bridge: ['warn', 'Shovel or link failed'], vhost_deleted: ['off', 'Virtual host deleted'],
  certificate: ['bad', 'Certificate expired'], detour: ['warn', 'Link between nodes'], messages: ['off', 'Messages moved or deleted'],
  heartbeats: ['warn', 'Client missed heartbeats'], return: ['busy', 'Return of missing messages'], change: ['off', 'Changed by an operator'],
};

const severities = { critical: 'bad', warning: 'warn', note: 'off' };
const pageSize = 200;

class Events extends View {
  // Without a kind the screen shows incidents; the kind "all" is every event.
  asks({ query: { kind, until } }) {
    return {
      overview: 'overview' + api.query({ ...sampled('lengths', 'msg_rates'), ...narrowed(), columns: 'message_stats,queue_totals,warren_unknown_queues_details' }),
      entries: (kind ? 'events' : 'incidents') + api.query({ kind: kind !== 'all' && kind, until, limit: pageSize, ...narrowed() }),
    };
  }

  read = (answers, { query }) => ({ ...answers, grouped: !query.kind });

  show({ overview, entries, grouped }, { query }) {
    const { message_stats: stats, queue_totals: totals } = overview;
    const marks = entries.map(markOf);
    const choose = (e) => amend({ kind: e.target.value, until: '' });
    return [
      head('History', { about: `What happened to nodes, and to queues, shovels and policies${inVHost()}` }),
      h('div', { class: 'columns' },
        chart('Messages a second', [
          { name: 'Published', points: rates(stats.publish_details), shape: 'area' }, { name: 'Delivered', points: rates(stats.deliver_get_details), shape: 'line' },
        ], { format: rate, nothing: 'No traffic', marks }),
        chart('Messages in queues', [{ name: 'Messages', points: levels(totals.messages_details), shape: 'area' }],
          { format: count, marks, partial: levels(overview.warren_unknown_queues_details) })),
      panel(grouped ? 'Incidents' : 'Events', {
        actions: h('select', { 'aria-label': 'Kind of event', value: query.kind ?? '', onchange: choose },
          h('option', { value: '' }, 'Incidents'), h('option', { value: 'all' }, 'All events'),
          Object.entries(kinds).map(([kind, [, text]]) => h('option', { value: kind }, text))),
      }, entries.length === 0 ? empty('Nothing is recorded', grouped ? 'Failures, restarts, alarms and policy changes will be listed here.' : 'There is no event of this kind.')
        : [grouped ? byDay(entries, (some) => some.map(incident)) : eventList(entries),
          entries.length === pageSize && h('div', { class: 'bar' }, button('Older ones', () => amend({ until: entries.at(-1).time }), 'plain'))]),
    ];
  }
}
customElements.define('view-events', Events);

const clock = (e) => h('time', { datetime: e.time }, time(Date.parse(e.time)));

// incident is one line, which opens into its events.
const incident = (i) => h('li', { key: i.time + i.kind + i.node + i.events[0].text }, clock(i), mark(severities[i.severity]),
  h('details', {}, h('summary', {}, i.text), h('ol', {}, i.events.map((e) => h('li', {}, clock(e), words(e))),
    i.events_omitted > 0 && h('li', {}, link(to(['history'], { kind: 'all' }), `and ${plural('more event', i.events_omitted)}`)))));

const byDay = (entries, show) => [...Map.groupBy(entries, (e) => date(Date.parse(e.time)))].map(([day, some]) =>
  h('section', { class: 'day', key: day }, h('h3', {}, day), h('ol', { class: 'events' }, show(some))));

// markOf puts an event on a chart's time line.
export const markOf = (e) => ({ time: Date.parse(e.time), kind: severities[e.severity] ?? kinds[e.kind]?.[0], text: e.text });

const together = 5000; // ms between two events that one drain, spread or restart caused

// folded puts events of a kind that happened to one queue after the other into one entry.
function folded(events) {
  const groups = [];
  for (const e of events) {
    const last = groups.at(-1);
    const joins = last && e.kind !== 'messages' && e.queue && last[0].queue && e.kind === last[0].kind && Date.parse(last.at(-1).time) - Date.parse(e.time) < together;
    if (joins) last.push(e);
    else groups.push([e]);
  }
  return groups;
}

const fewest = 3; // events that are worth folding

export const eventList = (events) => byDay(events, (some) => folded(some).map((group) => (group.length < fewest ? group.map(event) : fold(group))));

const fold = (group) => h('li', { key: 'fold' + group.at(-1).time },
  h('time', { datetime: group[0].time }, time(Date.parse(group[0].time))), mark(kinds[group[0].kind]?.[0] ?? 'off'),
  h('details', {}, h('summary', {}, `${kinds[group[0].kind]?.[1] ?? group[0].kind}: ${plural('queue', new Set(group.map((e) => e.vhost + '\n' + e.queue)).size)}`), h('ol', {}, group.map((e) => h('li', {}, words(e))))));

const words = (e) => [e.node && e.text.startsWith(e.node) ? e.text : e.text[0].toUpperCase() + e.text.slice(1), e.queue && [e.vhost !== '/' && ` (virtual host ${e.vhost})`, ' ', link(to(['queues', e.vhost, e.queue]), 'Look')]];

const event = (e) => h('li', { key: e.time + e.text }, h('time', { datetime: e.time }, time(Date.parse(e.time))), mark(kinds[e.kind]?.[0] ?? 'off'), h('span', {}, words(e)));
