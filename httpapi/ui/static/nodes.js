// The members of the cluster, and the keys by which they trust each other.

import { nodeActions } from './actions.js';
import { charts } from './chart.js';
import { propose } from './dialog.js';
import { h } from './dom.js';
import { ago, plural } from './format.js';
import { grid } from './grid.js';
import { stateOf } from './kinds.js';
import { crumbs } from './objects.js';
import { aside, badge, bar, button, card, empty, fieldList, isAdmin, simpleTable, waiting } from './parts.js';
import { data, use } from './store.js';

// tolerance says how near the cluster is to losing its quorum.
export function tolerance() {
  const { healthy, failure_tolerance: spare, live_voters: live, voters } = data.status.cluster;
  if (!healthy) return live > voters.length / 2 ? 'no leader' : `quorum lost: ${live} of ${plural(voters.length, 'voter')} alive`;
  return `${live} of ${plural(voters.length, 'voter')} alive, ${spare || 'none'} may fail`;
}

export const nodes = (id) => (id ? node(id) : [bar('Nodes', h('span', { class: 'sub' }, tolerance())), h('div', { class: 'card' }, grid('node')), keys()]);

function node(id) {
  const n = data.status.nodes.find((o) => o.id === id);
  if (!n) return [bar(crumbs('node', id)), h('div', { class: 'card' }, empty(`There is no node “${id}”.`))];
  const r = use('nodes', 'rows', { kind: 'node', q: id }).answer?.rows.find((o) => o.id === id);
  return [
    bar(crumbs('node', id), r && [stateOf(r), h('span', { class: 'sub' }, [r.detail, r.outlier, r.why].filter(Boolean).join('; '))], nodeActions(n)),
    charts('node', id),
    card('About', n.self && aside('serves this page'), fieldList([
      ['Version', n.version || '–'], n.started && ['Started', `${ago(n.started)} ago`], ['Proxy', n.proxy || '–'], ['API', n.api || '–'], ['Cluster address', n.address],
      ['Log', n.lag === null ? 'not known' : n.lag === 0 ? 'up to date' : `${plural(n.lag, 'entry', 'entries')} behind`], !n.self && n.last_contact && ['Last heard', `${n.last_contact.replace(/\.\d+/, '')} ago`],
    ])),
  ];
}

function keys() {
  const slot = use('keys', 'keys');
  const confirmed = (did) => (c) => `${did} key ${c.id}${c.unconfirmed.length > 0 ? `; not yet on ${c.unconfirmed.join(', ')}` : ''}`;
  const install = () => propose({
    title: 'Install a cluster key?', text: 'All nodes accept it beside the present one. Then use it, and remove the old one. Keep a copy: new nodes and backups need it.', action: 'Install', done: confirmed('Installed'),
    choices: [{ label: 'Key', name: 'key', placeholder: 'of lbnode keygen; empty: the cluster makes one' }], request: (body) => ({ what: 'installKey', body }),
  });
  const act = (k, action, what, did, text) => button(action, () => propose({ title: `${action} key ${k.id}?`, text, action, done: confirmed(did), request: { what, values: { id: k.id } } }), { about: `key ${k.id}` });
  return card('Cluster keys', isAdmin() && aside(button('Install key', install)), !slot.answer ? waiting(slot) : simpleTable('Cluster keys', ['Key', '+Accepted by', '+Used by', '#'], slot.answer.keys.map((k) => [
    [h('code', {}, k.id), ' ', k.in_use && badge('ok', 'in use')], k.nodes.join(', '), k.used_by.join(', ') || '–',
    isAdmin() && !k.in_use && [act(k, 'Use', 'useKey', 'Using', 'All nodes send with it from now on.'), ' ', act(k, 'Remove', 'removeKey', 'Removed', 'No node accepts it any more. Backups that were sealed with it still need it.')],
  ])));
}
