// ListView is a screen with one long list, which the server filters, sorts and cuts into pages. The address has all of it.

import { access, notShown, partlyShown } from './access.js';
import * as api from './api.js';
import { chosen, inVHost, remember } from './choices.js';
import { check, dialog } from './dialog.js';
import { h } from './dom.js';
import { count, plural } from './format.js';
import { button, empty, head, notice, panel, table } from './parts.js';
import { nothingFound, searchField } from './search.js';
import { View, amend } from './view.js';

const pageSize = 100;

export class ListView extends View {
  // A list has: title, word (of one row), from(where) (the path in the API), fields (columns that it needs of the API), columns(data),
  // key(row), first (the order if the address has none: {by, down}), nothing(place) (what is shown if there are no rows at all; place words the chosen virtual host), beside(where) (what
  // else it asks for), choosable (whether the user may choose its columns, of which the optional ones are hidden at first), filter (a switch that the
  // address keeps: its name there, its label, and what is shown if it leaves no row), rowsAre (what the rows are called, if permissions in virtual
  // hosts decide which of them the user sees).
  asks(where) {
    const { name, regex, page = 1, sort = this.first?.by, down = this.first?.down ? 'true' : '' } = where.query;
    return {
      rows: this.from(where) + api.query({ page, page_size: pageSize, name, use_regex: regex === 'true', sort, sort_reverse: down === 'true', columns: this.fields?.join(), ...this.more?.(where) }),
      access: this.rowsAre && access, ...this.beside?.(where),
    };
  }

  read = ({ rows, ...beside }) => ({ ...rows, beside, access: beside.access });

  // recover goes to the first page if there are fewer pages than there were.
  recover({ status }) {
    if (status !== 400 || !this.where.query.page) return false;
    amend({ page: '' }, true);
    return true;
  }

  show(data, { query }) {
    const sorted = { by: query.sort ?? this.first?.by, down: query.sort ? query.down === 'true' : !!this.first?.down };
    const onSort = (by, down) => amend({ sort: by, down: down ? 'true' : '', page: '' });
    const body = data.items.length > 0
      ? table(this.shown(data), data.items, { key: this.key, sorted, onSort, label: this.title })
      : data.warren_incomplete ? empty(`No ${this.word} is known`, null)
      : this.filtered(query) ? empty(this.filter.nothing, null)
      : query.name ? nothingFound(this.word, query)
      : (data.access && notShown(data.access, this.rowsAre)) || this.nothing(inVHost());
    return [
      head(this.title, { about: this.about?.(data), actions: this.actions?.(data) }),
      data.warren_incomplete && notice('warn', data.warren_incomplete),
      data.access && data.total_count > 0 && partlyShown(data.access, this.rowsAre),
      this.above?.(data),
      panel(null, {}, (data.total_count > 0 || query.name || this.filtered(query)) && this.bar(data, query), body),
    ];
  }

  filtered(query) { return !!this.filter && query[this.filter.name] === 'true'; }

  // shown are the columns that the user has chosen, at any width of the page, or else the usual ones.
  shown(data) {
    const heads = this.choosable && chosen(`columns.${this.word}`)?.split('\n');
    return this.columns(data).flatMap((c, i) => (!heads ? (c.optional ? [] : c) : i === 0 || heads.includes(c.head) ? { ...c, from: undefined } : []));
  }

  chooseColumns(data) {
    const shown = this.shown(data).map((c) => c.head);
    dialog({
      title: 'Columns', action: 'Show them', done: 'The list has these columns',
      fields: () => h('div', { class: 'fields' }, this.columns(data).slice(1).map((c) => check(c.head, c.head, { checked: shown.includes(c.head) }))),
      run: async (ticked) => { remember(`columns.${this.word}`, Object.keys(ticked).join('\n')); this.paint(); },
    });
  }

  bar(data, query) {
    const found = query.name || this.filtered(query) ? `${count(data.filtered_count)} of ${plural(this.word, data.total_count)}` : plural(this.word, data.total_count);
    return h('div', { class: 'bar' },
      searchField(this.word, query),
      this.filter && check(this.filter.label, this.filter.name, { checked: this.filtered(query), onchange: ({ target }) => amend({ [this.filter.name]: target.checked, page: '' }) }),
      this.choosable && button('Columns', () => this.chooseColumns(data), 'plain'),
      h('div', { class: 'pages push' }, h('span', {}, found), data.page_count > 1 && pager(data)));
  }
}

function pager({ page, page_count: pages }) {
  const go = (n) => () => amend({ page: n > 1 ? n : '' });
  return [
    button('‹', go(page - 1), 'plain', { disabled: page <= 1, 'aria-label': 'Previous page' }),
    h('span', {}, `${page} / ${pages}`),
    button('›', go(page + 1), 'plain', { disabled: page >= pages, 'aria-label': 'Next page' }),
  ];
}
