// The keys of a queue with groups: the longest ones, and what holds up those that are blocked.

import { h } from '../lib/dom.js';
import { count, duration, plural } from '../lib/format.js';
import { empty, panel, status, table } from '../lib/parts.js';

/**
 * @typedef {{state: string, attempts: number, retry_in?: number, node?: string, consumer_tag?: string, connection_name?: string,
 *   held_for?: number, held_at_least?: boolean}} Blocker the message for which a key's other messages wait; its times are milliseconds
 * @typedef {{key: string | null, shared: boolean, messages_ready: number, blocked_by?: Blocker}} Group
 * @typedef {{ordered: boolean, keys: number, keys_blocked: number, messages_unscanned: number}} Figures
 * @typedef {{group_by?: string, groups?: Figures, keys?: {longest?: Group[], longest_blocked?: Group}}} Ring
 */

/**
 * @param {{warren_figures_known: boolean}} q
 * @param {Ring} ring
 */
export function groupsOf(q, { group_by: groupBy, groups, keys }) {
  const unknown = empty('The keys are unknown', 'The queue’s master does not answer.');
  if (!groups) return groupBy && !q.warren_figures_known && panel('Groups', { about: `By ${groupBy}` }, unknown);
  const about = [
    `By ${groupBy}, ${groups.ordered ? 'each key in order' : 'the keys in turn'}: ${plural('key', groups.keys)}`,
    groups.ordered && `${count(groups.keys_blocked)} blocked`,
    groups.messages_unscanned > 0 && `and ${plural('message', groups.messages_unscanned)} whose keys are not read yet`,
  ].filter(Boolean).join(', ');
  if (!keys) return panel('Groups', { about }, unknown);
  const { longest = [], longest_blocked: blocked } = keys;
  const rows = blocked && !longest.some((g) => g.blocked_by) ? [...longest, blocked] : longest;
  const columns = [
    { head: 'Longest keys', cell: keyOf, class: 'name' },
    { head: 'Ready', number: true, cell: (/** @type {Group} */ g) => count(g.messages_ready) },
    groups.ordered && { head: 'Waits for', cell: (/** @type {Group} */ g) => g.blocked_by && blocker(g.blocked_by), class: 'name' },
  ].filter(Boolean);
  return panel('Groups', { about }, rows.length > 0 ? table(columns, rows, /** @type {any} */ ({ label: 'Longest keys' })) : empty('No key has messages', null));
}

/** @param {Group} g */
function keyOf({ key, shared }) {
  const name = key ? h('code', {}, key) : h('span', { class: 'zero' }, key === '' ? 'without a key' : 'not shown');
  return [name, shared && h('small', {}, 'shares its group with other keys')];
}

/** @param {Blocker} b */
function blocker(b) {
  const attempts = b.attempts > 0 && `after ${plural('failed attempt', b.attempts)}`;
  if (b.state === 'unacknowledged') {
    const held = `has held a message for ${b.held_at_least ? 'at least ' : ''}${duration((b.held_for ?? 0) / 1000)}`;
    const details = [held, b.connection_name && b.consumer_tag && `as ${b.consumer_tag}`, `on ${b.node}`, attempts];
    return [b.connection_name || b.consumer_tag || 'A client', h('small', {}, details.filter(Boolean).join(' '))];
  }
  /** @type {Record<string, string>} */
  const states = { delayed: `a retry in ${duration((b.retry_in ?? 0) / 1000)}`, dead_letter: 'a dead letter', moving: 'an operator’s move' };
  return [status('busy', states[b.state] ?? b.state), attempts && h('small', {}, attempts)];
}
