// Finding rows by name or by regular expression. The address keeps the search: ?name=TEXT&regex=true.

import { check } from './dialog.js';
import { h } from './dom.js';
import { count, plural } from './format.js';
import { button, empty, panel } from './parts.js';
import { amend } from './view.js';

/** @typedef {{name?: string, regex?: string}} Search */

const typingPause = 200; // ms

/** @type {ReturnType<typeof setTimeout> | undefined} */
let typing;
addEventListener('hashchange', () => clearTimeout(typing));

/**
 * The field and its switch.
 * @param {string} word what one row is
 * @param {Search} query
 */
export function searchField(word, { name = '', regex }) {
  const label = `Find ${word === 'policy' ? 'policies' : word + 's'} by name`;
  /** @param {{target: HTMLInputElement}} event */
  const oninput = ({ target }) => {
    clearTimeout(typing);
    typing = setTimeout(() => amend({ name: regex ? target.value : target.value.trim(), page: '' }, true), typingPause);
  };
  /** @param {{target: HTMLInputElement}} event */
  const onchange = ({ target }) => amend({ regex: target.checked, page: '' }, true);
  return [
    h('input', { type: 'search', name: 'search', value: name, placeholder: label, 'aria-label': label, oninput }),
    check('Regular expression', 'regex', { checked: regex === 'true', onchange }),
  ];
}

/**
 * What a list shows if the search finds nothing.
 * @param {string} word
 * @param {Search} query
 */
export const nothingFound = (word, { name, regex }) =>
  empty(regex ? `No ${word} matches “${name}”` : `No ${word} has “${name}” in its name`, null,
    button('Show all', () => amend({ name: '', page: '' })));

/**
 * A panel for a list that the node sends whole, so that the page searches it.
 * @template {{name: string}} Row
 * @param {string} word
 * @param {Row[]} rows
 * @param {Search} query
 * @param {(found: Row[]) => unknown} show
 */
export function searchPanel(word, rows, query, show) {
  const { name = '', regex } = query;
  const all = plural(word, rows.length, word === 'policy' ? 'policies' : undefined);
  /** @type {Row[]} */
  let found = [];
  let body;
  try {
    const pattern = regex === 'true' && new RegExp(name, 'i');
    found = rows.filter((row) => (pattern ? pattern.test(row.name) : row.name.toLowerCase().includes(name.toLowerCase())));
  } catch {
    body = empty(`“${name}” is not a regular expression`, null);
  }
  body ??= found.length > 0 ? show(found) : nothingFound(word, query);
  const total = h('div', { class: 'pages push' }, name ? `${count(found.length)} of ${all}` : all);
  return panel(null, {}, h('div', { class: 'bar' }, searchField(word, query), total), body);
}
