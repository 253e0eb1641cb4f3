// The forms of runtime parameters, such as shovels and upstreams.

import { hidePasswords, inThisCluster, localAddress, localVHost, restorePasswords } from '../lib/addresses.js';
import * as api from '../lib/api.js';
import { dialog, field, vhostField } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { placed } from '../lib/format.js';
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
 * @property {'here' | 'elsewhere'} [address] it is an address, which a new parameter has in this cluster or at another broker at first
 * @typedef {object} Component
 * @property {string} name in the API
 * @property {string} word for one of them
 * @property {Key[]} keys none: the whole value is written as JSON
 * @property {string} [implied] the virtual host of an address that names none; by default that of the parameter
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

const elsewhere = 'another broker';
const inJSON = 'as the JSON says';

/**
 * An address is chosen as a virtual host of this cluster, or else typed.
 * @param {Key} k
 * @param {Values} v
 * @param {{vhosts: string[], vhost: string, implied: string}} form vhost is that of the parameter
 * @param {unknown} old the present value of the key
 */
function addressFields(k, v, { vhosts, vhost, implied }, old) {
  const text = typeof old === 'string' ? old : '';
  const oldVHost = localVHost(text, implied);
  // The present address stays as it is written, with its user and its options.
  const here = [...new Set([...vhosts, oldVHost ?? vhost])].map((name) => [name === oldVHost ? text : localAddress(name), inThisCluster(name)]);
  let first = k.address === 'here' ? localAddress(vhost) : elsewhere;
  if (Array.isArray(old)) first = inJSON;
  else if (text) first = oldVHost === undefined ? elsewhere : text;
  const typedVHost = localVHost(v[k.key] ?? '', implied);
  return [
    field(k.label, `${k.key}-place`, { value: first, whole: true, options: [...here, [elsewhere, elsewhere], [inJSON, inJSON]] }),
    (v[`${k.key}-place`] ?? first) === elsewhere && field('Its address', k.key,
      { value: oldVHost === undefined ? text : '', whole: true, required: true, placeholder: 'amqp://user:password@host/vhost' },
      typedVHost !== undefined && `Without a host, this is ${inThisCluster(typedVHost)}`),
  ];
}

/**
 * What the form has for a key; nothing if it is empty.
 * @param {Key} k
 * @param {Values} v
 */
function textOf(k, v) {
  const place = v[`${k.key}-place`];
  return [undefined, elsewhere, inJSON].includes(place) ? v[k.key] : place;
}

/** @type {(component: Component, p: {vhost?: string, name?: string}) => string} */
const pathOf = (component, { vhost, name }) => api.path`parameters/${component.name}/${vhost}/${name}`;

/**
 * Adds a parameter or changes one. Whatever has no field, or does not fit into its field, stands in the JSON: nothing is dropped.
 * @param {Component} component
 * @param {{all: Parameter[], vhosts: string[], changed: () => void}} page
 * @param {Parameter} [old]
 */
export function editParameter(component, { all, vhosts, changed }, old) {
  const { word, keys } = component;
  const shown = hidePasswords(old?.value ?? {});
  /** @param {Key} k */
  const fits = (k) => typeof shown[k.key] === (k.number ? 'number' : 'string') && shown[k.key] !== '';
  const rest = keys.length === 0 ? shown : Object.fromEntries(Object.entries(shown).filter(([key]) => !keys.some((k) => k.key === key && fits(k))));
  /** @param {Values} v */
  const valueOf = (v) => (keys.length === 0 ? readObject(v.others) : {
    ...readObject(v.others), ...Object.fromEntries(keys.filter((k) => textOf(k, v)).map((k) => [k.key, k.number ? Number(v[k.key]) : textOf(k, v)])),
  });
  /** @param {Values} v */
  const bodyOf = (v) => ({ value: restorePasswords(valueOf(v), old?.value) });
  /** @param {Values} v */
  const isTaken = (v) => !old && all.some((p) => p.vhost === v.vhost && p.name === v.name);
  /** @type {(k: Key, v: Values) => unknown} */
  const fieldsOf = (k, v) => {
    const vhost = old?.vhost ?? v.vhost ?? vhosts[0];
    if (k.address) return addressFields(k, v, { vhosts, vhost, implied: component.implied ?? vhost }, shown[k.key]);
    return field(k.label, k.key, {
      value: fits(k) ? shown[k.key] : '', options: k.options, placeholder: k.placeholder, whole: k.whole, ...(k.number && { type: 'number', step: 'any' }),
    });
  };
  dialog({
    title: old ? `Change the ${word} ${placed(old.name, old.vhost)}` : `Add ${/^[aeiou]/.test(word) ? 'an' : 'a'} ${word}`, done: `The ${word} is set`,
    action: old ? 'Change' : 'Add',
    fields: (/** @type {Values} */ v) => [
      h('div', { class: 'fields' },
        !old && [field('Name', 'name', { required: true }), vhostField(vhosts)],
        keys.map((k) => fieldsOf(k, v)),
        field(keys.length > 0 ? 'Other keys, as JSON' : 'Definition, as JSON', 'others',
          { text: true, whole: true, value: Object.keys(rest).length > 0 ? JSON.stringify(rest, null, 2) : '' }, component.hint)),
      isTaken(v) && notice('warn', `This name is taken. Choose another name, or use Edit to change the ${word} ${v.name}.`),
    ],
    preview: async (/** @type {Values} */ v) => (old || v.name) && !isTaken(v) && api.whatIf('PUT', pathOf(component, old ?? v), bodyOf(v)),
    run: async (/** @type {Values} */ v, consent) => {
      await api.save(pathOf(component, old ?? v), bodyOf(v), old, consent);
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
  title: `Remove the ${component.word} ${placed(p.name, p.vhost)}?`, text: component.removal, action: 'Remove', danger: true, done: `The ${component.word} is removed`,
  commandOf: () => ctl('clear_parameter', p.vhost, component.name, p.name),
  preview: async () => api.whatIf('DELETE', pathOf(component, p)),
  run: async (_, consent) => {
    await api.remove(pathOf(component, p), consent);
    changed();
  },
});
