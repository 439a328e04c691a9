// The list of past problems, node failures, address moves and rollouts.

import { h } from './dom.js';
import { capital, span, when } from './format.js';
import { kinds } from './kinds.js';
import { aside, badge, bar, button, empty, link, toneOf, waiting } from './parts.js';
import { redraw, use } from './store.js';

/** @typedef {{time: string, type: string, level: 'critical'|'warning'|'note', code: string, kind: string, id: string, text: string, node: string}} Event */

const maxLimit = 2000;
let limit = 100;

export function events() {
  const slot = use('events', 'events', { limit });
  /** @type {Event[] | undefined} */
  const all = slot.answer?.events;
  const more = () => ((limit = Math.min(4 * limit, maxLimit)), redraw());
  return [
    bar('Events'),
    h('div', { class: 'card' },
      !all ? waiting(slot) : all.length === 0 ? empty('Nothing has happened yet. Problems, node failures, address moves and rollouts appear here.') : h('ul', { class: 'list events' }, all.map(item)),
      slot.answer?.more && limit < maxLimit && h('div', { class: 'foot' }, button('Show more', more))),
  ];
}

/** @param {Event} e @param {number} i @param {Event[]} all newest first */
function item(e, i, all) {
  const ended = e.type === 'finding_ended';
  const start = ended && startOf(e, all.slice(i + 1));
  return h('li', {},
    badge(ended ? 'ok' : toneOf[e.level], ended ? 'resolved' : e.level),
    h('span', { class: 'grow' }, e.kind in kinds ? link(e.kind, e.id, capital(e.text)) : capital(e.text),
      h('span', { class: 'sub' }, start && `Lasted about ${span((Date.parse(e.time) - Date.parse(start.time)) / 1000)}. `, `Observed by ${e.node}.`)),
    aside(when(e.time)));
}

/**
 * startOf returns the event with which a finding began. Later starts are changes of its level.
 * @param {Event} end @param {Event[]} older newest first
 */
function startOf(end, older) {
  const own = older.filter((e) => e.code === end.code && e.kind === end.kind && e.id === end.id);
  const previousEnd = own.findIndex((e) => e.type === end.type);
  return own[(previousEnd < 0 ? own.length : previousEnd) - 1];
}
