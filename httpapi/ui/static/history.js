// The history of changes, and rollback.

import { ask } from './api.js';
import { propose } from './dialog.js';
import { differences, reversed } from './diff.js';
import { h } from './dom.js';
import { capital, when } from './format.js';
import { attempt, notify } from './notices.js';
import { crumbs, list } from './objects.js';
import { bar, button, card, empty, fieldList, may, waiting } from './parts.js';
import { data, redraw, use } from './store.js';

const pageSize = 20; // objects
let open = {}; // view state of the open change

export function history(index) {
  if (!index) return list('change');
  if (open.index !== index) open = { index, q: '', max: pageSize, since: false };
  const slot = use(`change ${index}`, 'change', { index }, 0);
  const c = slot.answer;
  if (!c) return [bar(crumbs('change', index)), h('div', { class: 'card' }, waiting(slot))];
  const shown = open.since ? use(`since ${index}`, 'diff', { from: index }, data.status.changed) : slot;
  const objects = shown.answer?.objects.filter((o) => `${o.kind} ${o.id} ${o.effect}`.toLowerCase().includes(open.q.toLowerCase()));
  const set = (to) => (Object.assign(open, to), redraw());
  return [
    bar(crumbs('change', index), null, may([]) && !c.truncated && c.objects.length > 0 && button('Undo', () => undo(index), { class: 'primary' })),
    card(capital(c.summary), null, fieldList([['When', when(c.time)], ['By', c.actor], c.note && ['Note', c.note], c.verdict && ['Verdict', [capital(c.verdict.state), c.verdict.text].filter(Boolean).join(': ')], c.request_id && ['Request', h('code', {}, c.request_id)]])),
    h('div', { class: 'card' },
      h('div', { class: 'tools' }, h('input', { type: 'search', value: open.q, placeholder: 'Filter', 'aria-label': 'Filter objects', oninput: (e) => set({ q: e.target.value }) }),
        h('div', { class: 'chips' }, ['This change', 'All changes since'].map((text, i) => button(text, () => set({ since: i > 0 }), { class: 'chip', 'aria-pressed': String(open.since === i > 0) })))),
      c.truncated && empty('This change was too large to be stored in full.'),
      !objects ? waiting(shown) : objects.length === 0 ? empty('No objects.') : differences(objects, open.max),
      objects?.length > open.max && h('div', { class: 'foot' }, button('Show more', () => set({ max: open.max + pageSize })))),
  ];
}

export const undo = (index, after) => attempt(async () => {
  const c = await ask('change', { index });
  // A drained backend is deleted by a later change. Do not ask for a second confirmation just because of that.
  const leaving = c.objects.every((o) => o.after?.admin_state === 'decommissioned');
  const since = leaving && (await ask('diff', { from: index })).objects.filter((o) => c.objects.some(({ kind, id }) => o.kind === kind && o.id === id));
  const force = leaving && since.every((o) => o.effect === 'deleted');
  propose({
    title: `Undo change ${index}?`, text: `${capital(c.summary)}, by ${c.actor} at ${when(c.time)}.`, objects: c.objects.filter((o) => o.kind !== 'rollout').map(reversed),
    after, action: 'Undo', done: `Undid change ${index}`, request: { what: 'rollback', values: { index, force } }, insist: { changed_since: { values: { force: true }, action: 'Continue anyway' } },
  });
});

// undoRequests rolls back the changes made by this page's requests, starting with the last.
export const undoRequests = (ids) => attempt(async () => {
  const [change] = (await ask('rows', { kind: 'change', q: ids.at(-1), limit: 1 })).rows;
  if (change) await undo(change.id, () => ids.length > 1 && undoRequests(ids.slice(0, -1)));
  else notify({ text: 'This change is not in the history, so there is nothing to undo' });
});

export function keep(p) {
  propose({ title: `Confirm change ${p.index}?`, text: `${capital(p.summary)}, by ${p.actor}.`, action: 'Confirm', done: `Confirmed change ${p.index}`, request: { what: 'confirm', values: { index: p.index } } });
}
