// How long confirms take, and what they wait for.

import { chart, levels, rates } from '../lib/chart.js';
import { bytes, compact, count } from '../lib/format.js';

/** @typedef {Record<string, any>} Vitals warren_vitals of a node, or of the overview */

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
 * @param {Vitals | undefined} vitals
 * @param {string} about
 */
export const timeCharts = (vitals, about) => vitals && [
  chart('Time of a confirm', [{ name: 'Confirm', points: means(vitals, 'confirms'), shape: 'area' }], { format: millis, about }),
  chart('Disks and links', [
    { name: 'Disk commit', points: means(vitals, 'disk_commits'), shape: 'area' },
    { name: 'Round trip', points: means(vitals, 'round_trips'), shape: 'line' },
    { name: 'Metadata change', points: means(vitals, 'metadata_commits'), shape: 'line' },
  ], { format: millis, about }),
];

/** @param {Vitals | undefined} vitals */
export const nodeCharts = (vitals) => vitals && [
  timeCharts(vitals, 'Mean in milliseconds'),
  chart('Processor limit', [
    { name: 'Throttled', points: rates(vitals.throttled_micros_details).map(([t, n]) => [t, n === null ? null : Math.min(100, n / 1e4)]), shape: 'area' },
  ], { format: percent, about: 'Percent of the time in which it stops the node' }),
  chart('Message store', [
    { name: 'Live', points: levels(vitals.store_live_bytes_details), shape: 'area' },
    { name: 'Dead', points: levels(vitals.store_dead_bytes_details), shape: 'line' },
  ], { format: bytes, about: 'Dead bytes are yet to be given back' }),
  chart('Elections', [{ name: 'So far', points: levels(vitals.elections_details), shape: 'line' }], { format: count, about: 'Of the metadata’s leader' }),
];
