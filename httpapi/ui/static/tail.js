// The live requests of all nodes. A page has at most one tail, which runs only while it is shown.

import { Failure, events } from './api.js';
import { redraw } from './store.js';

const maxLiveRequests = 200;
const retryPause = 2000;
let tail = null;

// useTail returns the tail for a filter, and starts or reconnects it if needed.
export function useTail(filter) {
  const key = JSON.stringify(filter);
  if (tail?.key !== key) {
    endTail();
    tail = { key, filter, requests: [], total: 0, dropped: new Map(), missing: [], retryAt: 0 };
  }
  if (!tail.stop && !tail.paused && !document.hidden && Date.now() >= tail.retryAt) follow(tail);
  return tail;
}

// togglePause stops the tail and keeps its requests, or continues a paused tail.
export function togglePause() {
  tail.paused = !tail.paused;
  tail.stop?.abort();
  redraw();
}

function endTail() {
  tail?.stop?.abort();
  tail = null;
}

addEventListener('hashchange', endTail);
document.addEventListener('visibilitychange', () => document.hidden && tail?.stop?.abort());

async function follow(t) {
  t.stop = new AbortController();
  let ended = 'the connection was lost';
  const handlers = {
    start: ({ nodes, redacted }) => Object.assign(t, { redacted, missing: [], problem: null, interrupted: Boolean(t.nodes), nodes }),
    request: (r) => (t.requests = [{ ...r, key: t.total++ }, ...t.requests.slice(0, maxLiveRequests - 1)]),
    dropped: ({ node, count }) => t.dropped.set(node, (t.dropped.get(node) ?? 0) + count),
    missing: ({ missing }) => (t.missing = missing),
    end: ({ reason }) => (ended = reason),
  };
  try {
    await events('tail', t.filter, t.stop.signal, ({ name, data }) => (handlers[name]?.(data), redraw()));
  } catch (e) {
    if (e instanceof Failure) ended = e.message; // any other error is a broken connection
    t.refused = e.status >= 400 && e.status < 500;
  }
  if (!t.stop.signal.aborted) Object.assign(t, { problem: ended, retryAt: t.refused ? Infinity : Date.now() + retryPause });
  t.stop = null;
  redraw();
}
