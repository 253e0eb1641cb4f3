// The bindings of a queue or of an exchange.

import * as api from '../lib/api.js';
import { dialog, field } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { placed } from '../lib/format.js';
import { button, empty, link, panel, table } from '../lib/parts.js';
import { to } from '../lib/view.js';
import { readObject } from './queues.js';

const exchangeLink = (vhost, name) => link(to(['exchanges', vhost, name || 'amq.default']), name || '(default)');
const endLink = (b) => (b.destination_type === 'queue' ? link(to(['queues', b.vhost, b.destination]), b.destination) : exchangeLink(b.vhost, b.destination));

const pathOf = (b) => api.path`bindings/${b.vhost}/e/${b.source}/${b.destination_type === 'queue' ? 'q' : 'e'}/${b.destination}/${b.properties_key}`;

const argumentsOf = (b) => Object.keys(b.arguments).length > 0 && h('code', {}, JSON.stringify(b.arguments));
const argumentLines = (b) => Object.entries(b.arguments).map(([name, value]) => h('div', {}, h('code', {}, `${name}: ${JSON.stringify(value)}`)));

const unbind = (b, done) => dialog({
  title: 'Remove this binding?', action: 'Remove', danger: true, done: 'The binding is removed',
  text: [`${b.source} no longer routes messages with the key “${b.routing_key}”`, argumentsOf(b) && [' and the arguments ', argumentsOf(b)], ` to ${placed(b.destination, b.vhost)}.`],
  preview: async () => api.whatIf('DELETE', pathOf(b)),
  run: async (_, consent) => { await api.remove(pathOf(b), consent); done(); },
});

const columns = (end, changed) => [
  end,
  { head: 'Routing key', cell: (b) => [b.routing_key ? h('code', {}, b.routing_key) : h('span', { class: 'zero' }, 'none'), h('div', { class: 'only-s' }, argumentLines(b))] },
  { head: 'Arguments', from: 's', cell: argumentsOf },
  { head: '', cell: (b) => changed && b.source !== '' && button('Remove', () => unbind(b, changed), 'plain danger'), tight: true },
];

const key = (b) => [b.source, b.destination_type, b.destination, b.properties_key].join('\n');

// bindingsTo lists what comes to a queue (kind q) or an exchange (kind e). changed is false, also in bindingsFrom, if the user may not bind it.
export function bindingsTo(kind, thing, bindings, changed) {
  const add = changed && button('Bind to an exchange', () => bind({ vhost: thing.vhost, kind, destination: thing.name }, changed));
  return panel('Messages come from', { actions: add }, bindings?.length > 0
    ? table(columns({ head: 'Exchange', cell: (b) => exchangeLink(b.vhost, b.source), class: 'name' }, changed), bindings, { key, label: 'Bindings' })
    : bindings && empty('No exchange is bound to it', null));
}

// bindingsFrom lists where an exchange routes messages to.
export function bindingsFrom(exchange, bindings, changed) {
  const add = changed && button('Bind a queue or exchange', () => bind({ vhost: exchange.vhost, source: exchange.name }, changed));
  return panel('Messages go to', { actions: exchange.name !== '' && add }, bindings.length > 0
    ? table(columns({ head: 'Queue or exchange', cell: (b) => [endLink(b), b.destination_type === 'exchange' && h('small', {}, 'exchange')], class: 'name' }, changed), bindings, { key, label: 'Bindings' })
    : empty('Nothing is bound to it', 'Messages that are published here reach no queue.'));
}

function bind({ vhost, source, kind = 'q', destination }, changed) {
  dialog({
    title: source === undefined ? `Bind ${destination} to an exchange` : `Bind to ${source}`, action: 'Bind', done: 'The binding is there',
    fields: () => h('div', { class: 'fields' },
      source === undefined ? field('Exchange', 'source', { required: true }) : [
        field('To', 'kind', { options: [['q', 'a queue'], ['e', 'an exchange']] }), field('Its name', 'destination', { required: true })],
      field('Routing key', 'routing_key'),
      field('Arguments, as JSON', 'arguments', { text: true, whole: true, placeholder: '{"x-match": "all"}' })),
    run: async (v) => {
      const to = { source, kind, destination, ...v };
      await api.post(api.path`bindings/${vhost}/e/${to.source}/${to.kind}/${to.destination}`, { routing_key: v.routing_key, arguments: readObject(v.arguments) });
      changed();
    },
  });
}
