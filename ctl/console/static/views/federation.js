// Federation: its links, and for policymakers its upstreams.

import { access, notShown, partlyShown } from '../lib/access.js';
import { whereTo } from '../lib/addresses.js';
import * as api from '../lib/api.js';
import { narrowed } from '../lib/choices.js';
import { h } from '../lib/dom.js';
import { button, empty, head, link, panel, status, table } from '../lib/parts.js';
import { View, to } from '../lib/view.js';
import { ackMode, editParameter, removeParameter } from './parameters.js';
import { figure } from './queues.js';

/**
 * @typedef {import('./parameters.js').Parameter} Parameter
 * @typedef {import('./parameters.js').Component} Component
 * @typedef {Record<string, any>} Link as the API lists it
 */

/** @type {Component} */
const upstream = {
  name: 'federation-upstream', word: 'upstream', removal: 'Its links stop, and no more messages come from it.',
  hint: 'prefetch-count, reconnect-delay, max-hops, trust-user-id, queue-type',
  keys: [
    { key: 'uri', label: 'Upstream', address: 'elsewhere' },
    { key: 'exchange', label: 'Exchange there', placeholder: 'the same name as here' },
    { key: 'queue', label: 'Queue there', placeholder: 'the same name as here' },
    { key: 'expires', label: 'Its buffer expires after, ms', number: true, placeholder: 'never' },
    { key: 'message-ttl', label: 'Buffered messages expire after, ms', number: true, placeholder: 'never' },
    { ...ackMode, whole: true },
  ],
};

/** @type {Component} */
const upstreamSet = {
  name: 'federation-upstream-set', word: 'upstream set', keys: [], hint: '[{"upstream": "east"}, {"upstream": "west"}]',
  removal: 'The links of policies that name it stop. Its upstreams stay.',
};

/** @type {Record<string, string>} */
const statusKinds = { running: 'ok', starting: 'busy', error: 'bad' };

/** @param {{vhost: string}} thing */
const vhostOf = (thing) => thing.vhost !== '/' && h('small', {}, thing.vhost);

/** The upstreams of a set. An empty set may be written as an empty object. @param {Parameter} set */
const members = ({ value }) => (value.length > 0
  ? value.map((/** @type {{upstream: string}} */ member) => member.upstream).join(', ') : h('span', { class: 'zero' }, 'none: the set is empty'));

class Federation extends View {
  seconds = 2;

  /** @param {{user: object}} where */
  asks({ user }) {
    const may = api.may(user, 'policymaker');
    const only = api.query(narrowed());
    return {
      links: (api.may(user, 'monitoring') ? 'federation-links' : 'federation-status') + only, access,
      upstreams: may && `parameters/${upstream.name}${only}`, sets: may && `parameters/${upstreamSet.name}${only}`,
    };
  }

  /** @param {{links: Link[], upstreams?: Parameter[], sets?: Parameter[], access: import('../lib/access.js').Access}} data */
  show({ links, upstreams, sets, access: seen }) {
    const names = seen.listed;
    return [
      head('Federation', { about: 'Queues and exchanges that get messages from other brokers. A policy says which, and from which upstreams.' }),
      links.length > 0 && partlyShown(seen, 'Links'),
      panel('Links', {}, links.length > 0 ? this.links(links, !!upstreams) : notShown(seen, 'Links') || empty('There are no links',
        'A link begins when a policy with the key federation-upstream or federation-upstream-set matches a queue or an exchange.')),
      upstreams && names.length > 0 && this.parameters('Upstreams', upstream, upstreams, names, 'Address', (p) => whereTo(p.value.uri, p.vhost)),
      sets && names.length > 0 && this.parameters('Upstream sets', upstreamSet, sets, names, 'Upstreams', members),
    ];
  }

  /**
   * @param {Link[]} links
   * @param {boolean} mayRestart
   */
  links(links, mayRestart) {
    /** @param {Link} l */
    const restart = (l) => this.act(() => api.remove(api.path`federation-links/vhost/${l.vhost}/${l.id}/${l.node}/restart`), 'The link connects again');
    /** @type {(false | {cell: (l: Link) => unknown} & Record<string, unknown>)[]} */
    const columns = [
      {
        head: 'Queue or exchange', class: 'name',
        cell: (l) => [link(to([l.type + 's', l.vhost, l[l.type]]), l[l.type]), h('small', {}, l.type, l.vhost !== '/' && ` in ${l.vhost}`)],
      },
      { head: 'Upstream', from: 's', class: 'name', cell: (l) => [l.upstream, h('small', {}, whereTo(l.uri, l.vhost))] },
      { head: 'State', class: 'name', cell: (l) => [status(statusKinds[l.status] ?? 'off', l.status), h('small', {}, l.error ?? l.node)] },
      { head: 'Moved', from: 'm', number: true, cell: (l) => figure(l.messages_moved) },
      mayRestart && { head: '', tight: true, cell: (l) => button('Restart', () => restart(l), 'plain') },
    ];
    return table(columns.filter(Boolean), links, { key: (/** @type {Link} */ l) => l.id + l.node, label: 'Links' });
  }

  /**
   * @param {string} title
   * @param {Component} component
   * @param {Parameter[]} all
   * @param {string[]} vhosts
   * @param {string} heading of the column that describes a parameter
   * @param {(p: Parameter) => unknown} describe
   */
  parameters(title, component, all, vhosts, heading, describe) {
    const page = { all, vhosts, changed: () => this.refresh() };
    /** @type {({cell: (p: Parameter) => unknown} & Record<string, unknown>)[]} */
    const columns = [
      { head: 'Name', cell: (p) => [h('strong', {}, p.name), vhostOf(p)], class: 'name' },
      { head: heading, cell: describe, class: 'name' },
      {
        head: '', tight: true,
        cell: (p) => [
          button('Edit', () => editParameter(component, page, p), 'plain'),
          button('Remove', () => removeParameter(component, p, page.changed), 'plain danger'),
        ],
      },
    ];
    return panel(title, { actions: button(`Add an ${component.word}`, () => editParameter(component, page)) }, all.length > 0
      ? table(columns, all, { key: (/** @type {Parameter} */ p) => JSON.stringify([p.vhost, p.name]), label: title })
      : empty(`There are no ${title.toLowerCase()}`, null));
  }
}
customElements.define('view-federation', Federation);
