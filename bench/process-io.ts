/**
 * What the kernel counted for a process (Linux): bytes it gave to write calls, bytes of them that went to
 * disks, its memory and its processor time.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

export interface ProcessIo {
  /** To sockets and files. */
  readonly writtenBytes: number;
  /** To block devices. */
  readonly diskBytes: number;
}

/** Null where that cannot be known. */
export function processIo(pid: number): ProcessIo | null {
  const text = readProc(pid, 'io');
  if (text === null) return null;
  const field = (name: string): number => Number(new RegExp(`^${name}: (\\d+)$`, 'm').exec(text)?.[1] ?? 0);
  return { writtenBytes: field('wchar'), diskBytes: field('write_bytes') - field('cancelled_write_bytes') };
}

/** Resident. Null where that cannot be known. */
export function processMemoryBytes(pid: number): number | null {
  return statusBytes(pid, 'VmRSS');
}

/** Without mapped files, which are the system's cache: code, and up to 64 tables of each LevelDB. */
export function processHeapBytes(pid: number): number | null {
  return statusBytes(pid, 'RssAnon');
}

function statusBytes(pid: number, field: string): number | null {
  const found = new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm').exec(readProc(pid, 'status') ?? '')?.[1];
  return found === undefined ? null : Number(found) * 1_024;
}

/** Linux tells programs processor time in these, whatever the kernel's own clock. */
const TICK_MS = 10;

/**
 * Processor time of these processes and of all that they have started. Null where that cannot be known.
 */
export function cpuTimeMs(pids: readonly number[]): number | null {
  const all = processes();
  if (all === null) return null;
  const parents = new Set(pids);
  let ticks = 0;
  for (const pid of all) {
    const stat = readProc(pid, 'stat');
    if (stat === null) continue;
    // The name before it may hold anything.
    const fields = stat
      .slice(stat.lastIndexOf(')') + 2)
      .split(' ')
      .map(Number);
    const [parent, user, system, endedUser, endedSystem] = [1, 11, 12, 13, 14].map((at) => fields[at]!);
    if (!parents.has(pid) && !parents.has(parent!)) continue;
    parents.add(pid);
    ticks += user! + system! + endedUser! + endedSystem!;
  }
  return ticks * TICK_MS;
}

/** Processes rest when, together, they use no more than this share of a core for so long. */
const REST = { share: 0.15, forMs: 1_500, timeoutMs: 30_000 };

/** Resolves all the same when they do not come to rest, or where that cannot be known. */
export async function untilAtRest(pids: readonly number[]): Promise<void> {
  for (let waitedMs = 0; waitedMs < REST.timeoutMs; waitedMs += REST.forMs) {
    const beforeMs = cpuTimeMs(pids) ?? 0;
    await sleep(REST.forMs);
    if ((cpuTimeMs(pids) ?? 0) - beforeMs <= REST.share * REST.forMs) return;
  }
}

/** Parents before those that they have started, but where numbers began anew. */
function processes(): readonly number[] | null {
  try {
    return readdirSync('/proc')
      .map(Number)
      .filter((pid) => pid > 0)
      .sort((a, b) => a - b);
  } catch {
    return null;
  }
}

function readProc(pid: number, name: string): string | null {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'utf8');
  } catch {
    return null;
  }
}
