// Exchanges, and one exchange with its bindings.

import { permissionsFor } from '../lib/access.js';
import * as api from '../lib/api.js';
import { chart, rates } from '../lib/chart.js';
import { chosen, sampled } from '../lib/choices.js';
import { check, dialog, field, vhostField } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { placed, plural, rate } from '../lib/format.js';
import { ListView } from '../lib/list.js';
import { badge, button, empty, facts, head, inside, link, notice, panel } from '../lib/parts.js';
import { View, to } from '../lib/view.js';
import { unroutable } from './discards.js';
import { bindingsFrom, bindingsTo } from './bindings.js';
import { missingExchanges } from './keys.js';
import { publish } from './messages.js';
import { readObject, speed } from './queues.js';

const types = ['direct', 'topic', 'fanout', 'headers', 'x-consistent-hash', 'x-modulus-hash', 'x-random', 'x-local-random', 'x-recent-history'];
const title = (x) => x.name || '(default)';

class Exchanges extends ListView {
  title = 'Exchanges';
  word = 'exchange';
  rowsAre = 'Exchanges';
  from = () => (chosen('vhost') ? api.path`exchanges/${chosen('vhost')}` : 'exchanges');
  key = (x) => x.vhost + '\n' + x.name;
  nothing = () => empty('There are no exchanges', null);
  actions = ({ access }) => access.configurable.length > 0 && button('Declare an exchange', () => declare(access.configurable));

  columns = () => [
    { head: 'Name', sort: 'name', cell: (x) => [link(to(['exchanges', x.vhost, x.name || 'amq.default']), title(x)), x.vhost !== '/' && h('small', {}, x.vhost)], class: 'name' },
    { head: 'Type', sort: 'type', cell: (x) => x.type },
    { head: 'Properties', from: 's', cell: (x) => [!x.durable && badge('', 'transient'), x.auto_delete && badge('', 'deletes itself'), x.internal && badge('', 'internal')] },
    { head: 'Policy', from: 'm', sort: 'policy', cell: (x) => x.policy },
    { head: 'In', sort: 'message_stats.publish_in_details.rate', number: true, cell: (x) => speed(x.message_stats?.publish_in_details) },
    { head: 'Out', sort: 'message_stats.publish_out_details.rate', number: true, cell: (x) => speed(x.message_stats?.publish_out_details) },
  ];
}
customElements.define('view-exchanges', Exchanges);

function declare(vhosts) {
  dialog({
    title: 'Declare an exchange', action: 'Declare', done: 'The exchange is declared',
    fields: () => h('div', { class: 'fields' },
      field('Name', 'name', { required: true, whole: true }),
      vhostField(vhosts), field('Type', 'type', { options: types.map((t) => [t, t]) }),
      h('div', { class: 'whole' }, check('Durable: it outlives a restart', 'durable', { checked: true })),
      field('Arguments, as JSON', 'arguments', { text: true, whole: true, placeholder: '{"alternate-exchange": "unrouted"}' })),
    preview: async (v) => missingExchanges(v.vhost, { 'alternate-exchange': readObject(v.arguments)?.['alternate-exchange'] }),
    run: async ({ name, vhost, type, durable, arguments: args }) => {
      await api.create(api.path`exchanges/${vhost}/${name}`, { type, durable: durable === 'on', arguments: readObject(args) });
      location.hash = to(['exchanges', vhost, name]);
    },
  });
}

class Exchange extends View {
  asks({ path: [, vhost, name] }) {
    const at = api.path`exchanges/${vhost}/${name}`;
    return { exchange: at + api.query(sampled('msg_rates')), from: at + '/bindings/source', toIt: at + '/bindings/destination', may: permissionsFor(at) };
  }

  read = (answers, { path: [, vhost, name] }) => ({ ...answers, at: api.path`exchanges/${vhost}/${name}` });

  show(data) {
    const { exchange: x, from, toIt, at, may } = data;
    const own = x.name !== '' && !x.name.startsWith('amq.');
    const changed = () => this.refresh();
    return [
      head(title(x), {
        where: [link('#/exchanges', 'Exchanges'), ' in ', x.vhost === '/' ? 'the virtual host /' : x.vhost], about: `${x.type} exchange`,
        actions: [!x.internal && may.write && button('Publish', () => publish(data, changed)), own && may.configure && button('Delete', () => remove(x, at, () => this.data.from.length), 'danger')],
      }),
      chart('Messages a second', [
        { name: 'Published', points: rates(x.message_stats?.publish_in_details), shape: 'area' },
        { name: 'Passed to queues', points: rates(x.message_stats?.publish_out_details), shape: 'line' },
      ], { format: rate, nothing: 'Nobody has published to this exchange' }),
      unroutable(x.message_stats),
      bindingsFrom(x, from, may.read && changed),
      x.name !== '' && toIt.length > 0 && bindingsTo('e', x, toIt, may.write && changed),
      panel('Settings', {}, inside(facts([
        ['Durable', x.durable ? 'yes' : 'no'], ['Deletes itself', x.auto_delete ? 'yes' : 'no'], ['Internal', x.internal ? 'yes' : 'no'],
        ['Arguments', Object.keys(x.arguments).length > 0 && h('code', {}, JSON.stringify(x.arguments))], ['Policy', x.policy],
      ]))),
    ];
  }
}
customElements.define('view-exchange', Exchange);

const keptBy = new Map([['x-delayed-message', ' So do the messages that it still holds.'], ['x-recent-history', ' So does its history.']]);

const goWithIt = (bindings) => (bindings === 0 ? 'It has no bindings.' : `Its ${plural('binding', bindings)} ${bindings === 1 ? 'goes' : 'go'} with it.`);

const remove = (x, at, bindings) => dialog({
  title: `Delete ${placed(x.name, x.vhost)}?`, text: () => `${goWithIt(bindings())}${keptBy.get(x.type) ?? ''} Clients that publish to it fail.`, action: 'Delete', danger: true, done: `${x.name} is deleted`,
  fields: () => notice('warn', 'The exchange and its bindings cannot be undeleted.'),
  preview: async () => {
    const [tried, { warning }] = await Promise.all([api.whatIf('DELETE', at), api.get(at + '/dependents')]);
    return { ...tried, content: tried.effects.length === 0 && warning && notice('warn', warning) }; // a route that leads nowhere is no loss
  },
  run: async (_, consent) => { await api.remove(at, consent); location.hash = '#/exchanges'; },
});
