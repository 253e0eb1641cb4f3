// Moving messages to another queue, or dead letters back to where they came from, as fast as someone chooses.

import * as api from '../lib/api.js';
import { dialog, field } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { count, plural } from '../lib/format.js';
import { button, mark, meter } from '../lib/parts.js';

const mostAtOnce = 500; // messages that one request moves
const pace = 1000; // ms between requests

// askToMove asks where to, how many and how fast, and begins. The page asks the node again and again, so that it ends with the page.
export function askToMove(view, { queue: q, at }, dead) {
  dialog({
    title: `Move messages out of ${q.name}`, action: 'Move',
    text: `${orderOf(q)} Each leaves this queue when the other one has confirmed it. That queue's limits apply, and can drop it or older messages. Keep this page open until it is done.`,
    fields: () => h('div', { class: 'fields' },
      field('To the queue', 'to', { required: !dead, whole: true, placeholder: dead ? 'where each dead letter came from' : '' }),
      field('How many', 'total', { type: 'number', min: 1, value: q.messages_ready }),
      field('A second, at most', 'rate', { type: 'number', min: 1, max: mostAtOnce, value: mostAtOnce })),
    run: async ({ to, total, rate }) => {
      const move = { to, total: Number(total), rate: Number(rate), done: 0 };
      await step(move, at); // what is wrong is said in the dialog
      view.move = move;
      go(view, at);
    },
  });
}

async function step(move, at) {
  const { moved, stayed } = await api.post(at + '/move', { count: Math.min(move.rate, move.total - move.done, mostAtOnce), to: move.to });
  move.done += moved;
  if (moved === 0) move.ended = stayed > 0 ? 'The next messages have no queue to go to, or it refuses them.' : 'No more messages are ready.';
  else if (move.done >= move.total) move.ended = 'Done.';
}

async function go(view, at) {
  const { move } = view;
  while (!move.ended && view.isConnected) {
    view.paint();
    await new Promise((next) => setTimeout(next, pace));
    if (move.ended) break;
    try {
      await step(move, at);
    } catch (error) {
      move.ended = error.message;
    }
  }
  view.peeked = null; // other messages are the first ones now
  view.paint();
}

// movement shows how far a move is.
export function movement(view) {
  const { move } = view;
  if (!move) return null;
  const stop = () => { move.ended = 'Stopped.'; view.paint(); };
  const close = () => { view.move = null; view.paint(); };
  return h('div', { class: 'notice progress', role: 'status' }, mark(move.ended ? 'off' : 'busy'), meter(move.done / Math.max(1, move.total)),
    h('span', {}, `${count(move.done)} of ${plural('message', move.total)} moved${move.to ? ` to ${move.to}` : ''}. `, move.ended),
    move.ended ? button('Close', close, 'plain') : button('Stop', stop, 'plain danger'));
}

// orderOf says which messages leave a queue first. The list shows them by age, but they are taken as a consumer would get them.
export function orderOf(q) {
  const unlike = 'These need not be the first in the list: ';
  if (q.type === 'quorum') return `${unlike}they go in the order of delivery, in which a redelivered message can be last.`;
  return q.arguments?.['x-max-priority'] ? `${unlike}those of the highest priority go first.` : 'The oldest go first.';
}
