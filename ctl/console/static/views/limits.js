// Limits of virtual hosts and of users.

import * as api from '../lib/api.js';
import { ctl, shell } from '../lib/parts.js';
import { dialog, field } from '../lib/dialog.js';
import { h } from '../lib/dom.js';

const kinds = {
  vhost: { at: 'vhost-limits', names: { 'max-connections': 'Connections', 'max-queues': 'Queues', 'max-bytes': 'Bytes of messages' }, command: (name, limits) => `${ctl('set_vhost_limits', name)} ${limits}` },
  user: { at: 'user-limits', names: { 'max-connections': 'Connections', 'max-channels': 'Channels' }, command: (name, limits) => `rabbitmqctl set_user_limits ${shell(name)} ${limits}` },
};

// limitWords says which limits there are.
export function limitWords(kind, limits) {
  const all = Object.entries(kinds[kind].names).filter(([name]) => limits?.[name] >= 0).map(([name, text]) => `${text.toLowerCase()}: ${limits[name]}`);
  return all.length > 0 ? all.join(', ') : h('span', { class: 'zero' }, 'none');
}

// limit asks for new ones; limits are those that apply now.
export function limit(kind, name, limits, changed) {
  const { at, names, command } = kinds[kind];
  const given = (v) => Object.fromEntries(Object.keys(names).filter((n) => v[n]).map((n) => [n, Number(v[n])]));
  dialog({
    title: `Limits of ${name}`, action: 'Set', done: 'The limits apply', text: 'What there is already stays. New ones are refused when a limit is reached.' + (kind === 'vhost' ? ' Beyond the bytes, publishers wait.' : ''),
    fields: () => h('div', { class: 'fields' }, Object.entries(names).map(([n, text]) =>
      field(text, n, { type: 'number', min: 0, value: limits?.[n] >= 0 ? limits[n] : '', placeholder: 'no limit' }))),
    commandOf: (v) => command(name, shell(JSON.stringify(given(v)))),
    run: async (v) => {
      for (const n of Object.keys(names)) {
        if (v[n] === (limits?.[n] >= 0 ? String(limits[n]) : '')) continue; // as it was shown
        if (v[n]) await api.put(api.path`${at}/${name}/${n}`, { value: Number(v[n]) });
        else if (limits?.[n] !== undefined) await api.remove(api.path`${at}/${name}/${n}`);
      }
      changed();
    },
  });
}
