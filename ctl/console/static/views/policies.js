// Policies: which queues are mirrored, and what else applies to queues and exchanges by their names.

import { access, notShown, partlyShown } from '../lib/access.js';
import * as api from '../lib/api.js';
import { narrowed } from '../lib/choices.js';
import { dialog, field, mustBeSeen, vhostField } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { bytes, count, placed, plural } from '../lib/format.js';
import { parse } from '../lib/json.js';
import { badge, button, ctl, empty, head, notice, panel, shell, table } from '../lib/parts.js';
import { searchPanel } from '../lib/search.js';
import { View, amend } from '../lib/view.js';
import { keyFields, missingExchanges, readKeys, withoutFields } from './keys.js';
import { readObject } from './queues.js';

// What a policy's form offers by name. Other keys are written as JSON.
const modes = [['', 'not mirrored'], ['all', 'on all nodes'], ['exactly', 'a number of copies'], ['nodes', 'on the nodes named']];
const own = ['ha-mode', 'ha-params', 'ha-sync-mode'];
const syncModes = [['automatic', 'at once'], ['manual', 'when someone synchronises']];
const targets = [
  ['queues', 'queues'], ['classic_queues', 'classic queues'], ['quorum_queues', 'quorum queues'], ['streams', 'streams'], ['exchanges', 'exchanges'],
  ['all', 'queues and exchanges'],
];

const kinds = { policies: { form: 'policy', one: 'policy', set: 'set_policy', clear: 'clear_policy' }, 'operator-policies': { form: 'operator', one: 'operator policy', set: 'set_operator_policy', clear: 'clear_operator_policy' } };

class Policies extends View {
  asks = () => ({ policies: 'policies' + api.query(narrowed()), operator: 'operator-policies' + api.query(narrowed()), access });

  read = (answers, { user }) => ({
    ...answers, vhosts: answers.access.listed, admin: api.may(user, 'administrator'), may: api.may(user, 'policymaker') && answers.access.listed.length > 0,
  });

  show(data, { query }) {
    const { policies, operator, admin, may } = data;
    if (query.mirror) { // another screen asks for a policy that mirrors a queue
      amend({ mirror: '', vhost: '' }, true);
      this.edit('policies', { suggested: `mirror-${query.mirror}`, vhost: query.vhost, pattern: `^${query.mirror.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')}$`, definition: { 'ha-mode': 'exactly', 'ha-params': 2 } });
    }
    if (query.automatic) { // another screen asks that new mirrors get old messages
      amend({ automatic: '', vhost: '' }, true);
      const policy = policies.find((p) => p.name === query.automatic && p.vhost === query.vhost);
      if (policy) this.edit('policies', { ...policy, definition: { ...policy.definition, 'ha-sync-mode': 'automatic' } });
    }
    return [
      head('Policies', {
        about: 'Among the policies whose pattern matches a queue, the one with the highest priority applies.',
        actions: may && button('Add a policy', () => this.edit('policies'), 'primary'),
      }),
      policies.length > 0 && partlyShown(data.access, 'Policies'),
      policies.length > 0 ? searchPanel('policy', policies, query, (found) => this.rows('policies', found, may))
        : panel(null, {}, notShown(data.access, 'Policies') || empty('There are no policies', 'Queues have one copy each until a policy mirrors them.', may && button('Add a policy', () => this.edit('policies')))),
      (operator.length > 0 || admin) && panel('Operator policies', {
        about: 'Limits that apply beside every policy', actions: admin && button('Add', () => this.edit('operator-policies')),
      }, operator.length > 0 ? this.rows('operator-policies', operator, admin) : empty('There are no operator policies', null)),
    ];
  }

  rows(kind, rows, mayChange) {
    return table([
      { head: 'Name', cell: (p) => [h('strong', {}, p.name), p.vhost !== '/' && h('small', {}, p.vhost),
        h('small', { class: 'only-s' }, `priority ${p.priority}: ${Object.keys(p.definition).join(', ')}`)], class: 'name' },
      { head: 'Pattern', cell: (p) => h('code', {}, p.pattern) },
      { head: 'Applies to', from: 'm', cell: (p) => p['apply-to'].replaceAll('_', ' ') },
      { head: 'Definition', from: 's', cell: (p) => h('span', { class: 'chips' }, Object.entries(p.definition).map(([k, v]) => badge('', `${k}: ${typeof v === 'object' ? JSON.stringify(v) : v}`))) },
      { head: 'Priority', number: true, from: 's', cell: (p) => p.priority },
      mayChange && { head: '', tight: true, cell: (p) => [button('Edit', () => this.edit(kind, p), 'plain'), button('Remove', () => this.clear(kind, p), 'plain danger')] },
    ].filter(Boolean), rows, { key: (p) => p.vhost + '\n' + p.name, label: kinds[kind].one });
  }

  // edit changes a policy, or adds one: policy may then be a beginning without a name.
  edit(kind, policy) {
    const { one, set } = kinds[kind];
    const old = policy?.name !== undefined;
    const d = policy?.definition ?? {};
    const operator = kind === 'operator-policies';
    const { form } = kinds[kind];
    const others = withoutFields(form, Object.fromEntries(Object.entries(d).filter(([k]) => operator || !d['ha-mode'] || !own.includes(k))));
    const sync = d['ha-sync-mode'] ?? (old && d['ha-mode'] ? '' : 'automatic'); // a policy without the key stays without
    const all = operator ? this.data.operator : this.data.policies;
    const seen = (v) => all.find((p) => p.vhost === v.vhost && p.name === v.name);
    const replaces = (v) => !old && !!seen(v);
    dialog({
      title: old ? `Change the ${one} ${placed(policy.name, policy.vhost)}` : `Add ${operator ? 'an' : 'a'} ${one}`, action: (v) => (old ? 'Change' : replaces(v) ? 'Replace' : 'Add'), warns: replaces, done: (outcome) => reachOf(one, outcome),
      fields: (v) => h('div', { class: 'fields' },
        old ? h('input', { type: 'hidden', name: 'name', value: policy.name }) : field('Name', 'name', { required: true, value: policy?.suggested ?? '' }),
        old ? h('input', { type: 'hidden', name: 'vhost', value: policy.vhost }) : vhostField(this.data.vhosts, policy?.vhost),
        field('Pattern', 'pattern', { required: !old, value: policy?.pattern ?? '', placeholder: '^orders\\.' }, 'A regular expression for names'),
        field('Priority', 'priority', { type: 'number', value: policy?.priority ?? 0 }),
        field('Applies to', 'apply-to', { value: policy?.['apply-to'] ?? 'queues', options: targets }),
        !operator && field('Copies', 'mode', { value: d['ha-mode'] ?? '', options: modes }, 'ha-mode'),
        !operator && v.mode === 'exactly' && field('How many, with the master', 'count', { type: 'number', min: 1, value: Number(d['ha-params']) || 2 }, 'ha-params'),
        !operator && v.mode === 'nodes' && field('Nodes, separated by commas', 'nodes', { required: true, value: Array.isArray(d['ha-params']) ? d['ha-params'].join(', ') : '' }, 'ha-params'),
        !operator && v.mode && field('New mirrors get old messages', 'sync', { value: sync, options: sync ? syncModes : [['', 'by default: when someone synchronises'], ...syncModes] }, `ha-sync-mode: ${(v.sync ?? sync) || 'not set'}`),
        h('fieldset', { key: 'keys', class: 'fields whole' }, h('legend', {}, 'Usual keys'), keyFields(form, d)),
        h('div', { key: 'others', class: 'whole' }, field('Other keys, as JSON', 'others', { text: true, whole: true, value: Object.keys(others).length > 0 ? JSON.stringify(others, null, 2) : '', placeholder: '{"delayed-retry-type": "all"}' },
          'delayed-retry-type, delayed-retry-min, delayed-retry-max, delayed-retry-multiplier, federation-upstream, or any of the above'))),
      preview: (v) => foresee(kind, v, replaces(v), old),
      commandOf: (v) => [ctl(set, v.vhost), v.priority !== '0' && `--priority ${v.priority}`, `--apply-to ${v['apply-to']}`, shell(v.name || 'NAME'), shell(v.pattern || (old ? '' : 'PATTERN')), shell(JSON.stringify(tryDefinition(kind, v)))].filter(Boolean).join(' '),
      run: async (v, consent) => {
        await api.save(api.path`${kind}/${v.vhost}/${v.name}`, bodyOf(kind, v), seen(v), consent);
        this.refresh();
        return tryPolicy(kind, v).catch(() => null); // the policy is saved all the same
      },
    });
  }

  clear(kind, p) {
    dialog({
      title: `Remove the ${kinds[kind].one} ${placed(p.name, p.vhost)}?`, action: 'Remove', danger: true, done: 'The policy is removed', commandOf: () => ctl(kinds[kind].clear, p.vhost, p.name),
      text: `What it sets no longer applies to names that match ${p.pattern}. ${p.definition['ha-mode'] ? 'Queues that no other policy mirrors lose their mirrors.' : ''}`,
      preview: async () => api.get(api.path`what-if/${'no-' + singular(kind)}/${p.vhost}/${p.name}`),
      run: async (_, consent) => { await api.removeSeen(api.path`${kind}/${p.vhost}/${p.name}`, p, consent); this.refresh(); },
    });
  }
}
customElements.define('view-policies', Policies);

// foresee says what a policy would do, before it is set. replaces: another one has its name. old: it exists, and may have an empty pattern.
async function foresee(kind, v, replaces, old) {
  const replaced = replaces && h('strong', {}, `Replaces ${kinds[kind].one} ${v.name}`);
  if (!v.pattern && !old) return replaced && mustBeSeen(notice('warn', replaced, '.'));
  let outcome;
  try {
    outcome = await tryPolicy(kind, v);
  } catch (error) {
    if (!replaced) throw error;
    return mustBeSeen(notice('warn', replaced, '. ', error.message));
  }
  const { changes, unmirrored, effects } = outcome;
  const bare = unmirrored > 0 && `${plural('queue', unmirrored)} ${unmirrored === 1 ? 'loses its' : 'lose their'} spare`;
  const first = (replaced || bare) && h('p', {}, replaced, replaced && bare && '; ', bare && h('strong', {}, bare), '.');
  const said = notice(first ? 'warn' : changes > 0 ? 'busy' : 'off', first,
    v['apply-to'] !== 'exchanges' && queuesForeseen(kind, v.vhost, outcome),
    ['exchanges', 'all'].includes(v['apply-to']) && outcome.exchanges && exchangesForeseen(v.vhost, outcome.exchanges));
  return { effects, content: [replaced ? mustBeSeen(said) : said, await missingExchanges(v.vhost, definitionOf(kind, v), effects)] };
}

const singular = (kind) => (kind === 'policies' ? 'policy' : 'operator-policy');
const tryPolicy = (kind, v) => api.post(api.path`what-if/${singular(kind)}/${v.vhost}/${v.name || 'new'}`, bodyOf(kind, v));

// reachOf says what has a policy that was just saved. outcome is that of its trial, or null if that has failed.
function reachOf(word, outcome) {
  if (!outcome) return `The ${word} is saved`;
  const reached = [['queue', outcome.matches.count], ['exchange', outcome.exchanges?.count]].filter(([, n]) => n > 0);
  return reached.length > 0 ? `The ${word} applies to ${reached.map(([thing, n]) => plural(thing, n)).join(' and ')}` : `The ${word} is saved, but applies to nothing at present`;
}

const mostNamed = 8;
const someOf = (names, all) => h('small', { class: 'quiet block' }, names.slice(0, mostNamed).join(', '), all > mostNamed && ' …');
const wouldHave = (word, n, vhost) => (n === 0 ? `No ${word} in the virtual host ${vhost} would have this policy now.`
  : h('strong', {}, `${plural(word, n)} in the virtual host ${vhost} would have this policy.`));

function queuesForeseen(kind, vhost, { matches, changes, added, dropped, messages, bytes: size }) {
  const mirrors = [added > 0 && `${plural('mirror', added)} would come`, dropped > 0 && `${plural('mirror', dropped)} would go`].filter(Boolean).join(', ');
  return h('p', {}, wouldHave('queue', matches.count, vhost), ' ', changes > 0 ? `${mirrors}.` : matches.count > 0 && 'No copy moves now.',
    messages > 0 && ` The queues that get mirrors hold ${plural('message', messages)} (${bytes(size)}).`, someOf(matches.queues.map((q) => q.name), matches.count),
    matches.count > 0 && h('small', { class: 'quiet block' }, `A queue has one ${kinds[kind].one} at a time, and loses all keys of the one before.`));
}

const exchangesForeseen = (vhost, { count: n, names }) => h('p', {}, wouldHave('exchange', n, vhost), someOf(names.map((name) => name || '(default)'), n));

const bodyOf = (kind, v) => ({ pattern: v.pattern, priority: /^-?[1-9]\d*$/.test(v.priority) ? parse(v.priority) : Number(v.priority), 'apply-to': v['apply-to'], definition: definitionOf(kind, v) });

function definitionOf(kind, values) {
  const { mode, count, nodes, sync, others } = values;
  return {
    ...(mode && { 'ha-mode': mode }), ...(mode === 'exactly' && { 'ha-params': Number(count ?? 2) }),
    ...(mode === 'nodes' && { 'ha-params': (nodes ?? '').split(',').map((n) => n.trim()).filter(Boolean) }), ...(mode && sync !== '' && { 'ha-sync-mode': sync ?? 'automatic' }), ...readKeys(kinds[kind].form, values, readObject(others)),
  };
}

function tryDefinition(kind, values) {
  try {
    return definitionOf(kind, values);
  } catch {
    return {}; // while it is typed; the server is asked only for what can be read
  }
}
