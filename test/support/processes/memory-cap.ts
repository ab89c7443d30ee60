/** A cgroup with a memory limit, in which a test starts processes. The kernel kills one that exceeds the limit. */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const VERSIONS = [
  {
    own: /^\d+:memory:(.*)$/m,
    mount: '/sys/fs/cgroup/memory',
    limit: 'memory.limit_in_bytes',
    swap: (bytes: number) => ['memory.memsw.limit_in_bytes', bytes] as const,
    events: 'memory.oom_control',
  },
  {
    own: /^0::(.*)$/m,
    mount: '/sys/fs/cgroup',
    limit: 'memory.max',
    swap: () => ['memory.swap.max', 0] as const,
    events: 'memory.events',
  },
];

export class MemoryCap {
  readonly #folder: string;
  readonly #events: string;

  /** Creates a child of this process's cgroup. Returns null if the system does not allow that. */
  static create(name: string, bytes: number): MemoryCap | null {
    const groups = existsSync('/proc/self/cgroup') ? readFileSync('/proc/self/cgroup', 'utf8') : '';
    const version = VERSIONS.find(({ own }) => own.test(groups));
    if (version === undefined) return null;
    const own = join(version.mount, version.own.exec(groups)?.[1] ?? '');
    // A container may see its own cgroup at the root of the mount.
    const limited = join(existsSync(own) ? own : version.mount, `tidemark-test-${process.pid}-${name}`);
    const cap = new MemoryCap(join(limited, 'process'), version.events);
    try {
      // The limit is on the parent of the process's cgroup, as a pod's or a slice's is.
      mkdirSync(limited);
      writeFileSync(join(limited, version.limit), String(bytes), { flag: 'r+' });
      const [swapFile, swapBytes] = version.swap(bytes);
      if (existsSync(join(limited, swapFile))) writeFileSync(join(limited, swapFile), String(swapBytes));
      mkdirSync(cap.#folder);
      return cap;
    } catch {
      cap.remove();
      return null;
    }
  }

  private constructor(folder: string, events: string) {
    this.#folder = folder;
    this.#events = events;
  }

  /** The wrapper that runs a command in the cgroup. */
  get command(): readonly string[] {
    return ['sh', '-c', 'echo $$ > "$0" && exec "$@"', join(this.#folder, 'cgroup.procs')];
  }

  /** The number of processes that the kernel has killed for lack of memory. */
  get kills(): number {
    const files = [this.#folder, dirname(this.#folder)].map((folder) => join(folder, this.#events));
    const counts = files
      .filter(existsSync)
      .map((file) => /^oom_kill (\d+)$/m.exec(readFileSync(file, 'utf8')));
    return Math.max(...counts.map((count) => Number(count?.[1] ?? 0)));
  }

  /** Call it once the processes have ended. */
  remove(): void {
    for (const folder of [this.#folder, dirname(this.#folder)]) if (existsSync(folder)) rmdirSync(folder);
  }
}
