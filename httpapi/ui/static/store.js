// What the page knows of the cluster, and how that stays new. A view says what it needs while it is drawn; only that is asked for,
// every two seconds and when /watch tells of a change.

import { Failure, ask, call, watch } from './api.js';

const interval = 2000; // between two looks
const share = 5; // a look may take one part in so many of the time: large clusters are looked at less often

export const data = {
  who: null, // null = not known yet
  status: null, // of GET /dashboard/status
  at: 0, // when that came
  broken: null, // the Failure of the last look
  denied: null, // the Failure that asks for a token
};

const slots = new Map(); // what is on the screen, by name
let paint = () => {};
let frame = 0;
let stop = new AbortController();
let wake = () => {};
let outdated = false; // something has changed since the running look began
let watching = false;

// use returns {answer, failure} of a read, and keeps it new for as long as every drawing asks for it. When the values change,
// the old answer stays until the new one is there. With a version it is read again only when that changes.
export function use(name, what, values = {}, version) {
  if (!slots.has(name)) slots.set(name, {});
  const slot = slots.get(name);
  const key = JSON.stringify([what, values, version]);
  slot.used = true;
  if (slot.key !== key) load(Object.assign(slot, { key, what, values, version }));
  return slot;
}

async function load(slot) {
  if (slot.busy) return;
  slot.busy = true;
  for (let key; key !== slot.key; redraw()) {
    key = slot.key;
    try {
      Object.assign(slot, await call({ what: slot.what, values: slot.values }), { failure: null });
    } catch (e) {
      if (!(e instanceof Failure)) throw e;
      slot.failure = e;
      if (e.status >= 400 && e.status < 500) slot.answer = undefined;
    }
  }
  slot.busy = false;
}

// draw paints the page now, and forgets what it no longer shows.
export function draw() {
  cancelAnimationFrame(frame);
  frame = 0;
  for (const slot of slots.values()) slot.used = false;
  paint();
  for (const [name, slot] of slots) if (!slot.used) slots.delete(name);
}

export function redraw() {
  frame ||= requestAnimationFrame(draw);
}

// start keeps the data new. It may be called again, with another token.
export function start(painter = paint) {
  paint = painter;
  stop.abort();
  wake();
  stop = new AbortController();
  data.denied = null;
  if (!document.hidden) run(stop.signal);
}

// Nobody looks at a hidden page, and browsers open only a few connections to a server.
document.addEventListener('visibilitychange', () => data.denied || start());

// refresh looks again soon, after something was done here or elsewhere.
export function refresh() {
  outdated = true;
  wake();
}

const sleep = (time) => new Promise((resolve) => setTimeout(resolve, time));

async function run(signal) {
  while (!signal.aborted && !data.denied) {
    const began = performance.now();
    outdated = false;
    await look(signal);
    redraw();
    const took = data.broken ? 0 : performance.now() - began;
    await sleep(Math.max(300, 2 * took)); // one look for many changes
    if (!outdated && !signal.aborted) await Promise.race([sleep(Math.max(interval - 300, took * (share - 3))), new Promise((resolve) => (wake = resolve))]);
  }
}

async function look(signal) {
  try {
    data.who = await ask('whoami'); // first and alone, so that a wrong token is sent once
    const due = [...slots.values()].filter((slot) => slot.version === undefined || slot.failure);
    const [status] = await Promise.all([ask('status'), ...due.map(load)]);
    Object.assign(data, { status, at: Date.now(), broken: null });
    if (!watching) follow(signal);
  } catch (e) {
    if (!(e instanceof Failure)) throw e;
    if (signal.aborted) return;
    if (e.status === 401 || e.status === 429) Object.assign(data, { denied: e, who: null, status: null });
    else data.broken = e;
  }
}

// follow watches for changes until the stream ends; the next look opens another one.
async function follow(signal) {
  watching = true;
  try {
    await watch(data.status.cluster.index, signal, (event) => event.name === 'change' && refresh());
  } catch {
    // The looks go on and say what is wrong.
  }
  watching = false;
}
