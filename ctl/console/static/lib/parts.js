// The parts that screens are made of; style/parts.css has their looks.

import { h } from './dom.js';

const shapes = {
  ok: 'M5 0a5 5 0 1 1 0 10A5 5 0 0 1 5 0Z',
  warn: 'M5 .4 10 9.6H0Z',
  bad: 'M5 0l5 5-5 5-5-5Z',
  busy: 'M5 0a5 5 0 1 1 0 10ZM5 0a5 5 0 0 0 0 10V8.6a3.6 3.6 0 0 1 0-7.2Z',
  off: 'M5 0a5 5 0 1 1 0 10A5 5 0 0 1 5 0Zm0 1.6a3.4 3.4 0 1 0 0 6.8 3.4 3.4 0 0 0 0-6.8Z',
};

// mark is a status: ok a disc, warn a triangle, bad a diamond, busy half a disc, off a ring.
export const mark = (kind) =>
  h('svg', { class: `mark ${kind}`, viewBox: '0 0 10 10', 'aria-hidden': 'true' }, h('path', { d: shapes[kind], 'fill-rule': 'evenodd' }));

export const status = (kind, text) => h('span', { class: 'status' }, mark(kind), text);
export const badge = (kind, text, title) => h('span', { class: `badge ${kind}`, title }, kind && mark(kind), text);
export const link = (href, ...text) => h('a', { href }, text);

// button runs something; kind is any of primary, danger and plain.
export const button = (text, onclick, kind = '', more = {}) => h('button', { type: 'button', class: `button ${kind}`, onclick, ...more }, text);

export function panel(title, { about, actions } = {}, ...children) {
  const header = title && h('header', {}, h('div', {}, h('h2', {}, title), about && h('p', {}, about)), actions && h('div', { class: 'actions' }, actions));
  return h('section', { class: 'panel', 'aria-label': title }, header, children);
}

export const inside = (...children) => h('div', { class: 'inside' }, children);

// head is the top of a screen: where it belongs, its name, a line about it, and what can be done.
export const head = (title, { where, about, actions } = {}) =>
  h('header', { class: 'head' },
    h('div', {}, where && h('p', { class: 'where' }, where), h('h1', {}, title), about && h('p', { class: 'about' }, about)),
    actions && h('div', { class: 'actions' }, actions));

export const empty = (title, text, ...actions) =>
  h('div', { class: 'empty' }, h('h3', {}, title), text && h('p', {}, text), actions.some(Boolean) && h('div', { class: 'actions' }, actions));

export const notice = (kind, ...text) => h('div', { class: `notice ${kind}`, role: kind === 'bad' ? 'alert' : undefined }, kind && mark(kind), h('div', {}, text));
export const waiting = () => h('p', { class: 'empty', role: 'status' }, 'Loading …');

// facts is a list of names and values; those without a value are left out.
export const facts = (pairs) =>
  h('dl', { class: 'facts' }, pairs.filter(([, v]) => v !== undefined && v !== null && v !== '' && v !== false).map(([k, v]) => [h('dt', {}, k), h('dd', {}, v)]));

// command is a line for the shell, with a button that copies it.
export function command(line) {
  const copy = async (event) => {
    const b = event.currentTarget;
    try {
      await navigator.clipboard.writeText(line);
      b.textContent = 'Copied';
    } catch { // pages without TLS may not write to the clipboard: select the line instead
      getSelection().selectAllChildren(b.previousElementSibling);
      b.textContent = 'Selected';
    }
    setTimeout(() => (b.textContent = 'Copy'), 1500);
  };
  return h('div', { class: 'command' }, h('code', { tabindex: 0 }, line), button('Copy', copy, 'plain', { 'aria-label': 'Copy the command' }));
}

// shell quotes an argument where the shell needs it.
export const shell = (text) => (/^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

// ctl is a call of rabbitmqctl in a virtual host. A name that begins with a dash must not become an option.
export const ctl = (name, vhost, ...args) =>
  ['rabbitmqctl', name, ...(vhost === undefined || vhost === '/' ? [] : ['-p', shell(vhost)]),
    ...(args.some((a) => a.startsWith('-')) ? ['--'] : []), ...args.map(shell)].join(' ');

export function tabs(names, current, href) {
  return h('nav', { class: 'tabs' }, names.map(([id, text, n]) =>
    h('a', { href: href(id), 'aria-current': id === current ? 'page' : undefined }, text, n !== undefined && h('span', {}, ' ', n))));
}

export const meter = (part, kind = '') =>
  h('span', { class: `meter ${kind}` }, h('i', { style: { width: `${Math.min(100, Math.max(0, 100 * part))}%` } }));

// table draws rows. A column has a head, a cell for a row, and perhaps: number (right-aligned), from (s, m, l or xl: the least width of the
// page that it is shown at), sort (the field that the server sorts by), downFirst (its first order is descending, as that of numbers is), tight.
export function table(columns, rows, { key, sorted, onSort, label } = {}) {
  const classes = (c, more) => [c.number && 'number', c.from && `wide-${c.from}`, c.tight && 'tight', more].filter(Boolean).join(' ') || undefined;
  const header = (c) => {
    const now = c.sort && sorted?.by === c.sort ? (sorted.down ? 'descending' : 'ascending') : undefined;
    return h('th', { class: classes(c), scope: 'col', 'aria-sort': now, title: c.title },
      c.sort && onSort ? h('button', { type: 'button', onclick: () => onSort(c.sort, now ? !sorted.down : !!(c.number || c.downFirst)) }, c.head) : c.head);
  };
  return h('div', { class: `scroll ${columns.length > 12 ? 'wide' : ''} ${columns.length > 9 ? 'dense' : ''}` }, h('table', { 'aria-label': label },
    h('thead', {}, h('tr', {}, columns.map(header))),
    h('tbody', {}, rows.map((row) => h('tr', { key: key?.(row) }, columns.map((c) => h('td', { class: classes(c, c.class) }, cellOf(c, row))))))));
}

// cellOf keeps an object of an unexpected shape from breaking its whole list.
function cellOf(column, row) {
  try {
    return column.cell(row);
  } catch (error) {
    console.error(error);
    return h('span', { class: 'zero' }, 'cannot be shown');
  }
}
