// The search among a queue's messages, and the summary of its dead letters.

import { h } from '../lib/dom.js';
import { count, duration } from '../lib/format.js';
import { button, notice, table } from '../lib/parts.js';

/** @typedef {import('./browsing.js').Browsing} Browsing */

/** @type {Record<string, string>} */
const labels = {
  body: 'Body contains', text: 'Decoded body contains',
  message_id: 'Message id', correlation_id: 'Correlation id', routing_key: 'Routing key', header: 'Header (name=value)',
  reason: 'Reason', source: 'Source', older_than: 'Older than (15m, 7d)', newer_than: 'Newer than (15m, 7d)', id: 'Id',
  without: 'Without (message_id, routing_key)',
};
const mostGroups = 20;

/** @type {(name: string, value: string) => Record<string, string>} */
const narrower = (name, value) => (name === 'reason' && !value ? { without: name } : { [name]: value });

/** @param {Browsing} browsing */
export function searchForm(browsing) {
  const { conditions } = browsing;
  const without = (/** @type {string} */ name) => Object.fromEntries(Object.entries(conditions).filter(([other]) => other !== name));
  const submit = (/** @type {any} */ event) => {
    event.preventDefault();
    const { condition: { value: name }, text: { value } } = event.target.elements;
    browsing.search(value ? { ...conditions, [name]: value } : without(name));
  };
  return h('form', { class: 'actions finder', role: 'search', key: 'search', onsubmit: submit },
    h('select', { name: 'condition', 'aria-label': 'Condition' }, Object.entries(labels).map(([value, label]) => h('option', { value }, label))),
    h('input', { name: 'text', type: 'search', 'aria-label': 'Value to search for', autocomplete: 'off', spellcheck: 'false' }),
    h('button', { type: 'submit', class: 'button' }, browsing.busy ? 'Searching …' : 'Find'),
    Object.entries(conditions).map(([name, value]) =>
      button(`${labels[name].replace(/ \(.*/, '')}: ${value || 'none'} ×`, () => browsing.search(without(name)), 'plain', { title: 'Drop this condition' })));
}

/** @param {Browsing} browsing */
export function summary(browsing) {
  const sums = browsing.summary;
  if (!sums?.groups.some((g) => g.source)) return null;
  const narrowing = (/** @type {string} */ name) => (/** @type {any} */ g) =>
    button(g[name] || 'none', () => browsing.search({ ...browsing.conditions, ...narrower(name, g[name]) }), 'plain', { title: `Show only this ${name}` });
  const columns = [
    { head: 'Reason', cell: narrowing('reason') }, { head: 'Source', cell: narrowing('source'), class: 'name' },
    { head: 'Messages', cell: (/** @type {any} */ g) => count(g.messages), number: true },
    { head: 'Oldest', cell: (/** @type {any} */ g) => duration(g.oldest_age), number: true, from: 's' },
  ];
  /** @type {any} */
  const options = { key: (/** @type {any} */ g) => `${g.reason}\n${g.source}`, label: 'Why they died' };
  return h('div', { class: 'finder', key: 'summary' }, table(columns, sums.groups.slice(0, mostGroups), options),
    sums.groups.length > mostGroups && h('p', { class: 'second small' }, `These are the ${mostGroups} largest of ${count(sums.groups.length)} groups.`),
    sums.after && h('p', { class: 'second small' }, `This counts the oldest ${count(sums.messages)} messages. warren messages count takes them all.`));
}

/** @param {Browsing} browsing */
export function moreAsText(browsing) {
  const more = browsing.found?.more_as_text;
  const { body, ...others } = browsing.conditions;
  if (!more || !body) return null;
  return notice('warn', `${browsing.found?.after ? 'At least ' : ''}${count(more)} more would match where JSON has escaped the text, or AMQP 1.0 has encoded it. `,
    button('Include them', () => browsing.search({ ...others, text: body })));
}
