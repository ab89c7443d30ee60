/** The cluster names of data directories, and what a change of the cluster name says about a cluster. */
import { realpathSync, statSync } from 'node:fs';
import { unlessThrown } from '../base/errors.ts';

const DIRECTORY_NAME = /^(.+) \((\d+:\d+)\)$/s;

/** Returns a text that is the same for every path to the directory, and differs for a copy. */
export function identityOf(directory: string): string {
  const { dev, ino } = statSync(directory, { bigint: true });
  return `${dev}:${ino}`;
}

/** Returns the cluster name for the processes of this directory. Logs show it, so it begins with the path. */
export function clusterNameOf(directory: string): string {
  return `${realpathSync(directory)} (${identityOf(directory)})`;
}

/** Returns the directory after which a cluster is named, or null if it has another name. */
export function directoryIn(
  clusterName: string,
): Readonly<Record<'path' | 'device' | 'inode', string>> | null {
  const [, path, identity = ''] = DIRECTORY_NAME.exec(clusterName) ?? [];
  const [device = '', inode = ''] = identity.split(':');
  return path === undefined ? null : { path, device, inode };
}

/**
 * Returns true if disks that last ran under the name `former` are a copy. A directory's name also changes when it is
 * moved, but then the former directory is gone.
 */
export function isCopyOf(own: string, former: string): boolean {
  if (own === '' || former === '' || own === former) return false;
  const [, path, identity] = DIRECTORY_NAME.exec(former) ?? [];
  if (path === undefined) return true;
  return unlessThrown(() => identityOf(path) === identity && !own.endsWith(` (${identity})`), false);
}
