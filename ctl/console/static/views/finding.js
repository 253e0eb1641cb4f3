// The search among a queue's messages, and the summary of its dead letters.

import { tell } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { count, duration, plural } from '../lib/format.js';
import { button, notice, table } from '../lib/parts.js';

/**
 * @typedef {import('./browsing.js').Browsing} Browsing
 * @typedef {import('./browsing.js').Condition} Condition
 */

/** @type {Record<string, string>} */
const labels = {
  body: 'Body contains', text: 'Decoded body contains',
  message_id: 'Message id', correlation_id: 'Correlation id', routing_key: 'Routing key', header: 'Header (name=value)',
  reason: 'Reason', source: 'Source', older_than: 'Older than (15m, 7d)', newer_than: 'Newer than (15m, 7d)', id: 'Id',
  without: 'Without (message_id, routing_key)',
};
const mostGroups = 20;

/** @type {(name: string, value: string) => Condition} */
const narrower = (name, value) => (name === 'reason' && !value ? ['without', name] : [name, value]);

/**
 * The part of a message that a condition is about. A search has one condition for each part, and each header is a part of its own.
 * @param {Condition} condition
 */
function subjectOf([name, value]) {
  if (name === 'header') return `header ${value.split('=')[0]}`;
  if (name === 'without') return value.replaceAll('-', '_');
  return name === 'text' ? 'body' : name;
}

/** @type {(conditions: Condition[], added: Condition) => Condition[]} */
const adding = (conditions, added) => [...conditions.filter((other) => subjectOf(other) !== subjectOf(added)), added];

/** @param {string} name */
const labelOf = (name) => labels[name].replace(/ \(.*/, '');

/** @type {(address: string) => Condition[]} The conditions in an address. It may have others, such as a limit, which a removal would not obey. */
export const conditionsIn = (address) => [...new URLSearchParams(address)].filter(([name]) => Object.hasOwn(labels, name));

/** @param {Browsing} browsing */
export const matchCount = ({ matches }) => matches && h('p', { class: 'small', role: 'status', key: 'matches' },
  `${matches.after ? 'At least ' : ''}${plural('message', matches.messages)} ${matches.messages === 1 ? 'matches' : 'match'}.`);

/** @param {Browsing} browsing */
export function searchForm(browsing) {
  const { conditions } = browsing;
  const submit = (/** @type {any} */ event) => {
    event.preventDefault();
    const { condition: { value: name }, text: { value: typed } } = event.target.elements;
    const value = name === 'header' ? typed.trim().replace(/\s*=\s*/, '=') : typed; // people write tenant = other
    if (!value) return browsing.search(conditions);
    const replaced = conditions.find((other) => subjectOf(other) === subjectOf([name, value]) && other[1] !== value);
    if (replaced) tell(`This replaces “${labelOf(replaced[0])}: ${replaced[1]}”. A search has one condition for each part of a message.`);
    browsing.search(adding(conditions, [name, value]));
  };
  const chip = (/** @type {Condition} */ condition) => button(`${labelOf(condition[0])}: ${condition[1] || 'none'} ×`,
    () => browsing.search(conditions.filter((other) => other !== condition)), 'plain', { title: 'Drop this condition' });
  return h('form', { class: 'actions finder', role: 'search', key: 'search', onsubmit: submit },
    h('select', { name: 'condition', 'aria-label': 'Condition' }, Object.entries(labels).map(([value, label]) => h('option', { value }, label))),
    h('input', { name: 'text', type: 'search', 'aria-label': 'Value to search for', autocomplete: 'off', spellcheck: 'false' }),
    h('button', { type: 'submit', class: 'button' }, browsing.busy ? 'Searching …' : 'Find'),
    conditions.map(chip));
}

/** @param {Browsing} browsing */
export function summary(browsing) {
  const sums = browsing.summary;
  if (!sums?.groups.some((g) => g.source)) return null;
  const narrowing = (/** @type {string} */ name) => (/** @type {any} */ g) =>
    button(g[name] || 'none', () => browsing.search(adding(browsing.conditions, narrower(name, g[name]))), 'plain', { title: `Show only this ${name}` });
  const columns = [
    { head: 'Reason', cell: narrowing('reason') }, { head: 'Source', cell: narrowing('source'), class: 'name' },
    { head: 'Messages', cell: (/** @type {any} */ g) => count(g.messages), number: true },
    { head: 'Oldest', cell: (/** @type {any} */ g) => duration(g.oldest_age), number: true, from: 's' },
  ];
  /** @type {any} */
  const options = { key: (/** @type {any} */ g) => `${g.reason}\n${g.source}`, label: 'Why they died' };
  return h('div', { class: 'finder', key: 'summary' }, table(columns, sums.groups.slice(0, mostGroups), options),
    sums.groups.length > mostGroups && h('p', { class: 'second small' }, `These are the ${mostGroups} largest of ${count(sums.groups.length)} groups.`),
    sums.after && h('p', { class: 'second small' }, `This counts the oldest ${plural('message', sums.messages)}. warren messages count takes them all.`));
}

/** @param {Browsing} browsing */
export function moreAsText(browsing) {
  const more = browsing.found?.more_as_text;
  const body = browsing.conditions.find(([name]) => name === 'body')?.[1];
  if (!more || !body) return null;
  return notice('warn', `${browsing.found?.after ? 'At least ' : ''}${count(more)} more would match where JSON has escaped the text, or AMQP 1.0 has encoded it. `,
    button('Include them', () => browsing.search(adding(browsing.conditions, ['text', body]))));
}
