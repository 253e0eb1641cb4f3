// What the tab of a queue's messages has found and chosen, and the moves and removals that it watches.

import * as api from '../lib/api.js';
import { amend } from '../lib/view.js';
import { conditionsIn } from './finding.js';

/** @typedef {[name: string, value: string]} Condition */

export const pageSize = 10;
export const mostSummed = 100000;
const pace = 1000; // ms between two looks at running tasks
const patience = 10000; // ms after which such a look counts as unanswered

/** @returns {null} */
const nothing = () => null;

export class Browsing {
  /** All of them must hold. @type {Condition[]} */
  conditions = [];
  /** Where each page up to the present one begins: after a position, or at the token of a search through removed messages. @type {any[]} */
  pages = [0];
  /** @type {{messages: any[], after?: number, before?: number, continue?: string, examined?: number, more_as_text?: number, caveats?: object} | null} */
  found = null;
  /** @type {{groups: any[], messages: number, after?: number} | null} */
  summary = null;
  /**
   * How many messages match. With `after` or `continue`, more may.
   * @type {{messages: number, after?: number, continue?: string, groups?: any[], caveats?: object} | null}
   */
  matches = null;
  /** @type {Set<string>} */
  chosen = new Set();
  /** @type {any[]} */
  tasks = [];
  /** The last look at the tasks has failed, so it is unknown whether they still run. */
  tasksUnknown = false;
  failure = '';
  busy = false;
  /** The queue has become empty since the last look. */
  emptied = false;
  /** The conditions as the address has them; null while the tab is not shown. @type {string | null} */
  #address = null;
  /** The queue's length as last seen. @type {number | undefined} */
  #length;
  #counts = 0;
  #looks = 0;
  #watching = false;

  /**
   * @param {any} view the queue's screen
   * @param {string} at the queue's path
   */
  constructor(view, at) {
    this.view = view;
    this.at = at;
    this.watch();
  }

  /**
   * Keeps up with the screen. It looks again if the tab has just been opened, if the address has another search, or if a queue in which
   * nothing was found has changed. Messages that are shown stay, since somebody may be reading them.
   * @param {string} address the conditions in the address
   * @param {number | undefined} length of the queue
   */
  follow(address, length) {
    const changed = length !== this.#length && !this.busy; // a look that is under way may have missed the change
    if (changed) this.#length = length;
    if (address !== this.#address) {
      [this.#address, this.conditions] = [address, conditionsIn(address)];
      this.restart();
    } else if (changed && !this.narrowed && !this.found?.messages.length) {
      this.restart();
    } else if (changed) {
      this.emptied ||= length === 0;
    }
  }

  leave() { [this.#address, this.found] = [null, null]; }

  /** Looks at the first page again, with nothing ticked. */
  restart() {
    if (this.#address === null) return;
    this.chosen.clear();
    this.pages = [0];
    this.renew();
  }

  get narrowed() { return this.conditions.length > 0; }

  /** The conditions as the API takes them. */
  get select() {
    return Object.fromEntries(this.conditions.map(([name]) => [name, this.conditions.filter(([other]) => other === name).map(([, value]) => value)]));
  }

  /** The selection that a button means: what is ticked, or else what matches and was there at the last look. */
  get meant() { return this.chosen.size > 0 ? { id: [...this.chosen] } : { ...this.select, before: this.found?.before }; }

  /** Puts a search into the address, so that it outlasts a reload. @param {Condition[]} conditions */
  search(conditions) {
    this.#address = null; // the same search looks again
    amend({ find: String(new URLSearchParams(conditions)) }, true);
    this.view.paint();
  }

  // The following methods are what differs for removed messages.

  /** @param {{verb: string}} task */
  watches(task) { return task.verb !== 'replay'; }

  /** @type {(from: any) => Promise<any>} */
  fetchPage(from) { return api.post(this.at + '/messages/list', { select: { ...this.select, limit: pageSize, after: from || undefined } }); }

  async fetchMatches() { return this.narrowed ? api.post(this.at + '/messages/count', { select: this.select }) : null; }

  async fetchSummary() {
    if (!this.summary && !this.found?.messages.some((m) => m.source)) return null;
    return api.post(this.at + '/messages/count', { by: ['reason', 'source'], select: { limit: mostSummed } });
  }

  /** Returns a listed message with all of its body, or undefined if the message is gone. @type {(m: any) => Promise<any>} */
  async fetchWhole(m) {
    const select = { limit: 1, ...(m.id ? { id: m.id } : { after: m.position - 1 || undefined }) };
    const [whole] = (await api.post(this.at + '/messages/list', { select, truncate: m.payload_bytes })).messages;
    return m.id || whole?.position === m.position ? whole : undefined;
  }

  /** @param {any[]} pages */
  async look(pages) {
    const look = ++this.#looks;
    this.busy = true;
    queueMicrotask(() => this.view.paint());
    const { found, failure } = await this.#list(pages);
    if (look !== this.#looks) return;
    Object.assign(this, { pages, found, failure, busy: false, emptied: false });
    this.view.paint();
  }

  /**
   * @param {any[]} pages
   * @returns {Promise<{ found: Browsing['found'], failure: string }>}
   */
  async #list(pages) {
    try {
      return { found: await this.fetchPage(pages.at(-1)), failure: '' };
    } catch (/** @type {any} */ error) {
      return { found: null, failure: error.message.replace(/^select: \w+: /, 'A condition is not valid: ') };
    }
  }

  async #count() {
    const count = ++this.#counts;
    this.matches = null;
    const matches = await this.fetchMatches().catch(nothing);
    if (count !== this.#counts || !matches) return;
    this.matches = matches;
    this.view.paint();
  }

  async renew() {
    await Promise.all([this.look(this.pages), this.#count()]);
    this.summary = await this.fetchSummary().catch(nothing);
    this.view.paint();
  }

  /** @param {any} task one that this page has just begun */
  began(task) {
    this.tasksUnknown = false;
    this.tasks = [...this.tasks.filter((t) => t.state === 'running' && t.id !== task.id), task];
    this.restart();
    this.view.paint();
    this.view.refresh();
    if (task.state === 'running') this.watch();
  }

  // watch follows the running tasks to their ends, whoever has begun them.
  async watch() {
    if (this.#watching) return;
    this.#watching = true;
    const running = () => this.tasks.filter((t) => t.state === 'running').length;
    do {
      const asked = new Set(this.tasks.map((t) => t.id));
      /** @type {any[] | null} */
      const all = await api.get(this.at + '/messages/tasks', { signal: AbortSignal.timeout(patience) }).catch(nothing);
      this.tasksUnknown = !all;
      const before = running();
      if (all) {
        const lost = (/** @type {any} */ t) => (t.state === 'running' && asked.has(t.id) ? { ...t, state: 'lost' } : t);
        const known = this.tasks.map((t) => all.find(({ id }) => id === t.id) ?? lost(t));
        this.tasks = [...known, ...all.filter((t) => t.state === 'running' && this.watches(t) && !known.includes(t))];
      }
      if (running() < before) this.renew();
      this.view.paint();
      await new Promise((next) => { setTimeout(next, pace); });
    } while (running() > 0 && this.view.isConnected);
    this.#watching = false;
  }
}
