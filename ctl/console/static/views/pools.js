// The pools of a node's memory.

import { bytes, count } from '../lib/format.js';
import { meter, panel, table } from '../lib/parts.js';

/**
 * @typedef {{name: string, used: number, limit: number, waiting: number, waiters: string[] | null}} Pool
 * @typedef {{pools: Pool[], spooled: number, admission_limit: number, refused: number}} Plan
 */

/** @type {{head: string, cell: (pool: Pool) => unknown, number?: boolean, from?: string}[]} */
const columns = [
  { head: 'Pool', cell: (p) => p.name.replaceAll('_', ' ') },
  { head: 'Used', cell: (p) => [meter(p.used / Math.max(p.limit, 1), p.waiting > 0 ? 'warn' : ''), ' ', bytes(p.used)] },
  { head: 'Size', cell: (p) => bytes(p.limit), number: true, from: 's' },
  { head: 'Waiting', cell: (p) => count(p.waiting), number: true },
  { head: 'Who waits', cell: (p) => p.waiters?.join(', '), from: 'm' },
];

/**
 * pools shows nothing for a node that is down, or whose version has none.
 * @param {Plan | undefined} plan
 */
export function pools(plan) {
  if (!plan) {
    return null;
  }
  const about = `${bytes(plan.spooled)} wait on disk for slow clients. ` +
    `New clients are refused above ${bytes(plan.admission_limit)} (${count(plan.refused)} so far).`;
  const key = (/** @type {Pool} */ p) => p.name;
  return panel('Memory for messages', { about }, table(columns, plan.pools, { key, label: 'Pools' }));
}
