// Definitions down and up.

import * as api from '../lib/api.js';
import { effectNotices } from '../lib/consent.js';
import { check, dialog, tell } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { download } from '../lib/download.js';
import { bytes, count, plural } from '../lib/format.js';
import { button, command, head, inside, notice, panel } from '../lib/parts.js';
import { inWords } from '../lib/refusals.js';
import { View } from '../lib/view.js';
import { differences } from './differences.js';

const sections = { vhosts: 'virtual host', users: 'user', permissions: 'permission', policies: 'policy', queues: 'queue', exchanges: 'exchange', bindings: 'binding' };
const plurals = { policies: 'policies' };

class Definitions extends View {
  asks = () => ({ now: ['definitions', 60], cluster: ['cluster-name', 60] });

  show({ now, cluster }) {
    const contents = (d) => Object.entries(sections).filter(([s]) => d[s]?.length > 0).map(([s, word]) => plural(word, d[s].length, plurals[s])).join(', ');
    return [
      head('Definitions', { about: 'Everything but messages: what a new cluster needs to be like this one.' }),
      h('div', { class: 'columns' },
        panel('Download', {}, inside(h('div', { class: 'stack' },
          h('p', { class: 'second small' }, `${contents(now)}. Passwords are hashed.`),
          h('div', {}, button('Download definitions', () => this.act(async () => download('definitions.json', JSON.stringify(await api.get('definitions'), null, 2))), 'primary')),
          command('rabbitmqctl export_definitions definitions.json')))),
        panel('Import', {}, inside(h('div', { class: 'stack' },
          h('p', { class: 'second small' }, 'Files of Warren and of RabbitMQ. You see what an import does before anything changes.'),
          h('label', { class: 'field' }, 'File', h('input', { type: 'file', accept: '.json,application/json', onchange: (e) => this.choose(e.target) })))))),
      this.file && panel(this.file.name, { about: this.file.bytes && bytes(this.file.bytes.size) }, inside(h('div', { class: 'stack' },
        this.file.error ? notice('bad', this.file.error) : !this.report && h('p', { class: 'second small' }, 'The node is checking the file …'),
        this.report && outcome(this.report, cluster.name),
        this.report?.refused > 0 && check('Leave out what is refused', 'skip', { checked: this.skip, onchange: (e) => { this.skip = e.target.checked; this.paint(); } }),
        this.report && h('div', {}, button(this.busy ? 'Importing …' : 'Import', () => this.import(), 'primary', { disabled: this.busy || (this.report.refused > 0 && !this.skip) }))))),
    ];
  }

  // choose has the node say what an import of the file would do; nothing changes.
  async choose(input) {
    const [file] = input.files;
    if (!file) return;
    const choice = this.choice = Symbol(file.name);
    let [chosen, report] = [null, null];
    this.report = null;
    this.skip = false;
    try {
      // The node gets the bytes: it knows the encodings that files are saved in, and keeps large numbers as they are.
      const reading = file.arrayBuffer();
      input.value = ''; // otherwise the browser reports no change when the same file is chosen again after a correction
      this.file = chosen = { name: file.name, bytes: new Blob([await reading]) };
      this.paint();
      report = await api.post('definitions?dry_run=true&changes=true&skip_unsupported=true', chosen.bytes); // skipping shows the rest beside a refusal
    } catch (error) {
      chosen = { name: file.name, error: error.message === inWords('failed_to_parse_json') ? `${file.name} is not JSON.` : error.message };
    }
    if (choice !== this.choice) return; // another file has been chosen meanwhile
    [this.file, this.report] = [chosen, report];
    this.paint();
  }

  async import() {
    this.busy = true;
    this.paint();
    const { file, skip } = this;
    const run = async (_, consent) => {
      await api.post(`definitions${api.query({ skip_unsupported: skip })}`, file.bytes, consent);
      tell('The definitions are imported');
      this.file = this.report = null;
      this.refresh();
    };
    try {
      await run();
    } catch (error) {
      if (error.effects) dialog({ title: `Import ${file.name}?`, action: 'Import', effects: error.effects, run });
      else file.error = error.message;
    }
    this.busy = false;
    this.paint();
  }
}
customElements.define('view-definitions', Definitions);

const marks = { refused: 'bad', ignored: 'warn', changed: 'off' };
const shown = 200;

// differenceInWords rewrites RabbitMQ's text about an object that differs from the file. It returns any other reason as it is.
function differenceInWords(reason) {
  const [, key, ...values] = /^it exists with other .*?: inequivalent arg '(.+?)' for .*?': received (.*) but current is (.*)$/s.exec(reason) ?? [];
  if (!key) return reason;
  const bare = values.map((value) => value.replace(/^none$/, 'not set').replace(/^the value (.*) of type '\w+'$/s, '$1'));
  const [inFile, inCluster] = bare[0] === bare[1] ? values : bare; // the types are named only if nothing else differs
  return `It exists already, and stays as it is: ${key} is ${inFile} in the file, but ${inCluster} in the cluster.`;
}

// outcome is the report of a dry run: what is refused or lost stands before the differences.
function outcome(r, clusterName) {
  const { changes = [], omitted_changes: omitted = 0 } = r;
  // A line without a cure only says that an object is overwritten, which the differences show in detail.
  const overwritten = r.lines.filter((l) => l.outcome === 'changed' && !l.cure).length;
  const unlisted = changes.length === 0 && r.created + overwritten > 0; // a node before 0.9 sends no differences
  const lines = r.lines.filter((l) => unlisted || l.outcome !== 'changed' || l.cure);
  const added = changes.filter((c) => c.action === 'add').length;
  // The node omits additions first, so it has omitted nothing else as long as it lists one.
  const differing = unlisted ? [[r.created, 'to add'], [overwritten, 'to change']]
    : [[added && added + omitted, 'to add'], [changes.length - added, 'to change'], [added ? 0 : omitted, 'more to add or change']];
  const numbers = [...differing, [r.unchanged, 'there already'], [r.ignored, 'ignored'], [r.refused, 'refused']];
  // The additions are the first to be left out of a long list.
  const listed = new Set(changes.toSorted((a, b) => (a.action === 'add') - (b.action === 'add')).slice(0, shown));
  const moreLines = lines.length + r.more - shown;
  const moreChanges = changes.length + omitted - listed.size;
  const newName = changes.find((c) => c.kind === 'global parameter' && c.name === 'cluster_name')?.fields[0].after;
  return [
    h('p', { role: 'status' }, `${numbers.filter(([n]) => n > 0).map(([n, word]) => `${count(n)} ${word}`).join(', ') || 'Nothing to do'}.`),
    unlisted && notice('warn', 'The node has not sent the differences or the effects, as it runs an older release. The import may lose messages without a warning.'),
    newName && JSON.parse(newName) !== clusterName && notice('warn', `The cluster would be renamed from ${clusterName} to ${JSON.parse(newName)}.`),
    effectNotices(r.effects ?? []),
    lines.slice(0, shown).map((l) => notice(marks[l.outcome], h('strong', {}, `${l.subject}: ${l.outcome === 'changed' ? 'note' : l.outcome}. `), differenceInWords(l.reason), l.cure && h('span', { class: 'second' }, ` → ${l.cure}`))),
    moreLines > 0 && h('p', { class: 'second small' }, `${count(moreLines)} more. rabbitmqctl import_definitions --dry-run lists all.`),
    differences(changes.filter((c) => listed.has(c))),
    moreChanges > 0 && h('p', { class: 'second small' }, `${count(moreChanges)} more differences are not shown. warren apply --dry-run lists them.`),
  ];
}
