// BigBlueButton: the meetings that run, and the callbacks that wait for tenants.

import { propose } from './dialog.js';
import { h } from './dom.js';
import { ago, count, plural } from './format.js';
import { alert, badge, bar, button, empty, link, may, simpleTable, waiting } from './parts.js';
import { redraw, use } from './store.js';

const filter = { frontend: '', backend: '' };
const pages = { meetings: [], callbacks: [] }; // where those up to the present one begin

function paged(what, values, none, heads, cells) {
  const slot = use(what, what, { ...values, limit: 50, after: pages[what].at(-1) });
  return [
    !slot.answer ? waiting(slot) : slot.answer.length === 0 ? empty(none) : simpleTable(what, heads, slot.answer.map(cells)),
    (slot.next || pages[what].length > 0) && h('div', { class: 'foot' },
      button('Previous', () => (pages[what].pop(), redraw()), { disabled: pages[what].length === 0 }), button('Next', () => (pages[what].push(slot.next), redraw()), { disabled: !slot.next })),
  ];
}

// forecast is what would become of the meetings on the servers, for those who move from another balancer. It asks every server, so only once.
function forecast() {
  const slot = use('forecast', 'forecast', {}, 0);
  const all = slot.answer?.meetings ?? [];
  const lost = all.filter((m) => m.outcome !== 'kept');
  return [
    bar('Forecast of meetings', slot.answer && h('span', { class: 'sub' }, `${count(all.length - lost.length)} of ${count(all.length)} are kept`)),
    slot.answer?.silent.map((s) => alert('warn', `backend ${s.backend} does not list its meetings: ${s.error}`)),
    slot.answer?.watching.map((pool) => alert('idle', `pool ${pool} is only watched.`)),
    h('div', { class: 'card' }, !slot.answer ? waiting(slot) : lost.length === 0 ? empty('No meeting that the servers list would be lost.')
      : simpleTable('Meetings that are not kept', ['Meeting', 'Frontend', 'Backend', 'Outcome', '#Attendees'], lost.map((m) => [m.id, m.frontend, link('backend', m.backend), `${m.outcome}: ${m.reason}`, count(m.attendees)]))),
  ];
}

export function meetings(part) {
  if (part === 'forecast') return forecast();
  const end = (name, what, values) => propose({
    title: `End ${name}?`, text: 'Everybody is disconnected. This cannot be undone.', action: 'End', danger: true, request: { what, values },
    done: (r) => `Ended ${plural(r.ended, 'meeting')}${r.later > 0 ? `; ${r.later} more when their servers answer` : ''}`,
  });
  const input = (name) => h('input', { type: 'search', value: filter[name], placeholder: `Id of a ${name}`, 'aria-label': `Id of a ${name}`, oninput: (e) => ((filter[name] = e.target.value.trim()), (pages.meetings = []), redraw()) });
  const whose = Object.values(filter).filter(Boolean).join(' on ');
  return [
    bar('Meetings', null, button('Forecast', () => (location.hash = 'meetings/forecast')), may() && whose && button('End all of these', () => end(`all meetings of ${whose}`, 'endMeetings', { ...filter }), { class: 'danger' })),
    h('div', { class: 'card' }, h('div', { class: 'tools' }, input('frontend'), input('backend')),
      paged('meetings', { ...filter }, 'No meetings on BigBlueButton servers.', ['Meeting', 'Frontend', 'Backend', 'State', '#Attendees', '#Age', '#'], (m) => [
        [m.name || m.id, m.name && h('code', { class: 'sub' }, m.id)], link('frontend', m.frontend), link('backend', m.backend), badge(m.running ? 'ok' : 'idle', m.running ? 'running' : m.state), count(m.attendees), ago(m.created),
        may() && button('End', () => end(`meeting ${m.name || m.id}`, 'endMeeting', { id: m.id, frontend: m.frontend }), { about: m.id }),
      ])),
  ];
}

export function callbacks() {
  const act = (c, action, what, done) => button(action, () => propose({ title: `${action} this callback?`, text: `${c.method} ${c.url}`, action, done, request: { what, values: { id: c.id } } }), { about: `callback ${c.id}` });
  return [bar('Callbacks'), h('div', { class: 'card' }, paged('callbacks', {}, 'Nothing waits to be sent to tenants of BigBlueButton servers.', ['Callback', 'Frontend', 'State', '#Tries', '#Age', '#'], (c) => [
    [`${c.kind} ${c.meeting_id}`, h('code', { class: 'sub' }, c.url)], link('frontend', c.frontend), [badge(c.state === 'failed' ? 'bad' : 'warn', c.state), h('span', { class: 'sub' }, c.error)], count(c.tries), ago(c.since),
    may() && [act(c, 'Retry', 'retryCallback', 'The callback is tried again'), ' ', act(c, 'Drop', 'dropCallback', 'Dropped the callback')],
  ]))];
}
