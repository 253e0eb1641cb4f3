// The messages of a virtual host as they are published and delivered.

import { access, notShown } from '../lib/access.js';
import * as api from '../lib/api.js';
import { chosen } from '../lib/choices.js';
import { h } from '../lib/dom.js';
import { bytes, time } from '../lib/format.js';
import { parse } from '../lib/json.js';
import { badge, button, command, ctl, empty, head, link, notice, panel, table } from '../lib/parts.js';
import { View, amend, to } from '../lib/view.js';

/**
 * @typedef {{name: string, tracing: boolean}} VHost
 * @typedef {{id: number, time: number, routing_key: string, payload: string, payload_bytes: number, payload_encoding: string,
 *   properties: {headers: Record<string, any>}}} Traced
 */

const shown = 100; // the newest messages
const paintPause = 250; // ms between two pictures
const retryPause = 2000; // ms before a stream that has ended is opened again

class Trace extends View {
  /** @type {Traced[]} */
  #messages = [];
  /** @type {Traced[] | null} what is shown while the page is paused */
  #frozen = null;
  /** @type {{vhost?: string, stop?: AbortController}} */
  #stream = {};
  #refusal = '';
  #open = false;
  #count = 0;
  #paintPlanned = false;

  asks = () => ({ vhosts: 'vhosts?columns=name,tracing', access });

  disconnectedCallback() {
    super.disconnectedCallback();
    this.#follow(undefined);
  }

  /**
   * @param {{vhosts: VHost[], access: import('../lib/access.js').Access}} data
   * @param {{query: Record<string, string>}} where
   */
  show({ vhosts: all, access: seen }, { query }) {
    const vhosts = all.filter((one) => seen.listed.includes(one.name));
    const v = vhosts.find((one) => one.name === (query.vhost ?? chosen('vhost'))) ?? vhosts[0];
    if (!v) return [head('Live messages'), panel(null, {}, notShown(seen, 'Messages'))];
    this.#follow(v.tracing && this.isConnected ? v.name : undefined);
    const administrator = api.may(this.where.user, 'administrator');
    /** @param {boolean} tracing */
    const turn = (tracing) => () => this.act(() => api.change(api.path`vhosts/${v.name}`, { tracing }), tracing ? 'Tracing is on' : 'Tracing is off');
    const choice = h('select', {
      'aria-label': 'Virtual host', value: v.name, onchange: (/** @type {{target: HTMLSelectElement}} */ e) => amend({ vhost: e.target.value }),
    }, vhosts.map(({ name }) => h('option', { value: name }, name)));
    return [
      head('Live messages', {
        about: `The newest ${shown} publishes and deliveries. Queues and their consumers are not disturbed.`,
        actions: [choice, v.tracing && administrator && button('Turn tracing off', turn(false))],
      }),
      v.tracing ? this.#list(v.name) : panel(null, {}, empty('Tracing is off in this virtual host',
        'While it is on, everybody who may read amq.rabbitmq.trace sees all its messages.',
        administrator ? button('Turn tracing on', turn(true), 'primary') : command(ctl('trace_on', v.name)))),
    ];
  }

  /** @param {string} vhost */
  #list(vhost) {
    if (this.#refusal) return notice('bad', this.#refusal);
    const rows = this.#frozen ?? this.#messages;
    const toggle = () => {
      this.#frozen = this.#frozen ? null : this.#messages;
      this.paint();
    };
    return panel('Messages', { actions: button(this.#frozen ? 'Go on' : 'Pause', toggle) },
      rows.length === 0 ? empty(this.#open ? 'Waiting for messages' : 'Connecting', null)
        : table(columns(vhost), rows, { key: (/** @type {Traced} */ m) => String(m.id), label: 'Live messages' }));
  }

  /** @param {string | undefined} vhost the one to follow from now on */
  #follow(vhost) {
    if (vhost === this.#stream.vhost) return;
    this.#stream.stop?.abort();
    const stop = new AbortController();
    this.#stream = { vhost, stop };
    [this.#messages, this.#frozen, this.#refusal, this.#open] = [[], null, '', false];
    if (vhost !== undefined) this.#listen(vhost, stop.signal);
  }

  /**
   * @param {string} vhost
   * @param {AbortSignal} signal
   */
  async #listen(vhost, signal) {
    while (!signal.aborted) {
      try {
        const reader = (await api.stream(api.path`trace/${vhost}`, { signal })).getReader();
        [this.#refusal, this.#open] = ['', true];
        this.#paintSoon();
        for (let text = '', piece = await reader.read(); !piece.done; piece = await reader.read()) {
          const events = (text + piece.value).split('\n\n');
          text = events.pop() ?? '';
          this.#take(events);
        }
      } catch (error) {
        if (signal.aborted) return;
        const { message, status } = /** @type {Error & {status?: number}} */ (error);
        const denied = status === 401 || status === 403;
        this.#refusal = denied ? 'To follow messages you need permission to read amq.rabbitmq.trace, and to use a queue named amq.gen-….' : message;
        this.#paintSoon();
        if (denied) return; // asking again would only fill the log
      }
      await new Promise((next) => setTimeout(next, retryPause));
    }
  }

  /** @param {string[]} events */
  #take(events) {
    const fresh = events.filter((e) => e.startsWith('data:')).slice(-shown).map((e) => ({ ...parse(e.slice('data:'.length)), id: this.#count++ }));
    this.#messages = [...fresh.reverse(), ...this.#messages].slice(0, shown);
    this.#paintSoon();
  }

  #paintSoon() {
    if (this.#paintPlanned) return;
    this.#paintPlanned = true;
    setTimeout(() => {
      this.#paintPlanned = false;
      if (this.isConnected) this.paint();
    }, paintPause);
  }
}
customElements.define('view-trace', Trace);

/**
 * @param {string} vhost
 * @returns {({cell: (m: Traced) => unknown} & Record<string, unknown>)[]}
 */
function columns(vhost) {
  /** @param {string} name */
  const queue = (name) => link(to(['queues', vhost, name]), name);
  /** @param {Traced} m */
  const way = ({ routing_key: key, properties: { headers } }) => {
    if (key.startsWith('deliver.')) return [badge('', headers.redelivered ? 'again' : 'delivered'), ' from ', queue(key.slice('deliver.'.length))];
    if (headers.routed_queues.length === 0) return [badge('warn', 'published'), ' to no queue'];
    return [badge('ok', 'published'), ' to ', headers.routed_queues.map((/** @type {string} */ name, /** @type {number} */ i) => [i > 0 && ', ', queue(name)])];
  };
  return [
    { head: 'Time', from: 's', tight: true, cell: (m) => time(m.time) },
    { head: 'What', class: 'name', cell: way },
    { head: 'Exchange', from: 'm', cell: (m) => m.properties.headers.exchange_name || '(default)' },
    { head: 'Routing key', from: 'm', cell: (m) => m.properties.headers.routing_keys.join(', ') },
    { head: 'User', from: 'l', cell: (m) => m.properties.headers.user },
    { head: 'Size', from: 's', number: true, cell: (m) => bytes(m.payload_bytes) },
    { head: 'Body', class: 'name', cell: (m) => (m.payload_encoding === 'base64' ? 'not text' : h('code', {}, m.payload.slice(0, 200))) },
  ];
}
