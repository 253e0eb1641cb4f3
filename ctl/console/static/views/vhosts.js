// Virtual hosts, and one virtual host.

import * as api from '../lib/api.js';
import { chart, levels, rates } from '../lib/chart.js';
import { sampled } from '../lib/choices.js';
import { check, dialog, field } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { bytes, count, rate } from '../lib/format.js';
import { button, ctl, empty, facts, head, inside, link, notice, panel, status, table } from '../lib/parts.js';
import { searchPanel } from '../lib/search.js';
import { View, to } from '../lib/view.js';
import { limit, limitWords } from './limits.js';
import { permissionPanels } from './permissions.js';
import { figure, speed } from './queues.js';
import { undoColumns, undoNote } from './undo.js';

/**
 * @typedef {{name: string, description?: string, tags?: string[], default_queue_type?: string} & Record<string, any>} VHost
 * @typedef {Record<string, number>} Limits
 * @typedef {Record<string, string>} Values what a form has
 */

/** @param {VHost} v */
function use({ quota, message_bytes: held, warren_unknown_queues: unknown }) {
  const text = (quota ? bytes(quota.used_bytes) : bytes(held)) + (unknown > 0 ? ' + ?' : '') + (quota ? ` of ${bytes(quota.max_bytes)}` : '');
  return quota?.near ? status(quota.blocked ? 'bad' : 'warn', text) : text;
}

/** @param {VHost} v */
const quotaNotice = ({ quota }) => quota?.near && notice(quota.blocked ? 'bad' : 'warn',
  `Its queues hold ${bytes(quota.used_bytes)}, and may hold ${bytes(quota.max_bytes)}. `,
  quota.blocked ? 'Its publishers wait until consumers have made room.' : 'Beyond that, its publishers will wait.');

class VHosts extends View {
  asks = () => ({ vhosts: 'vhosts', limits: 'vhost-limits' });

  /**
   * @param {{vhosts: VHost[], limits: {vhost: string, value: Limits}[]}} data
   * @param {{query: Values}} where
   */
  show({ vhosts, limits }, { query }) {
    /** @param {VHost} v */
    const limitsOf = (v) => limits.find((l) => l.vhost === v.name)?.value;
    /** @type {({cell: (v: VHost) => unknown} & Record<string, unknown>)[]} */
    const columns = [
      { head: 'Name', cell: (v) => [link(to(['vhosts', v.name]), v.name), v.description && h('small', {}, v.description)], class: 'name' },
      { head: 'Ready', number: true, cell: (v) => [figure(v.messages_ready), v.warren_unknown_queues > 0 && ' + ?'] },
      { head: 'Unacked', number: true, cell: (v) => [figure(v.messages_unacknowledged), v.warren_unknown_queues > 0 && ' + ?'] },
      { head: 'Size', number: true, from: 's', cell: use },
      { head: 'In', number: true, from: 's', cell: (v) => speed(v.message_stats?.publish_details) },
      { head: 'Out', number: true, from: 's', cell: (v) => speed(v.message_stats?.deliver_get_details) },
      { head: 'Limits', from: 'm', cell: (v) => limitWords('vhost', limitsOf(v)) },
    ];
    return [
      head('Virtual hosts', {
        about: 'Each has its own queues, exchanges, policies and permissions.',
        actions: api.may(this.where.user, 'administrator') && button('Add a virtual host', () => add(this.where.user.name), 'primary'),
      }),
      vhosts.length === 0 ? panel(null, {}, empty('There are no virtual hosts', null))
        : searchPanel('virtual host', vhosts, query, (found) => table(columns, found, { key: (/** @type {VHost} */ v) => v.name, label: 'Virtual hosts' })),
    ];
  }
}
customElements.define('view-vhosts', VHosts);

class VHostView extends View {
  /** @param {{path: string[]}} where */
  asks({ path: [, name] }) {
    const at = api.path`vhosts/${name}`;
    return {
      vhost: at + api.query(sampled('lengths', 'msg_rates')), permissions: at + '/permissions', topics: at + '/topic-permissions',
      limits: api.path`vhost-limits/${name}`, users: 'users?columns=name',
    };
  }

  /** @param {{vhost: VHost, permissions: Values[], topics: Values[], limits: {value: Limits}[], users: {name: string}[]}} data */
  show({ vhost: v, permissions, topics, limits, users }) {
    const changed = () => this.refresh();
    const at = api.path`vhosts/${v.name}`;
    const guarded = v.metadata.protected_from_deletion;
    const protect = () => this.act(() => (guarded ? api.remove(at + '/deletion/protection') : api.post(at + '/deletion/protection', {})),
      guarded ? 'The virtual host can be deleted' : 'Nobody can delete the virtual host now');
    return [
      head(v.name, {
        where: link('#/vhosts', 'Virtual hosts'),
        about: [link(to(['queues'], { vhost: v.name }), 'Queues'), ' · ', link(to(['exchanges'], { vhost: v.name }), 'Exchanges')],
        actions: [button('Change', () => change(v, changed)), button('Delete', () => remove(v), 'danger')],
      }),
      quotaNotice(v),
      h('div', { class: 'columns charts' },
        chart('Messages in queues', [
          { name: 'Ready', points: levels(v.messages_ready_details), shape: 'area' },
          { name: 'Unacknowledged', points: levels(v.messages_unacknowledged_details), shape: 'line' },
          ...(v.messages_delayed_details ? [{ name: 'Delayed', points: levels(v.messages_delayed_details), shape: 'line' }] : []),
        ], { format: count, partial: levels(v.warren_unknown_queues_details) }),
        chart('Messages a second', [
          { name: 'Published', points: rates(v.message_stats?.publish_details), shape: 'area' },
          { name: 'Delivered', points: rates(v.message_stats?.deliver_get_details), shape: 'line' },
        ], { format: rate, nothing: 'No traffic' })),
      permissionPanels({ kind: 'vhost', name: v.name, others: users.map((u) => u.name), changed }, permissions, topics),
      panel('Settings', {
        actions: [
          button('Change the limits', () => limit('vhost', v.name, limits[0]?.value, changed)),
          button(guarded ? 'Let it be deleted' : 'Protect it from deletion', protect),
        ],
      }, inside(facts([
        ['Description', v.description], ['Tags', v.tags?.join(', ')], ['Default queue type', queueType(v) || 'classic'],
        ['Size', use(v)], ['Limits', limitWords('vhost', limits[0]?.value)], ['Protected', guarded && 'nobody can delete it'],
        ['Tracing', v.tracing && link(to(['trace'], { vhost: v.name }), 'on')],
      ]))),
    ];
  }
}
customElements.define('view-vhost', VHostView);

/** @param {Partial<VHost>} v */
const queueType = (v) => (v.default_queue_type === 'undefined' ? '' : v.default_queue_type ?? '');

/** @param {Partial<VHost>} v */
const settings = (v) => [
  field('Description', 'description', { value: v.description ?? '', whole: true }),
  field('Tags, separated by commas', 'tags', { value: v.tags?.join(', ') ?? '' }),
  field('Default queue type', 'default_queue_type', {
    value: queueType(v) || 'undefined', options: [['undefined', 'not set: classic'], ['classic', 'classic'], ['quorum', 'quorum'], ['stream', 'stream']],
  }),
];

/** @param {string} user who is signed in */
const add = (user) => dialog({
  title: 'Add a virtual host', action: 'Add', done: 'The virtual host is added',
  fields: () => h('div', { class: 'fields' }, field('Name', 'name', { required: true, whole: true }), settings({}),
    h('div', { class: 'whole' }, check(`Give ${user} all permissions in it`, 'permit', { checked: true }))),
  run: async (/** @type {Values} */ { name, permit, ...body }) => {
    await api.create(api.path`vhosts/${name}`, changes({}, body));
    // As in RabbitMQ, the API gives the creator all permissions, unless the creator's permissions are kept outside the cluster.
    const permissions = api.path`permissions/${name}/${user}`;
    if (permit) await api.put(permissions, { configure: '.*', write: '.*', read: '.*' });
    else await api.remove(permissions, { accept: 'lockout' }).catch((error) => { if (error.status !== 404) throw error; });
    location.hash = to(['vhosts', name]);
  },
});

/**
 * The settings that differ from what the form began with; the node keeps the others.
 * @param {Partial<VHost>} v
 * @param {Values} values
 */
function changes(v, values) {
  /** @type {Values} */
  const before = { description: v.description ?? '', tags: v.tags?.join(', ') ?? '', default_queue_type: queueType(v) || 'undefined' };
  return Object.fromEntries(Object.entries(values).filter(([key, value]) => value !== before[key]));
}

/**
 * @param {VHost} v
 * @param {() => void} changed
 */
const change = (v, changed) => dialog({
  title: `Change ${v.name}`, action: 'Change', done: 'The virtual host is changed', fields: () => h('div', { class: 'fields' }, settings(v)),
  run: async (/** @type {Values} */ values) => {
    await api.change(api.path`vhosts/${v.name}`, changes(v, values));
    changed();
  },
});

/** @param {VHost} v */
function remove(v) {
  const at = api.path`vhosts/${v.name}`;
  /** @type {object[] | undefined} */
  let queues;
  api.get(api.path`queues/${v.name}` + api.query({ columns: undoColumns })).then((all) => { queues = all; }, () => {}); // they then stay unknown
  const note = undoNote('virtual host', () => queues);
  dialog({
    title: `Delete ${v.name}?`, action: 'Delete', danger: true, done: `${v.name} is deleted`, commandOf: () => ctl('delete_vhost', undefined, v.name),
    text: 'All its queues with their messages, exchanges, policies and permissions go with it, on all nodes. Its connections are closed.',
    fields: () => [field(`Type ${v.name} to go on`, 'name', { required: true }), note()],
    preview: () => api.whatIf('DELETE', at),
    run: async (/** @type {Values} */ { name }, consent) => {
      if (name !== v.name) throw api.refusal(400, 'That is not its name.');
      await api.remove(at, consent);
      location.hash = '#/vhosts';
    },
  });
}
