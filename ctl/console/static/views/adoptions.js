// Virtual hosts that are taken over from another cluster: who serves them, and what is left where.

import { h } from '../lib/dom.js';
import { bytes, count, plural } from '../lib/format.js';
import { command, empty, head, inside, notice, panel, shell, status, table } from '../lib/parts.js';
import { View } from '../lib/view.js';

function state(a) {
  const [home, other] = a.home === 'warren' ? ['Warren', 'the old cluster'] : ['the old cluster', 'Warren'];
  if (a.phase === 'settled' && a.problem) return status('bad', `served by ${home}`);
  if (a.phase === 'settled') return status(a.home === 'warren' ? 'ok' : 'off', `served by ${home}`);
  return [status('busy', `moving to ${other}`),
    h('small', {}, `${a.phase}: ${plural('message', a.messages_moved)} moved, ${count(a.messages_left)} left, consumers of ${plural('queue', a.queues_withheld)} wait`)];
}

const messages = (c) => (c.known ? `${count(c.messages)} (${bytes(c.message_bytes)})` : 'unknown');

function next(a) {
  if (a.phase !== 'settled' || !a.old.known) return 'Wait';
  if (a.old.clients > 0) return 'Point the clients to Warren';
  return h('code', {}, `warren adopt ${a.home === 'warren' ? 'finish' : 'switch'} --vhost ${shell(a.vhost)}`);
}

class Adoptions extends View {
  asks = () => ({ all: ['adoptions', 5] });

  show({ all }) {
    return [
      head('Adoption', { about: 'Virtual hosts on their way from a RabbitMQ cluster to this one.' }),
      all.filter((a) => a.problem).map((a) => notice('bad', `${a.vhost}: ${a.problem}`)),
      panel(null, {}, all.length === 0 ? [empty('Nothing is being adopted', null), inside(command('warren adopt amqp://USER:PASSWORD@HOST'))] : table([
        { head: 'Virtual host', cell: (a) => a.vhost, class: 'name' },
        { head: 'State', cell: state },
        { head: 'Clients left', cell: (a) => (a.old.known ? [count(a.old.clients), (a.old.clients_named ?? []).map((n) => h('small', {}, n))] : 'unknown') },
        { head: 'Clients at Warren', cell: (a) => count(a.old.clients_passed_through + a.warren.clients) },
        { head: 'Messages there', cell: (a) => messages(a.old) },
        { head: 'Messages here', cell: (a) => messages(a.warren) },
        { head: 'Next', cell: next },
      ], all, { key: (a) => a.vhost, label: 'Virtual hosts that are being adopted' })),
    ];
  }
}
customElements.define('view-adoptions', Adoptions);
