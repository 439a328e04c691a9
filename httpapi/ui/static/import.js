// Importing from another load balancer. The node translates only the files that the browser uploads, and never reads its own disk.

import { Failure, ask, call, newKey } from './api.js';
import { propose, trial } from './dialog.js';
import { h } from './dom.js';
import { plural } from './format.js';
import { alert, button, download } from './parts.js';

export const formats = {
  haproxy: { title: 'HAProxy', file: 'haproxy.cfg', choices: [] },
  nginx: { title: 'nginx', file: 'nginx.conf', choices: [{ label: 'Address where nginx keeps serving static files', name: 'rest', placeholder: 'HOST:PORT; optional' }] },
  b3scale: {
    title: 'b3scale', file: 'Output of b3scalectl', multiple: true,
    placeholder: 'b3scalectl show --json backends\nb3scalectl show --json frontends\nb3scalectl show --json recordings --frontend KEY',
    choices: [{ label: 'Pool for the backends', name: 'pool', placeholder: 'bbb' }, { label: 'Recordings that are more hidden here', options: [['keep them hidden', {}], ['use b3scale’s visibility', { replace: true }]] }],
  },
};

const read = (input) => Promise.all([...input.files].map(async (f) => ({ name: f.name, text: await f.text() })));

export function importFrom(format) {
  const { title, choices } = formats[format];
  const job = { format, text: '', files: {}, plan: null, round: 0, extras: [] };
  propose({
    title: `Import from ${title}`, action: 'Import', undo: true, choices: [...choices, trial], send,
    done: (r) => `Imported from ${title}: ${[`${plural(r.objects.length, 'object')} changed`, ...r.extras].join(', ')}`,
    editor: (d) => editor(job, d),
    besides: () => besides(job),
    request: async ({ confirm_within, replace, ...options }) => {
      const round = ++job.round;
      const plan = await ask('import', {}, { format, text: job.text, files: job.files, ...options });
      const extras = [
        ...(plan.certificates ?? []).map((body) => ({ name: `certificate ${body.id}`, what: 'create', values: { kinds: 'certificates' }, body })),
        ...(plan.recordings ?? []).map((r) => ({ name: `${plural(r.recordings.length, 'recording')} of ${r.frontend}`, what: 'importRecordings', body: { ...r, replace } })),
      ];
      if (round === job.round) Object.assign(job, { plan, extras });
      if (plan.error) throw new Failure(400, { detail: lacking(job).length > 0 ? `upload the files that the configuration refers to. Without them, ${plan.error}` : plan.error });
      return { what: 'apply', values: { confirm_within }, body: plan.document, extras, locks: lockWarnings(plan) };
    },
  });
}

// lockWarnings names the routes and streams that the importer has locked. Their access lists deny a network named lock-….
function lockWarnings(plan) {
  return [['routes', 'return 403 to every client'], ['streams', 'reject every client']].flatMap(([kind, effect]) => {
    const ids = (plan?.document?.[kind] ?? []).filter((o) => o.access?.deny?.some((entry) => entry.startsWith('@lock-'))).map((o) => o.id);
    if (ids.length === 0) return [];
    const names = ids.slice(0, 5).join(', ') + (ids.length > 5 ? ` and ${ids.length - 5} more` : '');
    return [`locked ${kind} ${effect}: ${names}. To unlock one, protect it and then empty the lock network in its access list.`];
  });
}

// send applies the document, and then the certificates and recordings, which a document cannot hold. If one of them fails, repeating
// the import adds it.
async function send(request) {
  const { answer, warnings } = await call(request);
  warnings.unshift(...request.locks);
  const extras = [];
  for (const extra of request.extras) {
    try {
      const made = await call({ ...extra, key: newKey(), note: request.note });
      const { refused = [], kept_hidden: hidden, withdrawn } = made.answer;
      warnings.push(...made.warnings, ...refused.map((why) => `skipped: ${why}`));
      if (hidden) warnings.push(`kept ${plural(hidden, 'recording')} more hidden than in b3scale`);
      if (withdrawn) warnings.push(`unpublished because they are no longer in the files: ${plural(withdrawn, 'recording')}`);
      extras.push(extra.name);
    } catch (e) {
      if (!(e instanceof Failure)) throw e;
      warnings.push(`${extra.name}: ${e.message}`);
    }
  }
  return { answer: { ...answer, extras }, warnings };
}

const lacking = (job) => job.plan?.named?.filter((path) => !job.files[path]?.length) ?? [];

const besides = (job) => lacking(job).length + job.extras.length + lockWarnings(job.plan).length > 0 && [
  ...lockWarnings(job.plan).map((text) => alert('warn', text)),
  lacking(job).length > 0 && alert('warn', `this plan does not include ${lacking(job).join(', ')}. Routes and streams that those files could protect are locked.`),
  job.extras.length > 0 && alert('idle', `also stored, and not removed by an undo: ${job.extras.map((e) => e.name).join(', ')}.`),
];

function editor(job, d) {
  const { file, multiple, placeholder } = formats[job.format];
  const { named = [], report, yaml } = job.plan ?? {};
  const set = (to) => ((job.text = to), d.changed());
  const open = async ({ target }) => target.files[0] && set((d.element.querySelector('textarea').value = (await read(target)).map((f) => f.text).join('\n')));
  const give = async (path, input) => ((job.files[path] = await read(input)), d.changed());
  const save = () => download('lbnode.yaml', new Blob([report && `${report.replace(/^/gm, '# ')}\n`, yaml]));
  return [
    h('label', {}, h('span', {}, file), h('textarea', { rows: 8, placeholder, spellcheck: 'false', oninput: (e) => set(e.target.value) })),
    h('input', { type: 'file', multiple, 'aria-label': 'From a file', onchange: open }),
    named.length > 0 && h('div', { class: 'choices', 'data-key': 'named' }, h('h3', {}, 'The configuration refers to these files. Any that you do not upload are skipped.'),
      named.map((path) => h('label', { 'data-key': path }, h('span', {}, h('code', {}, path)), h('input', { type: 'file', multiple: true, onchange: (e) => give(path, e.target) })))),
    report && h('pre', { class: 'alert idle', 'data-key': 'report' }, report),
    yaml && h('div', { 'data-key': 'save' }, button('Download as YAML', save)),
  ];
}
