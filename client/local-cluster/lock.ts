/**
 * A lock file that allows one cluster per data directory and names the process that holds it. A stale lock is
 * detected by process id and start time, because ids are reused but rarely with the same start time. A lock
 * that was copied with its directory has no owner in the copy.
 */
import { existsSync, linkSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { clusterNameOf, identityOf } from '../../src/adapters/cluster-names.ts';
import { TidemarkError } from '../../src/base/errors.ts';

const LOCK_FILE = 'up.lock';

export interface Owner {
  readonly pid: number;
  /** The process's start time in clock ticks since boot, or null if /proc does not provide it. */
  readonly startedAt: string | null;
  /** True for a keeper (keeper.ts), and false for a process that runs its own cluster. */
  readonly isForPrograms: boolean;
  /** The identity of the directory, and the name of its cluster. A lock file from before 0.9.0 has neither. */
  readonly directory?: string | undefined;
  readonly clusterName?: string | undefined;
}

export interface DirectoryLock {
  /** True if the previous owner exited without releasing the lock. Its children may still be exiting. */
  readonly wasStale: boolean;
  readonly clusterName: string;
  release(): void;
}

/** Returns the live process that holds the lock, or null if there is none. */
export function ownerOf(directory: string): Owner | null {
  const owner = readOwner(join(directory, LOCK_FILE));
  return owner !== null && holds(owner, directory) ? owner : null;
}

/** Takes the lock. Throws IN_USE, with the owner's process id, if it is held. */
export function lockDirectory(directory: string, isForPrograms = false): DirectoryLock {
  const path = join(directory, LOCK_FILE);
  const own = `${path}.${process.pid}`;
  const clusterName = clusterNameOf(directory);
  const me: Owner = {
    pid: process.pid,
    startedAt: startTime(process.pid),
    isForPrograms,
    directory: identityOf(directory),
    clusterName,
  };
  writeFileSync(own, `${JSON.stringify(me)}\n`);
  let wasStale = false;
  try {
    for (;;) {
      // link() creates the lock file and its content atomically.
      if (tryLink(own, path)) break;
      const owner = readOwner(path);
      if (owner !== null && holds(owner, directory)) throw inUse(directory, owner);
      wasStale = owner === null || !isAlive(owner);
      takeAway(directory);
    }
  } finally {
    rmSync(own, { force: true });
  }
  return {
    wasStale,
    clusterName,
    release: () => {
      if (readOwner(path)?.pid === process.pid) rmSync(path, { force: true });
    },
  };
}

function tryLink(from: string, to: string): boolean {
  try {
    linkSync(from, to);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false;
    throw error;
  }
}

/**
 * Removes a stale lock by first renaming it. If two processes find it stale, only one moves it, and a live
 * lock that was moved by mistake is put back.
 */
function takeAway(directory: string): void {
  const path = join(directory, LOCK_FILE);
  const aside = `${path}.stale.${process.pid}`;
  try {
    renameSync(path, aside);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return;
    throw error;
  }
  const moved = readOwner(aside);
  if (moved !== null && holds(moved, directory)) tryLink(aside, path);
  rmSync(aside, { force: true });
}

function readOwner(path: string): Owner | null {
  try {
    const parsed = JSON.parse(readFileSync(path, 'utf8')) as Partial<Owner>;
    const { pid, startedAt = null, isForPrograms = false, directory, clusterName } = parsed;
    return typeof pid === 'number' ? { pid, startedAt, isForPrograms, directory, clusterName } : null;
  } catch {
    return null;
  }
}

/** A lock that names no directory may be the original. */
function holds(owner: Owner, directory: string): boolean {
  return isAlive(owner) && (owner.directory === undefined || owner.directory === identityOf(directory));
}

function isAlive(owner: Owner): boolean {
  if (owner.pid === process.pid) return owner.startedAt === startTime(process.pid);
  try {
    process.kill(owner.pid, 0);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return false;
  }
  const startedAt = startTime(owner.pid);
  return owner.startedAt === null || startedAt === null || startedAt === owner.startedAt;
}

function startTime(pid: number): string | null {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The start time is field 22. Field 2 is a name in parentheses that may contain spaces.
    return stat.slice(stat.lastIndexOf(')') + 2).split(' ')[19] ?? null;
  } catch {
    return null;
  }
}

function inUse(directory: string, owner: Owner): TidemarkError {
  const by = owner.isForPrograms
    ? `applications that have it open (process ${owner.pid} runs its storage nodes)`
    : `another \`tidemark ${existsSync(join(directory, 'machine.json')) ? 'serve' : 'up'}\` (process ${owner.pid})`;
  return new TidemarkError('IN_USE', `${directory} is used by ${by}`, {
    nextStep: 'Use the running cluster, stop it first, or choose another directory with --data DIR.',
  });
}
