/** Finds the storage processes that `tidemark up` starts. */
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';

/** Returns the pid of the child of `parent` that runs the storage node. Throws if there is none. */
export function storagePid(nodeId: string, parent: number): number {
  // One process may run all nodes of a zone.
  const flag = `--node-id=([^ ]*,)?${nodeId}(,| |$)`;
  if (!existsSync('/proc/self'))
    return Number(execFileSync('pgrep', ['-P', String(parent), '-f', '--', flag]));
  for (const pid of readdirSync('/proc').filter((name) => /^\d+$/.test(name))) {
    try {
      const isChild = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ')[1] === `${parent}`;
      const command = readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ');
      if (isChild && new RegExp(flag).test(command)) return Number(pid);
    } catch {
      // The process has just exited.
    }
  }
  throw new Error(`no process runs the storage node ${nodeId}`);
}
