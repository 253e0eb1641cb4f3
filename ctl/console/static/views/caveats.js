// What a search or a replay of removed messages may have missed.

import { date, plural, time } from '../lib/format.js';
import { notice } from '../lib/parts.js';

/**
 * @typedef {{from?: number, until?: number, reason: string}} Unknown a period in Unix milliseconds; an open end is absent
 * @typedef {{unknown?: Unknown[], unreadable?: number, notes?: string[]}} Caveats
 */

/** @param {Caveats} [caveats] */
export const isComplete = (caveats) => !caveats?.unknown?.length && !caveats?.unreadable;

/** @param {number} ms */
const moment = (ms) => `${date(ms)} ${time(ms)}`;

/** @param {Unknown} period */
function periodOf({ from, until }) {
  const end = until && moment(until + 1000); // rounded up, so that a search since that time is complete
  if (from) return end ? ` between ${moment(from)} and ${end}` : ` since ${moment(from)}`;
  return end ? ` before ${end}` : '';
}

/** @param {Caveats} [caveats] */
export const caveatsOf = ({ unknown = [], unreadable = 0, notes = [] } = {}) => [
  unknown.map((period) => notice('warn', `Removals${periodOf(period)} are unknown: ${period.reason}.`)),
  unreadable > 0 && notice('warn', `Damaged on each node, and so not examined: ${plural('message', unreadable)}.`),
  notes.map((note) => notice('', note)),
];
