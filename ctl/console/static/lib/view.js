// What all screens have in common: an address, data that are kept up to date, and a picture of them.

import { answerOrAssumption } from './access.js';
import * as api from './api.js';
import { tell } from './dialog.js';
import { draw } from './dom.js';
import { follow, leave, renew } from './live.js';
import { empty, head, link, notice, panel, waiting } from './parts.js';

// What the page's frame asks for. A screen that needs some of it asks for the same path, which costs nothing.
const totals = ['queues', 'exchanges', 'connections', 'channels'].map((name) => `object_totals.${name}`); // for consumers, every queue is asked
export const summary = `overview?columns=${totals},cluster_name,node,warren_version,rabbitmq_version&warren_hide_live=true`;
export const summarySeconds = 30;

// What the node does not know. The frame says it above every screen.
export const freshness = 'freshness';

const usualSeconds = 5; // between two looks at what the screen shows

// route is the address: #/queues/%2F/orders?tab=messages has the path ['queues', '/', 'orders'] and the query {tab: 'messages'}.
export function route() {
  const [where, search] = location.hash.replace(/^#\/?/, '').split('?');
  return {
    path: where.split('/').filter((s) => s !== '').map(decoded),
    query: Object.fromEntries(new URLSearchParams(search)),
  };
}

function decoded(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment; // typed with a bare %
  }
}

// to makes an address of path segments and a query.
export function to(path, query = {}) {
  const given = Object.entries(query).filter(([, v]) => v !== undefined && v !== null && v !== '' && v !== false);
  const search = given.length > 0 ? '?' + new URLSearchParams(given) : '';
  return '#/' + path.map(encodeURIComponent).join('/') + search;
}

// amend changes the query of the present address, without an entry in the history where replace says so.
export function amend(changes, replace = false) {
  const { path, query } = route();
  const address = to(path, { ...query, ...changes });
  if (!replace) {
    location.hash = address;
    return;
  }
  history.replaceState(null, '', address);
  dispatchEvent(new HashChangeEvent('hashchange'));
}

// View is a screen. A screen has asks(where), which names what it needs of the API: {name: path} or {name: [path, seconds between two
// looks]}; nothing for a name leaves it out. show(data, where) draws the answers, by these names; read(answers, where) may change them first.
export class View extends HTMLElement {
  data = null;
  failure = null;
  seconds = usualSeconds;
  #names = []; // [name, path]
  #part = { asks: new Map(), heard: (fresh, complete) => this.#hear(fresh, complete), lost: (error) => { this.failure = error; this.paint(); } };

  // at is the address; main sets it before the view is shown, and again when only the query changes.
  set at(value) {
    const changed = this.where !== undefined;
    this.where = value;
    if (changed && this.isConnected) this.#ask();
  }

  connectedCallback() {
    this.paint();
    this.#ask();
  }

  disconnectedCallback() { leave(this.#part); }

  #ask() {
    let wanted;
    try {
      wanted = this.asks(this.where);
    } catch (error) {
      if (error.status === undefined) throw error;
      this.#part.lost(error);
      return;
    }
    const asks = Object.entries(wanted).filter(([, ask]) => ask).map(([name, ask]) => [name, ...[ask].flat()]);
    this.#names = asks.map(([name, path]) => [name, path]);
    this.#part.asks = new Map(asks.map(([, path, seconds]) => [path, seconds ?? this.seconds]));
    this.classList.add('loading');
    follow(this.#part);
  }

  // hear draws the answers once all are there.
  #hear(fresh, complete) {
    if (!complete && !this.#names.some(([, path]) => fresh.has(path))) return;
    const all = this.#names.map(([name, path]) => [name, answerOrAssumption(path)]);
    if (!all.every(([, got]) => got)) return;
    const bad = all.find(([, got]) => got.status >= 400)?.[1];
    this.failure = bad ? api.refused(bad.status, bad.answer) : null;
    this.classList.remove('loading');
    if (bad && this.recover?.(this.failure)) return;
    if (!bad) {
      const answers = Object.fromEntries(all.map(([name, got]) => [name, got.answer]));
      this.data = this.read ? this.read(answers, this.where) : answers;
    }
    this.paint();
  }

  // refresh has the node look at everything now.
  refresh() { renew(); }

  // act does what a click asks for, and then shows what came of it.
  async act(deed, said) {
    try {
      await deed();
      if (said) tell(said);
    } catch (error) {
      if (error.status === undefined) console.error(error);
      tell(error.message);
    }
    this.refresh();
  }

  paint() {
    const { failure, data, where } = this;
    if (failure?.status === 404) { // what was shown is gone
      const [list, ...name] = where.path;
      draw(this, head(name.at(-1) ?? list, { where: link(to([list]), 'Back to the list') }), panel(null, {}, empty('This does not exist', 'It may have been deleted, or the address may be wrong.')));
      return;
    }
    draw(this, failure && notice('bad', failure.message), data ? this.#picture(data, where) : !failure && waiting());
  }

  #picture(data, where) {
    try {
      return this.show(data, where);
    } catch (error) { // the screen must not stay at "Loading"
      console.error(error);
      return notice('bad', `The console cannot show what the node has answered: ${error.message}`);
    }
  }
}
