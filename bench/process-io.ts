/**
 * Reads the Linux kernel's counters for a process: bytes written, bytes written to disk, memory and CPU time.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

interface ProcessIo {
  /** The bytes written to sockets and files. */
  readonly writtenBytes: number;
  /** The bytes written to block devices. */
  readonly diskBytes: number;
}

/** Returns null if the counters are unavailable. */
export function processIo(pid: number): ProcessIo | null {
  const text = readProc(pid, 'io');
  if (text === null) return null;
  const field = (name: string): number => Number(new RegExp(`^${name}: (\\d+)$`, 'm').exec(text)?.[1] ?? 0);
  return { writtenBytes: field('wchar'), diskBytes: field('write_bytes') - field('cancelled_write_bytes') };
}

/** Returns the resident memory, or null if it is unavailable. */
export function processMemoryBytes(pid: number): number | null {
  return statusBytes(pid, 'VmRSS');
}

/** Returns the highest resident memory so far, or null if it is unavailable. */
export function processPeakBytes(pid: number): number | null {
  return statusBytes(pid, 'VmHWM');
}

/** Excludes mapped files, which are in the system's cache: code, and up to 64 tables of each LevelDB. */
export function processHeapBytes(pid: number): number | null {
  return statusBytes(pid, 'RssAnon');
}

function statusBytes(pid: number, field: string): number | null {
  const found = new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm').exec(readProc(pid, 'status') ?? '')?.[1];
  return found === undefined ? null : Number(found) * 1_024;
}

/** Linux reports CPU time in ticks of this length, regardless of the kernel's own tick rate. */
const TICK_MS = 10;

/** Returns the CPU time of these processes and their descendants, or null if it is unavailable. */
export function cpuTimeMs(pids: readonly number[]): number | null {
  const all = idsIn('/proc');
  if (all === null) return null;
  const parents = new Set(pids);
  let ticks = 0;
  for (const pid of all) {
    const stat = readStat(pid);
    if (stat === null || !(parents.has(pid) || parents.has(stat.parent))) continue;
    parents.add(pid);
    ticks += stat.ticks;
  }
  return ticks * TICK_MS;
}

/** What a server and its descendants have used. Memory is that of the largest of these processes. */
export interface ServerUse {
  readonly cpuMs: number;
  /** The bytes written to block devices. */
  readonly writtenBytes: number;
  readonly residentBytes: number;
  /** The resident memory without mapped files. */
  readonly heapBytes: number;
}

export const NO_USE: ServerUse = { cpuMs: 0, writtenBytes: 0, residentBytes: 0, heapBytes: 0 };

/** Returns null if the process has ended, or if the counters are unavailable. */
export function serverUse(pid: number): ServerUse | null {
  const [stat, io, residentBytes] = [readStat(pid), processIo(pid), processMemoryBytes(pid)];
  if (stat === null || residentBytes === null) return null;
  const own: ServerUse = {
    cpuMs: stat.ticks * TICK_MS,
    writtenBytes: io?.diskBytes ?? 0,
    residentBytes,
    heapBytes: processHeapBytes(pid) ?? 0,
  };
  return childrenOf(pid).reduce((sum, child) => addUse(sum, serverUse(child) ?? NO_USE), own);
}

export function addUse(a: ServerUse, b: ServerUse): ServerUse {
  return {
    cpuMs: a.cpuMs + b.cpuMs,
    writtenBytes: a.writtenBytes + b.writtenBytes,
    residentBytes: Math.max(a.residentBytes, b.residentBytes),
    heapBytes: Math.max(a.heapBytes, b.heapBytes),
  };
}

/** The ticks include those of the children that have ended. */
function readStat(pid: number): { parent: number; ticks: number } | null {
  const stat = readProc(pid, 'stat');
  if (stat === null) return null;
  // The process name, which precedes these fields, may contain any character.
  const fields = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .map(Number);
  const [parent, user, system, endedUser, endedSystem] = [1, 11, 12, 13, 14].map((at) => fields[at]!);
  return { parent: parent!, ticks: user! + system! + endedUser! + endedSystem! };
}

function childrenOf(pid: number): readonly number[] {
  return (readProc(pid, `task/${pid}/children`)?.match(/\d+/g) ?? []).map(Number);
}

interface CpuUse {
  readonly allMicros: number;
  readonly mainThreadsMicros: number;
}

/**
 * Returns a function that reads the CPU time of these processes and their descendants since this call. It is exact
 * enough for a fraction of a second, unlike `cpuTimeMs`, but misses threads that have ended. It reads 0 outside Linux.
 */
export function startCpuWatch(pids: readonly number[]): () => CpuUse {
  const before = new Map(pids.flatMap(threadsOf).map(({ id, micros }) => [id, micros]));
  return () => {
    const use = { allMicros: 0, mainThreadsMicros: 0 };
    for (const { id, isMain, micros } of pids.flatMap(threadsOf)) {
      const usedMicros = micros - (before.get(id) ?? 0);
      use.allMicros += usedMicros;
      if (isMain) use.mainThreadsMicros += usedMicros;
    }
    return use;
  };
}

function threadsOf(pid: number): { id: number; isMain: boolean; micros: number }[] {
  const own = (idsIn(`/proc/${pid}/task`) ?? []).flatMap((id) => {
    const stat = readProc(pid, `task/${id}/schedstat`);
    return stat === null ? [] : { id, isMain: id === pid, micros: Number.parseInt(stat, 10) / 1_000 };
  });
  return [...own, ...childrenOf(pid).flatMap(threadsOf)];
}

/** Processes are idle when on average each uses at most this share of a core for this long. */
const REST = { share: 0.05, forMs: 1_500, timeoutMs: 30_000 };

/** Waits until the processes are idle. It also resolves on timeout, or if CPU time is unavailable. */
export async function untilAtRest(pids: readonly number[]): Promise<void> {
  for (let waitedMs = 0; waitedMs < REST.timeoutMs; waitedMs += REST.forMs) {
    const beforeMs = cpuTimeMs(pids) ?? 0;
    await sleep(REST.forMs);
    if ((cpuTimeMs(pids) ?? 0) - beforeMs <= pids.length * REST.share * REST.forMs) return;
  }
}

/** Lists ids in ascending order, so parents precede their children unless the ids wrapped around. */
function idsIn(directory: string): readonly number[] | null {
  try {
    return readdirSync(directory)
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
