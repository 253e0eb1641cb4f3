// The node refuses a change that would lose something until the request accepts that loss. This module asks the user for that consent.

import { h } from './dom.js';
import { notice } from './parts.js';

/** @typedef {{kind: string, loss: boolean, vhost: string, text: string, lead?: string, remedy?: string, accept?: string}} Effect what a change would do, as the node reports it */

/** @type {Record<string, string>} */
const labels = {
  drops: 'Accept that messages are dropped',
  deletes: 'Accept that queues are deleted',
  copies: 'Accept that messages are less safe',
  routes: 'Accept that routes end',
  lockout: 'Accept that you lose access',
};

/** The deletion of a dead letter exchange ends both bindings and routes, and each needs a label of its own. @param {Effect} loss */
const labelOf = ({ kind, lead }) => (lead === 'the bindings of' ? 'Accept that bindings are removed' : labels[kind] ?? `Accept ${kind}`);

/** @param {string} text */
const sentence = (text) => `${text[0].toUpperCase()}${text.slice(1)}.`;

/** Words an effect and its remedy. @param {Effect} effect */
const described = ({ text, remedy }) => [text, remedy].filter((part) => part !== undefined).map(sentence).join(' ');

/** Shows effects that the user is not asked about. @param {Effect[]} effects */
export const effectNotices = (effects) => effects.map((effect) => notice('warn', effect.loss ? h('strong', {}, described(effect)) : described(effect)));

/** A loss stays the same while only its numbers change. @param {Effect} loss */
const identityOf = ({ vhost, accept, text }) => JSON.stringify([vhost, accept, text.replace(/\d[\d,]* (message|consumer)s?/g, '$1')]);

/** Consent holds the losses that a change would cause, and those that the user has accepted. */
export class Consent {
  /** @type {Map<string, Effect>} by their identities */
  #losses = new Map();
  /** @type {Set<string>} */
  #ticked = new Set();

  /** Takes the effects of the change. A loss that was ticked before stays ticked. @param {Effect[]} effects */
  ask(effects) {
    this.#losses = new Map(effects.filter((effect) => effect.loss).map((loss) => [identityOf(loss), loss]));
    this.#ticked = new Set([...this.#ticked].filter((identity) => this.#losses.has(identity)));
  }

  /** Forgets the losses and the consent, which were about other values of the form. */
  withdraw() {
    this.ask([]);
  }

  get isAsked() {
    return this.#losses.size > 0;
  }

  get isMissing() {
    return this.#ticked.size < this.#losses.size;
  }

  /** The value of the header Warren-Accept, and of the option --accept. */
  get accepted() {
    return [...new Set([...this.#losses].filter(([identity]) => this.#ticked.has(identity)).map(([, loss]) => loss.accept))].join(',');
  }

  /** Draws a checkbox for each loss. The checkboxes have no names, so they are not among the form's values. @param {() => void} changed */
  draw(changed) {
    /** @param {[string, Effect]} entry */
    const checkbox = ([identity, loss]) => {
      const oninput = (/** @type {Event & {target: HTMLInputElement}} */ event) => {
        event.stopPropagation(); // the form would take this for a change of its values
        if (event.target.checked) this.#ticked.add(identity);
        else this.#ticked.delete(identity);
        changed();
      };
      return h('label', { key: identity, class: 'check' }, h('input', { type: 'checkbox', checked: this.#ticked.has(identity), oninput }),
        h('span', {}, h('strong', {}, labelOf(loss)), h('span', { class: 'block' }, described(loss))));
    };
    const title = `Nothing has changed yet. To go on, accept ${this.#losses.size > 1 ? `each of these ${this.#losses.size} losses` : 'this loss'}.`;
    return this.isAsked && h('div', { key: 'losses', class: 'losses', role: 'group', 'aria-labelledby': 'losses-title', tabindex: -1 },
      h('p', { id: 'losses-title', role: 'alert' }, title), [...this.#losses].map(checkbox));
  }
}
