// The page layout: header, navigation, banners, and the view selected by the URL.

import { endMaintenance } from './actions.js';
import { token } from './api.js';
import { blocks } from './blocks.js';
import { busiest } from './busiest.js';
import { h, show, svg } from './dom.js';
import { events } from './events.js';
import { explain } from './explain.js';
import { files } from './files.js';
import { capital, clock, count, plural, when } from './format.js';
import { helpFor } from './help.js';
import { history, keep, undo, undoRequests } from './history.js';
import { kinds } from './kinds.js';
import { meetings } from './meetings.js';
import { nodes } from './nodes.js';
import { notices } from './notices.js';
import { list, page, settings } from './objects.js';
import { overview } from './overview.js';
import { bar, button, empty, isAdmin, link, may, toneOf } from './parts.js';
import { requests } from './requests.js';
import { rollouts } from './rollouts.js';
import { finishLogin, signIn, signOut } from './signin.js';
import { sites } from './sites.js';
import { data, draw, redraw, start } from './store.js';

const view = (name, title, show, kind) => ({ name, title, show, kind });
const ofKind = (kind) => view(`${kind}s`, kinds[kind].title, (id) => (id ? page(kind, id) : list(kind)), kind);
const menu = {
  '': [view('overview', 'Overview', overview), view('sites', 'Sites', sites, 'site'), ofKind('stream'), view('nodes', 'Nodes', nodes, 'node'), view('events', 'Events', events), view('history', 'History', history), view('explain', 'Explain', explain),
    view('requests', 'Requests', requests), view('rollouts', 'Rollouts', rollouts, 'rollout')],
  'Parts of sites': [ofKind('frontend'), ofKind('route'), ofKind('pool'), ofKind('backend')],
  'TLS and network': [ofKind('listener'), ofKind('certificate'), ofKind('issuer'), ofKind('network'), view('blocks', 'Blocks', () => [blocks(), busiest('*')], 'block'), ofKind('vip'), ofKind('zone')],
  BigBlueButton: [view('meetings', 'Meetings', meetings), view('callbacks', 'Callbacks', () => list('callback'))],
  Cluster: [ofKind('source'), ofKind('notifier'), ofKind('provider'), ofKind('token'), view('settings', 'Settings', settings), view('files', 'Import and backup', files)],
};
let menuOpen = false; // on narrow screens

// place returns the view, object id and query selected by the URL fragment, such as #backends/users-v1 or #requests?route=shop.
function place() {
  const [path, ...query] = location.hash.slice(1).split('?');
  const [name, id = ''] = path.split('/');
  const unknown = view('', 'Not found', () => [bar('Not found'), empty(`There is no view ${location.hash}.`)]);
  try {
    return { here: Object.values(menu).flat().find((v) => v.name === (name || 'overview')) ?? unknown, id: decodeURIComponent(id), query: query.join('?') };
  } catch {
    return { here: unknown, id: '' };
  }
}

function paint() {
  const { here, id, query } = place();
  const health = condition();
  const part = (name, ...children) => show(document.getElementById(name), children);
  document.title = [health.tone !== 'ok' && health.text, id, here.title, 'lbnode'].filter(Boolean).join(' · ');
  document.body.classList.toggle('menu', menuOpen);
  part('top', head(health, here));
  part('nav', data.status && navigation(here));
  part('banners', banners());
  part('notices', data.status && notices(undoRequests));
  if (data.denied) part('main', signIn());
  else if (!data.status) part('main', empty(data.broken ? 'Retrying every two seconds.' : 'Loading…'));
  else part('main', h('div', { 'data-key': `${here.name}/${id}`, class: 'view' }, here.show(id, query)));
}

// condition summarizes the cluster's health in one or two words.
function condition() {
  const { status, broken, denied } = data;
  if (denied) return { tone: 'idle', text: 'Not signed in' };
  if (broken) return { tone: 'bad', text: 'No response' };
  if (!status) return { tone: 'idle', text: 'Connecting' };
  const { level, text } = status.health;
  if (status.problems) return { tone: toneOf[level], text: plural(status.problems, 'problem'), title: text };
  return { tone: status.calm.serves ? 'ok' : 'idle', text: status.calm.headline, title: text };
}

function head(health, here) {
  const { who } = data;
  const cluster = !data.broken && data.status?.cluster;
  const icon = (name, onclick, more, ...shapes) => h('button', { class: 'quiet icon', onclick, 'aria-label': name, title: name, ...more },
    svg('svg', { viewBox: '0 0 20 20', 'aria-hidden': 'true', fill: 'none', stroke: 'currentColor', 'stroke-width': 1.6 }, shapes));
  return [
    h('a', { class: 'brand', href: '#overview', 'aria-label': 'lbnode' }, h('img', { src: 'mark.svg', alt: '', width: 22, height: 22 }), h('span', { class: 'wide' }, 'lbnode')),
    h('a', { class: `state health ${health.tone}`, href: '#overview', title: health.title }, health.text),
    h('div', { class: 'buttons' },
      h('span', { class: 'sub wide' }, [cluster && `on ${cluster.node}`, cluster && (cluster.leader ? `leader ${cluster.leader.id}` : 'no leader'), who && !who.open && `${who.actor}, ${who.role}`].filter(Boolean).join(' · ')),
      token.get() && !data.denied && button('Sign out', signOut, { class: 'quiet' }),
      h('a', { class: 'help', href: helpFor(here.name), target: '_blank', rel: 'noopener noreferrer', 'aria-label': `Help for ${here.title}` }, 'Help'),
      icon('Light or dark', switchTheme, {}, svg('circle', { cx: 10, cy: 10, r: 7 }), svg('path', { d: 'M10 3a7 7 0 0 1 0 14z', fill: 'currentColor' })),
      icon('Menu', () => ((menuOpen = !menuOpen), redraw()), { id: 'menu', 'aria-expanded': String(menuOpen) }, svg('path', { d: 'M3 5h14M3 10h14M3 15h14' }))),
  ];
}

function navigation(here) {
  const { counts, worst } = data.status;
  const groups = Object.entries(menu).filter(([group, views]) => group !== 'BigBlueButton' || data.status.bbb || views.includes(here));
  return groups.map(([group, views]) => [group && h('p', {}, group), views.map((v, i) => (v.kind !== 'token' || isAdmin()) &&
    h('a', { href: `#${v.name}`, 'aria-current': v === here && 'page', 'aria-keyshortcuts': !group && i < 9 && i + 1, onclick: () => ((menuOpen = false), redraw()) }, v.title,
      worst[v.kind] && h('span', { class: `dot ${toneOf[worst[v.kind]]}`, role: 'img', 'aria-label': worst[v.kind] }), counts[v.kind] > 0 && h('span', { class: 'aside' }, count(counts[v.kind]))))]);
}

// banners returns the warnings that affect the whole page.
function banners() {
  const { status, broken } = data;
  const banner = (key, tone, ...text) => h('p', { class: `alert ${tone}`, 'data-key': key }, text);
  if (broken) return banner('broken', 'bad', h('strong', {}, `${capital(broken.message)}. `), status && [`This data is from ${clock(data.at)}. `, others(status.nodes)]);
  return status && [
    !status.cluster.leader && banner('leader', 'bad', h('strong', {}, 'The cluster has no leader. '), 'Traffic is still served, but the configuration cannot be changed until a majority of voters is back.'),
    status.cluster.leader && status.cluster.stale && banner('stale', 'warn', 'This node has had no contact with the others yet, so this data comes from its disk.'),
    status.maintenance && banner('maintenance', 'warn', h('strong', {}, 'All routes are in maintenance. '), 'New requests get 503. ', may() && button('End maintenance', () => endMaintenance('settings', ['cluster']))),
    status.pending.map((p) => banner(`pending ${p.index}`, 'warn', link('change', p.index, `Change ${p.index}`), ` will be rolled back at ${when(p.confirm_by)} unless you confirm it: ${p.summary.replace(/(, )?to be confirmed by \S+:/, '')} `,
      may([]) && [button('Confirm', () => keep(p)), button('Undo now', () => undo(p.index))])),
  ];
}

// others returns links to the same page on other nodes. For an API that listens on another host's loopback address, it shows an SSH
// tunnel command.
function others(all) {
  const split = (address) => /^(.*):(\d+)$/.exec(address)?.slice(1) ?? [address, ''];
  const way = (n) => {
    const [[host, port], [home]] = [split(n.api), split(n.address)];
    const loopback = (name) => /^(127\.|\[::1\]|localhost$)/.test(name);
    if (loopback(host) && !loopback(home)) return [`${n.id} (`, h('code', {}, `ssh -L ${location.port || port}:${n.api} ${home.replace(/[[\]]/g, '')}`), ')'];
    const url = new URL(`/ui/${location.hash}`, location.href);
    url.host = `${['', '0.0.0.0', '[::]'].includes(host) ? home : host}:${port}`;
    return h('a', { href: url.href }, n.id);
  };
  const alive = all.filter((n) => !n.self && n.status === 'alive' && n.api);
  return alive.length > 0 && ['Other nodes: ', alive.map((n, i) => [i > 0 && ', ', way(n)]), '.'];
}

const theme = 'lbnode-theme';
function switchTheme() {
  const dark = localStorage.getItem(theme) === 'dark' || (!localStorage.getItem(theme) && matchMedia('(prefers-color-scheme: dark)').matches);
  localStorage.setItem(theme, dark ? 'light' : 'dark');
  applyTheme();
}
function applyTheme() {
  const chosen = localStorage.getItem(theme);
  if (chosen) document.documentElement.dataset.theme = chosen;
}

// Keyboard shortcuts: 1 to 9 select a view, and / focuses the filter.
document.addEventListener('keydown', (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || event.target.closest('input:not([type=checkbox]), textarea, select') || document.querySelector('dialog')) return;
  const chosen = menu[''][Number(event.key) - 1];
  if (chosen) location.hash = chosen.name;
  if (event.key === '/') {
    const filter = () => document.querySelector('main [type=search]');
    event.preventDefault();
    if (!filter()) location.hash = 'backends';
    draw();
    filter()?.focus();
  }
});
document.querySelector('.skip').onclick = (event) => {
  event.preventDefault(); // keep the URL fragment, which selects the view
  document.getElementById('main').focus();
};
addEventListener('hashchange', () => (draw(), scrollTo(0, 0)));
addEventListener('resize', redraw);

applyTheme();
await finishLogin();
start(paint);
draw();
