/**
 * One of several threads that share a volume's pages. Every thread can compute the log: each LSN writes one
 * page, and every word of that version is the LSN. The writer submits, advances VDL and sometimes clears the
 * cache. Readers check every word that they get, and fetch missing pages after a delay.
 *
 * workerData is { dist, buffers, vdl, role, seed, runMs }. The thread posts { reads, hits, fileHits, wrong }.
 */
import { pathToFileURL } from 'node:url';
import { parentPort, workerData } from 'node:worker_threads';

const { dist, buffers, vdl: vdlBuffer, role, seed, runMs } = workerData;
const { SharedPages } = await import(`${pathToFileURL(dist)}/compute-node/engine/cache/shared-pages.js`);
const { PageCache } = await import(`${pathToFileURL(dist)}/compute-node/engine/worker/vfs/page-cache.js`);

const PAGES = 500;
const cache = new PageCache(buffers.slots * 4096, new SharedPages(buffers), role);
const vdl = new Int32Array(vdlBuffer);

let state = seed;
const below = (limit) => {
  state = (Math.imul(state, 1_664_525) + 1_013_904_223) | 0;
  return (state >>> 8) % limit;
};

const pageOf = (lsn) => (Math.imul(lsn, 0x85eb_ca6b) >>> 7) % PAGES;
/** Returns 0 if the page was never written. */
const versionAt = (page, at) => {
  let lsn = at;
  while (lsn > 0 && pageOf(lsn) !== page) lsn -= 1;
  return lsn;
};
const stampInto = (frame, lsn) => {
  new Int32Array(frame.buffer, frame.byteOffset, 1024).fill(lsn);
  return frame;
};
const isStamped = (data, lsn) =>
  new Int32Array(data.buffer, data.byteOffset, 1024).every((word) => word === lsn);

const reported = { reads: 0, hits: 0, wrong: [] };
const inFlight = [];

function read(at) {
  const page = below(10) === 0 ? below(PAGES) : below(PAGES / 5);
  const lsn = versionAt(page, at);
  const data = cache.get(page, at);
  reported.reads += 1;
  // Never fetch above VDL: any newer version would have been in the cache.
  if (data === null) inFlight.push({ page, lsn, at: Math.min(at, Atomics.load(vdl, 0)) });
  else if (isStamped(data, lsn)) reported.hits += 1;
  else reported.wrong.push(`page ${page} at ${at}: ${data[0]} for ${lsn}`);
  if (inFlight.length < 1 + below(8)) return;
  const { page: fetched, lsn: version, at: requested } = inFlight.shift();
  const response = version === 0 ? null : stampInto(new Uint8Array(4096), version);
  cache.putFetched(fetched, version, requested, response, ['now', 'rerun', 'scan'][below(3)]);
}

let head = 0;
function write() {
  for (let i = below(20); i >= 0; i -= 1) {
    head += 1;
    cache.putSubmitted(pageOf(head), head, stampInto(cache.takeFrame(), head));
  }
  if (below(3) === 0) Atomics.store(vdl, 0, head - below(Math.min(head - vdl[0], 40) + 1));
  if (below(2) === 0) cache.advance(vdl[0], () => below(2) === 0);
  if (below(500) !== 0) return;
  Atomics.store(vdl, 0, head);
  cache.advance(head, () => false);
  cache.clear(head);
}

// While VDL is 0, all pages are empty, and none reaches the file.
while (role === 'reader' && Atomics.wait(vdl, 0, 0, 5) === 'timed-out');

const endMs = performance.now() + runMs;
try {
  // A busy machine needs longer to reach the number of hits that the test requires.
  while ((performance.now() < endMs || reported.hits <= 1_000) && reported.wrong.length === 0) {
    for (let i = 0; i < 100; i += 1) {
      if (role === 'writer' && i % 10 === 0) write();
      // The writer's own clients also read above VDL, where its thread has every newer version.
      read(role === 'writer' && below(2) === 0 ? head : Atomics.load(vdl, 0));
    }
  }
} catch (error) {
  reported.wrong.push(String(error));
}
parentPort.postMessage({ ...reported, fileHits: cache.fileHits });
