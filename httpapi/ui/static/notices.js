// Notifications about recent actions, with an Undo button and the progress of drains.

import { Failure } from './api.js';
import { h } from './dom.js';
import { ago, capital, plural } from './format.js';
import { alert, button, meter } from './parts.js';
import { redraw, use } from './store.js';

const lifetime = 60_000; // for notices without a warning or a drain
const maxShown = 3;
let list = [];
let serial = 0;

function dismiss(notice) {
  list = list.filter((n) => n !== notice);
  redraw();
}

// notify shows a notice with text and warnings. requests has the ids of the changes that can be undone, and drains lists backend ids.
export function notify(notice) {
  Object.assign(notice, { key: serial++, at: Date.now(), peak: 0 });
  list = [...list.filter((n) => n.drains && !n.over), notice].slice(-maxShown);
  if (!notice.warnings?.length && !notice.drains) setTimeout(() => dismiss(notice), lifetime);
  redraw();
}

// attempt runs an API call outside a dialog and shows a notice if it fails.
export async function attempt(work) {
  try {
    await work();
  } catch (e) {
    if (!(e instanceof Failure)) throw e;
    notify({ text: 'The request failed', warnings: [e.message] });
  }
  redraw();
}

export const notices = (undo) => list.map((n) => h('div', { class: 'notice', 'data-key': n.key },
  h('div', { class: 'buttons' }, h('strong', {}, capital(n.text)), n.requests && button('Undo', () => undo(n.requests)), button('Dismiss', () => dismiss(n), { class: 'quiet' })),
  n.warnings?.map((w) => alert('warn', w)),
  n.drains && h('p', { class: 'progress' }, n.over ?? progress(n))));

// progress shows a drain's progress until its backends have no requests in flight.
function progress(n) {
  const parts = ['draining', 'leaving'].map((state) => use(`drain ${n.key} ${state}`, 'rows', { kind: 'backend', state, q: n.drains.length === 1 && n.drains[0], limit: 1000 }));
  if (parts.some((p) => !p.answer || p.failure)) return 'Checking the drain’s progress…';
  const left = parts.flatMap((p) => p.answer.rows).filter((r) => n.drains.includes(r.id));
  const running = left.reduce((sum, r) => sum + (r.running ?? 0), 0);
  n.peak = Math.max(n.peak, running);
  if (left.length > 0 || parts.some((p) => p.answer.matches > p.answer.rows.length)) {
    return [meter(['accent', 1 - (running + 1) / (n.peak + 1)]), `Draining for ${ago(n.at)}: ${plural(running, 'request')} on ${plural(left.length, 'backend')}`, running === 0 && left[0]?.why && `; ${left[0].why}`];
  }
  // A drain also ends if the backend is enabled again.
  const back = use(`drain ${n.key} end`, 'diff', { from: n.index }, 0);
  if (!back.answer) return 'Checking the drain’s result…';
  const again = back.answer.objects.filter((o) => o.kind === 'backend' && n.drains.includes(o.id) && o.after?.admin_state === 'ready');
  return (n.over = again.length > 0 ? `Enabled again: ${again.map((o) => o.id).join(', ')}.` : 'Drained: no requests are in flight.');
}
