// Why a queue grows, what its consumers hold, and its pause.

import * as api from '../lib/api.js';
import { dialog } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { duration, known, placed, plural, rate } from '../lib/format.js';
import { badge, button, ctl, empty, link, notice, panel, table } from '../lib/parts.js';
import { to } from '../lib/view.js';
import { close } from './clients.js';

/**
 * @typedef {Record<string, any>} Queue
 * @typedef {Record<string, any>} Consumer
 * @typedef {{cause: string, text: string}} Sentence
 * @typedef {{where: any, refresh: () => void, act: (what: () => Promise<unknown>, done: string) => unknown}} Page
 */

/** The kinds of findings that a sentence explains, by the sentence's cause. @type {Record<string, string>} */
const findingOfCause = {
  paused: 'queues_paused', stuck_consumer: 'consumers_stuck', blocked_consumer: 'consumers_blocked', returning: 'messages_returning',
  no_consumer: 'queues_growing', busy: 'queues_growing', rejecting: 'consumers_failing', dead_letters_dropped: 'dead_letters_dropped',
  expiring: 'messages_expiring', full: 'messages_pushed_out', disk: 'disk_slow', link: 'link_slow', processor: 'processor_throttled',
};

/**
 * The sentences of `rabbitmqctl why` about a queue's work, each with the mark of the finding that it explains.
 * @param {{troubles?: Sentence[], backlog?: Sentence, findings?: {kind: string, mark: string}[]}} ring
 */
export const explanations = ({ troubles = [], backlog, findings = [] }) => [...troubles, ...backlog ? [backlog] : []]
  .map(({ cause, text }) => notice(findings.find((f) => f.kind === findingOfCause[cause])?.mark ?? '', text));

/**
 * @param {Page} page
 * @param {{queue: Queue, at: string}} data
 */
export function pauseButton(page, { queue: q, at }) {
  if (q.type === 'stream' || !api.may(page.where.user, 'administrator')) return null;
  if (q.paused) return button('Resume', () => page.act(() => api.post(at + '/actions', { action: 'resume' }), 'The queue delivers again'), 'primary');
  return button('Pause', () => dialog({
    title: `Pause ${placed(q.name, q.vhost)}?`, action: 'Pause it', done: 'The queue is paused', commandOf: () => ctl('pause_queue', q.vhost, q.name),
    text: 'It delivers nothing until it is resumed. Publishers go on, and consumers stay connected. Messages still expire, and length limits still apply.',
    run: async () => { await api.post(at + '/actions', { action: 'pause' }); page.refresh(); },
  }));
}

/** @param {Consumer} c */
const heldFor = (c) => (c.messages_unacknowledged === 0 ? '' : (c.oldest_unacknowledged_age_at_least ? '≥ ' : '') + known(c.oldest_unacknowledged_age, duration));

/**
 * @param {Page} page
 * @param {Queue} q
 * @param {number} [most] how many consumers are shown
 */
export function consumers(page, q, most = Infinity) {
  if (q.consumer_details.length === 0) {
    return panel(null, {}, !q.warren_figures_known ? empty('The consumers are unknown', 'The queue’s master does not answer.')
      : empty('Nobody consumes from this queue', q.messages_ready > 0 ? `Waiting: ${plural('message', q.messages_ready)}.` : null));
  }
  const { user } = page.where;
  /** @param {Consumer} c */
  const closing = (c) => (c.user === user.name || api.may(user, 'administrator')) &&
    button('Close', () => close(c, api.path`connections/${c.channel_details.connection_name}`, () => page.refresh()), 'plain');
  /** @type {({cell: (c: Consumer) => unknown} & Record<string, unknown>)[]} */
  const columns = [
    { head: 'Client', cell: (c) => [link(to(['connections', c.channel_details.connection_name]), c.connection_name), h('small', {}, c.user)], class: 'name' },
    { head: 'Tag', from: 's', cell: (c) => link(to(['channels', c.channel_details.name]), c.consumer_tag), class: 'name' },
    { head: 'State', from: 'm', cell: (c) => (c.active ? badge('ok', 'active') : badge('', c.activity_status.replaceAll('_', ' '))) },
    { head: 'Prefetch', from: 'm', cell: (c) => c.prefetch_count || 'no limit', number: true },
    { head: 'Holds', cell: (c) => known(c.messages_unacknowledged), number: true },
    { head: 'For', cell: heldFor, number: true },
    { head: 'Acknowledges', from: 's', cell: (c) => (c.ack_required ? known(c.ack_rate, rate) : 'no'), number: true },
    { head: 'Connection', from: 's', cell: closing },
  ];
  const more = q.consumer_details.length > most && link(to(page.where.path, { tab: 'consumers' }), `All ${plural('consumer', q.consumer_details.length)}`);
  return panel('Consumers', { actions: more }, table(columns, q.consumer_details.slice(0, most), { key: (/** @type {Consumer} */ c) => c.channel_details.name + c.consumer_tag, label: 'Consumers' }));
}
