// The view for export, apply, import, backup and restore, and for generating secrets.

import { ask, call } from './api.js';
import { propose, reveal, trial } from './dialog.js';
import { h } from './dom.js';
import { ago, plural } from './format.js';
import { formats, importFrom } from './import.js';
import { attempt } from './notices.js';
import { bar, button, card, download, fieldList, isAdmin, may } from './parts.js';
import { use } from './store.js';

const sample = 'backends:\n  - {id: web-1, address: "10.0.1.15:8080", pool: web}\nroutes:\n  - {id: web, match: {path: /}, backend_pool: web}';
const named = (ending) => `lbnode-${new Date().toISOString().slice(0, 19).replaceAll(':', '')}.${ending}`;

export function files() {
  const s = use('schedule', 'schedule').answer;
  const exportYAML = () => attempt(async () => download(named('yaml'), new Blob((await ask('exportYAML')).parts)));
  const exportJSON = () => attempt(async () => download(named('json'), new Blob([JSON.stringify(await ask('export'), null, 2)])));
  const save = () => attempt(async () => download(named('backup'), (await call({ what: 'snapshot', file: true })).answer));
  const body = (text, ...buttons) => h('div', { class: 'body' }, h('p', { class: 'sub' }, text), h('div', { class: 'buttons' }, buttons));
  return [bar('Import and backup'), h('div', { class: 'columns' },
    card('Configuration', null, body('Export the configuration without defaults and secrets, or apply a file as one change after reviewing its plan.', button('Export YAML', exportYAML), button('Export JSON', exportJSON), may([]) && button('Apply', apply))),
    may() && card('Import', null, body('Import the configuration of another load balancer. You see the plan and every skipped line first.',
      Object.entries(formats).map(([format, { title }]) => button(`From ${title}`, () => importFrom(format))))),
    card('Snapshot', null, body('A full backup, including tokens and certificates. Secrets are encrypted with the cluster key. Saving and restoring require the admin role.', isAdmin() && [button('Save', save), button('Restore', restore)]),
      s && fieldList([
        ['This node’s schedule', s.enabled ? `every ${s.interval} into ${s.dir}; ${s.keep} are kept` : 'none'],
        s.last_success && ['Last backup', `${ago(s.last_success)} ago: ${s.last_file}`], s.last_error && ['Last error', h('span', { class: 'bad' }, s.last_error)],
      ])),
    may() && card('Generate secrets', null, body('Generate keys for a new cluster, or hash a password for a configuration file. Nothing is stored.',
      button('Generate a cluster key', keygen), button('Generate a bootstrap token', mint), button('Hash a secret', hash))))];
}

const keygen = () => reveal('Cluster key', 'Put this key in the --cluster-key-file of each node of a new cluster, readable only by lbnode. For this cluster, install it under Nodes.',
  btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(32)))));

const mint = () => attempt(async () => reveal('Bootstrap token', 'This token has the admin role on every node that has it in its --api-token-file.', (await ask('mint')).token));

function hash() {
  let field;
  propose({
    title: 'Hash a secret', action: 'Hash', done: 'Hashed', unrecorded: true,
    choices: [{ label: 'Type', options: [['a password', { as: 'password_hash' }], ['an API key', { as: 'hash' }]] }, { label: 'Secret', name: 'text', type: 'password' }],
    request: ({ as, text }) => ((field = as), { what: 'hash', body: { text } }),
    after: (made) => reveal('Hash', `Use this as ${field} in the auth settings of a route or frontend.`, made[field]),
  });
}

const changed = (did) => (r) => (r.applied ? `${did}: ${plural(r.objects.length, 'object')} changed` : 'No changes were needed');

function apply() {
  let text = '';
  const editor = (d) => {
    const set = (to) => ((text = to), d.changed());
    const read = async ({ target }) => target.files[0] && set((d.element.querySelector('textarea').value = await target.files[0].text()));
    return [
      h('label', {}, h('span', {}, 'YAML or JSON'), h('textarea', { class: 'document', placeholder: sample, spellcheck: 'false', oninput: (e) => set(e.target.value) })),
      h('input', { type: 'file', 'aria-label': 'From a file', onchange: read }),
    ];
  };
  propose({
    title: 'Apply a configuration', action: 'Apply', done: changed('Applied'), undo: true, editor,
    choices: [{ label: 'Objects missing from the file’s lists', options: [['are kept', {}], ['are removed', { prune: true }]] }, trial],
    request: async (values) => {
      const { answer: body, warnings } = await call({ what: 'manifest', body: { text } });
      delete body.warnings;
      return { what: 'apply', values, body, warnings };
    },
  });
}

function restore() {
  let body = new Blob();
  propose({
    title: 'Restore a snapshot', text: 'Objects that are not in the snapshot are removed immediately.', action: 'Restore', danger: true, done: changed('Restored'), undo: true,
    editor: (d) => h('label', {}, h('span', {}, 'Snapshot file'), h('input', { type: 'file', onchange: (e) => ((body = e.target.files[0] ?? new Blob()), (d.forced = {}), d.changed()) })),
    choices: [{ label: 'Leave unchanged', options: [['nothing', {}], ['tokens', { keep: 'token' }], ['certificates', { keep: 'certificate' }], ['tokens and certificates', { keep: 'token,certificate' }]] }],
    insist: { other_cluster: { action: 'Restore from the other cluster', values: { other_cluster: true } }, in_use: { action: 'Continue anyway', values: { force: true } } },
    request: (values) => ({ what: 'restore', values, body }),
  });
}
