// The forms of runtime parameters, such as shovels and upstreams.

import * as api from '../lib/api.js';
import { dialog, field } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { ctl, notice } from '../lib/parts.js';
import { readObject } from './queues.js';

/**
 * @typedef {{vhost: string, name: string, value: any}} Parameter
 * @typedef {Record<string, string>} Values what a form has
 * @typedef {object} Key a key of the value that has a field of its own
 * @property {string} key
 * @property {string} label
 * @property {string} [placeholder]
 * @property {boolean} [whole] it takes a row of the form
 * @property {boolean} [number]
 * @property {string[][]} [options]
 * @typedef {object} Component
 * @property {string} name in the API
 * @property {string} word for one of them
 * @property {Key[]} keys none: the whole value is written as JSON
 * @property {string} hint below the JSON
 * @property {string} removal what happens when one is removed
 */

/** @type {Key} */
export const ackMode = {
  key: 'ack-mode', label: 'A message leaves its source',
  options: [
    ['', 'by default: once it is confirmed'], ['on-confirm', 'once it is confirmed'], ['on-publish', 'once it is sent; may lose messages'],
    ['no-ack', 'at once; may lose messages'],
  ],
};

/**
 * One URI or several, without passwords and options.
 * @param {string | string[] | undefined} uris
 */
export const addresses = (uris) => [uris ?? []].flat().map((uri) => uri.replace(/\/\/([^:/]*):.*@/, '//$1@').replace(/\?.*/, '')).join(', ');

/**
 * Adds a parameter or changes one. Whatever has no field, or does not fit into its field, stands in the JSON: nothing is dropped.
 * @param {Component} component
 * @param {{all: Parameter[], vhosts: string[], changed: () => void}} page
 * @param {Parameter} [old]
 */
export function editParameter(component, { all, vhosts, changed }, old) {
  const { word, keys } = component;
  /** @param {Key} k */
  const fits = (k) => typeof old?.value[k.key] === (k.number ? 'number' : 'string') && old?.value[k.key] !== '';
  const rest = keys.length === 0 ? old?.value ?? {}
    : Object.fromEntries(Object.entries(old?.value ?? {}).filter(([key]) => !keys.some((k) => k.key === key && fits(k))));
  /** @param {Values} v */
  const valueOf = (v) => (keys.length === 0 ? readObject(v.others) : {
    ...readObject(v.others), ...Object.fromEntries(keys.filter((k) => v[k.key]).map((k) => [k.key, k.number ? Number(v[k.key]) : v[k.key]])),
  });
  /** @param {Values} v */
  const replaces = (v) => !old && all.some((p) => p.vhost === v.vhost && p.name === v.name);
  dialog({
    title: old ? `Change the ${word} ${old.name}` : `Add ${/^[aeiou]/.test(word) ? 'an' : 'a'} ${word}`, done: `The ${word} is set`,
    action: (/** @type {Values} */ v) => (old ? 'Change' : replaces(v) ? 'Replace' : 'Add'), warns: replaces,
    fields: (/** @type {Values} */ v) => [
      h('div', { class: 'fields' },
        !old && [field('Name', 'name', { required: true }), field('Virtual host', 'vhost', { options: vhosts.map((name) => [name, name]) })],
        keys.map((k) => field(k.label, k.key, {
          value: fits(k) ? old?.value[k.key] : '', options: k.options, placeholder: k.placeholder, whole: k.whole,
          ...(k.number && { type: 'number', step: 'any' }),
        })),
        field(keys.length > 0 ? 'Other keys, as JSON' : 'Definition, as JSON', 'others',
          { text: true, whole: true, value: Object.keys(rest).length > 0 ? JSON.stringify(rest, null, 2) : '' }, component.hint)),
      replaces(v) && notice('warn', `Replaces the ${word} ${v.name}.`),
    ],
    run: async (/** @type {Values} */ v) => {
      const { vhost, name } = old ?? v;
      await api.put(api.path`parameters/${component.name}/${vhost}/${name}`, { value: valueOf(v) });
      changed();
    },
  });
}

/**
 * @param {Component} component
 * @param {{vhost: string, name: string}} p
 * @param {() => void} changed
 */
export const removeParameter = (component, p, changed) => dialog({
  title: `Remove the ${component.word} ${p.name}?`, text: component.removal, action: 'Remove', danger: true, done: `The ${component.word} is removed`,
  commandOf: () => ctl('clear_parameter', p.vhost, component.name, p.name),
  run: async () => {
    await api.remove(api.path`parameters/${component.name}/${p.vhost}/${p.name}`);
    changed();
  },
});
