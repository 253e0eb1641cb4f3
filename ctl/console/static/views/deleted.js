// Deleted queues and virtual hosts that can still be undeleted.

import * as api from '../lib/api.js';
import { chosen, inVHost } from '../lib/choices.js';
import { dialog } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { date, duration, known, placed, plural, time } from '../lib/format.js';
import { button, command, ctl, empty, head, inside, link, notice, panel, shell, status, table } from '../lib/parts.js';
import { View, to } from '../lib/view.js';

const period = (seconds) => (seconds % 3600 === 0 ? plural('hour', seconds / 3600) : duration(seconds));

// undoNote says in the confirmation of a deletion for how long the deletion can be undone. keepable is false for a queue that is never kept.
export async function undoNote(keepable = true) {
  const { keep_seconds: seconds } = await api.get('deleted?columns=keep_seconds');
  if (!keepable || seconds === 0) return notice('warn', 'This cannot be undone.');
  return notice('', `This can be undone for ${period(seconds)} under “Deleted”, unless the disks get short. Transient queues and messages do not return.`);
}

const isVHost = (d) => d.kind === 'vhost';
const titleOf = (d) => (isVHost(d) ? `the virtual host ${d.name}` : placed(d.name, d.vhost));
const pathOf = (d) => (isVHost(d) ? api.path`deleted/vhosts/${d.vhost}` : api.path`deleted/queues/${d.vhost}/${d.name}`) + api.query({ id: d.id });
const commandOf = (verb, d) => (isVHost(d) ? `rabbitmqctl ${verb} -p ${shell(d.vhost)} --id ${d.id}` : ctl(`${verb} --id ${d.id}`, d.vhost, d.name));
const moment = (text) => `${date(Date.parse(text))} ${time(Date.parse(text))}`;
const copies = (d) => (d.copies === 0 ? status('bad', 'none') : d.copies);

// outcome says what an undeletion has brought back, and what is left to do.
function outcome({ deleted: d, undeleted: u }) {
  const name = isVHost(d) ? link(to(['vhosts', u.name]), u.name) : link(to(['queues', d.vhost, u.name]), u.name);
  const messages = u.messages === null ? 'an unknown number of messages' : plural('message', u.messages);
  const movable = u.renamed && !u.stream;
  const move = `warren messages move --vhost ${shell(d.vhost)} --to ${shell(d.name)} --yes ${u.name.startsWith('-') ? '-- ' : ''}${shell(u.name)}`;
  return [
    notice(u.down.length > 0 ? 'warn' : 'ok', name, ` is back with ${messages}.`,
      u.down.length > 0 && ` ${plural('queue', u.down.length)} cannot serve yet: ${u.down.slice(0, 5).join(', ')}.`,
      u.renamed && ` ${d.name} had been declared again, and has got the bindings.`,
      movable && ' Move the messages over on the queue’s Messages tab, or with this command.'),
    movable && panel(null, {}, inside(command(move))),
    u.warnings.map((warning) => notice('warn', warning)),
  ];
}

class Deleted extends View {
  last = null; // the newest undeletion on this screen

  asks = () => ({ deleted: 'deleted' + api.query({ vhost: chosen('vhost') }) });

  show({ deleted: { keep_seconds: seconds, items } }) {
    const about = seconds > 0 ? `Deleted virtual hosts and durable queues are kept for ${period(seconds)}, unless the disks get short.`
      : 'Deletions are not kept: warren.keep_deleted is 0, or the feature flag warren_0_8 is off.';
    const name = (d) => [d.name, h('small', {}, isVHost(d) ? `virtual host with ${plural('queue', d.queues)}` : `in ${d.vhost}${d.of_deleted_vhost ? ', which was deleted' : ''}`)];
    return [
      head('Deleted', { about }),
      this.last && outcome(this.last),
      panel(null, {}, items.length === 0 ? empty(`Nothing can be undeleted${inVHost()}`, null) : table([
        { head: 'Name', cell: name, class: 'name' },
        { head: 'Messages', number: true, cell: (d) => known(d.messages) },
        { head: 'Copies', number: true, from: 's', cell: copies },
        { head: 'Deleted', from: 'm', cell: (d) => [moment(d.deleted_at), h('small', { class: 'quiet block' }, `by ${d.deleted_by}`)] },
        { head: 'Kept until', from: 'l', cell: (d) => moment(d.kept_until) },
        { head: '', tight: true, cell: (d) => [button('Undelete', () => this.undelete(d), 'plain'), button('Destroy', () => this.destroy(d), 'plain danger')] },
      ], items, { key: (d) => `${d.id}\n${d.name}`, label: 'Deleted queues and virtual hosts' })),
    ];
  }

  undelete(d) {
    const returns = isVHost(d) ? 'It returns with its definitions, its permissions and its durable queues.'
      : `It returns with its bindings. If the name is taken, it returns as ${d.name}.undeleted, and the bindings go to the present queue.`;
    dialog({
      title: `Undelete ${titleOf(d)}?`, action: 'Undelete', commandOf: () => commandOf('undelete', d),
      text: `It was deleted at ${moment(d.deleted_at)} by ${d.deleted_by}. ${returns}${d.copies === 0 ? ' Messages are missing, because no complete copy is left.' : ''}`,
      run: async () => {
        this.last = { deleted: d, undeleted: await api.post(pathOf(d), {}) };
        this.paint();
        this.refresh();
      },
    });
  }

  destroy(d) {
    dialog({
      title: `Destroy ${titleOf(d)}?`, action: 'Destroy', danger: true, done: `${d.name} is destroyed`, commandOf: () => commandOf('forget_deleted', d),
      text: 'All nodes delete what they have kept of it. This cannot be undone.',
      run: async () => { await api.remove(pathOf(d)); this.refresh(); },
    });
  }
}
customElements.define('view-deleted', Deleted);
