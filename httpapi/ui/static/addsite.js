// The "Add a site" form. The node turns it into a frontend, route, pool, backends and certificate, as it does for lbctl expose.

import { ask } from './api.js';
import { propose } from './dialog.js';
import { h } from './dom.js';
import { withHashes } from './fields.js';
import { capital } from './format.js';
import { attempt } from './notices.js';
import { address, alert } from './parts.js';

const words = (text) => text.split(/[\s,]+/).filter(Boolean);

// The JSON pointers of the errors that each control shows.
const pointers = { hosts: /^\/hosts/, backends: /^\/backends/, issuer: /^\/issuer/, email: /^\/email/, user: /^\/frontend\/auth.*name$/, password: /^\/frontend\/auth.*hash$/ };

export const addSite = () => attempt(async () => {
  const issuers = (await ask('rows', { kind: 'issuer', limit: 100 })).rows.map((r) => r.id);
  const form = { hosts: '', backends: '', https: true, issuer: '', login: false, user: '', password: '', agree: false, email: '', terms: '', issuers, touched: new Set(), hashes: new Map() };
  propose({
    title: 'Add a site', action: 'Add site', undo: true, editor: (dialog) => editor(form, dialog),
    text: 'lbnode creates everything that the site needs as one change, which you can undo.',
    names: { agree_tos: 'your consent', hosts: 'names', backends: 'servers' },
    request: async () => ({ what: 'expose', body: await bodyOf(form) }),
    done: (site) => `Added site ${site.url}`,
    after: () => (location.hash = address('site', words(form.hosts)[0])),
  });
});

async function bodyOf(form) {
  const tls = form.https ? { issuer: form.issuer || undefined, agree_tos: form.agree || undefined, email: (form.terms && form.email.trim()) || undefined } : { https: false };
  const frontend = form.login ? await withHashes({ auth: { basic: { users: [{ name: form.user.trim(), password_hash: form.password }] } } }, form.hashes) : undefined;
  return { hosts: words(form.hosts), backends: words(form.backends), ...tls, frontend };
}

function editor(form, { changed, failure, plan, submitted }) {
  form.terms = failure?.errors.find((e) => e.pointer === '/agree_tos')?.message ?? (plan && !failure && !form.agree ? '' : form.terms);
  const set = (name, value) => {
    form[name] = value;
    form.touched.add(name);
    if (name === 'issuer') Object.assign(form, { terms: '', agree: false }); // consent applies to one CA only
    changed();
  };
  const field = (name, title, hint, control, attributes, ...children) => {
    const errors = submitted || form.touched.has(name) ? failure?.errors.filter((e) => pointers[name].test(e.pointer)).map((e) => e.message) ?? [] : [];
    const id = `site-${name}`;
    return h('div', { class: `field ${control === 'textarea' ? 'whole' : ''}`, 'data-key': name }, h('label', { class: 'label', for: id }, title),
      h(control, { id, name, autocomplete: 'off', spellcheck: 'false', autocapitalize: 'off', 'aria-describedby': `${id}-hint`, 'aria-invalid': errors.length > 0 && 'true', oninput: (e) => set(name, e.target.value), ...attributes }, children),
      h('p', { id: `${id}-hint`, class: errors.length > 0 ? 'hint bad' : 'hint' }, errors.length > 0 ? capital(errors.join('; ')) : hint));
  };
  const option = (name, title, hint) => h('label', { class: 'option', 'data-key': `option ${name}` },
    h('input', { type: 'checkbox', checked: form[name], onchange: (e) => set(name, e.target.checked) }), h('span', {}, title), hint && h('small', { class: 'hint' }, hint));
  const group = (name, ...controls) => h('div', { class: 'controls within', 'data-key': `group ${name}` }, controls);
  const issuers = [['', 'Automatic'], ...Object.entries({ letsencrypt: 'Let’s Encrypt', local: 'The cluster’s own CA', ...Object.fromEntries(form.issuers.filter((id) => !['letsencrypt', 'local'].includes(id)).map((id) => [id, id])) })];
  return [
    field('hosts', 'Names', 'The host names that clients use, separated by commas.', 'textarea', { rows: 1, placeholder: 'shop.example.com, www.shop.example.com' }),
    field('backends', 'Servers', 'The address of each server that runs the site, separated by commas.', 'textarea', { rows: 1, placeholder: '10.0.1.15:8080, 10.0.1.16:8080' }),
    plan?.objects.some((o) => o.kind === 'frontend' && o.effect !== 'created') && alert('warn', 'this site already exists, so it will be updated.'),
    option('https', 'Serve HTTPS', 'Gets and renews a certificate, and redirects HTTP to HTTPS.'),
    form.https && group('https',
      field('issuer', 'Certificate from', 'Names such as .test and .internal use the cluster’s own CA.', 'select', {}, issuers.map(([value, text]) => h('option', { value, selected: value === form.issuer }, text))),
      form.terms && [
        field('email', 'Email', 'The CA uses it to contact you about your account.', 'input', { type: 'email', value: form.email }),
        h('div', { class: 'field whole', 'data-key': 'terms' }, option('agree', 'I accept the CA’s terms of service', termsLink(form.terms))),
      ]),
    option('login', 'Require a login', 'Browsers ask for a user name and password.'),
    form.login && group('login',
      field('user', 'User name', 'You can add more users to the frontend later.', 'input', { value: form.user }),
      field('password', 'Password', 'Only a hash is stored.', 'input', { type: 'password', autocomplete: 'new-password', value: form.password })),
  ];
}

// termsLink returns a link to the terms of service that an error message names, or the message if it has no HTTPS URL.
function termsLink(message) {
  const url = /https:\/\/[^\s,;)"]*[^\s,;)".]/.exec(message)?.[0];
  return url ? h('a', { href: url, target: '_blank', rel: 'noopener noreferrer', class: 'outside' }, url) : capital(message);
}
