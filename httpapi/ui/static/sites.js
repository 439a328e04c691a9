// The list of sites and a site's page. A site is not an object: the node derives sites from frontends and the hosts of routes.

import { charts } from './chart.js';
import { h } from './dom.js';
import { add } from './form.js';
import { capital, count } from './format.js';
import { grid } from './grid.js';
import { stateOf, usable } from './kinds.js';
import { crumbs } from './objects.js';
import { address, alert, aside, bar, button, card, command, link, may, outside, waiting, without } from './parts.js';
import { figures, picture } from './path.js';
import { data, use } from './store.js';

const maxTiles = 8;

export const sites = (host) => (host ? site(host) : [bar('Sites'), h('div', { class: 'card fill' }, grid('site'))]);

// useSites returns the first sites, starting with those that need attention.
export const useSites = () => use('sites', 'rows', { kind: 'site', sort: 'state', limit: maxTiles });

// siteTiles shows the first sites on the overview.
export function siteTiles() {
  const part = useSites().answer;
  const tile = (r) => h('li', { 'data-key': r.id }, h('a', { class: `box ${r.tone === 'ok' ? '' : 'troubled'} tone-${r.tone}`, href: address('site', r.id) },
    h('span', { class: 'title' }, h('span', { class: `dot ${r.tone}` }), h('strong', {}, r.name ?? r.id), r.url && h('span', { class: `badge ${r.url.startsWith('https:') ? 'ok' : 'idle'}` }, r.url.split(':')[0].toUpperCase())),
    figures(r),
    r.number > 0 && h('span', { class: 'sub' }, usable(r), ` ${r.number === 1 ? 'backend' : 'backends'} usable`),
    r.why && h('span', { class: `why ${r.tone}` }, capital(r.why))));
  return part?.total > 0 && card('Sites', aside(link('site', '', part.total > maxTiles ? `All ${count(part.total)} sites` : 'All sites')), h('ul', { class: 'tiles' }, part.rows.map(tile)));
}

export const usePath = (kind, id) => use(`path ${kind} ${id}`, 'path', { kind, id });

function site(host) {
  const slot = usePath('site', host);
  const path = slot.answer;
  if (!path) return [bar(crumbs('site', host)), h('div', { class: 'card' }, waiting(slot))];
  const { row: r, frontend } = path;
  return [
    bar(crumbs('site', r.name ?? r.id), [stateOf(r), r.text && h('span', { class: 'sub' }, `also ${r.text}`)],
      may([]) && button('Add route', () => add('route', r.id === '*' ? {} : { match: { host: r.id } }))),
    r.why && alert(r.tone, r.why),
    card('Path of a request', [without(path.missing), frontend && aside(h('span', { class: 'wrap' }, link('frontend', frontend.id, `Frontend ${frontend.id}`), frontend.note && `: ${frontend.note}`))], picture(path)),
    r.url && card('Try it', null, tryIt(path)),
    charts('site', r.id),
  ];
}

// tryIt shows a site's URL, and a command that works before the site's name is in DNS.
export function tryIt({ row: r, command: curl, local_issuer: issuer }) {
  return h('div', { class: 'body' },
    h('p', {}, 'Open ', outside(r.url, r.url), r.id === '*' ? ', or run:' : '. If the name does not resolve to a node yet, run:'),
    command(curl),
    issuer && h('p', { class: 'sub' }, 'The certificate comes from the cluster’s own CA. Clients must trust its root certificate.'));
}
