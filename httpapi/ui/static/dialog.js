// Confirmation dialogs. Every change is previewed on the node and shown to the user before it is sent.

import { Failure, call, dryRun, newKey } from './api.js';
import { differences } from './diff.js';
import { h, show } from './dom.js';
import { plural } from './format.js';
import { notify } from './notices.js';
import { alert, button } from './parts.js';
import { data, refresh } from './store.js';

const typingPause = 250; // delay before typed input is validated

// trial is the option to roll a change back unless it is confirmed.
export const trial = { label: 'Undo it unless I confirm', options: [['no', {}], ['within 1 minute', { confirm_within: '1m' }], ['within 5 minutes', { confirm_within: '5m' }], ['within 1 hour', { confirm_within: '1h' }]] };

// modal adds an empty dialog to the page. The dialog is removed when it closes.
export function modal(classes) {
  const dialog = h('dialog', { class: classes, 'aria-labelledby': 'question', onclose: () => dialog.remove() });
  document.body.append(dialog);
  return dialog;
}

// reveal shows a secret until the user closes the dialog.
export function reveal(title, text, secret) {
  const dialog = modal();
  const copy = (e) => navigator.clipboard.writeText(secret).then(() => show(e.target, 'Copied'), () => dialog.querySelector('input').select());
  show(dialog, h('form', { method: 'dialog' }, h('h2', { id: 'question' }, title),
    h('div', { class: 'outcome' }, h('p', {}, text), h('input', { readonly: true, class: 'mono', value: secret, 'aria-label': title })),
    h('footer', {}, navigator.clipboard && button('Copy', copy), button('Close', () => dialog.close(), { class: 'primary' }))));
  dialog.showModal();
  dialog.querySelector('input').select();
}

/**
 * Dialog is the part of an open dialog's state that its editor may use.
 * @typedef {object} Dialog
 * @property {() => void} changed previews the change again
 * @property {{force?: boolean}} forced the overrides that the user has chosen
 * @property {{errors: {pointer: string, message: string}[]}} [failure]
 */

// propose opens a confirmation dialog with these options:
//   title, text, action, danger  the dialog's text; objects is a diff to show if the API has no dry run
//   request                      the argument for call, or a function that builds it from the choices; its list first has
//                                requests that are previewed with it, and sent before it
//   choices                      extra controls: a select with [text, values] options, or a named input
//   unrecorded                   the action is not recorded in the history, so there is no note field
//   editor                       draws the caller's own controls
//   small, filled                the editor has few controls, so the preview is below them; it starts with enough input for a preview
//   names                        labels for the fields that error messages name; the key list/* labels a list's entries
//   messages                     texts that replace the API's, by error code
//   insist                       overrides by error code: {action, and extra values to send or a function to run}; if replaces
//                                is set, the override applies only to messages with that advice, and is named instead of it
//   send, besides                send replaces call if several requests are needed; besides previews the extra ones
//   done, undo, after            the success message, whether it offers Undo (either may be a function of the response), and a callback for the response
export function propose(p) {
  const d = { p, element: modal(p.editor && (p.small ? 'small' : 'editor')), chosen: (p.choices ?? []).map((c) => c.options?.[0][1]), forced: {}, note: '', key: newKey(), round: 0, max: p.editor ? 10 : 3, warnings: [], earlier: [] };
  d.draw = () => show(d.element, view(d));
  d.changed = () => {
    Object.assign(d, { edited: true, leaving: false, checking: true, sent: null, round: d.round + 1 });
    clearTimeout(d.timer);
    d.timer = setTimeout(() => check(d), typingPause);
    d.draw();
  };
  // Require a second Escape before discarding an edited form.
  d.element.oncancel = (event) => {
    if (event.target !== d.element || !p.editor || !d.edited || d.leaving) return;
    event.preventDefault();
    d.leaving = true;
    d.draw();
  };
  d.checking = !p.editor || Boolean(p.filled);
  d.draw();
  d.element.showModal();
  d.element.querySelector(p.editor ? '.inputs :is(input, select, textarea)' : 'footer button').focus();
  if (d.checking) check(d);
}

async function requestOf({ p, chosen, forced }) {
  const request = typeof p.request === 'function' ? await p.request(Object.assign({}, ...chosen)) : p.request;
  return { ...request, values: { ...request.values, ...forced } };
}

async function check(d) {
  const round = ++d.round;
  const found = { plan: null, failure: null, warnings: [], checking: false };
  try {
    const request = await requestOf(d);
    const dry = dryRun(request);
    if (dry) ({ answer: found.plan, warnings: found.warnings } = await call({ ...dry, key: d.key })); // an omitted id is derived from the key
    found.warnings.push(...request.warnings ?? []);
    for (const step of request.first ?? []) {
      const { answer, warnings } = await call(dryRun(step));
      found.plan.objects.push(...answer.objects);
      found.warnings.push(...warnings);
    }
  } catch (e) {
    if (!(e instanceof Failure)) throw e;
    found.failure = e;
  }
  if (round === d.round) Object.assign(d, found).draw();
}

// Block confirmation until the preview's warnings have arrived.
const waits = (d) => d.busy || (d.checking && (!d.p.editor || d.p.danger));

/**
 * sendFirst sends the requests that precede a request, unless that request would be rejected. A retry continues where it stopped.
 * @param {{note: string, first?: {key?: string}[]}} request
 * @param {{key: string, warnings: string[]}[]} earlier collects the completed requests
 */
async function sendFirst(request, earlier) {
  const steps = request.first ?? [];
  if (steps.length > 0) await call(dryRun(request));
  while (steps.length > 0) {
    steps[0].key ??= newKey();
    const { warnings } = await call({ ...steps[0], note: request.note });
    earlier.push({ key: steps[0].key, warnings });
    steps.shift();
  }
}

async function submit(d) {
  const { p } = d;
  if (waits(d)) return;
  clearTimeout(d.timer);
  Object.assign(d, { busy: true, submitted: true, checking: false, round: d.round + 1 }).draw();
  let sent;
  try {
    // If the outcome is unknown, resend the identical request.
    if (!d.sent?.unknown) d.sent = { ...(await requestOf(d)), key: d.key, note: d.note };
    d.key = newKey();
    sent = d.sent;
    await sendFirst(sent, d.earlier);
    const { answer, warnings } = await (p.send ?? call)(sent);
    d.element.close();
    d.element.remove();
    const keys = [...d.earlier, sent].map((step) => step.key);
    const allWarnings = d.earlier.flatMap((step) => step.warnings).concat(warnings ?? []);
    notify({ text: typeof p.done === 'function' ? p.done(answer) : p.done, warnings: allWarnings, requests: (typeof p.undo === 'function' ? p.undo(answer) : p.undo) && keys, drains: p.drains, index: answer?.index });
    p.after?.(answer);
  } catch (e) {
    if (!(e instanceof Failure)) throw e;
    d.failure = e;
    if (sent) sent.unknown = e.unknown || (sent.unknown && e.status >= 500); // a retry that finds no leader does not resolve the first attempt
    if (!d.element.open) notify({ text: p.title, warnings: [failureText(d)] });
  }
  Object.assign(d, { busy: false }).draw();
  const wrong = d.element.querySelector('[aria-invalid]');
  for (let section = wrong?.closest('details'); section; section = section.parentElement.closest('details')) section.open = true;
  if (wrong) wrong.focus();
  else showPlan(d);
  refresh();
}

// On a phone the preview is below all fields, so scroll to it.
const showPlan = (d) => d.element.querySelector('.plan').scrollIntoView({ block: 'nearest' });

// overrideOf returns the entry of the insist option that applies to the dialog's error, if any.
function overrideOf({ failure, p }) {
  const way = p.insist?.[failure?.code];
  return way && failure.message.includes(way.replaces ?? '') ? way : null;
}

// fieldName returns the label of the field at a JSON pointer. List entries that have a label are numbered from 1.
function fieldName(names = {}, pointer) {
  const [, list, index] = /^(.*)\/(\d+)$/.exec(pointer) ?? [];
  return names[pointer] ?? (names[`${list}/*`] ? `${names[`${list}/*`]} ${Number(index) + 1}` : pointer.replaceAll('/', ' › '));
}

function failureText({ failure, sent, p, earlier }) {
  const way = overrideOf({ failure, p });
  const message = way?.replaces ? failure.message.replace(way.replaces, `choose “${way.action}”`) : p.messages?.[failure.code] ?? failure.message;
  const why = message.replace(/^nothing was changed[:;] |[;:,] nothing was changed/gi, '').replace(/^the body is not valid; /, '')
    .replace(/(^|; )(?:\/ops\/\d+\/value)?\/(\S+)/g, (_, before, pointer) => before + fieldName(p.names, pointer));
  if (!sent) return why.replace(/[^?]$/, '$&.');
  if (earlier.length > 0 && !sent.unknown) return `Only the first part was saved, as the history shows: ${why}.`;
  return sent.unknown ? `The outcome is unknown: ${why}. It is safe to try again, because the change is applied only once.` : `Nothing was changed: ${why}.`;
}

function view(d) {
  const { p } = d;
  const choose = (i, values) => ((d.chosen[i] = values), d.changed());
  const choice = (c, i) => h('label', {}, h('span', {}, c.label), c.options
    ? h('select', { oninput: (e) => choose(i, c.options[e.target.selectedIndex][1]) }, c.options.map(([name]) => h('option', {}, name)))
    : h('input', { type: c.type, placeholder: c.placeholder, autocomplete: 'off', oninput: (e) => choose(i, { [c.name]: (c.type ? e.target.value : e.target.value.trim()) || undefined }) }));
  return h('form', { onsubmit: (e) => (e.preventDefault(), submit(d)), novalidate: true, 'aria-busy': String(Boolean(d.checking || d.busy)) },
    h('h2', { id: 'question' }, p.title),
    h('div', { class: 'panes', inert: d.busy },
      p.editor && h('div', { class: 'inputs' }, p.editor(d)),
      h('div', { class: 'outcome' },
        [p.text].flat().map((line) => line && h('p', {}, line)),
        h('div', { class: 'plan', 'data-key': 'plan' }, outcome(d)),
        h('div', { class: 'choices', 'data-key': 'choices' }, p.choices?.map(choice),
          !p.unrecorded && h('label', {}, h('span', {}, 'Note for the history'), h('input', { placeholder: 'optional', autocomplete: 'off', oninput: (e) => void (d.note = e.target.value.trim()) }))))),
    h('footer', {},
      h('span', { class: 'sub', role: 'status' }, d.checking ? 'Checking…' : d.leaving && 'Press Escape again to discard your input.'),
      p.editor && d.warnings.length > 0 && button(plural(d.warnings.length, 'warning'), () => showPlan(d), { class: 'warn' }),
      button('Cancel', () => d.element.close()),
      h('button', { class: p.danger || d.plan?.pools?.some((r) => r.tone === 'bad') ? 'primary danger' : 'primary', 'aria-disabled': waits(d) && 'true' }, d.busy ? 'Working…' : d.sent?.unknown ? 'Try again' : p.action)));
}

function outcome(d) {
  const { p, failure } = d;
  const objects = p.objects ?? (!failure && d.plan?.objects);
  const besides = objects && p.besides?.();
  const way = overrideOf(d);
  const insist = async () => {
    Object.assign(d.forced, way.values);
    await way.run?.().catch(() => {}); // the next preview reports any error
    if (d.sent && !dryRun(d.sent)) submit(d);
    else d.changed();
  };
  return [
    ((p.editor && !p.small) || objects) && h('h3', {}, 'What will change'),
    data.status && !data.status.cluster.leader && !d.sent && alert('warn', 'the cluster has no leader, so it cannot accept changes now.'),
    failure && alert(d.sent || !p.editor ? 'bad' : 'idle', failureText(d)),
    way && button(way.action, insist, { class: 'danger' }),
    d.warnings.map((w) => alert('warn', w)),
    d.plan?.pools?.filter((r) => !d.warnings.some((w) => w.includes(`pool "${r.id}"`) || w.includes(`pool "${r.name}"`))).sort((a, b) => (a.usable ?? 0) - (b.usable ?? 0)).slice(0, 5).map((r) => alert(r.usable ? 'idle' : r.tone, `pool ${r.name ?? r.id} is left with ${plural(r.usable ?? 0, 'usable backend')}${r.why ? `: ${r.why}` : ''}.`)),
    d.plan?.kept?.length > 0 && h('p', { class: 'sub' }, `Kept while in use: ${d.plan.kept.join(', ')}.`),
    d.plan?.backup && h('p', { class: 'sub' }, `Written by ${d.plan.backup.node} on ${new Date(d.plan.backup.time).toLocaleString()}, with ${d.plan.backup.objects} objects.`),
    besides,
    objects && (objects.length > 0 ? differences(objects, d.max) : !besides && h('p', { class: 'sub' }, 'Nothing would change.')),
    objects?.length > d.max && button('Show more', () => ((d.max += 50), d.draw())),
    p.editor && !p.small && !objects && !failure && h('p', { class: 'sub' }, 'Your input is validated as you type, and the result appears here.'),
  ];
}
