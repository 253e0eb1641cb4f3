// How long confirms take, and what they wait for.

import { chart, levels, rates } from '../lib/chart.js';
import { bytes, compact, count } from '../lib/format.js';

/** @typedef {Record<string, any>} Vitals warren_vitals of a node */

/** @param {number} n */
const millis = (n) => `${compact(n)}\u00a0ms`;

/** @param {number} n */
const percent = (n) => `${count(n)}%`;

/**
 * The mean time of something between each two samples, in milliseconds; null where it has not happened.
 * @param {Vitals} vitals
 * @param {string} name
 */
function means(vitals, name) {
  const micros = rates(vitals[`${name}_micros_details`]);
  return rates(vitals[`${name}_details`]).map(([t, n], i) => [t, n > 0 ? micros[i][1] / n / 1000 : null]);
}

/**
 * The greatest of some nodes' means at each time. A mean over all would hide a slow disk, which commits least often.
 * @param {Vitals[]} nodes
 * @param {string} name
 */
function slowest(nodes, name) {
  const at = new Map();
  for (const [t, mean] of nodes.flatMap((vitals) => means(vitals, name))) at.set(t, at.get(t) > (mean ?? 0) ? at.get(t) : mean);
  return [...at].sort(([a], [b]) => a - b);
}

/**
 * @param {Vitals[]} nodes
 * @param {string} about
 */
export const timeCharts = (nodes, about) => [
  chart('Time of a confirm', [{ name: 'Confirm', points: slowest(nodes, 'confirms'), shape: 'area' }], { format: millis, about }),
  chart('Disks and links', [
    { name: 'Disk commit', points: slowest(nodes, 'disk_commits'), shape: 'area' },
    { name: 'Round trip', points: slowest(nodes, 'round_trips'), shape: 'line' },
    { name: 'Metadata change', points: slowest(nodes, 'metadata_commits'), shape: 'line' },
  ], { format: millis, about }),
];

/**
 * A node that does not measure a figure has only zeros.
 * @param {unknown} details
 */
const measured = (details) => levels(details).some(([, n]) => n > 0);

/** @param {Vitals | undefined} vitals */
export const nodeCharts = (vitals) => vitals && measured(vitals.elections_details) && [
  timeCharts([vitals], 'Mean in milliseconds'),
  chart('Processor limit', [
    { name: 'Throttled', points: rates(vitals.throttled_micros_details).map(([t, n]) => [t, n === null ? null : Math.min(100, n / 1e4)]), shape: 'area' },
  ], { format: percent, about: 'Percent of the time in which it stops the node' }),
  [vitals.store_live_bytes_details, vitals.store_dead_bytes_details].some(measured) && chart('Message store', [
    { name: 'Live', points: levels(vitals.store_live_bytes_details), shape: 'area' },
    { name: 'Dead', points: levels(vitals.store_dead_bytes_details), shape: 'line' },
  ], { format: bytes, about: 'Dead bytes are yet to be given back' }),
  chart('Elections', [{ name: 'So far', points: levels(vitals.elections_details), shape: 'line' }], { format: count, about: 'Of the metadata’s leader' }),
];
