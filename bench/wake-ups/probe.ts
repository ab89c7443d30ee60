/**
 * Runs inside a server process, and counts the wake-ups of its main thread. The event loop's idle time grows only while
 * it waits, so the first callback after a change of that time is the cause of a wake-up.
 *
 * Hooks slow a process down. They are therefore off, except between two signals.
 */
import { createHook, executionAsyncResource } from 'node:async_hooks';
import { subscribe } from 'node:diagnostics_channel';
import { renameSync, writeFileSync } from 'node:fs';
import type { IncomingHttpHeaders } from 'node:http2';
import { join } from 'node:path';

export const PROBE_URL = import.meta.url;
export const PROBE_SIGNAL = 'SIGUSR2';

/** A cause matches a gRPC method's path, or else the class or type of the resource that Node.js calls back. */
const PATTERNS = {
  client: /^(?:TCP|HTTP\w*Message|HTTPParser)$/,
  'SQL thread': /^(?:MessagePort|Worker)$/,
  append: /\/Append$/,
  heartbeat: /\/Heartbeat$/,
  call: /^\//,
  ping: /^Http2(?:Session|Ping)$/,
  timer: /^Timeout$/,
  file: /^(?:FSReq|FileHandle)/,
  LevelDB: /level/i,
  other: /^/,
} as const;

export type Cause = keyof typeof PATTERNS;
export const CAUSES = Object.keys(PATTERNS) as readonly Cause[];
/** Wake-ups per second. */
export type WakeUps = Readonly<Record<Cause, number>>;

export function byCause(rateOf: (cause: Cause) => number): WakeUps {
  return Object.fromEntries(CAUSES.map((cause) => [cause, rateOf(cause)])) as WakeUps;
}

export function resultPath(directory: string, pid: number): string {
  return join(directory, `${pid}.json`);
}

/** One signal starts a count. The next ends it, and writes the result to `directory`. */
export function installProbe(directory: string): void {
  const names = new WeakMap<object, string>();
  for (const side of ['client', 'server']) {
    subscribe(`http2.${side}.stream.created`, (message) => {
      const { stream, headers } = message as { stream: object; headers: IncomingHttpHeaders };
      names.set(stream, String(headers[':path']));
    });
  }
  const counts = new Map<Cause, number>();
  let idleMs = 0;
  const hook = createHook({
    init(_id: number, type: string, _triggerId: number, resource: object): void {
      // A native module's resources are plain objects, which only their type identifies.
      if (PATTERNS.LevelDB.test(type)) names.set(resource, type);
    },
    before(): void {
      const { idleTime } = performance.nodeTiming;
      if (idleTime === idleMs) return;
      idleMs = idleTime;
      const resource = executionAsyncResource();
      const name = names.get(ownerOf(resource)) ?? resource.constructor?.name ?? '';
      // The signal that ends the count is not the server's own wake-up.
      if (name === 'Signal') return;
      const cause = CAUSES.find((each) => PATTERNS[each].test(name))!;
      counts.set(cause, (counts.get(cause) ?? 0) + 1);
    },
  });
  let sinceMs: number | null = null;
  process.on(PROBE_SIGNAL, () => {
    if (sinceMs === null) {
      [sinceMs, idleMs] = [performance.now(), performance.nodeTiming.idleTime];
      counts.clear();
      hook.enable();
      return;
    }
    hook.disable();
    const seconds = (performance.now() - sinceMs) / 1_000;
    sinceMs = null;
    const path = resultPath(directory, process.pid);
    writeFileSync(`${path}.new`, JSON.stringify(byCause((cause) => (counts.get(cause) ?? 0) / seconds)));
    renameSync(`${path}.new`, path);
  });
}

/** Returns the stream that a native handle belongs to, or else the resource itself. Node.js has no public way to it. */
function ownerOf(resource: object): object {
  const key = Object.getOwnPropertySymbols(resource).find(
    ({ description }) => description === 'owner_symbol',
  );
  return (key && Reflect.get(resource, key)) ?? resource;
}
