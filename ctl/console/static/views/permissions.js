// Permissions and topic permissions, on the page of a user or of a virtual host.

import * as api from '../lib/api.js';
import { chosen } from '../lib/choices.js';
import { dialog, field } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { button, ctl, empty, link, notice, panel, table } from '../lib/parts.js';
import { to } from '../lib/view.js';

/**
 * @typedef {Record<string, string>} Permission user, vhost, the patterns, and of a topic permission its exchange
 * @typedef {object} Owner the user or virtual host whose page it is
 * @property {'user' | 'vhost'} kind
 * @property {string} name
 * @property {string[]} others the virtual hosts that a user may be given, or the users of a virtual host
 * @property {() => void} changed
 * @typedef {object} Kind
 * @property {string} title
 * @property {string} about
 * @property {string} at its path in the API
 * @property {string} command the end of the names of its commands
 * @property {Record<string, string>} patterns what each pattern is for
 * @property {boolean} topic
 */

/** @type {Kind} */
const resources = {
  title: 'Permissions', about: 'Regular expressions for the names of queues and exchanges', at: 'permissions', command: 'permissions',
  patterns: { configure: 'Declare and delete', write: 'Publish', read: 'Consume and get' }, topic: false,
};

/** @type {Kind} */
const topics = {
  title: 'Topic permissions', about: 'Regular expressions for the routing keys of a topic exchange', at: 'topic-permissions',
  command: 'topic_permissions', patterns: { write: 'Keys to publish with', read: 'Keys to bind with' }, topic: true,
};

const sides = { user: { label: 'User', list: 'users' }, vhost: { label: 'Virtual host', list: 'vhosts' } };

/** @param {Owner} owner */
const otherSide = (owner) => (owner.kind === 'user' ? 'vhost' : 'user');

/** @param {string} word */
const capital = (word) => word[0].toUpperCase() + word.slice(1);

/** @param {Permission} p */
const keyOf = (p) => JSON.stringify([p.user, p.vhost, p.exchange]);

/**
 * The panels of both kinds.
 * @param {Owner} owner
 * @param {Permission[]} permissions
 * @param {Permission[]} topicPermissions
 */
export const permissionPanels = (owner, permissions, topicPermissions) => [
  list(resources, owner, permissions, 'Give access',
    empty(owner.kind === 'user' ? 'The user has access to no virtual host' : 'No user has access to the virtual host', null)),
  list(topics, owner, topicPermissions, 'Restrict a topic exchange',
    empty('There are no topic permissions', 'Who may use a topic exchange may use any routing key.')),
];

/**
 * @param {Kind} kind
 * @param {Owner} owner
 * @param {Permission[]} rows
 * @param {string} add the text of the button
 * @param {unknown} nothing
 */
function list(kind, owner, rows, add, nothing) {
  const other = otherSide(owner);
  /** @type {({head: string, cell: (p: Permission) => unknown} & Record<string, unknown>)[]} */
  const columns = [
    {
      head: sides[other].label + (kind.topic ? ', exchange' : ''), class: 'name',
      cell: (p) => [link(to([sides[other].list, p[other]]), p[other]), kind.topic && h('small', {}, p.exchange || '(default)')],
    },
    ...Object.keys(kind.patterns).map((what) => ({
      head: capital(what),
      cell: (/** @type {Permission} */ p) => (p[what] ? h('code', {}, p[what]) : h('span', { class: 'zero' }, 'nothing')),
    })),
    {
      head: '', tight: true,
      cell: (p) => [button('Edit', () => edit(kind, owner, rows, p), 'plain'), button('Remove', () => remove(kind, owner, p), 'plain danger')],
    },
  ];
  return panel(kind.title, { about: kind.about, actions: button(add, () => edit(kind, owner, rows)) },
    rows.length > 0 ? table(columns, rows, { key: keyOf, label: kind.title }) : nothing);
}

/**
 * @param {Kind} kind
 * @param {Owner} owner
 * @param {Permission[]} rows
 * @param {Permission} [old] absent: a new one
 */
function edit(kind, owner, rows, old) {
  const other = otherSide(owner);
  /** @param {Permission} v */
  const whole = (v) => ({ [owner.kind]: owner.name, ...old, ...v });
  /** @param {Permission} v */
  const replaced = (v) => (old ? undefined : rows.find((p) => keyOf(p) === keyOf(whole(v))));
  const names = Object.keys(kind.patterns);
  const unused = owner.others.find((name) => kind.topic || !rows.some((p) => p[other] === name)) ?? owner.others[0];
  const first = (other === 'vhost' && chosen('vhost')) || unused;
  dialog({
    title: `${kind.title} of ${old ? `${old.user} in ${old.vhost}` : owner.name}`, done: 'The permissions apply',
    text: old && kind.topic && `For the exchange ${old.exchange}`,
    action: (/** @type {Permission} */ v) => (replaced(v) ? 'Replace' : 'Set'), warns: replaced,
    fields: (/** @type {Permission} */ v) => {
      const gone = replaced(v);
      return [
        h('div', { class: 'fields' },
          !old && field(sides[other].label, other, { value: first, options: owner.others.map((name) => [name, name]), whole: !kind.topic }),
          !old && kind.topic && field('Exchange', 'exchange', { required: true, value: 'amq.topic' }),
          names.map((what) => field(capital(what), what, { value: (old || gone)?.[what] ?? '.*' }, kind.patterns[what]))),
        gone && notice('warn', `Replaces ${names.map((what) => `${what} “${gone[what]}”`).join(', ')}.`),
      ];
    },
    commandOf: (/** @type {Permission} */ v) => {
      const p = whole(v);
      return ctl(`set_${kind.command}`, p.vhost, ...[p.user, ...(kind.topic ? [p.exchange] : []), ...names.map((what) => p[what])].map((x) => x ?? ''));
    },
    preview: async (/** @type {Permission} */ v) => {
      const { user, vhost, ...body } = whole(v);
      return api.whatIf('PUT', api.path`${kind.at}/${vhost}/${user}`, body);
    },
    run: async (/** @type {Permission} */ v, consent) => {
      const { user, vhost, ...body } = whole(v);
      await api.save(api.path`${kind.at}/${vhost}/${user}`, body, old ?? replaced(v), consent);
      owner.changed();
    },
  });
}

/**
 * @param {Kind} kind
 * @param {Owner} owner
 * @param {Permission} p
 */
function remove(kind, owner, p) {
  const exchange = kind.topic ? [p.exchange || 'amq.default'] : [];
  const at = () => api.path`${kind.at}/${p.vhost}/${p.user}` + (kind.topic ? api.path`/${exchange[0]}` : '');
  dialog({
    title: kind.topic ? `Remove the topic permissions for ${p.exchange}?` : `Remove access to ${p.vhost}?`,
    text: kind.topic ? `${p.user} may then use any routing key with it.` : `${p.user} can no longer log in there.`,
    action: 'Remove', danger: true, done: 'The permissions are removed', commandOf: () => ctl(`clear_${kind.command}`, p.vhost, p.user, ...exchange),
    preview: async () => api.whatIf('DELETE', at()),
    run: async (_, consent) => {
      await api.remove(at(), consent);
      owner.changed();
    },
  });
}
