// The first-run guide on the overview. It leads from an empty cluster to a site with HTTPS, a token and a second node.

import { addSite, editSite } from './addsite.js';
import { h } from './dom.js';
import { add } from './form.js';
import { capital } from './format.js';
import { manual } from './help.js';
import { inviteButton } from './invitations.js';
import { aside, button, card, command, isAdmin, link, may, outside } from './parts.js';
import { tryIt, usePath, useSites } from './sites.js';
import { data, redraw } from './store.js';

const primary = { class: 'primary' };
const body = (...children) => h('div', { class: 'body' }, children);
const buttons = (...children) => h('p', { class: 'buttons' }, children);
const servesFiles = (site) => site.detail?.startsWith('/'); // the detail is a directory, or the host of a redirect
let chosen = null; // the step that the user selected, and the progress at that time

// The browser remembers per cluster whether the guide was hidden and whether a site has had requests.
const slot = (name) => `lbnode-guide-${name}-${data.status.cluster.id}`;
const remembered = (name) => localStorage.getItem(slot(name)) !== null;
const remember = (name) => localStorage.setItem(slot(name), '');

// secureButton opens the form of the given site, or an empty form if the site was not created with the form or lbctl expose.
function secureButton(site) {
  const path = site && usePath('site', site.id).answer;
  return path?.exposed ? button(`Edit ${site.id}`, () => editSite(path.frontend.id), primary) : button('Add a site', addSite, primary);
}

function stepsOf(sites) {
  const { counts, nodes, health: { join } } = data.status;
  const first = sites.find((r) => r.url);
  if (sites.some((r) => r.requests > 0)) remember('tried');
  return [
    {
      title: 'Add a site', done: sites.some((r) => counts.backend > 0 || servesFiles(r)),
      show: () => body(h('p', {}, 'Enter a host name and the site’s backends or directory. lbnode balances the requests, checks the backends’ health and gets a certificate.'),
        buttons(button('Add a site', addSite, primary), button('Add backend', () => add('backend')), button('Add route', () => add('route')), link('file', '', 'Import from nginx or HAProxy'))),
    },
    {
      title: 'Try it', done: remembered('tried') && sites.length > 0,
      show() {
        const path = first && usePath('site', first.id).answer;
        return path?.row.url ? tryIt(path) : body(h('p', {}, 'The URL to try appears here as soon as a site has a host name and an open port.'));
      },
    },
    {
      title: 'Turn on HTTPS', done: counts.certificate > 0 && nodes.some((n) => n.serves?.https.length > 0),
      show: () => body(h('p', {}, 'HTTPS needs a certificate and an HTTPS port. “Serve HTTPS” in a site’s form sets up both. For routes that you created yourself, add them separately.'),
        buttons(secureButton(first), button('Add certificate', () => add('certificate')), button('Add listener', () => add('listener', { port: 443 })), outside(manual('guides/https'), 'HTTPS guide'))),
    },
    {
      title: 'Create a token', done: data.status.has_token,
      show: () => body(h('p', {}, 'Until the first token exists, anyone who can reach the API port can change the configuration.'),
        !data.who.open && command('sudo lbctl token create admin --role admin'), // a person who has signed in at a provider cannot create one
        buttons(isAdmin() && data.who.open && button('Add token', () => add('token'), primary), outside(manual('guides/access'), 'Access guide'))),
    },
    {
      title: 'Add a node', done: nodes.length > 1,
      show: () => body(h('p', {}, 'With three nodes, the cluster survives the loss of any one. ', join && (join.invite ? 'Install the package on the new host. Then run this as root on this node, and paste the line that it prints on the new host:' : capital(join.text))),
        join && command(join.invite ? 'lbctl node invite' : join.command),
        buttons(join?.invite && !join.loopback && inviteButton(), outside(manual('runbooks/grow-cluster'), 'Cluster guide'))),
    },
  ];
}

export function guide() {
  const sites = may() && !remembered('hidden') && useSites().answer?.rows;
  const steps = sites ? stepsOf(sites) : [];
  const progress = steps.map((s) => s.done).join();
  const next = steps.findIndex((s) => !s.done);
  if (next < 0) return null;
  const current = chosen?.progress === progress ? chosen.step : next;
  return card('Get started', aside(`${steps.filter((s) => s.done).length} of ${steps.length} done`, button('Hide', () => (remember('hidden'), redraw()), { class: 'quiet', about: 'the guide' })),
    h('ol', { class: 'steps' }, steps.map((s, step) => h('li', {}, h('button', { type: 'button', class: s.done && 'done', 'aria-current': step === current && 'step', onclick: () => ((chosen = { step, progress }), redraw()) },
      h('span', { class: 'mark' }, s.done ? '✓' : step + 1), ' ', s.title)))),
    h('div', { 'data-key': current }, steps[current].show()));
}
