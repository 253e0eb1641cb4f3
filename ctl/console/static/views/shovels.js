// Shovels: how they run, and for policymakers how they are defined.

import { access, notShown, partlyShown } from '../lib/access.js';
import { whereTo } from '../lib/addresses.js';
import * as api from '../lib/api.js';
import { inVHost, narrowed } from '../lib/choices.js';
import { h } from '../lib/dom.js';
import { button, empty, head, panel, status, table } from '../lib/parts.js';
import { searchPanel } from '../lib/search.js';
import { View } from '../lib/view.js';
import { ackMode, editParameter, removeParameter } from './parameters.js';
import { figure } from './queues.js';

/**
 * @typedef {import('./parameters.js').Parameter} Parameter
 * @typedef {{vhost: string, name: string} & Record<string, any>} Running a shovel as the API reports it
 * @typedef {{vhost: string, name: string, defined?: Parameter, running?: Running}} Shovel
 */

/** @type {import('./parameters.js').Component} */
const component = {
  name: 'shovel', word: 'shovel', implied: '/', removal: 'It stops. Messages that it has not moved stay in their queue.',
  hint: 'src-delete-after, src-prefetch-count, reconnect-delay, dest-unroutable, dest-add-forward-headers, src-queue-args, dest-queue-args',
  keys: [
    { key: 'src-uri', label: 'Source', address: 'here' },
    { key: 'src-queue', label: 'From the queue', whole: true },
    { key: 'src-exchange', label: 'or from the exchange' }, { key: 'src-exchange-key', label: 'with the binding key' },
    { key: 'dest-uri', label: 'Destination', address: 'here' },
    { key: 'dest-queue', label: 'To the queue', whole: true },
    { key: 'dest-exchange', label: 'or to the exchange' }, { key: 'dest-exchange-key', label: 'with the routing key' },
    { ...ackMode, whole: true },
  ],
};

/** @type {Record<string, string>} */
const stateKinds = { running: 'ok', starting: 'busy', blocked: 'warn', flow: 'warn', terminated: 'bad' };

/**
 * One end of a shovel.
 * @param {Shovel} s
 * @param {'src' | 'dest'} side
 */
function end({ defined, running }, side) {
  /** @param {string} what */
  const get = (what) => defined?.value[`${side}-${what}`] ?? running?.[`${side}_${what}`];
  const exchange = get('exchange');
  const place = get('queue') ?? get('address')
    ?? (exchange === undefined ? get('uri') && 'as published' : `exchange ${exchange || '(default)'}`);
  return { place, broker: whereTo(get('uri'), '/') };
}

/** @param {{place?: string, broker: string}} one an end */
const endCell = ({ place, broker }) => [place, h('small', {}, broker)];

/** Both ends, for a page that is too narrow for their columns. @param {Shovel} s */
const ends = (s) => /** @type {const} */ ([['From', 'src'], ['To', 'dest']]).map(([word, side]) => {
  const { place, broker } = end(s, side);
  return broker && h('small', { class: 'only-s' }, `${word} ${place} (${broker})`);
});

/** @param {Shovel} s */
const stateOf = ({ running: r }) =>
  (r ? [status(stateKinds[r.state] ?? 'off', r.state), h('small', {}, r.reason ?? r.node)] : status('off', 'not running'));

class Shovels extends View {
  seconds = 2;

  asks = (/** @type {{user: object}} */ { user }) => ({
    defined: api.may(user, 'policymaker') && 'parameters/shovel' + api.query(narrowed()),
    running: (api.may(user, 'monitoring') ? 'shovels' : 'shovel-status') + api.query(narrowed()), access,
  });

  /**
   * @param {{defined?: Parameter[], running: Running[], access: import('../lib/access.js').Access}} data
   * @param {{query: Record<string, string>}} where
   */
  show({ defined, running, access: seen }, { query }) {
    const page = { all: defined ?? [], vhosts: seen.listed, changed: () => this.refresh() };
    /** @param {{vhost: string, name: string}} s */
    const key = (s) => JSON.stringify([s.vhost, s.name]);
    /** @type {Map<string, Shovel>} */
    const all = new Map(page.all.map((p) => [key(p), { vhost: p.vhost, name: p.name, defined: p }]));
    for (const r of running) all.set(key(r), { vhost: r.vhost, name: r.name, ...all.get(key(r)), running: r });
    /** @param {Shovel} s */
    const restart = (s) => this.act(() => api.remove(api.path`shovels/vhost/${s.vhost}/${s.name}/restart`), 'The shovel connects again');
    /** @type {(false | undefined | {cell: (s: Shovel) => unknown} & Record<string, unknown>)[]} */
    const columns = [
      { head: 'Name', cell: (s) => [h('strong', {}, s.name), s.vhost !== '/' && h('small', {}, s.vhost), ends(s)], class: 'name' },
      { head: 'State', cell: stateOf, class: 'name' },
      { head: 'From', from: 's', cell: (s) => endCell(end(s, 'src')), class: 'name' },
      { head: 'To', from: 's', cell: (s) => endCell(end(s, 'dest')), class: 'name' },
      { head: 'Moved', from: 'm', number: true, cell: (s) => figure(s.running?.messages_moved) },
      defined && {
        head: '', tight: true,
        cell: (s) => s.defined && [
          button('Edit', () => editParameter(component, page, s.defined), 'plain'), button('Restart', () => restart(s), 'plain'),
          button('Remove', () => removeParameter(component, s, page.changed), 'plain danger'),
        ],
      },
    ];
    return [
      head('Shovels', {
        about: 'Each moves messages from one place to another, in this cluster or between brokers.',
        actions: defined && seen.listed.length > 0 && button('Add a shovel', () => editParameter(component, page), 'primary'),
      }),
      all.size > 0 && partlyShown(seen, 'Shovels'),
      all.size === 0 ? panel(null, {}, notShown(seen, 'Shovels') || empty(`There are no shovels${inVHost()}`, null))
        : searchPanel('shovel', [...all.values()], query, (found) => table(columns.filter(Boolean), found, { key, label: 'Shovels' })),
    ];
  }
}
customElements.define('view-shovels', Shovels);
