// The node refuses a change that would lose something until the request accepts that loss. This module asks the user for that consent.

import { h } from './dom.js';

/** @typedef {{kind: string, loss: boolean, text: string, remedy?: string, accept?: string}} Effect what a change would do, as the node reports it */

/** @type {Record<string, string>} */
const labels = {
  drops: 'Accept that messages are dropped',
  deletes: 'Accept that queues are deleted',
  copies: 'Accept that messages are less safe',
  routes: 'Accept that routes end',
  lockout: 'Accept that you lose access',
};

/** @param {string} text */
const sentence = (text) => `${text[0].toUpperCase()}${text.slice(1)}.`;

/** Words an effect and its remedy. @param {Effect} effect */
export const described = ({ text, remedy }) => [text, remedy].filter((part) => part !== undefined).map(sentence).join(' ');

/** Returns the value that accepts one kind of loss for one object. @type {(kind: string, name: string) => string} */
export const acceptance = (kind, name) => `${kind}:${encodeURIComponent(name)}`;

/** Consent holds the losses for which the node has refused a request, and the kinds that the user has accepted since. */
export class Consent {
  /** @type {Effect[]} */
  #losses = [];
  /** @type {Set<string>} */
  #ticked = new Set();

  /** Takes the effects of a refusal. A kind stays ticked only if it concerns the same objects as before. @param {Effect[]} effects */
  ask(effects) {
    const accepted = this.#acceptances();
    this.#losses = effects.filter((effect) => effect.loss);
    for (const kind of this.#ticked) {
      if (this.#of(kind).some((loss) => !accepted.includes(loss.accept))) this.#ticked.delete(kind);
    }
  }

  /** Forgets the losses and the consent, which were about other values of the form. */
  withdraw() {
    this.#losses = [];
    this.#ticked.clear();
  }

  get isMissing() {
    return this.#losses.some((loss) => !this.#ticked.has(loss.kind));
  }

  /** The value of the header Warren-Accept, and of the option --accept. */
  get accepted() {
    return [...new Set(this.#acceptances())].join(',');
  }

  /** Draws one checkbox for each kind of loss. The checkboxes have no names, so they are not among the form's values. @param {() => void} changed */
  draw(changed) {
    /** @param {string} kind */
    const checkbox = (kind) => {
      const oninput = (/** @type {Event & {target: HTMLInputElement}} */ event) => {
        event.stopPropagation(); // the form would take this for a change of its values
        if (event.target.checked) this.#ticked.add(kind);
        else this.#ticked.delete(kind);
        changed();
      };
      return h('label', { key: kind, class: 'check' }, h('input', { type: 'checkbox', checked: this.#ticked.has(kind), oninput }),
        h('span', {}, h('strong', {}, labels[kind] ?? `Accept ${kind}`), this.#of(kind).map((loss) => h('span', { class: 'block' }, described(loss)))));
    };
    const kinds = [...new Set(this.#losses.map((loss) => loss.kind))];
    return kinds.length > 0 && h('div', { key: 'losses', class: 'losses', role: 'group', 'aria-labelledby': 'losses-title', tabindex: -1 },
      h('p', { id: 'losses-title', role: 'alert' }, 'Nothing has changed yet. To go on, accept each loss.'), kinds.map(checkbox));
  }

  /** @param {string} kind */
  #of(kind) {
    return this.#losses.filter((loss) => loss.kind === kind);
  }

  #acceptances() {
    return this.#losses.filter((loss) => this.#ticked.has(loss.kind)).map((loss) => loss.accept);
  }
}
