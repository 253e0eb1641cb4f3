// One queue: its figures, its consumers, its arguments, its ring, its bindings, its messages and those that it has removed.

import { permissionsFor } from '../lib/access.js';
import * as api from '../lib/api.js';
import { chart, levels, rates } from '../lib/chart.js';
import { sampled } from '../lib/choices.js';
import { check, dialog, field } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { bytes, count, duration, known, placed, plural, rate } from '../lib/format.js';
import { asText } from '../lib/json.js';
import { isBrokersOwn } from '../lib/mqtt.js';
import { button, command, ctl, empty, facts, head, inside, link, mark, meter, panel, tabs } from '../lib/parts.js';
import '../lib/ring.js';
import { View, to } from '../lib/view.js';
import { alterButtons } from './alter.js';
import { consumers, explanations, pauseButton } from './backlog.js';
import { bindingsTo } from './bindings.js';
import { discards } from './discards.js';
import { eventList, markOf } from './events.js';
import { groupsOf } from './groups.js';
import { messagesOf, publish } from './messages.js';
import { failureRate, healthOf, measured, speed } from './queues.js';
import { purgeOutcome, removedOf } from './removed.js';
import { purgeNote, transientIn, undoNote } from './undo.js';

const firstConsumers = 5; // that the first tab shows

const unreadable = () => panel(null, {}, empty('Its messages are not shown to you', 'You lack the permission to read this queue.'));

class Queue extends View {
  seconds = 2;

  asks({ path: [, vhost, name], query: { tab } }) {
    const at = api.path`queues/${vhost}/${name}`;
    return {
      queue: at + api.query(sampled('lengths', 'msg_rates')), ring: at + '/ring', may: permissionsFor(at), bindings: tab === 'bindings' && at + '/bindings',
      events: ['events' + api.query({ vhost, queue: name, limit: 100 }), 10],
    };
  }

  read = (answers, { path: [, vhost, name] }) => ({ ...answers, at: api.path`queues/${vhost}/${name}` });

  show(data, { query: { tab: asked } }) {
    const { queue: q, ring } = data;
    const sections = [['summary', 'Summary'], ['consumers', 'Consumers', known(q.consumers)], ['ring', 'Copies'], ['bindings', 'Bindings'], ['messages', 'Messages', known(q.messages)], ['removed', 'Removed'], ['history', 'History'], ['about', 'Settings']]
      .filter(([id]) => !isBrokersOwn(q) || !['messages', 'removed', 'bindings'].includes(id))
      .filter(([id]) => id !== 'removed' || (q.type !== 'stream' && !q.exclusive));
    const tab = sections.some(([id]) => id === asked) ? asked : 'summary';
    if (tab !== 'messages') this.browsing?.leave();
    if (tab !== 'removed') this.removals?.leave();
    const ringFirst = tab === 'summary' && lacksCopy(q, ring);
    const summary = () => [groupsOf(q, ring), consumers(this, q, firstConsumers), argumentsOf(q, ring), discards(q.messages_discarded), !ringFirst && this.copies(data)];
    const content = { summary, ring: () => this.copies(data), consumers: () => consumers(this, q), bindings: () => bindingsTo('q', q, data.bindings, data.may.write && (() => this.refresh())), messages: () => (data.may.read ? messagesOf(this, data) : unreadable()), removed: () => (data.may.read ? removedOf(this, q) : unreadable()), history: () => past(data.events), about: () => about(this, data) }[tab];
    return [
      head(q.name, {
        where: [link('#/queues', 'Queues'), ' in ', q.vhost === '/' ? 'the virtual host /' : q.vhost],
        about: [healthOf(q, ring.findings), q.messages_delayed > 0 && ` · ${plural('message', q.messages_delayed)} waiting for a retry`, q.messages_dlx > 0 && ` · ${plural('message', q.messages_dlx)} waiting for another queue`, ' · master on ', api.may(this.where.user, 'monitoring') ? link(to(['nodes', q.node]), q.node) : q.node, q.policy && [' · policy ', link('#/policies', q.policy)]],
        actions: !isBrokersOwn(q) && [data.may.publish && button('Publish', () => publish(data, () => this.contentsChanged())), pauseButton(this, data), q.type !== 'stream' && data.may.read && button('Purge', () => this.purge(data), 'danger'), data.may.configure && button('Delete', () => this.delete(data), 'danger')],
      }),
      h('div', { key: 'outcome', class: 'stack outcome' }, purgeOutcome(this, tab)),
      figures(q),
      explanations(ring),
      ringFirst && this.copies(data),
      h('div', { key: 'charts', class: 'columns charts' },
        chart('Messages', [
          { name: 'Ready', points: levels(q.messages_ready_details), shape: 'area' },
          { name: 'Unacknowledged', points: levels(q.messages_unacknowledged_details), shape: 'line' },
          ...(q.messages_delayed_details ? [{ name: 'Delayed', points: levels(q.messages_delayed_details), shape: 'line' }] : []),
        ], { label: 'Messages in the queue', format: count, marks: data.events.map(markOf) }),
        chart('Messages a second', [
          { name: 'Published', points: rates(q.message_stats?.publish_details), shape: 'area' },
          { name: 'Delivered', points: rates(q.message_stats?.deliver_get_details), shape: 'line' },
          { name: 'Acknowledged', points: rates(q.message_stats?.ack_details), shape: 'line' },
          { name: 'Delivered again', points: rates(q.message_stats?.redeliver_details), shape: 'line' },
        ], { format: rate, nothing: q.warren_figures_known ? 'No traffic' : 'Unknown: the master does not answer', marks: (data.events ?? []).map(markOf) }),
        q.oldest_message_age_details && chart('Oldest message', [
          { name: q.oldest_message_age_at_least ? 'At least' : 'Age', points: levels(q.oldest_message_age_details), shape: 'area' },
        ], { format: duration, marks: data.events.map(markOf) })),
      tabs(sections, tab, (id) => to(this.where.path, { tab: id === 'summary' ? '' : id })),
      h('div', { key: 'tab', class: 'tab' }, content()),
    ];
  }

  contentsChanged() {
    this.browsing?.restart();
    this.removals?.restart();
    this.refresh();
  }

  copies(data) {
    const { queue: q, ring } = data;
    const moving = (q.message_stats?.publish_details?.rate ?? 0) > 0;
    const heirs = ring.members.filter((m) => m.state === 'up' && m.synchronised && m.node !== ring.master).map((m) => m.node);
    const mayMove = heirs.length > 0 && ring.status === 'running' && api.may(this.where.user, 'administrator');
    return panel('The ring', { about: 'Each message goes around once; then it is confirmed', actions: mayMove && button('Move the master', () => this.transfer(data, heirs)) },
      inside(h('div', { class: 'ring-and-why' },
        h('warren-ring', { ring, moving }),
        h('ul', { class: 'why' }, (ring.why ?? []).map((reason) => this.reason(data, reason))))));
  }

  // reason is a sentence about the copies, with the button and the command that cure what it says.
  reason(data, { kind, text, cure }) {
    return h('li', {}, mark(kind), h('div', {}, h('p', {}, text), cure && [this.cure(data, cure), command(cure.command)]));
  }

  cure({ queue: q, at }, { action }) {
    if (action === 'mirror') return api.may(this.where.user, 'policymaker') && link(to(['policies'], { mirror: q.name, vhost: q.vhost }), 'Set a policy that mirrors it');
    if (!api.may(this.where.user, 'administrator')) return null;
    if (action === 'examine') return link('#/', 'See what is wrong');
    if (action === 'rebalance') return null; // the command is for this queue alone, which the HTTP API cannot ask for
    if (action === 'promote') return button('Go on from a mirror', () => this.promote(q, at), 'danger');
    if (q.state === 'syncing') return syncing(q, () => this.act(() => api.post(at + '/actions', { action: 'cancel_sync' }), 'The synchronisation is cancelled'));
    const { by_hand: manual, policy } = this.data.ring;
    return h('div', { class: 'actions' },
      button('Synchronise now', () => this.act(() => api.post(at + '/actions', { action: 'sync' }), 'The synchronisation has begun'), 'primary'),
      manual && policy && h('a', { class: 'button', href: to(['policies'], { automatic: policy, vhost: q.vhost }) }, 'Always do this'));
  }

  transfer({ queue: q, at }, heirs) {
    dialog({
      title: 'Move the master', text: 'Publishers and consumers go on. Nothing is lost.', action: 'Move', done: 'The master has moved',
      fields: () => field('To', 'node', { options: heirs.map((n) => [n, n]) }), commandOf: ({ node = heirs[0] }) => `${ctl('transfer', q.vhost, q.name)} ${node}`,
      run: async ({ node }) => { await api.post(at + '/actions', { action: 'transfer', node }); this.refresh(); },
    });
  }

  promote(q, at) {
    dialog({
      title: `Go on from a mirror of ${q.name}?`, action: 'Promote it', danger: true, done: 'The queue runs again',
      text: 'The copy that loses least becomes the master. If the node that had the master may still come back with its disk, wait for it instead: until then, the messages that only that node has would be missing.',
      fields: () => check('Do it even if messages are lost', 'accept'), commandOf: ({ accept }) => ctl('promote', q.vhost, q.name) + (accept ? ' --yes' : ''),
      run: async ({ accept }) => { await api.post(at + '/actions', { action: 'promote', accept_loss: accept === 'on' }); this.refresh(); },
    });
  }

  // The texts of purge and delete follow the screen's figures, since messages keep arriving while the dialog is open.
  purge({ queue: { name, vhost }, at }) {
    const text = (q) => `This removes all ready messages from all copies: ${q.warren_figures_known ? `${plural('message', q.messages_ready + (q.messages_delayed ?? 0))} at present, and any that arrive until you purge` : 'their number is unknown'}.${q.messages_dlx > 0 ? ' Those that an unfinished restore holds back go, too.' : ''}`;
    dialog({
      title: `Purge ${placed(name, vhost)}?`, text: () => text(this.data.queue), action: 'Purge', danger: true, commandOf: () => ctl('purge_queue', vhost, name),
      fields: () => purgeNote(this.data.queue),
      run: async () => {
        const hadTransient = transientIn(this.data.queue) > 0;
        this.purged = { hadTransient, ...await api.remove(at + '/contents?warren_report=true').finally(() => this.contentsChanged()) };
        this.paint();
      },
      done: () => !this.isConnected && `${plural('message', this.purged.messages)} removed from ${placed(name, vhost)}`,
    });
  }

  delete({ queue: { name, vhost }, at }) {
    const text = (q) => `The queue, its bindings and ${q.warren_figures_known ? plural('message', q.messages) : 'all its messages'} are removed from all nodes.${q.messages_dlx > 0 ? ` It still holds ${plural('dead letter', q.messages_dlx)} for other queues, which would be lost.` : ''}${q.consumers > 0 ? ` ${plural('consumer', q.consumers)} will be cancelled.` : ''}`;
    dialog({
      title: `Delete ${placed(name, vhost)}?`, action: 'Delete', danger: true, done: `${name} is deleted`, commandOf: () => ctl('delete_queue', vhost, name), text: () => text(this.data.queue),
      fields: undoNote('queue', () => [this.data.queue]), preview: () => api.whatIf('DELETE', at),
      run: async (_, consent) => { await api.remove(at, consent); location.hash = '#/queues'; },
    });
  }
}
customElements.define('view-queue', Queue);

const lacksCopy = (q, { status, members }) =>
  status !== 'running' || members.length < q.copies_wanted || members.some((m) => m.state !== 'up' || !m.synchronised);

// figures are a queue's length and rates at this moment.
function figures(q) {
  const rateOf = (deed) => (q.warren_figures_known ? speed(q.message_stats?.[`${deed}_details`]) : measured(null));
  return h('dl', { class: 'panel figures' }, [
    ['Ready', measured(q.messages_ready)], ['Unacked', measured(q.messages_unacknowledged)], ['Total', measured(q.messages)], ['Consumers', measured(q.consumers)],
    ['In', rateOf('publish')], ['Out', rateOf('deliver_get')], ['Acks', rateOf('ack')], ['Rejects', failureRate(q, 'rejected')], ['Drops', failureRate(q, 'dropped')],
  ].map(([name, value]) => h('div', {}, h('dt', {}, name), h('dd', {}, value))));
}

// argumentsOf lists what the queue was declared with, and what policies give it. Where the two disagree, it says which one applies.
function argumentsOf(q, { overruled = [] }) {
  const row = (key, value, rival, origin, rivalOrigin) => {
    const code = h('code', {}, value === '' ? '""' : asText(value));
    const verdict = overruled.includes(key) ? `does not apply, because ${rivalOrigin} wins` : overruled.includes(rival) && 'applies';
    return [key, [overruled.includes(key) ? h('s', {}, code) : code, h('span', { class: 'quiet' }, ' ', [origin, verdict].filter(Boolean).join(', '))]];
  };
  const kind = [q.type, q.durable ? 'durable' : 'transient', q.exclusive && 'exclusive', q.auto_delete && 'deletes itself'].filter(Boolean).join(', ');
  return panel('Arguments', { about: Object.keys(q.arguments).length > 0 ? kind : `${kind}; declared without arguments` }, inside(facts([
    ...Object.entries(q.arguments).map(([key, value]) => row(key, value, key.replace(/^x-/, ''), '', 'the policy')),
    ...Object.entries(q.effective_policy_definition).map(([key, value]) => row(key, value, `x-${key}`, 'by a policy', 'the argument')),
  ])));
}

// syncing shows how far a synchronisation is.
function syncing(q, cancel) {
  const all = q.sync_messages + q.sync_messages_to_go;
  const speed = q.sync_messages_rate > 0 ? `, ${rate(q.sync_messages_rate)}, ${duration(q.sync_time_to_go)} to go` : '';
  const wait = q.sync_waits_for ? `; waits for ${q.sync_waits_for}` : '';
  return h('div', { class: 'progress' }, meter(q.sync_messages / Math.max(1, all)),
    h('span', { class: 'second' }, `${count(q.sync_messages)} of ${count(all)} copied${speed}${wait}`), button('Cancel', cancel, 'plain'));
}

const past = (events) => events && panel(null, {}, events.length > 0 ? eventList(events) : empty('Nothing happened to this queue', 'Its master has not moved, and no mirror came or went, as far back as the nodes remember.'));

function about(view, { queue: q, ring, at }) {
  const yes = (b) => (b ? 'yes' : 'no');
  const json = (o) => Object.keys(o).length > 0 && h('code', {}, JSON.stringify(o));
  const protect = (on) => () => view.act(() => (on ? api.post : api.remove)(at + '/deletion/protection', on ? {} : undefined), on ? 'Nobody can delete or purge the queue now' : 'The queue can be deleted');
  const may = api.may(view.where.user, 'administrator') && !q.auto_delete && !q.exclusive;
  return panel('Settings', {
    actions: [!isBrokersOwn(q) && view.data.may.configure && alterButtons(view, { queue: q, ring, at }), may && button(q.protected_from_deletion ? 'Let it be deleted' : 'Protect it from deletion', protect(!q.protected_from_deletion))],
  }, inside(facts([
    ['Protected', q.protected_from_deletion && 'nobody can delete or purge it'], ['Durable', yes(q.durable)], ['Deletes itself', yes(q.auto_delete)], ['Exclusive', yes(q.exclusive)], ['Arguments', json(q.arguments)],
    ['Policy', q.policy], ['Operator policy', q.operator_policy], ['From policies', json(q.effective_policy_definition)],
    ['Overruled', ring.overruled?.map((key) => `${key.startsWith('x-') ? 'the argument' : 'the policy’s'} ${key}`).join(', ')],
    ['Bodies', q.warren_figures_known && `${bytes(q.message_bytes)}, of which ${bytes(q.message_bytes_ram)} in memory`], ['Persistent', q.warren_figures_known && plural('message', q.messages_persistent)],
    ['Memory', q.warren_figures_known && bytes(q.memory)], ['Idle since', q.idle_since && new Date(q.idle_since).toLocaleString('en-GB')],
    ['In doubt', q.messages_in_doubt > 0 && `${plural('message', q.messages_in_doubt)}, possibly confirmed`],
    ['Lost', (q.messages_lost > 0 || q.messages_lost_unknown) && `${q.messages_lost_unknown ? 'at least ' : ''}${plural('message', q.messages_lost)}, by disks or promotions${ring.members.some((m) => m.holder) ? '; they may still return from another copy' : ''}`],
  ])));
}
