// In-page helpers for chromium_test.go. Each function throws until the page is ready.

addEventListener('securitypolicyviolation', (e) => reportError(new Error(`${e.violatedDirective} was violated at ${e.sourceFile}:${e.lineNumber}`)));
performance.setResourceTimingBufferSize(100_000);

// While paused, the page does not render, so that an audit sees a consistent state.
let paused = null;
const nextFrame = requestAnimationFrame;
window.requestAnimationFrame = (draw) => nextFrame(() => (paused ? paused.then(draw) : draw()));

window.tab = {
  front: () => document.querySelector('dialog[open]') ?? document.body,

  want(ok) {
    if (!ok) throw new Error(`the page shows: ${tab.front().innerText.replace(/\s+/g, ' ').slice(-1800)}`);
    return ok;
  },

  visit(view) {
    location.hash = view;
    tab.want(document.querySelector('.view')?.dataset.key.replace(/\/$/, '') === decodeURIComponent(view) && !document.body.innerText.includes('Loading…'));
  },

  see(selector, texts) {
    const shown = tab.want(document.querySelector(selector)).innerText.replace(/\s+/g, ' ');
    for (const text of texts ?? []) tab.want(text.startsWith('!') ? !shown.includes(text.slice(1)) : shown.includes(text));
  },

  // find returns a visible control by its accessible name or form field name, and opens the enclosing section.
  find(selector, name) {
    const names = (e) => [e.name, e.ariaLabel ?? (e.labels?.[0]?.querySelector('span') ?? e.labels?.[0] ?? e).textContent.trim()];
    const control = tab.want([...tab.front().querySelectorAll(selector)].find((e) => names(e).includes(name)));
    control.closest('details:not([open])')?.querySelector('summary').click();
    tab.want(control.checkVisibility() && !control.disabled);
    control.focus();
    return control;
  },

  click: (name) => tab.find('button, a, [type=checkbox]', name).click(),

  fill(name, value) {
    const control = tab.find('input, select, textarea', name);
    control.value = value;
    tab.want(control.value === value);
    control.dispatchEvent(new Event('input', { bubbles: true }));
  },

  submit: () => tab.want(document.querySelector('dialog[open] footer .primary:not([aria-disabled])')).click(),

  // submitted waits for the dialog to close. After an election it retries, as a user would.
  submitted() {
    if (/leader|Nobody knows/.test(document.querySelector('dialog[open] .alert.bad')?.textContent)) tab.submit();
    tab.want(!document.querySelector('dialog [aria-busy]'));
  },

  // look returns the uncompressed size of the responses for one refresh of the view.
  look() {
    const answers = performance.getEntriesByType('resource').filter((e) => !e.name.includes('/watch'));
    tab.want(answers.filter((e) => e.name.endsWith('/status')).length >= 2);
    return String([...new Map(answers.map((e) => [e.name, e.decodedBodySize])).values()].reduce((a, b) => a + b));
  },

  async audit() {
    tab.want(!document.querySelector('[aria-busy=true]'));
    await new Promise(nextFrame);
    const { promise, resolve } = Promise.withResolvers();
    paused = promise;
    const result = await window.axe?.run({ resultTypes: ['violations'], preload: false });
    paused = null;
    resolve();
    const found = result?.violations.map((v) => `${v.id}: ${v.nodes[0].html} ${v.nodes[0].failureSummary}`) ?? [];
    if (document.documentElement.scrollWidth > innerWidth) found.push('the page scrolls sideways');
    return found.map((text) => `${location.hash} at ${innerWidth}: ${text}`).join('\n');
  },
};
