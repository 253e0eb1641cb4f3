// Users, and one user.

import * as api from '../lib/api.js';
import { check, dialog, field } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { badge, button, ctl, head, link, notice, panel, table } from '../lib/parts.js';
import { searchPanel } from '../lib/search.js';
import { View, to } from '../lib/view.js';
import { limit, limitWords } from './limits.js';
import { permissionPanels } from './permissions.js';

const tags = { administrator: 'may do everything', monitoring: 'sees all clients and nodes', policymaker: 'sets policies', management: 'uses this page' };

const otherTags = (chosen) => chosen.filter((t) => !Object.hasOwn(tags, t));

const tagFields = (chosen = []) => [h('fieldset', { class: 'whole' }, h('legend', {}, 'Tags'),
  Object.entries(tags).map(([tag, text]) => check([tag, ' ', h('small', {}, text)], `tag-${tag}`, { checked: chosen.includes(tag) }))),
field('Other tags, separated by commas', 'tags', { value: otherTags(chosen).join(', '), placeholder: 'impersonator', whole: true })];

// tagsOf reads the form. Tags that the user had keep their order.
function tagsOf(v, before = []) {
  const others = v.tags === otherTags(before).join(', ') ? otherTags(before) : v.tags.split(',').map((t) => t.trim()).filter(Boolean);
  const now = [...Object.keys(tags).filter((t) => v[`tag-${t}`] === 'on'), ...others];
  return [...new Set([...before.filter((t) => now.includes(t)), ...now])];
}

// retagged applies the form's changes, from the tags before to those after, to the tags that the user has now.
const retagged = (now, before, after) => [...new Set([...now.filter((t) => after.includes(t) || !before.includes(t)), ...after.filter((t) => !before.includes(t))])];

class Users extends View {
  asks = () => ({ users: 'users', permissions: 'permissions' });
  read = ({ users, permissions }) => ({ users, vhosts: Map.groupBy(permissions, (p) => p.user) });

  show = ({ users, vhosts }, { query }) => [
    head('Users', { actions: button('Add a user', () => this.add(), 'primary') }),
    searchPanel('user', users, query, (found) => table([
      { head: 'Name', cell: (u) => link(to(['users', u.name]), u.name), class: 'name' },
      { head: 'Tags', cell: (u) => (u.tags.length > 0 ? h('span', { class: 'chips' }, u.tags.map((t) => badge('', t))) : h('span', { class: 'zero' }, 'none')) },
      { head: 'Virtual hosts', cell: (u) => vhosts.get(u.name)?.map((p) => p.vhost).join(', ') ?? badge('warn', 'no access'), class: 'name' },
      { head: 'Password', from: 's', cell: (u) => (u.password_hash ? 'set' : 'none') },
    ], found, { key: (u) => u.name, label: 'Users' })),
  ];

  add() {
    dialog({
      title: 'Add a user', action: 'Add', done: 'The user is added',
      fields: () => h('div', { class: 'fields' }, field('Name', 'name', { required: true }), field('Password', 'password', { type: 'password', required: true, autocomplete: 'new-password' }), tagFields()),
      run: async (v) => {
        await api.create(api.path`users/${v.name}`, { password: v.password, tags: tagsOf(v) });
        location.hash = to(['users', v.name]);
      },
    });
  }
}
customElements.define('view-users', Users);

class User extends View {
  asks({ path: [, name] }) {
    const at = api.path`users/${name}`;
    return {
      user: at, permissions: at + '/permissions', topics: at + '/topic-permissions', limits: api.path`user-limits/${name}`,
      vhosts: 'vhosts?columns=name', users: 'users?columns=name,tags',
    };
  }

  read = ({ vhosts, ...answers }, { path: [, name] }) => ({ ...answers, vhosts: vhosts.map((v) => v.name), at: api.path`users/${name}` });

  show = ({ user, permissions, topics, limits, vhosts, at }) => [
    head(user.name, {
      where: link('#/users', 'Users'), about: user.tags.length > 0 ? user.tags.join(', ') : 'no tags: this page does not let the user in',
      actions: [button('Change', () => this.change(user, at)), button('Delete', () => this.delete(user, at), 'danger')],
    }),
    permissionPanels({ kind: 'user', name: user.name, others: vhosts, changed: () => this.refresh() }, permissions, topics),
    panel('Limits', { about: limitWords('user', limits[0]?.value), actions: button('Change the limits', () => limit('user', user.name, limits[0]?.value, () => this.refresh())) }),
  ];

  // lockOut warns if the user, by ceasing to be an administrator, locks out the last one or the one who is signed in.
  lockOut(user) {
    const administrators = this.data.users.filter((u) => u.tags.includes('administrator')).map((u) => u.name);
    if (!administrators.includes(user.name)) return null;
    if (administrators.length === 1) {
      return notice('bad', `${user.name} is the last administrator among the cluster’s own users. Afterwards, none of them can manage users here: you would need rabbitmqctl on a node.`);
    }
    return user.name === this.where.user.name && notice('warn', 'This is your own user. Afterwards, only another administrator can give you these rights back.');
  }

  change(user, at) {
    const warning = (v) => v['tag-administrator'] !== 'on' && this.lockOut(user);
    dialog({
      title: `Change ${user.name}`, action: 'Change', done: 'The user is changed', warns: warning,
      fields: (v) => [
        h('div', { class: 'fields' }, field('New password', 'password', { type: 'password', autocomplete: 'new-password', whole: true }, 'Leave it empty to keep the present one'), tagFields(user.tags)),
        warning(v),
      ],
      preview: (v) => api.whatIf('POST', at + '/change', { tags: tagsOf(v, user.tags) }),
      run: async (v, consent) => {
        const after = tagsOf(v, user.tags);
        const present = () => api.get(at).catch((error) => { if (error.status === 404) return user; throw error; }); // the change then says that the user is gone
        const tags = JSON.stringify(after) === JSON.stringify(user.tags) ? undefined : retagged((await present()).tags, user.tags, after);
        await api.post(at + '/change', { password: v.password || undefined, tags }, consent);
        if (v.password && user.name === this.where.user.name && api.usesPassword()) api.signOut('Your password is changed. Sign in with the new one.');
        this.refresh();
      },
    });
  }

  delete(user, at) {
    dialog({
      title: `Delete ${user.name}?`, text: 'The user’s connections are closed, and the permissions are removed.', action: 'Delete', danger: true, done: `${user.name} is deleted`,
      fields: () => this.lockOut(user), preview: () => api.whatIf('DELETE', at),
      commandOf: () => ctl('delete_user', undefined, user.name), run: async (_, consent) => { await api.remove(at, consent); location.hash = '#/users'; },
    });
  }
}
customElements.define('view-user', User);
