// Fields for the usual arguments of a queue, which are also the usual keys of a policy. All others are written as JSON.

import * as api from '../lib/api.js';
import { field, mustBeSeen } from '../lib/dialog.js';
import { isTable, parse } from '../lib/json.js';
import { notice } from '../lib/parts.js';

/**
 * A kind of value. `write` returns the text of a field for a value, or undefined if no field can hold that value.
 * @typedef {{props: Record<string, unknown>, read: (text: string, key: string) => unknown, write: (value: unknown) => string | undefined}} Kind
 * @typedef {'queue' | 'policy' | 'operator'} Form
 * @typedef {Record<string, string>} Values what a form holds, by the names of its fields
 */

const digits = /^\d+$/;
const defaultExchange = 'amq.default'; // its real name is empty, like a field that sets nothing

/** @type {Kind} */
const number = {
  props: { inputmode: 'numeric' },
  read(text, key) {
    if (!digits.test(text.trim())) throw api.refusal(400, `${key} must be a whole number, such as 1000.`);
    return parse(BigInt(text).toString());
  },
  write: (value) => ((typeof value === 'number' || value instanceof Number) && digits.test(String(value)) ? String(value) : undefined),
};

/** @type {Kind} */
const text = { props: {}, read: (typed) => typed, write: (value) => (typeof value === 'string' && /^[^\r\n]+$/.test(value) ? value : undefined) };

/** @type {Kind} */
const exchange = {
  props: { placeholder: `a name, or ${defaultExchange}` },
  read: (typed) => (typed === defaultExchange ? '' : typed),
  write: (value) => (value === '' ? defaultExchange : value === defaultExchange ? undefined : text.write(value)),
};

/** @type {Kind} */
const overflow = {
  ...text,
  props: { options: [['', 'not set'], ['drop-head', 'drop the oldest'], ['reject-publish', 'refuse new ones'], ['reject-publish-dlx', 'refuse and dead-letter them']] },
};

/** @type {Kind} */
const confirmWhen = {
  ...text,
  props: { options: [['', 'not set'], ['stored', 'the disks have it'], ['stored-or-consumed', 'the disks have it, or a consumer has acknowledged it']] },
};

/** @type {Kind} */
const groupBy = { ...text, props: { placeholder: 'header:tenant, or routing-key' } };

/** @type {Kind} */
const groupMode = { ...text, props: { options: [['', 'not set'], ['fair', 'in turn'], ['ordered', 'each key in order']] } };

/** @type {Kind} */
const keepRemoved = {
  ...text,
  props: { options: [['', 'not set'], ['unconsumed', 'unconsumed ones'], ['all', 'also consumed ones'], ['none', 'none']] },
};

/** @type {Kind} */
const yes = { props: { options: [['', 'no'], ['yes', 'yes']] }, read: () => true, write: (value) => (value === true ? 'yes' : undefined) };

/** @type {[key: string, label: string, kind: Kind, forms: Form[]][]} */
const keys = [
  ['message-ttl', 'Messages expire after (ms)', number, ['queue', 'policy', 'operator']],
  ['expires', 'Delete if unused for (ms)', number, ['queue', 'policy', 'operator']],
  ['max-length', 'Most messages', number, ['queue', 'policy', 'operator']],
  ['max-length-bytes', 'Most bytes', number, ['queue', 'policy', 'operator']],
  ['overflow', 'When it is full', overflow, ['queue', 'policy']],
  ['delivery-limit', 'Delivery limit', number, ['queue', 'policy', 'operator']],
  ['dead-letter-exchange', 'Dead letter exchange', exchange, ['queue', 'policy']],
  ['dead-letter-routing-key', 'Dead letter routing key', text, ['queue', 'policy']],
  ['max-priority', 'Highest priority', number, ['queue']],
  ['single-active-consumer', 'Single active consumer', yes, ['queue']],
  ['ha-min-in-sync', 'Copies that a confirm needs', number, ['policy']],
  ['confirm-when', 'Confirm a message when', confirmWhen, ['policy']],
  ['alternate-exchange', 'Alternate exchange', text, ['policy']],
  ['group-by', 'Group messages by', groupBy, ['policy']],
  ['group-mode', 'Serve the groups', groupMode, ['policy']],
  ['keep-removed', 'Keep removed messages', keepRemoved, ['policy', 'operator']],
];

/** @param {Form} form */
const keysOf = (form) => keys.filter(([, , , forms]) => forms.includes(form))
  .map(([key, label, kind]) => ({ key: form === 'queue' ? `x-${key}` : key, label, kind }));

/**
 * @param {Form} form
 * @param {Record<string, unknown>} [table] the present keys
 */
export const keyFields = (form, table = {}) =>
  keysOf(form).map(({ key, label, kind }) => field(label, key, { ...kind.props, value: kind.write(table[key]) ?? '' }, key));

/**
 * The keys of a table that no field holds.
 * @param {Form} form
 * @param {Record<string, unknown>} table
 */
export const withoutFields = (form, table) => Object.fromEntries(Object.entries(table)
  .filter(([name, value]) => !keysOf(form).some(({ key, kind }) => key === name && kind.write(value) !== undefined)));

/**
 * Joins what the fields hold with the keys that were written as JSON.
 * @param {Form} form
 * @param {Values} values
 * @param {unknown} others
 */
export function readKeys(form, values, others) {
  if (!isTable(others)) throw api.refusal(400, 'The JSON must be an object, in braces.');
  const given = keysOf(form).filter(({ key }) => values[key]);
  const twice = given.find(({ key }) => Object.hasOwn(others, key));
  if (twice) throw api.refusal(400, `${twice.key} is both in its field and in the JSON. Remove one of them.`);
  return { ...Object.fromEntries(given.map(({ key, kind }) => [key, kind.read(values[key], key)])), ...others };
}

/** The keys that name an exchange, each with what is lost without that exchange. */
const exchangeKeys = { 'x-dead-letter-exchange': 'Dead letters', 'dead-letter-exchange': 'Dead letters', 'alternate-exchange': 'Messages without a route' };

/**
 * Warns if keys name an exchange that does not exist. The node accepts such a name, since the exchange may be declared later.
 * @param {string} vhost
 * @param {Record<string, unknown>} table
 * @param {{text: string}[]} [effects] those of the change, which may have such a warning already
 */
export async function missingExchanges(vhost, table, effects = []) {
  const named = Object.entries(exchangeKeys)
    .filter(([key]) => typeof table[key] === 'string' && table[key] !== '' && !effects.some((effect) => effect.text.includes(`exchange '${table[key]}'`)));
  if (named.length === 0) return null;
  /** @type {{name: string}[]} */
  const exchanges = await api.get(api.path`exchanges/${vhost}` + '?columns=name');
  const missing = named.filter(([key]) => !exchanges.some(({ name }) => name === table[key]));
  return missing.length > 0 && mustBeSeen(missing.map(([key, lost]) =>
    notice('warn', `There is no exchange “${table[key]}” in the virtual host ${vhost}. ${lost} are dropped until it is declared.`)));
}
