/** What the soak test gives its processes, and the bounds that docs/reference/budgets.md then promises. Sizes are in MiB. */
import { MemoryCap } from '../../support/processes/memory-cap.ts';
import type { Figures } from './gauges.ts';

export const MIB = 2 ** 20;
export const DISK_MIB = 1_024;
export const JOURNAL_MIB = 16;
export const CACHE_FILES_MIB = 64;
export const SCRATCH_MIB = 64;
const MEMORY_MIB = { compute: 512, storage: 320 };
const PEER_LOG_MIB = 256;
/** What a storage node may take beyond twice its data. */
const FIXED_MIB = 32;
/** The sockets, the store's files and Node.js's own. */
const FIXED_FILES = 256;
/** The budgets of a compute node that may not borrow. */
const STRICT_BUDGETS = ['lagging-log', 'backup-backlog'];

/** The size of a storage node's directory, once writes have stopped and the history has expired. */
export function restingDiskMib(liveMib: number): number {
  return JOURNAL_MIB + FIXED_MIB + 2 * liveMib;
}

/** `dataMib` is the live data and the history. */
export function storageBounds(dataMib: number): Figures {
  return {
    'MiB of memory': MEMORY_MIB.storage,
    'open files': FIXED_FILES,
    'MiB on disk': Math.ceil(restingDiskMib(dataMib) + PEER_LOG_MIB),
  };
}

export function computeBounds(volumes: number): Figures {
  return {
    'MiB of memory': MEMORY_MIB.compute,
    'open files': FIXED_FILES + volumes,
    'MiB on disk': CACHE_FILES_MIB + SCRATCH_MIB,
  };
}

/** Returns a sentence for each budget that a compute node's metrics show overspent. */
export function overspent(metrics: string): string[] {
  const read = (kind: string, budget: string): number =>
    Number(
      new RegExp(`^tidemark_budget_${kind}_bytes\\{budget="${budget}"\\} (\\d+)`, 'm').exec(metrics)?.[1],
    );
  return STRICT_BUDGETS.filter((budget) => !(read('used', budget) <= read('limit', budget))).map(
    (budget) => `the budget ${budget} has ${read('used', budget)} of ${read('limit', budget)} bytes`,
  );
}

/** A cgroup for each process on each machine. A replaced process may still run beside its successor. */
export class MemoryCaps {
  readonly #caps = new Map<string, MemoryCap>();

  static missing(): string | null {
    const cap = MemoryCap.create('probe', MIB);
    cap?.remove();
    return cap === null ? 'it takes the right to create cgroups' : null;
  }

  commandOf(name: string, machine: string): readonly string[] {
    const key = `${name}@${machine}`;
    const mib = name.startsWith('compute') ? MEMORY_MIB.compute : MEMORY_MIB.storage;
    const cap = this.#caps.get(key) ?? MemoryCap.create(key, mib * MIB);
    if (cap === null) throw new Error(`no cgroup could be created for ${key}`);
    this.#caps.set(key, cap);
    return cap.command;
  }

  /** Call it once the processes have ended. Returns those that the kernel has killed for lack of memory. */
  close(): string[] {
    const killed = [...this.#caps].filter(([, { kills }]) => kills > 0).map(([key]) => key);
    for (const cap of this.#caps.values()) cap.remove();
    return killed;
  }
}
