// Dialogs, and short words about what was done.

import { draw, h } from './dom.js';
import { button, command } from './parts.js';

// dialog asks before something is done, and does it: run gets the values of the form. It stays open, with the reason, if that fails.
// preview, given the values, returns a promise of what is shown below the form as it changes. fields draws the form's inner part; action, the word on its button, may depend on the values, and warns(values) says whether it destroys something; commandOf, given the values, is the line for the shell that does the same.
/**
 * @param {{title: string, action: any, run: (values: any) => unknown, text?: any, danger?: boolean, warns?: (values: any) => unknown,
 *   fields?: (values: any) => unknown, commandOf?: (values: any) => string, preview?: (values: any) => Promise<any>, done?: any}} options
 */
export function dialog({ title, text, action, danger = false, warns, fields, commandOf, preview, run, done }) {
  const box = document.createElement('dialog');
  let failure = '';
  let busy = false;
  let foreseen = null;
  let typing;
  const foresee = () => {
    clearTimeout(typing);
    if (!preview) return;
    typing = setTimeout(async () => {
      const asked = values();
      const answer = await preview(asked).catch((error) => h('p', { class: 'second small' }, error.message));
      if (JSON.stringify(asked) !== JSON.stringify(values())) return;
      foreseen = answer;
      paint();
    }, 250);
  };
  const values = () => Object.fromEntries(new FormData(box.querySelector('form')));
  const submit = async (event) => {
    event.preventDefault();
    busy = true;
    failure = '';
    paint();
    try {
      const result = await run(values());
      box.close();
      const said = typeof done === 'function' ? done(result) : done;
      if (said) tell(said);
    } catch (error) {
      if (error.status === undefined) console.error(error);
      failure = error.message;
      busy = false;
      paint();
      box.querySelector('footer').scrollIntoView({ block: 'nearest' }); // the reason stands above it, and a long form may hide both
    }
  };
  const now = () => (box.querySelector('form') ? values() : {});
  const paint = () => draw(box, h('form', { method: 'dialog', onsubmit: submit, oninput: () => { paint(); foresee(); } },
    h('h2', { id: 'dialog-title' }, title),
    text && h('p', { class: 'second small' }, text),
    fields?.(now()),
    foreseen,
    commandOf && command(commandOf(now())),
    failure && h('p', { class: 'error', role: 'alert' }, failure),
    h('footer', {},
      button('Cancel', () => box.close()),
      h('button', { type: 'submit', class: `button primary ${danger || warns?.(now()) ? 'danger' : ''}`, disabled: busy }, busy ? 'Working …' : typeof action === 'function' ? action(now()) : action))));
  box.setAttribute('aria-labelledby', 'dialog-title');
  document.body.append(box);
  box.addEventListener('close', () => box.remove());
  paint();
  paint(); // the command depends on the values that the form now has
  foresee();
  box.showModal();
  if (danger) box.querySelector('footer .button').focus();
  else box.querySelector('input, select, textarea, button[type=submit]')?.focus();
}

// tell shows a sentence for a few seconds.
export function tell(text) {
  let list = document.querySelector('.toasts');
  if (!list) {
    list = document.createElement('div');
    list.className = 'toasts';
    list.setAttribute('role', 'status');
    document.body.append(list);
  }
  const line = document.createElement('p');
  draw(line, text);
  list.append(line);
  setTimeout(() => line.remove(), 4000);
}

// field is a labelled input of a dialog.
export const field = (label, name, props = {}, hint) =>
  h('label', { class: `field ${props.whole ? 'whole' : ''}` }, label, control(name, props), hint && h('small', {}, hint));

function control(name, { whole, options, text, ...props }) {
  // A control must be able to hold the present value, or saving the form would change it: a selection gets it as an option, and only a
  // textarea keeps line breaks.
  if (options && props.value !== undefined && !options.some(([value]) => value === props.value)) options = [...options, [props.value, props.value]];
  if (options) return h('select', { name, ...props }, options.map(([value, label]) => h('option', { value }, label)));
  if (text || String(props.value).includes('\n')) return h('textarea', { name, spellcheck: 'false', ...props });
  return h('input', { name, autocomplete: 'off', spellcheck: 'false', ...props });
}

export const check = (label, name, props = {}) => h('label', { class: 'check' }, h('input', { type: 'checkbox', name, ...props }), label);
