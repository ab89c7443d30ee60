/** Finds out how much memory the container or the machine gives this process. */
import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { posix } from 'node:path';
import { unlessThrown } from '../base/errors.ts';

/** Returns the text of a file, or null if it cannot be read. */
type ReadText = (path: string) => string | null;

/** Returns the lowest memory limit that applies to the process, or else the machine's memory. */
export function containerMemoryBytes(): number {
  // Without a limit, Node.js reports 0 or 2^64. It does not look at the limits of parent cgroups.
  const ownBytes = process.constrainedMemory() || Number.POSITIVE_INFINITY;
  return Math.min(totalmem(), ownBytes, cgroupLimitBytes(readText));
}

/** Returns the lowest limit of the process's cgroup and its ancestors, or Infinity. */
export function cgroupLimitBytes(read: ReadText): number {
  const groups = read('/proc/self/cgroup') ?? '';
  const inVersion1 = /^\d+:(?:[^:]*,)?memory(?:,[^:]*)?:(.*)$/m.exec(groups)?.[1];
  const group = inVersion1 ?? /^0::(.*)$/m.exec(groups)?.[1];
  if (group === undefined) return Number.POSITIVE_INFINITY;
  const limits: (string | null | undefined)[] = [];
  // A container may see its own cgroup at the root of the mount, so a missing folder does not end the walk.
  for (const path of withAncestors(group)) {
    if (inVersion1 === undefined) {
      for (const file of ['memory.max', 'memory.high'])
        limits.push(read(posix.join('/sys/fs/cgroup', path, file)));
    } else {
      const folder = posix.join('/sys/fs/cgroup/memory', path);
      limits.push(read(posix.join(folder, 'memory.limit_in_bytes')));
      // This figure also covers the ancestors that a container cannot see.
      limits.push(
        /^hierarchical_memory_limit (\d+)$/m.exec(read(posix.join(folder, 'memory.stat')) ?? '')?.[1],
      );
    }
  }
  return Math.min(...limits.map(Number).filter((bytes) => bytes > 0));
}

function withAncestors(group: string): string[] {
  const path = posix.join('/', group);
  return path === '/' ? [path] : [path, ...withAncestors(posix.dirname(path))];
}

function readText(path: string): string | null {
  return unlessThrown(() => readFileSync(path, 'utf8'), null);
}
