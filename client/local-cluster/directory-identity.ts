/** Tells a data directory from its copies, whose files are all the same. */
import { readFileSync } from 'node:fs';
import { identityOf } from '../../src/adapters/cluster-names.ts';

const STORAGE_DATA_FLAG = /^--data=(.*)\/nodes(?:\/[^/]+)?$/;

/** Returns whether the owner runs another directory, from which its lock file was copied. */
export function runsAnotherDirectory(
  owner: { readonly pid: number; readonly directory?: string | undefined },
  directory: string,
): boolean {
  const own = owner.directory ?? identityFromChildren(owner.pid);
  return own !== null && own !== identityOf(directory);
}

/** Releases up to 0.8.0 record no directory, but Linux shows the arguments of their storage nodes. */
function identityFromChildren(pid: number): string | null {
  try {
    const path = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8')
      .trim()
      .split(' ')
      .flatMap((child) => readFileSync(`/proc/${child}/cmdline`, 'utf8').split('\0'))
      .map((argument) => STORAGE_DATA_FLAG.exec(argument)?.[1])
      .find((found) => found !== undefined);
    return path === undefined ? null : identityOf(path);
  } catch {
    return null;
  }
}
