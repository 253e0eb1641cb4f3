// What is wrong or risky, as warren doctor lists it.

import { h } from '../lib/dom.js';
import { count, placed } from '../lib/format.js';
import { command, link, mark } from '../lib/parts.js';
import { to } from '../lib/view.js';

/** @typedef {{ vhost: string, name: string, detail: string }} Subject */
/**
 * @typedef {{ kind: string, severity: string, mark: string, node?: string, summary: string, cause: string, cure: string, command: string,
 *   count: number, subjects?: Subject[], follows?: string }} Finding
 */

/** @type {Record<string, string[]>} */
const screens = { messages_unroutable: ['exchanges'], queues_growing: ['queues'], queues_paused: ['queues'], shovels_failing: ['shovels'], links_failing: ['federation'], policy_unmet: ['policies'], policy_displaced: ['policies'], flags_disabled: ['feature-flags'], mixed_versions: ['nodes'] };
const named = 12;
// The subjects of these kinds are queues, each with a sentence that has to be seen.
const explained = [
  'disk_slow', 'link_slow', 'processor_throttled', 'confirms_slow', 'consumers_failing', 'dead_letters_dropped', 'messages_in_doubt',
  'messages_expiring', 'messages_pushed_out', 'messages_returning', 'consumers_stuck', 'consumers_blocked', 'dead_letters_stuck', 'sync_stalled',
];

/** @param {Finding} f */
const aboutQueues = (f) => f.kind.startsWith('queues_') || f.kind === 'messages_lost';

/**
 * Names the first queues, shovels or links of a finding, and says how many it leaves out.
 * @param {Finding} f
 */
function subjects(f) {
  const shown = (f.subjects ?? []).slice(0, named);
  const more = f.count > shown.length && h('span', { class: 'quiet' }, `and ${count(f.count - shown.length)} more`);
  if (aboutQueues(f)) return h('p', { class: 'names' }, shown.map((s) => h('a', { href: to(['queues', s.vhost, s.name]), title: s.detail }, placed(s.name, s.vhost))), more);
  const name = (/** @type {Subject} */ s) => (explained.includes(f.kind) ? link(to(['queues', s.vhost, s.name]), placed(s.name, s.vhost)) : placed(s.name, s.vhost));
  return [shown.map((s) => h('p', {}, name(s), h('span', { class: 'second' }, ' · ', s.detail))), more];
}

/**
 * A row of the overview's list of what is wrong.
 * @param {Finding} f
 * @param {boolean} mayMonitor whether the user may open the pages of nodes
 * @param {Finding[]} [all] the findings, of which those that only follow from f are shown under it
 */
export function finding(f, mayMonitor, all = []) {
  const followers = all.find((other) => other.kind === f.kind && !other.follows) === f ? all.filter((other) => other.follows === f.kind) : [];
  const where = screens[f.kind] ?? (aboutQueues(f) ? ['copies'] : mayMonitor && f.node && ['nodes', f.node]);
  return h('li', { key: `${f.kind}\n${f.node}\n${f.subjects ? '' : f.summary}` }, mark(f.mark),
    h('div', {},
      h('strong', {}, f.summary), h('span', { class: 'second' }, ' · ', f.cause),
      f.subjects && subjects(f),
      (f.mark !== 'off' || f.kind === 'consumers_stuck') && [h('p', {}, f.cure), command(f.command)],
      followers.map((other) => [h('p', { class: 'second' }, 'Also: ', other.summary), other.subjects && subjects(other)])),
    where && link(to(where), 'Look'));
}
