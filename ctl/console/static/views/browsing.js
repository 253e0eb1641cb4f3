// What the tab of a queue's messages has found and chosen, and the moves and removals that it watches.

import * as api from '../lib/api.js';

export const pageSize = 10;
const mostSummed = 100000;
const pace = 1000; // ms between two looks at running tasks

/** @returns {null} */
const nothing = () => null;

export class Browsing {
  /** @type {Record<string, string>} */
  conditions = {};
  /** The position after which each page up to the present one begins. */
  pages = [0];
  /** @type {{messages: any[], after?: number, before?: number, examined?: number, more_as_text?: number} | null} */
  found = null;
  /** @type {{groups: any[], messages: number, after?: number} | null} */
  summary = null;
  /** @type {Set<string>} */
  chosen = new Set();
  /** @type {any[]} */
  tasks = [];
  failure = '';
  busy = false;
  #looks = 0;
  #watching = false;

  /**
   * @param {any} view the queue's screen
   * @param {string} at the queue's path
   */
  constructor(view, at) {
    this.view = view;
    this.at = at;
    this.renew();
    this.watch();
  }

  get narrowed() { return Object.keys(this.conditions).length > 0; }

  /** The selection that a button means: what is ticked, or else what matches and was there at the last look. */
  get meant() { return this.chosen.size > 0 ? { id: [...this.chosen] } : { ...this.conditions, before: this.found?.before }; }

  /** @param {Record<string, string>} conditions */
  search(conditions) {
    this.conditions = conditions;
    this.chosen.clear();
    return this.look([0]);
  }

  /** @param {number[]} pages */
  async look(pages) {
    const look = ++this.#looks;
    this.busy = true;
    queueMicrotask(() => this.view.paint());
    const { found, failure } = await this.#list(pages);
    if (look !== this.#looks) return;
    Object.assign(this, { pages, found, failure, busy: false });
    this.view.paint();
  }

  /**
   * @param {number[]} pages
   * @returns {Promise<{ found: Browsing['found'], failure: string }>}
   */
  async #list(pages) {
    try {
      const select = { ...this.conditions, limit: pageSize, after: pages.at(-1) || undefined };
      return { found: await api.post(this.at + '/messages/list', { select }), failure: '' };
    } catch (/** @type {any} */ error) {
      return { found: null, failure: error.message.replace(/^select: \w+: /, 'A condition is not valid: ') };
    }
  }

  async renew() {
    await this.look(this.pages);
    if (!this.summary && !this.found?.messages.some((m) => m.source)) return;
    this.summary = await api.post(this.at + '/messages/count', { by: ['reason', 'source'], select: { limit: mostSummed } }).catch(nothing);
    this.view.paint();
  }

  /** @param {any} task one that this page has just begun */
  began(task) {
    this.tasks = [...this.tasks.filter((t) => t.state === 'running' && t.id !== task.id), task];
    this.chosen.clear();
    this.pages = [0];
    this.renew();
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
      const all = await api.get(this.at + '/messages/tasks').catch(nothing);
      const before = running();
      if (all) {
        const lost = (/** @type {any} */ t) => (t.state === 'running' && asked.has(t.id) ? { ...t, state: 'lost' } : t);
        const known = this.tasks.map((t) => all.find(({ id }) => id === t.id) ?? lost(t));
        this.tasks = [...known, ...all.filter((t) => t.state === 'running' && !known.includes(t))];
      }
      if (running() < before) this.renew();
      this.view.paint();
      await new Promise((next) => { setTimeout(next, pace); });
    } while (running() > 0 && this.view.isConnected);
    this.#watching = false;
  }
}
