// Definitions down and up.

import * as api from '../lib/api.js';
import { described } from '../lib/consent.js';
import { check, dialog, tell } from '../lib/dialog.js';
import { h } from '../lib/dom.js';
import { download } from '../lib/download.js';
import { bytes, plural } from '../lib/format.js';
import { button, command, head, inside, notice, panel } from '../lib/parts.js';
import { View } from '../lib/view.js';

const sections = { vhosts: 'virtual host', users: 'user', permissions: 'permission', policies: 'policy', queues: 'queue', exchanges: 'exchange', bindings: 'binding' };
const plurals = { policies: 'policies' };

class Definitions extends View {
  asks = () => ({ now: ['definitions', 60] });

  show({ now }) {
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
          h('label', { class: 'field' }, 'File', h('input', { type: 'file', accept: '.json,application/json', onchange: (e) => this.choose(e.target.files[0]) })),
          this.file && [
            this.file.error ? notice('bad', this.file.error) : notice('', `${this.file.name}, ${bytes(this.file.bytes.size)}`),
            this.report && outcome(this.report),
            this.report?.refused > 0 && check('Leave out what is refused', 'skip', { checked: this.skip, onchange: (e) => { this.skip = e.target.checked; this.paint(); } }),
            this.report && h('div', {}, button(this.busy ? 'Importing …' : 'Import', () => this.import(), 'primary', { disabled: this.busy || (this.report.refused > 0 && !this.skip) })),
          ])))),
    ];
  }

  // choose has the node say what an import of the file would do; nothing changes.
  async choose(file) {
    if (!file) return;
    this.report = null;
    this.skip = false;
    try {
      // The node gets the bytes: it knows the encodings that files are saved in, and keeps large numbers as they are.
      this.file = { name: file.name, bytes: new Blob([await file.arrayBuffer()]) };
      this.paint();
      this.report = await api.post('definitions?dry_run=true', this.file.bytes);
    } catch (error) {
      this.file = { error: error.message === 'failed_to_parse_json' ? `${file.name} is not JSON.` : error.message };
    }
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

const marks = { refused: 'bad', ignored: 'warn', changed: 'ok' };
const shown = 200;

// outcome is the report of a dry run: what is refused stands first.
function outcome(r) {
  const numbers = [[r.created, 'to be created'], [r.changed, 'changed'], [r.unchanged, 'there already'], [r.ignored, 'ignored'], [r.refused, 'refused']];
  const more = r.lines.length + r.more - shown;
  return [
    h('p', { role: 'status' }, `${numbers.filter(([n]) => n > 0).map(([n, word]) => `${n} ${word}`).join(', ') || 'Nothing to do'}.`),
    r.effects?.map((effect) => notice('warn', described(effect))),
    r.lines.slice(0, shown).map((l) => notice(marks[l.outcome], h('strong', {}, `${l.subject}: ${l.outcome}. `), l.reason, l.cure && h('span', { class: 'second' }, ` → ${l.cure}`))),
    more > 0 && h('p', { class: 'second small' }, `${more} more. rabbitmqctl import_definitions --dry-run lists all.`),
  ];
}
