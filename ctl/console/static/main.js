// The frame of the page: who is signed in, where one can go, and the screen of the present address.

import { vhostNames as vhosts } from './lib/access.js';
import * as api from './lib/api.js';
import { chosen, forgetChoices, override, remember } from './lib/choices.js';
import { draw, h } from './lib/dom.js';
import { compact } from './lib/format.js';
import { answerTo, follow } from './lib/live.js';
import { button, notice } from './lib/parts.js';
import * as signOn from './lib/sign-on.js';
import { amend, freshness, route, summary, summarySeconds, to } from './lib/view.js';
import { screens } from './screens.js';

const logo = () => h('svg', { viewBox: '0 0 24 24', fill: 'none', stroke: 'currentColor', 'stroke-width': 2, 'aria-hidden': 'true' },
  h('circle', { cx: 12, cy: 13, r: 7.5 }), h('circle', { cx: 12, cy: 5.5, r: 3.2, fill: 'currentColor' }),
  h('circle', { cx: 5.5, cy: 16.8, r: 3, fill: 'var(--surface)' }), h('circle', { cx: 18.5, cy: 16.8, r: 3, fill: 'var(--surface)' }));

// skipLink takes a keyboard past the sidebar. It moves the focus itself, since the address's fragment names the screen.
const skipLink = () => h('a', { key: 'skip', class: 'skip', href: '#main', onclick: (event) => { event.preventDefault(); document.getElementById('main').focus(); } }, 'Skip to the content');

// What the API's short reasons mean to somebody who signs in.
const refusals = {
  'Login failed': 'The name or the password is wrong. If both are right, the node’s log says why it refuses them.',
  'Not management user': 'This user lacks the tag management. An administrator can add it.',
};

const tokenRefusals = {
  'Login failed': 'The cluster does not accept the token that the provider gave. The node’s log says why.',
  'Not management user': 'The token has no scope for the tag management. The provider’s administrator can add it.',
};

const freshnessSeconds = 2;

class App extends HTMLElement {
  // What stands beside the names of the screens, and below them.
  #summary = {
    asks: new Map([[summary, summarySeconds], [freshness, freshnessSeconds], [vhosts, summarySeconds]]), lost() {},
    heard: (fresh) => {
      const news = (path) => fresh.has(path) && answerTo(path).status < 400 && answerTo(path).answer;
      if (!news(summary) && !news(freshness) && !news(vhosts)) return;
      if (news(vhosts)) this.vhosts = news(vhosts).map((v) => v.name);
      this.overview = news(summary) || this.overview;
      this.knowledge = news(freshness) || this.knowledge;
      this.paint();
    },
  };

  connectedCallback() {
    api.onSignedOut(({ detail }) => {
      forgetChoices();
      this.user = this.vhosts = this.overview = this.knowledge = this.shown = null;
      this.refused = detail ?? this.refused;
      this.paint();
    });
    addEventListener('hashchange', ({ newURL }) => {
      if (newURL) this.menu = false; // a choice that only amends the address, such as that of a virtual host, leaves the menu open
      this.paint();
    });
    this.start();
  }

  async start() {
    const arrived = signOn.hasArrived();
    const ways = signOn.ways().catch(() => undefined); // the form then says that the node does not answer
    try {
      this.user = await signOn.finish() ?? (api.isSignedIn() ? await api.get('whoami') : undefined);
      if (!this.user && (await ways)?.proxy) this.user = await api.signInByProxy();
    } catch (error) {
      this.refused = (arrived || (await ways)?.proxy) && tokenRefusals[error.message] || (error.message === 'Login failed' ? this.refused : error.message);
    }
    this.ways = await ways;
    this.paint();
    follow(this.#summary);
  }

  paint() {
    this.classList.toggle('signed-out', !this.user);
    if (!this.user) return draw(this, this.signIn());
    const { path, query } = route();
    const screen = screens.find((s) => s.matches(path)) ?? screens[0];
    const title = screen.title(path);
    document.title = `${title} · ${this.overview?.cluster_name ?? 'Warren'}`;
    // The key makes a new screen of another path; the same path with another query stays.
    if (query.range ?? query.span) remember('range', query.range ?? query.span);
    override(path.length === 1 && ['queues', 'exchanges'].includes(path[0]) ? { vhost: query.vhost } : {});
    const at = JSON.stringify({ path, query, vhost: chosen('vhost') });
    if (this.shown !== at) {
      this.shown = at;
      this.where = { path, query, user: this.user };
    }
    draw(this, skipLink(), this.side(screen), h('main', { key: 'main', id: 'main', tabindex: -1 },
      this.knowledge?.doubt && h('div', { key: 'doubt', class: 'doubt' }, notice(this.knowledge.stale ? 'bad' : 'warn', this.knowledge.doubt)),
      h(screen.element, { key: path.join('\n'), at: this.where })));
  }

  side(current) {
    const totals = this.overview?.object_totals ?? {};
    const entry = (s) => h('a', { href: to(s.menu.to), 'aria-current': s.menu.name === current.under ? 'page' : undefined },
      s.menu.name, totals[s.menu.total] !== undefined && h('span', {}, compact(totals[s.menu.total])));
    const groups = Map.groupBy(screens.filter((s) => s.menu && (!s.menu.tag || api.may(this.user, s.menu.tag))), (s) => s.menu.group);
    return h('div', { key: 'side', class: `side ${this.menu ? 'open' : ''}` },
      h('header', {}, h('a', { class: 'brand', href: '#/' }, logo(), 'Warren'),
        button('Menu', () => { this.menu = !this.menu; this.paint(); }, 'menu', { 'aria-expanded': String(!!this.menu) })),
      this.vhostChoice(),
      h('nav', { key: 'screens', 'aria-label': 'Screens' }, [...groups].map(([group, entries]) => h('div', {}, h('h2', {}, group), entries.map(entry)))),
      h('footer', {}, this.overview && [h('strong', {}, this.overview.cluster_name), h('br'), `Warren ${this.overview.warren_version} on ${this.overview.node}`, h('br')],
        this.user.name, ' · ', h('a', { href: '#/', onclick: () => this.signOut() }, 'Sign out'), ' · ', h('a', { href: 'api/index.html' }, 'HTTP API')));
  }

  // vhostChoice keeps all screens to one virtual host. One that was deleted stays in it while it is chosen, so that it can be left.
  vhostChoice() {
    const now = chosen('vhost') ?? '';
    const names = [...new Set([...this.vhosts ?? [], now].filter(Boolean))];
    const onchange = ({ target }) => { remember('vhost', target.value); amend({ vhost: '', page: '' }, true); };
    return (names.length > 1 || now) && h('select', { key: 'vhost', 'aria-label': 'Virtual host', value: now, onchange },
      h('option', { value: '' }, 'All virtual hosts'), names.map((name) => h('option', { value: name }, name)));
  }

  async signOut() {
    this.refused = '';
    await this.attempt(signOn.signOut, 'You are signed out of the console, but not of the provider: ');
  }

  // attempt shows below the form why a step at the provider has failed.
  async attempt(step, failure) {
    try {
      await step();
    } catch (error) {
      this.refused = failure + error.message;
      this.paint();
    }
  }

  signIn() {
    const { providers = [], password = true } = this.ways ?? {};
    const choice = (p) => button(providers.length > 1 ? `Sign in to ${p.label}` : 'Sign in with single sign-on',
      () => this.attempt(() => signOn.begin(p), 'Single sign-on failed: '), password ? '' : 'primary');
    const submit = async (event) => {
      event.preventDefault();
      const { name, password } = Object.fromEntries(new FormData(event.target));
      try {
        this.user = await api.signIn(name, password);
        this.refused = '';
        follow(this.#summary);
      } catch (error) {
        this.refused = refusals[error.message] ?? error.message;
      }
      this.paint();
    };
    return h('main', { key: 'sign-in', class: 'sign-in' }, h('form', { onsubmit: submit },
      h('div', {}, h('p', { class: 'brand' }, logo(), 'Warren'), h('p', { class: 'second small' }, `Cluster at ${location.host}`)),
      password && [
        h('label', { class: 'field' }, 'User', h('input', { name: 'name', autocomplete: 'username', required: true, autofocus: true })),
        h('label', { class: 'field' }, 'Password', h('input', { name: 'password', type: 'password', autocomplete: 'current-password' }))],
      h('p', { class: 'error small', role: 'alert' }, this.refused),
      password && h('button', { class: 'button primary' }, 'Sign in'),
      providers.map(choice)));
  }
}
customElements.define('warren-app', App);
