// The messages that have left a queue and are still kept: the search among them, their replay, and the undo of a purge.

import * as api from '../lib/api.js';
import { check, field } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { count, duration, placed, plural } from '../lib/format.js';
import { button, empty, inside, notice, panel, table } from '../lib/parts.js';
import { amend, to } from '../lib/view.js';
import { Browsing, mostSummed, pageSize } from './browsing.js';
import { caveatsOf, isComplete } from './caveats.js';
import { moreAsText, searchForm } from './finding.js';
import { causes, messageList } from './messages.js';
import { ask, progress, tryOrder } from './tasks.js';

/**
 * @typedef {{removed: string, since?: string, until?: string}} Scope which removals are meant, as the API takes it
 * @typedef {{messages: number, kept?: {since: string, until: string, partly?: boolean}, hadTransient: boolean}} Purge mostly the node's report
 */

/** The scope of the messages that a purge has removed. @type {(kept: {since: string, until: string}) => Scope} */
const scopeOf = ({ since, until }) => ({ removed: 'purged', since, until });

/** Removals is what the tab of removed messages has found and chosen, and the replays that it watches. */
class Removals extends Browsing {
  /** @type {Scope} */
  scope = { removed: 'any' };

  /** Keeps up with the address. @param {Record<string, string>} query */
  followQuery({ cause, since, until, find = '' }) {
    this.scope = { removed: Object.hasOwn(causes, cause) ? cause : 'any', since: since || undefined, until: until || undefined };
    this.follow(`${find}&scope=${encodeURIComponent(JSON.stringify(this.scope))}`, undefined);
  }

  /** @param {{verb: string}} task */
  watches(task) { return task.verb === 'replay'; }

  async renew() {
    await Promise.all([super.renew(), this.#forgetReplayedPurge()]);
  }

  /** Takes the offer to undo the last purge off the screen once replays have brought back all its messages. */
  async #forgetReplayedPurge() {
    const { purged } = this.view;
    if (!purged?.kept || !this.tasks.some((task) => task.state === 'finished')) return;
    const rest = await tryOrder(this, 'removed/replay', { ...scopeOf(purged.kept), select: {} }).catch(() => null); // without an answer, the offer stays
    const isReplayed = rest?.state === 'finished' && rest.skipped > 0 && rest.done + rest.failed === 0 && isComplete(rest.caveats);
    if (!isReplayed || this.view.purged !== purged) return;
    this.view.purged = null;
    this.view.paint();
  }

  /** @type {Browsing['fetchPage']} */
  fetchPage(from) {
    return api.post(this.at + '/removed/list', { ...this.scope, select: { ...this.select, limit: pageSize }, continue: from || undefined });
  }

  fetchMatches() {
    return api.post(this.at + '/removed/count', { ...this.scope, by: ['removal'], select: { ...this.select, limit: mostSummed } });
  }

  async fetchSummary() { return null; } // the matches are counted by their causes

  /** @type {Browsing['fetchWhole']} */
  async fetchWhole(m) {
    const { messages } = await api.post(this.at + '/removed/list', { ...this.scope, select: { id: m.id, limit: 1 }, truncate: m.payload_bytes });
    return messages[0];
  }
}

/** A replay publishes to the default exchange. @param {any} view */
const mayReplay = (view) => view.data.may.publish;

/** @type {(view: any) => Removals} */
const removalsOf = (view) => (view.removals ??= new Removals(view, view.data.at));

/**
 * The tab of removed messages.
 * @param {any} view the queue's screen
 * @param {Record<string, any>} q
 */
export function removedOf(view, q) {
  const removals = removalsOf(view);
  removals.followQuery(view.where.query);
  const { found, chosen, pages, matches, scope, busy } = removals;
  const messages = found?.messages ?? [];
  const narrowed = removals.narrowed || scope.removed !== 'any' || scope.since || scope.until;
  const meant = chosen.size > 0 ? `the ${plural('chosen message', chosen.size)}` : `all removed messages${narrowed ? ' that match' : ''}`;
  const next = () => removals.look([...pages, found?.continue ?? '']);
  const none = () => {
    if (found?.continue) return empty(`None of ${plural('message', found.examined)} matches`, null, button('Search on', next));
    if (!isComplete(found?.caveats)) return empty('None were found in the time that is known', null);
    if (pages.length > 1) return empty('There are no further messages', null);
    return empty(narrowed ? 'No removed message matches' : 'No removed messages are kept', 'Transient messages are never kept.');
  };
  const pager = [
    button('‹', () => removals.look(pages.slice(0, -1)), 'plain', { disabled: pages.length === 1, 'aria-label': 'Older messages' }),
    h('span', { class: 'second small' }, `page ${pages.length}`),
    button('›', next, 'plain', { disabled: !found?.continue, 'aria-label': 'Newer messages' }),
    button('Look again', () => { removals.renew(); removals.watch(); }),
  ];
  return panel('Removed messages', /** @type {any} */ ({ about: 'Persistent messages that have left the queue, and can be replayed while they are kept.', actions: pager }),
    inside(h('div', { class: 'stack' },
      progress(removals), scopeForm(scope), searchForm(removals), removals.failure && notice('warn', removals.failure),
      caveatsOf(matches?.continue ? found?.caveats : matches?.caveats ?? found?.caveats), found && byCause(matches), moreAsText(removals),
      messages.length > 0 && mayReplay(view) && h('div', { class: 'actions', key: 'verbs' },
        h('span', { class: 'second small' }, chosen.size > 0 ? `${count(chosen.size)} chosen:` : narrowed ? 'All that match:' : 'All of them:'),
        button('Replay', () => askToReplay(removals, `Replay ${meant}?`, scope), '', { disabled: busy }),
        chosen.size > 0 && button('Choose none', () => { chosen.clear(); view.paint(); }, 'plain')),
      messageList(removals, q.vhost, mayReplay(view)),
      found && messages.length === 0 && none())));
}

/** Returns a time as a field for local times holds it. @param {string} [time] */
function localText(time) {
  const date = new Date(time ?? NaN);
  return Number.isNaN(date.getTime()) ? '' : new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}

/** The choice of a cause and of a period. It is kept in the address, with the times in UTC. @param {Scope} scope */
function scopeForm(scope) {
  /** @type {(name: 'since' | 'until', label: string) => unknown} */
  const time = (name, label) => field(label, name, {
    type: 'datetime-local', step: 1, min: '2000-01-01T00:00', max: '9999-12-31T23:59:59', value: localText(scope[name]),
    onchange: (/** @type {any} */ { target }) => {
      if (!target.checkValidity()) return; // the time is still being typed
      // Without a fraction, the end of a period includes its whole second.
      amend({ [name]: target.value && new Date(target.value).toISOString().replace('.000', '') }, true);
    },
  });
  return h('div', { class: 'fields', key: 'scope' },
    field('Why they were removed', 'cause', {
      value: scope.removed, options: [['any', 'for any reason'], ...Object.entries(causes)],
      onchange: (/** @type {any} */ event) => amend({ cause: event.target.value }, true),
    }),
    time('since', 'Removed since'), time('until', 'Removed until'));
}

/** @param {Browsing['matches']} matches */
function byCause(matches) {
  if (!matches?.groups?.length) return null;
  /** @type {({cell: (g: any) => unknown} & Record<string, unknown>)[]} */
  const columns = [
    { head: 'Reason', cell: (g) => button(causes[g.removal] ?? g.removal, () => amend({ cause: g.removal }, true), 'plain', { title: 'Show only this reason' }) },
    { head: 'Messages', number: true, cell: (g) => (matches.continue ? '≥ ' : '') + count(g.messages) },
    { head: 'First removed', number: true, cell: (g) => `${duration(g.oldest_age)} ago` },
  ];
  return h('div', { class: 'finder', key: 'causes' }, table(columns, matches.groups, /** @type {any} */ ({ label: 'Why they were removed' })));
}

/**
 * @param {Removals} removals
 * @param {string} title
 * @param {Scope} scope
 * @param {object} [more] options of the dialog, and `select` in place of the tab's selection
 */
const askToReplay = (removals, title, scope, more) => ask(removals, 'removed/replay', ({ to: target, rate, again }) => ({
  ...scope, to: target || undefined, rate: rate || undefined, again: again === 'on',
}), {
  title, action: 'Replay', text: 'The messages join the tail of the queue in their former order. You may close this page meanwhile.',
  fields: () => h('div', { class: 'fields' },
    field('To the queue', 'to', { placeholder: 'this queue' }),
    field('A second, at most', 'rate', { type: 'number', min: 1, placeholder: 'no limit' }),
    h('div', { class: 'whole' }, check('Also those that were replayed before', 'again'))),
  ...more,
});

/**
 * The outcome of the last purge on this screen, with its undo. The replays are shown here too, unless their tab shows them.
 * @param {any} view the queue's screen, whose field `purged` is a Purge
 * @param {string} tab
 */
export const purgeOutcome = (view, tab) => [view.purged && purgeNotice(view, view.purged), tab !== 'removed' && view.removals && progress(view.removals)];

/** @type {(view: any, purge: Purge) => unknown} */
function purgeNotice(view, { messages, kept, hadTransient }) {
  const { name, vhost } = view.data.queue;
  const close = () => {
    view.purged = null;
    view.paint();
  };
  const period = kept && { since: kept.since, until: kept.until };
  const undo = () => kept && askToReplay(removalsOf(view), `Undo the purge of ${placed(name, vhost)}?`, scopeOf(kept), {
    select: {}, fields: undefined, done: close,
  });
  const show = h('a', {
    href: to(view.where.path, { tab: 'removed', cause: 'purged', ...period }), onclick: () => view.querySelector('.tabs').scrollIntoView({ block: 'center' }),
  }, 'Show them');
  return h('div', { key: 'purged', role: 'status' }, notice(messages > 0 && (!kept || kept.partly || hadTransient) ? 'warn' : 'ok',
    h('p', {}, `${plural('message', messages)} removed from ${placed(name, vhost)}.`,
      !kept && messages > 0 && ' None of them is kept, so this cannot be undone.',
      kept?.partly && ' Only a part of them is kept, because the disks are near their alarm.',
      kept && !mayReplay(view) && ' A user who may write to amq.default can undo this.',
      kept && hadTransient && ' The transient ones cannot be brought back.'),
    h('div', { class: 'actions' },
      kept && [mayReplay(view) && button('Undo the purge', undo), show],
      button('Close', close, 'plain'))));
}
