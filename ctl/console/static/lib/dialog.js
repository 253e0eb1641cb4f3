// Dialogs, and short words about what was done.

import * as api from './api.js';
import { chosen } from './choices.js';
import { Consent, effectNotices } from './consent.js';
import { draw, h } from './dom.js';
import { button, command } from './parts.js';
import { fieldOf, inWords } from './refusals.js';

const repaintPause = 500; // ms; a dialog may show figures of the screen behind it

const typingPause = 250; // ms after the last key, before the preview is asked for

const mustBeSeenMark = 'data-must-be-seen';

// mustBeSeen marks a preview that warns of something for which the node does not refuse, so that a form which is submitted quickly stops to show it.
export const mustBeSeen = (content) => h('div', { [mustBeSeenMark]: 'true' }, content);

// failedPreview words the failure of a preview. If the server has not answered, a warning may be missing, so the failure must be seen.
function failedPreview(error) {
  const text = h('p', { class: 'second small' }, error.message);
  return error.status === 0 || error.status >= 500 ? mustBeSeen(text) : text;
}

// foresight brings the answer of a preview into one form: {content, effects, refusal, mustStop}.
function foresight(answer) {
  const { content, effects: all = [], refusal } = answer?.effects ? answer : { content: answer };
  const effects = all.filter((effect) => effect.kind !== 'rights'); // such an effect only repeats what the dialog of a user or a permission says
  const hasNote = effects.some((effect) => effect.kind === 'note') && !effects.some((effect) => effect.loss); // a loss stops the form anyway
  return { content, effects, refusal, mustStop: hasNote || [content].flat().some((part) => part?.props?.[mustBeSeenMark]) };
}

const screen = () => location.hash.split('?')[0];

// dialog asks before something is done, and does it: run gets the values of the form. It stays open, with the reason, if that fails.
// preview, given the values, returns a promise of what is shown below the form as it changes. fields draws the form's inner part; action, the word on its button, may depend on the values, and warns(values) says whether it destroys something; commandOf, given the values, is the line for the shell that does the same.
// text may be a function, which keeps its figures up to date. A dialog closes when its screen is left. What it has begun then goes on, and
// its outcome is told.
// A preview may also return {effects, content, refusal}, as api.whatIf does; the dialog then shows those effects of the change.
// The dialog asks for consent to each loss: at once if it has no fields, and otherwise when the node has refused the submitted form. run passes
// its second argument on as the options of its request, which then accepts what the user has ticked. effects are those of an earlier refusal.
/**
 * @param {{title: string, action: any, run: (values: any, consent: {accept: string}) => unknown, effects?: any[],
 *   text?: any, danger?: boolean, warns?: (values: any) => unknown,
 *   fields?: (values: any) => unknown, commandOf?: (values: any, accepted: string) => string, preview?: (values: any) => Promise<any>, done?: any}} options
 */
export function dialog({ title, text, action, danger = false, warns, fields, commandOf, preview, run, done, effects }) {
  const box = document.createElement('dialog');
  const typed = new Map(); // what the user has put into each field, also into one that is not shown at present
  const consent = new Consent();
  let failure = null; // {message, field}
  let busy = false;
  let foreseen = foresight(null);
  let outdated = !!preview; // foreseen is about other values
  let checking = false; // the form is submitted, and waits for its preview
  let typing;
  const renewPreview = async () => {
    clearTimeout(typing);
    const asked = values();
    const answer = await preview(asked).catch(failedPreview);
    if (JSON.stringify(asked) !== JSON.stringify(values())) return;
    [foreseen, outdated] = [foresight(answer), false];
    if (Object.keys(asked).length === 0 && !consent.isAsked) consent.ask(foreseen.effects);
    paint();
  };
  const foresee = (pause) => {
    clearTimeout(typing);
    if (preview) typing = setTimeout(renewPreview, pause);
  };
  // mayGoOn shows the preview of a form that was submitted before it came. The user must submit again if the preview has to be seen.
  const mayGoOn = async () => {
    checking = true;
    paint();
    await renewPreview();
    checking = false;
    paint();
    if (foreseen.mustStop) showWarning();
    if (consent.isMissing) showLosses();
    return box.open && !outdated && !foreseen.mustStop && !consent.isMissing;
  };
  const showWarning = () => {
    foreseen.wasShown = true;
    for (const part of ['footer', '.foreseen']) box.querySelector(part)?.scrollIntoView({ block: 'nearest' });
  };
  // A long form that is submitted with Enter may have its warning below the window's edge.
  const hidesWarning = () => foreseen.mustStop && !foreseen.wasShown &&
    box.querySelector('.foreseen').getBoundingClientRect().bottom > box.getBoundingClientRect().bottom;
  const values = () => (box.querySelector('form') ? Object.fromEntries(new FormData(box.querySelector('form'))) : {});
  const submit = async (event) => {
    event.preventDefault();
    if (consent.isMissing) return;
    if (preview && outdated && !await mayGoOn()) return;
    if (hidesWarning()) return showWarning();
    const given = values();
    busy = true;
    failure = null;
    paint();
    try {
      const result = await run(given, { accept: consent.accepted });
      box.close();
      const said = typeof done === 'function' ? done(result) : done;
      if (said) tell(said);
    } catch (error) {
      if (error.status === undefined) console.error(error);
      if (!box.open) return tell(`${title.replace(/\?$/, '')}: ${error.message}`);
      busy = false;
      if (error.effects) return JSON.stringify(given) === JSON.stringify(values()) ? askConsent(error.effects) : paint();
      failure = { message: error.message, field: fieldOf(error, given) };
      paint();
      (box.querySelector('.field .error') ?? box.querySelector('footer')).scrollIntoView({ block: 'nearest' }); // a long form may hide the reason
      box.querySelector('[aria-invalid]')?.focus();
    }
  };
  const askConsent = (refused) => {
    consent.ask(refused);
    paint();
    showLosses();
  };
  const showLosses = () => {
    box.scrollTop = box.scrollHeight;
    box.querySelector('.losses')?.focus(); // not a checkbox, which the next key that is typed could tick
  };
  const oninput = ({ target }) => {
    consent.withdraw();
    if (target.type !== 'checkbox') typed.set(target.name, target.value);
    outdated = true;
    paint();
    foresee(typingPause);
  };
  const form = (v) => {
    const inner = h('div', {}, fields?.(v));
    for (const [name, typedText] of typed) hintAtBlanks(inner, name, typedText);
    const atField = failure && markField(inner, failure);
    const shown = [
      foreseen.content, effectNotices(foreseen.effects.filter((effect) => !(effect.loss && consent.isAsked))),
      foreseen.refusal && !failure && h('p', { class: 'second small' }, `The node would refuse this: ${inWords(foreseen.refusal)}`),
    ].flat(Infinity).filter(Boolean);
    return h('form', { method: 'dialog', onsubmit: submit, oninput },
      h('h2', { id: 'dialog-title' }, title),
      text && h('p', { class: 'second small' }, typeof text === 'function' ? text() : text),
      inner.children,
      shown.length > 0 && h('div', { key: 'foreseen', class: `foreseen stack ${outdated ? 'loading' : ''}`, [mustBeSeenMark]: foreseen.mustStop }, shown),
      commandOf && command(commandOf(v, consent.accepted)),
      failure && !atField && h('p', { key: 'failure', class: 'error', role: 'alert' }, failure.message),
      busy && h('p', { key: 'busy', class: 'second small' }, 'This can no longer be cancelled. It goes on if you close the dialog.'),
      consent.draw(paint),
      h('footer', { key: 'footer' },
        button(busy ? 'Close the dialog' : 'Cancel', () => box.close()),
        h('button', { type: 'submit', class: `button primary ${danger || warns?.(v) || consent.accepted ? 'danger' : ''}`, disabled: busy || checking || consent.isMissing }, busy ? 'Working …' : typeof action === 'function' ? action(v) : action)));
  };
  // Fields depend on the values, and the values on the fields that are there. So the form is drawn until it agrees with itself.
  const paint = () => {
    for (let drawn, round = 0; round < 4 && drawn !== JSON.stringify(values()); round++) {
      drawn = JSON.stringify(values());
      draw(box, form(values()));
      for (const control of box.querySelectorAll('[name]')) {
        if (typed.has(control.name) && control.value !== typed.get(control.name)) control.value = typed.get(control.name);
      }
    }
  };
  const [home, open, repainting] = [screen(), new AbortController(), setInterval(paint, repaintPause)];
  addEventListener('hashchange', () => screen() !== home && box.close(), { signal: open.signal });
  api.onSignedOut(() => box.close(), { signal: open.signal });
  box.setAttribute('aria-labelledby', 'dialog-title');
  document.body.append(box);
  box.addEventListener('close', () => { open.abort(); clearInterval(repainting); clearTimeout(typing); box.remove(); });
  paint();
  foresee(0);
  box.showModal();
  if (effects) askConsent(effects);
  else if (danger) box.querySelector('footer .button').focus();
  else box.querySelector('input, select, textarea, button[type=submit]')?.focus();
}

// findField returns the label of a field with its control, or undefined if the form has no such field.
function findField(node, name) {
  const control = node.tag === 'label' && name && node.children.find((child) => child.props?.name === name);
  return control ? { label: node, control } : node.children?.map((child) => findField(child, name)).find(Boolean);
}

// markField puts the reason of a failure below its field, and says whether the form has that field.
function markField(node, failure) {
  const found = findField(node, failure.field);
  if (!found) return false;
  found.control.props['aria-invalid'] = 'true';
  found.label.children.push(h('span', { class: 'error', role: 'alert' }, failure.message));
  return true;
}

// hintAtBlanks points out blanks at the ends of a typed name, which nobody could see in a list later.
function hintAtBlanks(node, name, text) {
  const found = text !== text.trim() && findField(node, name);
  if (!found || found.control.tag !== 'input' || found.control.props.type === 'password' || found.control.props.inputmode) return;
  let hint = `This ${text === text.trimEnd() ? 'begins' : 'ends'} with a blank, which counts as a part of it.`;
  if (text.trim() === '') hint = 'This has nothing but blanks, so it will look empty.';
  found.label.children.push(h('small', { class: 'hint', role: 'status' }, hint));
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

// field is a labelled input of a dialog. Its key keeps what it holds when other fields come and go.
export const field = (label, name, props = {}, hint) =>
  h('label', { key: name, class: `field ${props.whole ? 'whole' : ''}` }, label, control(name, props), hint && h('small', {}, hint));

// vhostField chooses among virtual hosts. It begins with the one that the form is about, or else with that of the sidebar.
/** @type {(names: string[], about?: string) => unknown} */
export const vhostField = (names, about) =>
  field('Virtual host', 'vhost', { value: about || chosen('vhost') || names[0], options: names.map((name) => [name, name]) });

function control(name, { whole, options, text, ...props }) {
  // A control must be able to hold the present value, or saving the form would change it: a selection gets it as an option, and only a
  // textarea keeps line breaks.
  if (options && props.value !== undefined && !options.some(([value]) => value === props.value)) options = [...options, [props.value, props.value]];
  if (options) return h('select', { name, ...props }, options.map(([value, label]) => h('option', { value }, label)));
  if (text || String(props.value).includes('\n')) return h('textarea', { name, spellcheck: 'false', ...props });
  return h('input', { name, autocomplete: 'off', spellcheck: 'false', ...props });
}

export const check = (label, name, props = {}) => h('label', { class: 'check' }, h('input', { type: 'checkbox', name, ...props }), label);
