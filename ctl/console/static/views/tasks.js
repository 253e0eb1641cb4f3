// Moving, removing and replaying chosen messages. A node does it, so it goes on without the page.

import * as api from '../lib/api.js';
import { dialog, field } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { count, plural } from '../lib/format.js';
import { button, mark, meter } from '../lib/parts.js';
import { caveatsOf, isComplete } from './caveats.js';

/** @typedef {import('./browsing.js').Browsing} Browsing */

/** @type {Record<string, string>} */
const pastTenses = { move: 'moved', delete: 'removed', replay: 'replayed' };

/** @param {any} task */
function numbers(task) {
  const done = pastTenses[task.verb];
  const others = task.dry_run ? [[task.skipped + task.failed, task.verb === 'replay' ? 'would be left out' : 'would stay']] : [[task.skipped, 'skipped'], [task.failed, 'failed'], [task.uncertain, 'uncertain']];
  return [`${plural('message', task.done)} ${task.dry_run ? 'would be ' : ''}${done}${task.to && task.to !== task.queue ? ` to ${task.to}` : ''}`,
    ...others.filter(([n]) => n > 0).map(([n, word]) => `${count(n)} ${word}`)].join(', ') + '.';
}

/** @param {{causes: {text: string, messages: number}[]}} task */
const causes = (task) => task.causes.map((c) => h('p', { class: 'second small' }, `${count(c.messages)}: ${c.text}`,
  c.text === 'held by a consumer' && '. To get at a message that is requeued again and again, pause the queue meanwhile.'));

/**
 * tryOrder returns the task of a dry run. A dry run that outlasts its request is stopped, and its numbers are those of the first messages.
 * @type {(browsing: Browsing, route: string, order: object) => Promise<any>}
 */
export async function tryOrder({ at }, route, order) {
  const task = await api.post(`${at}/${route}`, { ...order, dry_run: true });
  if (task.state === 'running') await api.remove(`${at}/messages/tasks/${task.id}`);
  return task;
}

/**
 * ask shows what an order would do, and gives it. The selection is fixed when the question opens.
 * @param {Browsing} browsing
 * @param {string} route below the queue's path
 * @param {(values: any) => object | null} orderOf null while the form is incomplete
 * @param {any} options of the dialog, and `select` in place of what the tab has selected
 */
export function ask(browsing, route, orderOf, { select: conditions = browsing.meant, ...options }) {
  const order = (/** @type {any} */ values) => ({ select: { ...conditions, limit: values.total || undefined }, ...orderOf(values) });
  dialog({
    ...options,
    preview: async (values) => {
      if (!orderOf(values)) return null;
      const task = await tryOrder(browsing, route, order(values));
      return h('div', { role: 'status' }, h('p', {}, task.state !== 'finished' && `Of the first ${count(task.examined)}, `, numbers(task)), causes(task), caveatsOf(task.caveats),
        task.more_as_text > 0 && h('p', { class: 'second small' }, `${count(task.more_as_text)} more would match under “Decoded body contains”, and stay.`));
    },
    run: async (values) => browsing.began(await api.post(`${browsing.at}/${route}`, order(values))),
  });
}

/** @param {Browsing} browsing */
function meant({ chosen, narrowed }) {
  if (chosen.size > 0) return `the ${plural('chosen message', chosen.size)}`;
  return narrowed ? 'all messages that match' : 'all messages';
}

/**
 * @param {Browsing} browsing
 * @param {boolean} back
 */
export const askToMove = (browsing, back) => ask(browsing, 'messages/move', ({ to, rate }) => (back || to ? { back, to, rate: rate || undefined } : null), {
  title: back ? `Send ${meant(browsing)} back?` : `Move ${meant(browsing)}?`, action: 'Move',
  text: `Each leaves this queue when ${back ? 'the queue in which it died' : 'the other one'} has it safely. What does not fit there stays here. You may close this page meanwhile.`,
  fields: () => h('div', { class: 'fields' },
    !back && field('To the queue', 'to', { required: true, whole: true }),
    browsing.chosen.size === 0 && field('How many', 'total', { type: 'number', min: 1, placeholder: 'all' }),
    field('A second, at most', 'rate', { type: 'number', min: 1, placeholder: 'no limit' })),
});

/** @param {Browsing} browsing */
export const askToRemove = (browsing) => ask(browsing, 'messages/delete', () => ({}), {
  title: `Remove ${meant(browsing)}?`, action: 'Remove', danger: true,
  text: 'They are removed from all copies. A message that is gone by then, or that a consumer holds, is skipped.',
});

/** @type {Record<string, string>} */
const endings = { finished: 'Done.', cancelled: 'Stopped.', aborted: 'Aborted:', lost: 'Its node does not answer, so the outcome is unknown.' };

const resumption = 'A second replay skips the messages that are marked as replayed, and brings back the rest.';

/** Skipped messages take no time, so they do not count as progress. @param {any} task */
const shareDone = ({ done, examined, skipped, total }) => Math.max(done, examined - skipped) / Math.max(1, total - skipped);

/** @param {Browsing} browsing */
export const progress = (browsing) => browsing.tasks.map((task) => {
  const state = task.state === 'running' && browsing.tasksUnknown ? 'lost' : task.state;
  const running = state === 'running';
  const well = task.state === 'finished' && task.causes.length === 0 && isComplete(task.caveats);
  const stop = () => browsing.view.act(() => api.remove(`${browsing.at}/messages/tasks/${task.id}`));
  const close = () => {
    browsing.tasks = browsing.tasks.filter((t) => t !== task);
    browsing.view.paint();
  };
  return h('div', { class: 'notice progress', role: 'status', key: task.id },
    running ? [mark('busy'), meter(shareDone(task))] : mark(well ? 'ok' : 'warn'),
    h('div', {}, h('p', {}, [numbers(task), running ? task.note && 'Waiting:' : endings[state], state !== 'lost' && task.note].filter(Boolean).join(' ')),
      state === 'lost' && task.verb === 'replay' && h('p', {}, resumption), causes(task), caveatsOf(task.caveats)),
    running ? button('Stop', stop, 'plain danger') : button('Close', close, 'plain'));
});
