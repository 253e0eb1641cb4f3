// What can be brought back after a deletion or a purge, and what cannot.

import * as api from '../lib/api.js';
import { plural } from '../lib/format.js';
import { notice } from '../lib/parts.js';
import { period } from './deleted.js';

/** @typedef {Record<string, any>} Queue */

/** The columns of a queue that the functions here read. */
export const undoColumns = 'type,durable,exclusive,auto_delete,messages,messages_persistent,warren_figures_known';

/** Quorum queues and streams write all messages to disk. @param {Queue} q */
const persistentIn = (q) => (q.type === 'classic' ? q.messages_persistent : q.messages) ?? 0;

/** @param {Queue} q */
const isStored = (q) => q.durable && !q.exclusive;

/** @param {Queue} q */
const isKept = (q) => isStored(q) && (!q.auto_delete || !q.warren_figures_known || persistentIn(q) > 0);

/** @param {Queue} q */
const lostOf = (q) => (q.messages ?? 0) - (isKept(q) ? persistentIn(q) : 0);

/**
 * Returns the part of a deletion's dialog that says what an undeletion would bring back. That part is drawn again and again, and calls
 * queuesOf each time, because the queues change while the dialog is open.
 * @param {'queue' | 'virtual host'} kind
 * @param {() => Queue[] | undefined} queuesOf the queues that the deletion removes, or undefined if they are unknown
 */
export function undoNote(kind, queuesOf) {
  /** @type {number | undefined} */
  let seconds;
  api.get('deleted?columns=keep_seconds').then((answer) => { seconds = answer.keep_seconds; }, () => {}); // the dialog then promises nothing
  return () => {
    const queues = queuesOf();
    if (seconds === 0 || (kind === 'queue' && !queues?.every(isKept))) return notice('warn', 'This cannot be undone.');
    if (!seconds) return null;
    const terms = `for ${period(seconds)} under “Deleted”, unless the disks get short.`;
    const gone = queues && whatIsGone(queues);
    if (gone) return notice('warn', `${gone} cannot be brought back. The rest of the ${kind} can be undeleted ${terms}`);
    if (queues?.every((q) => q.warren_figures_known)) return notice('', `This can be undone ${terms}`);
    return notice('warn', `The ${kind} can be undeleted ${terms} Transient messages do not return, and their number is unknown.`);
  };
}

/** Counts what no undeletion brings back. The text is empty if nothing of that kind is known. @param {Queue[]} queues */
function whatIsGone(queues) {
  const dropped = queues.filter((q) => !isKept(q)).length;
  const messages = queues.reduce((sum, q) => sum + lostOf(q), 0);
  const atLeast = queues.some((q) => !q.warren_figures_known) ? 'At least ' : '';
  const parts = [
    dropped > 0 && plural('transient, exclusive or auto-delete queue', dropped),
    messages > 0 && plural(dropped > 0 ? 'message' : 'transient message', messages),
  ].filter(Boolean);
  return parts.length > 0 ? atLeast + parts.join(' and ') : '';
}

/** @param {Queue} q */
export const transientIn = (q) => (q.messages ?? 0) - persistentIn(q);

/** Warns of the messages that cannot be replayed after a purge. @param {Queue} q */
export function purgeNote(q) {
  if (!isStored(q)) return notice('warn', 'This cannot be undone, because a transient or exclusive queue keeps no removed messages.');
  if (q.effective_policy_definition['keep-removed'] === 'none') return notice('warn', 'This cannot be undone, because a policy sets keep-removed to none.');
  return transientIn(q) > 0 && notice('warn', `${plural('transient message', transientIn(q))} cannot be brought back after a purge.`);
}
