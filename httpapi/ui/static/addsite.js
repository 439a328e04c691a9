// The form that adds or edits a site. The node turns it into a frontend, route, pool, backends and certificate, as it does for
// lbctl expose.

import { Failure, ask } from './api.js';
import { propose } from './dialog.js';
import { h } from './dom.js';
import { withHashes } from './fields.js';
import { capital } from './format.js';
import { attempt } from './notices.js';
import { address, alert, field, lock, words } from './parts.js';
import { Form, controls, fieldNames, filesControls, filesPatch } from './siteform.js';
import { companyControls, companyPatch, companyValues, describeLogin, readProviders } from './sitelogin.js';
import { readOutline } from './siterequests.js';

// The JSON pointers of the errors that each control shows.
const pointers = { hosts: /^\/hosts/, backends: /^\/backends/, issuer: /^\/issuer/, email: /^\/email/, user: /^\/frontend\/auth.*name$/, password: /^\/frontend\/auth.*hash$/ };

export const addSite = () => attempt(() => open({}, {
  title: 'Add a site', action: 'Add site', done: (site) => `Added site ${site.url}`,
  text: 'lbnode creates everything that the site needs as one change, which you can undo.',
}));

// editSite opens the form with the current values of the site with the given ID.
export const editSite = (id) => attempt(async () => {
  const stored = await readSite(id);
  await open({ ...stored, editing: id, stored }, {
    title: `Edit site ${words(stored.hosts)[0]}`, action: 'Save', done: (site) => (site.applied ? `Saved site ${site.url}` : 'Nothing was changed'),
    text: 'Backends that you remove finish their requests first.',
    insist: { in_use: { action: 'Continue anyway', replaces: 'add --force', values: { force: true } } },
  });
});

// readSite returns the form's values for an existing site. It omits the backends that were added to the pool by hand, or that a
// deployment has replaced.
async function readSite(id) {
  const [site, frontend, { rows }] = await Promise.all([readOutline(id), ask('get', { kinds: 'frontends', id }), ask('rows', { kind: 'backend', pool: id, limit: 1000 })]);
  const root = site.paths.find((path) => path.route === id) ?? site.site;
  const backends = rows.filter((r) => r.id.startsWith(`${id}_`) && !['leaving', 'replaced'].includes(r.state)).map((r) => r.name).sort();
  return {
    hosts: site.hosts.join(', '), backends: backends.join(', '), https: frontend.https.redirect, files: root.target.files, fallback: root.target.fallback,
    responds: Boolean(root.target.redirect || root.target.status),
    hasUsers: Boolean(site.site.login.users), admits: describeLogin(site.site.login) || describeLogin(root.login),
  };
}

const invalid = (pointer, message) => new Failure(400, { detail: message, errors: [{ pointer, message }] });

const servesFiles = ({ shared }) => shared.values.target === 'files';
const changesTarget = ({ shared, touched }) => touched.has('backends') || ['target', 'files', 'fallback'].some((name) => shared.differs(name));

// checkEdit rejects the edits that POST /expose would misread, and edits that would overwrite someone else's change.
async function checkEdit(form) {
  const { stored } = form;
  if (!hostsOf(form).some((host) => words(stored.hosts).includes(asciiHost(host)))) throw invalid('/hosts', 'keep one of the current hosts; to rename the site, add the new host now and remove the old one afterward');
  if (changesTarget(form) && !servesFiles(form) && words(form.backends).length === 0) throw invalid('/backends', 'enter at least one backend');
  const current = await readSite(form.editing);
  const replaced = ['hosts'];
  if (changesTarget(form)) replaced.push('backends', 'files', 'fallback');
  if (form.login && form.shared.values.provider) replaced.push('admits');
  if (replaced.some((name) => current[name] !== stored[name])) {
    throw new Failure(412, { detail: 'someone else has changed this site; cancel, and edit it again' });
  }
}

// asciiHost returns a host name in lowercase ASCII, as the node stores it.
export const asciiHost = (host) => (URL.canParse(`http://${host}`) ? decodeURIComponent(new URL(`http://${host}`).hostname) : host).replace(/\.$/, '');

async function open(values, proposal) {
  const issuers = (await ask('rows', { kind: 'issuer', limit: 100 })).rows.map((r) => r.id);
  const form = { hosts: '', backends: '', https: true, issuer: '', login: false, user: '', password: '', agree: false, email: '', terms: '', issuers, touched: new Set(), hashes: new Map(), ...values };
  const { files = '', fallback = '' } = values;
  form.providers = await readProviders();
  form.shared = new Form({ target: files ? 'files' : 'backends', files, fallback, ...companyValues() }); // the controls that paths have too
  propose({
    ...proposal, undo: (site) => site.applied, editor: (dialog) => editor(form, dialog),
    names: { ...fieldNames, 'hosts/*': 'host' },
    request: async () => ({ what: 'expose', body: await bodyOf(form) }),
    after: () => (location.hash = address('site', hostsOf(form)[0])),
  });
}

// hostsOf returns the host names in the form. It accepts a pasted URL without a path.
const hostsOf = (form) => words(form.hosts).map((host) => host.replace(/^https?:\/\/([^/]+)\/?$/i, '$1'));

// bodyOf returns the request for the form. When a site is edited, untouched fields are omitted so that they keep their values.
async function bodyOf(form) {
  if (form.editing) await checkEdit(form);
  const given = (name, value) => (!form.editing || form.touched.has(name) ? value : undefined);
  const tls = form.https && { issuer: form.issuer || undefined, agree_tos: form.agree || undefined, email: (form.terms && form.email.trim()) || undefined };
  const target = (!form.editing || changesTarget(form)) && targetOf(form);
  return { hosts: hostsOf(form), ...target, https: given('https', form.https), ...tls, frontend: form.login ? await loginOf(form) : undefined };
}

const targetOf = (form) => (servesFiles(form) ? { route: { files: filesPatch(form.shared) } } : { backends: words(form.backends) });

// loginOf returns a frontend patch that adds the form's company login or user, and keeps the site's other users and methods.
async function loginOf({ user, password, hashes, shared }) {
  if (shared.values.provider) return { auth: { login: companyPatch(shared) } };
  const name = user.trim();
  if (!name) throw invalid('/frontend/auth/name', 'enter a user name');
  if (!password) throw invalid('/frontend/auth/hash', 'enter a password');
  const { auth } = await withHashes({ auth: { basic: { users: [{ name, password_hash: password }] } } }, hashes);
  return { auth: { add: auth.basic } };
}

function editor(form, { changed, failure, forced, plan, submitted }) {
  form.terms = failure?.errors.find((e) => e.pointer === '/agree_tos')?.message ?? (plan && !failure && !form.agree ? '' : form.terms);
  const dialog = {
    changed() {
      delete forced.force; // the override applied only to the previous input
      changed();
    },
  };
  const set = (name, value) => {
    form[name] = value;
    form.touched.add(name);
    if (name === 'issuer') Object.assign(form, { terms: '', agree: false }); // consent applies to one CA only
    dialog.changed();
  };
  const input = (name, title, hint, control, attributes, ...children) => field({
    id: `site-${name}`, title, hint, control, attributes: { name, oninput: (e) => set(name, e.target.value), ...attributes },
    errors: submitted || form.touched.has(name) ? failure?.errors.filter((e) => pointers[name].test(e.pointer)) : [],
  }, children);
  const option = (name, title, hint) => h('label', { class: 'option', 'data-key': `option ${name}` },
    h('input', { type: 'checkbox', checked: form[name], onchange: (e) => set(name, e.target.checked) }), h('span', {}, title), hint && h('small', { class: 'hint' }, hint));
  const group = (name, ...children) => h('div', { class: 'controls within', 'data-key': `group ${name}` }, children);
  const issuers = [['', form.editing ? 'Current issuer, or automatic' : 'Automatic'], ...Object.entries({ letsencrypt: 'Let’s Encrypt', local: 'The cluster’s own CA', ...Object.fromEntries(form.issuers.filter((id) => !['letsencrypt', 'local'].includes(id)).map((id) => [id, id])) })];
  return [
    input('hosts', 'Hosts', 'The host names that clients use, separated by commas.', 'textarea', { rows: 1, placeholder: 'shop.example.com, www.shop.example.com' }, form.hosts),
    !form.responds && form.shared.control(dialog, { name: 'target', title: 'Goes to', options: [['backends', 'Backends'], ['files', 'Files in a directory']] }),
    servesFiles(form) && controls(filesControls(dialog, form.shared)),
    !servesFiles(form) && input('backends', 'Backends', 'The address of each backend, separated by commas.', 'textarea', { rows: 1, placeholder: '10.0.1.15:8080, 10.0.1.16:8080' }, form.backends),
    plan && !failure && !form.editing && !plan.objects.some((o) => o.kind === 'route' && o.effect === 'created') && alert('warn', 'this site already exists. Its hosts and backends will be replaced by the ones above.'),
    option('https', 'Serve HTTPS', 'Gets and renews a certificate, and redirects HTTP to HTTPS.'),
    form.https && group('https',
      input('issuer', 'Certificate from', 'Hosts such as .test and .internal use the cluster’s own CA.', 'select', {}, issuers.map(([value, text]) => h('option', { value, selected: value === form.issuer }, text))),
      form.terms && [
        input('email', 'Email', 'The CA uses it to contact you about your account.', 'input', { type: 'email', value: form.email }),
        h('div', { class: 'field whole', 'data-key': 'terms' }, option('agree', 'I accept the CA’s terms of service', termsLink(form.terms))),
      ]),
    form.admits && h('p', { 'data-key': 'login' }, lock(), `The site requires a login, and admits ${form.admits}. Saving keeps that login.`),
    !form.admits && option('login', 'Require a login', 'With your company’s accounts, or with a user name and password.'),
    form.hasUsers && option('login', 'Add a user'),
    form.login && !form.admits && group('company', companyControls(dialog, form.shared, form.providers)),
    form.login && !form.shared.values.provider && group('login',
      input('user', 'User name', 'You can add more users later.', 'input', { value: form.user }),
      input('password', 'Password', 'Only a hash is stored.', 'input', { type: 'password', autocomplete: 'new-password', value: form.password })),
  ];
}

// termsLink returns a link to the terms of service that an error message names, or the message if it has no HTTPS URL.
export function termsLink(message) {
  const url = /https:\/\/[^\s,;)"]*[^\s,;)".]/.exec(message)?.[0];
  return url ? h('a', { href: url, target: '_blank', rel: 'noopener noreferrer', class: 'outside' }, url) : capital(message);
}
