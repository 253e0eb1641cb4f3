// Deleted queues and virtual hosts that can still be undeleted.

import { access, notShown, partlyShown } from '../lib/access.js';
import * as api from '../lib/api.js';
import { chosen, inVHost, remember } from '../lib/choices.js';
import { dialog } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { date, duration, known, placed, plural, time } from '../lib/format.js';
import { button, command, ctl, empty, head, inside, link, notice, panel, shell, status, table } from '../lib/parts.js';
import { searchPanel } from '../lib/search.js';
import { View, amend, to } from '../lib/view.js';

/**
 * @typedef {{id: number, kind: string, vhost: string, name: string, of_deleted_vhost: boolean, deleted_at: string, deleted_by: string,
 *   cause: string, kept_until: string, messages: number | null, copies: number | null, queues: number, permitted: boolean}} Deletion
 * @typedef {{name: string, renamed: boolean, stream: boolean, delayed_for: string, messages: number | null, transient: number | null,
 *   absent_seconds: number, down: string[], warnings: string[]}} Undeletion
 * @typedef {{deleted: Deletion, undeleted: Undeletion}} Outcome
 */

/** @param {number} seconds */
export const period = (seconds) => (seconds % 3600 === 0 ? plural('hour', seconds / 3600) : duration(seconds));

/** @param {Deletion} d */
const isVHost = (d) => d.kind === 'vhost';
/** @param {Deletion} d */
const titleOf = (d) => (isVHost(d) ? `the virtual host ${d.name}` : placed(d.name, d.vhost));
/** @param {Deletion} d */
const pathOf = (d) => (isVHost(d) ? api.path`deleted/vhosts/${d.vhost}` : api.path`deleted/queues/${d.vhost}/${d.name}`) + api.query({ id: d.id });
/** @type {(verb: string, d: Deletion) => string} */
const commandOf = (verb, d) => (isVHost(d) ? `rabbitmqctl ${verb} -p ${shell(d.vhost)} --id ${d.id}` : ctl(`${verb} --id ${d.id}`, d.vhost, d.name));
/** @param {string} text */
const moment = (text) => `${date(Date.parse(text))} ${time(Date.parse(text))}`;
/** @param {Deletion} d */
const copies = (d) => (d.copies === 0 ? status('bad', 'none') : d.copies);

/** @param {Deletion} d */
const described = (d) => `It was deleted at ${moment(d.deleted_at)} by ${d.deleted_by}, with ${d.messages === null ? 'an unknown number of messages' : plural('message', d.messages)}.`;

const notKept = 'It is no longer kept, or its virtual host is deleted and must be undeleted first.';

// withoutCommands words the refusal for a name that is taken. The node's own words name commands.
/** @param {string} reason */
const withoutCommands = (reason) => (/^vhost '.*' exists again\./s.test(reason)
  ? 'A virtual host of this name exists again. Delete the new one under “Virtual hosts” first. '
    + 'Or choose it in the menu: this page then lists the old queues, which you can undelete into it one by one.'
  : reason);

// whileKept words the refusal of a request about something that is no longer there, or whose name is taken.
/** @param {Promise<any>} request */
const whileKept = (request) => request.catch((error) => {
  error.message = error.status === 404 ? notKept : withoutCommands(error.message);
  throw error;
});

// outcome says what an undeletion has brought back, and what is left to do.
/** @param {Outcome} last */
function outcome({ deleted: d, undeleted: u }) {
  const name = isVHost(d) ? link(to(['vhosts', u.name]), u.name) : link(to(['queues', d.vhost, u.name]), u.name);
  const messages = u.messages === null ? 'an unknown number of messages' : plural('message', u.messages);
  const movable = u.renamed && !u.stream && !u.delayed_for;
  const move = `warren messages move --vhost ${shell(d.vhost)} --to ${shell(d.name)} --yes ${u.name.startsWith('-') ? '-- ' : ''}${shell(u.name)}`;
  const whole = u.down.length === 0 && u.warnings.length === 0;
  return [
    notice(whole ? 'ok' : 'warn', name, ` is back with ${messages}.`,
      whole && u.messages !== null && u.messages < (d.messages ?? 0) && ' The others have expired, or have been consumed since.',
      (u.transient ?? 0) > 0 && ` ${plural('transient message', u.transient ?? 0)} could not return.`,
      u.delayed_for ? ` They go to ${u.delayed_for} when they are due.` : ` For ${period(Math.ceil(u.absent_seconds))}, publishes could not reach it.`,
      u.down.length > 0 && ` ${plural('queue', u.down.length)} cannot serve yet: ${u.down.slice(0, 5).join(', ')}.`,
      u.renamed && !u.delayed_for && ` ${d.name} had been declared again, and has got the bindings.`,
      movable && ' Move the messages over on the queue’s Messages tab, or with this command.'),
    movable && panel(null, {}, inside(command(move))),
    u.warnings.map((warning) => notice('warn', warning)),
  ];
}

function showAllVHosts() {
  remember('vhost', '');
  amend({}, true);
}

class Deleted extends View {
  /** @type {Outcome | null} */
  last = null; // the newest undeletion on this screen

  asks = () => ({ deleted: 'deleted' + api.query({ vhost: chosen('vhost') }), access });

  /**
   * @param {{deleted: {keep_seconds: number, items: Deletion[]}, access: import('../lib/access.js').Access}} data
   * @param {{query: Record<string, string>}} where
   */
  show({ deleted: { keep_seconds: seconds, items }, access: seen }, { query }) {
    const about = seconds > 0 ? `Deleted virtual hosts and durable queues are kept for ${period(seconds)}, unless the disks get short.`
      : 'Deletions are not kept, because warren.keep_deleted is 0.';
    /** @param {Deletion} d */
    const name = (d) => [d.name, h('small', {}, isVHost(d) ? `virtual host with ${plural('queue', d.queues)}` : `in ${d.vhost}${d.of_deleted_vhost ? ', which was deleted' : ''}`),
      h('small', { class: 'only-m' }, `deleted ${moment(d.deleted_at)}`), h('small', { class: 'only-m' }, `kept until ${moment(d.kept_until)}`)];
    const hidden = !api.may(this.where.user, 'administrator') && notShown(seen, 'Deletions');
    return [
      head('Deleted', { about }),
      this.last && outcome(this.last),
      inVHost() && notice('', `Only the deletions${inVHost()} are listed, as chosen in the menu. `, button('Show all virtual hosts', showAllVHosts, 'plain')),
      items.length > 0 && partlyShown(seen, 'Deletions'),
      items.length === 0 ? panel(null, {}, hidden || empty(`Nothing can be undeleted${inVHost()}`, null)) : searchPanel('deletion', items, query, (found) => table([
        { head: 'Name', cell: name, class: 'name' },
        { head: 'Messages', number: true, cell: (/** @type {Deletion} */ d) => known(d.messages) },
        { head: 'Copies', number: true, from: 's', cell: copies },
        { head: 'Deleted', from: 'm', cell: (/** @type {Deletion} */ d) => [moment(d.deleted_at), h('small', { class: 'quiet block' }, `by ${d.deleted_by}${d.cause === 'requested' ? '' : `: ${d.cause.replace('_', ' ')}`}`)] },
        { head: 'Kept until', from: 'm', cell: (/** @type {Deletion} */ d) => moment(d.kept_until) },
        { head: '', tight: true, cell: (/** @type {Deletion} */ d) => d.permitted && [button('Undelete', () => this.undelete(d), 'plain'), button('Destroy', () => this.destroy(d), 'plain danger')] },
      ], found, { key: (/** @type {Deletion} */ d) => `${d.id}\n${d.name}`, label: 'Deleted queues and virtual hosts' })),
    ];
  }

  /** @param {Deletion} d */
  undelete(d) {
    const returns = isVHost(d) ? 'It returns with its definitions, its permissions and its durable queues.'
      : `It returns with its bindings. If the name is taken, it returns under a name like ${d.name}.undeleted, and the bindings go to the present queue.`;
    dialog({
      title: `Undelete ${titleOf(d)}?`, action: 'Undelete', commandOf: (_, accepted) => commandOf(accepted ? `undelete --accept ${shell(accepted)}` : 'undelete', d),
      done: (/** @type {Undeletion} */ u) => `${u.name} is back`, text: `${described(d)} ${returns}${d.copies === 0 ? ' Messages are missing, because no complete copy is left.' : ''}`,
      preview: async () => {
        const { effects, refusal } = await api.whatIf('POST', pathOf(d));
        return { effects, refusal: refusal && withoutCommands(refusal) };
      },
      run: async (_, consent) => {
        this.last = { deleted: d, undeleted: await whileKept(api.post(pathOf(d), {}, consent)) };
        this.paint();
        this.refresh();
        scrollTo(0, 0); // the outcome is above the list
        return this.last.undeleted;
      },
    });
  }

  /** @param {Deletion} d */
  destroy(d) {
    dialog({
      title: `Destroy ${titleOf(d)}?`, action: 'Destroy', danger: true, done: `${d.name} is destroyed`, commandOf: () => commandOf('forget_deleted', d),
      text: `${described(d)} All nodes delete what they have kept of it${isVHost(d) ? ', and of the queues that were deleted from it earlier' : ''}. This cannot be undone.`,
      run: async () => { await whileKept(api.remove(pathOf(d))); this.refresh(); },
    });
  }
}
customElements.define('view-deleted', Deleted);
