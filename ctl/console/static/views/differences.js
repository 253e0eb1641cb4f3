// The differences between a file of definitions and the cluster, in the form in which `warren apply` prints them.

import { h } from '../lib/dom.js';

/**
 * @typedef {{name: string, before: string, after: string}} Field its values are JSON, or empty where the field is absent
 * @typedef {{action: string, vhost: string, kind: string, name: string, fields: Field[]}} Change
 */

/** @type {Record<string, string>} */
const signs = { add: '+', change: '~', remove: '-' };
const longestValue = 300;

/** @param {string} value */
function shown(value) {
  const text = value.replaceAll('"(hidden)"', '(hidden)') || '(none)';
  return text.length > longestValue ? `${text.slice(0, longestValue)}…` : text;
}

/** @param {Change} change */
const fieldsOf = ({ action, fields }) =>
  fields.map((f) => `${f.name} ${action === 'change' ? `${shown(f.before)} -> ${shown(f.after)}` : shown(f.after || f.before)}`).join(', ');

/** Lists changes under their virtual hosts, by which they must be sorted. @param {Change[]} changes */
export const differences = (changes) => changes.length > 0 && h('ul', { class: 'differences mono', 'aria-label': 'Differences' },
  changes.map((c, i) => [
    c.vhost !== changes[i - 1]?.vhost && h('li', { class: 'place' }, c.vhost ? `vhost ${c.vhost}` : 'cluster'),
    h('li', { class: c.action }, `${signs[c.action]} ${c.kind} ${c.name} `, h('span', { class: 'second' }, fieldsOf(c))),
  ]));
