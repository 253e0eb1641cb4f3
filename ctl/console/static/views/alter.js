// The dialogs that alter a queue in place, and that end its former declarations.

import * as api from '../lib/api.js';
import { check, dialog, field } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { placed, plural } from '../lib/format.js';
import { asText, parse } from '../lib/json.js';
import { button, notice, shell, table } from '../lib/parts.js';
import { keyFields, missingExchanges, readKeys, withoutFields } from './keys.js';

/**
 * @typedef {Record<string, any>} Queue
 * @typedef {{refresh: () => void}} Page
 * @typedef {{set?: Record<string, unknown>, unset?: string[], type?: string, durable?: boolean, finish?: boolean}} Change the body of the request
 * @typedef {{name: string, before: string, after: string}} Setting
 * @typedef {{changes: boolean, settings: Setting[], refusals: string[], warnings: string[], effects?: import('../lib/consent.js').Effect[]}} Plan
 */

/**
 * @param {Page} page
 * @param {{queue: Queue, at: string, ring: {former_declarations?: number}}} data
 */
export const alterButtons = (page, { queue: q, at, ring }) => !q.exclusive && [
  button('Alter', () => alter(page, q, at)),
  Boolean(ring.former_declarations) && button('End former declarations', () => finish(page, q, at, ring.former_declarations ?? 0)),
];

/** The queue's arguments without its type, which has a field of its own. @param {Queue} q */
const argumentsOf = (q) => Object.fromEntries(Object.entries(q.arguments ?? {}).filter(([key]) => key !== 'x-queue-type'));

/**
 * @param {Page} page
 * @param {Queue} q
 * @param {string} at
 */
function alter(page, q, at) {
  const others = withoutFields('queue', argumentsOf(q));
  dialog({
    title: `Alter ${placed(q.name, q.vhost)}`, action: 'Alter it', done: outcomeOf,
    text: 'The queue keeps its messages, bindings and consumers. Clients may then declare it in the former or the new way.',
    fields: () => h('div', { class: 'fields' },
      q.type !== 'stream' && field('Type', 'type', { value: q.type, options: [['classic', 'classic'], ['quorum', 'quorum']] }),
      !q.durable && h('div', { class: 'whole' }, check('Make it durable', 'durable')),
      h('fieldset', { class: 'fields whole' }, h('legend', {}, 'Usual arguments'), keyFields('queue', argumentsOf(q))),
      field('Other arguments, as JSON', 'arguments', { text: true, whole: true, value: Object.keys(others).length > 0 ? JSON.stringify(others) : '' })),
    preview: async (values) => {
      const change = changeOf(q, values);
      if (!asksForChange(change)) return null;
      const { effects, content } = planView(await api.post(at + '/alter', { ...change, dry_run: true }));
      return { effects, content: [content, await missingExchanges(q.vhost, change.set ?? {}, effects)] };
    },
    commandOf: (values, accepted) => {
      try {
        return commandOf(q, Object.keys(values).length > 0 ? changeOf(q, values) : {}, accepted);
      } catch {
        return commandOf(q, {}); // the preview says what is wrong with the form
      }
    },
    run: async (values, consent) => {
      const change = changeOf(q, values);
      if (!asksForChange(change)) return { changes: false };
      const plan = await api.post(at + '/alter', change, consent);
      page.refresh();
      const { overruled } = await api.get(at + '/ring?columns=overruled').catch(() => ({})); // the queue is altered all the same
      return { ...plan, keptByPolicy: keptByPolicy(q, change, plan, overruled ?? []) };
    },
  });
}

/**
 * Returns the settings that a policy decides, although the change has set or removed their arguments.
 * @type {(q: Queue, change: Change, plan: Plan, overruled: string[]) => Setting[]}
 */
const keptByPolicy = (q, { set = {}, unset = [] }, plan, overruled) => plan.settings.filter(({ name, after }) => {
  const argument = `x-${name}`;
  return (Object.hasOwn(set, argument) && overruled.includes(argument)) || (unset.includes(argument) && after && name in q.effective_policy_definition);
});

/** @param {Plan & {keptByPolicy: Setting[]}} plan */
function outcomeOf({ changes, keptByPolicy: kept }) {
  if (!changes) return 'Nothing has changed';
  if (kept.length === 0) return 'The queue is altered';
  return `The arguments are saved, but a policy sets ${kept.map((s) => `${s.name} to ${s.after}`).join(' and ')}`;
}

/**
 * @param {Page} page
 * @param {Queue} q
 * @param {string} at
 * @param {number} former how many former declarations the queue admits
 */
function finish(page, q, at, former) {
  dialog({
    title: `End ${plural('former declaration', former)} of ${q.name}?`, action: 'End them', done: 'Only the present declaration is admitted',
    text: 'A client that declares the queue in a former way is refused from then on.', commandOf: () => commandOf(q, { finish: true }),
    preview: async () => planView({ ...await api.post(at + '/alter', { finish: true, dry_run: true }), settings: [] }),
    run: async () => { await api.post(at + '/alter', { finish: true }); page.refresh(); },
  });
}

/**
 * Returns only what the form has changed, so that the dialog does not undo another operator's change.
 * @param {Queue} q
 * @param {Record<string, string>} values
 * @returns {Change}
 */
function changeOf(q, values) {
  const [had, wanted] = [argumentsOf(q), readKeys('queue', values, readOthers(values.arguments))];
  return {
    set: Object.fromEntries(Object.entries(wanted).filter(([key, value]) => JSON.stringify(value) !== JSON.stringify(had[key]))),
    unset: Object.keys(had).filter((key) => !Object.hasOwn(wanted, key)),
    type: values.type === q.type ? undefined : values.type,
    durable: values.durable === 'on',
  };
}

/** @param {string} [text] */
function readOthers(text = '') {
  try {
    return text.trim() ? parse(text) : {};
  } catch {
    throw Object.assign(api.refusal(400, 'The other arguments are not valid JSON.'), { typed: text });
  }
}

/** @param {Change} change */
const asksForChange = ({ set = {}, unset = [], type, durable }) => Object.keys(set).length + unset.length > 0 || Boolean(type) || durable;

/**
 * @param {Queue} q
 * @param {Change} change
 * @param {string} [accepted] the losses that the user has accepted
 */
function commandOf(q, { set = {}, unset = [], type, ...flags }, accepted) {
  const options = [
    ...(q.vhost === '/' ? [] : ['-p', q.vhost]), ...Object.entries(set).flatMap(([key, value]) => ['--set', `${key}=${asText(value)}`]),
    ...unset.flatMap((key) => ['--unset', key]), ...(type ? ['--type', type] : []),
    ...Object.entries(flags).filter(([, on]) => on).map(([flag]) => '--' + flag), ...(accepted ? ['--accept', accepted] : []),
  ];
  return ['rabbitmqctl', 'alter_queue', ...options, ...(q.name.startsWith('-') ? ['--'] : []), q.name].map(shell).join(' ');
}

/** Returns the preview of a plan: the settings that change, the refusals, the warnings and the effects. @param {Plan} plan */
function planView({ settings, refusals, warnings, effects }) {
  const changed = settings.filter((s) => s.before !== s.after);
  /** @type {{head: string, cell: (s: Setting) => string}[]} */
  const columns = [
    { head: 'Effective setting', cell: (s) => s.name }, { head: 'Before', cell: (s) => s.before || 'not set' }, { head: 'After', cell: (s) => s.after || 'not set' },
  ];
  const content = [
    changed.length > 0 && table(columns, changed),
    refusals.map((text) => notice('bad', `Refused: ${text}.`)),
    warnings.map((text) => notice('warn', `Note: ${text}.`)),
  ];
  return { effects: effects ?? [], content };
}
