/**
 * A program that ends may be the only compute node there is: nobody would upload its last commits, and nobody
 * reads its log. So it waits for its backups while they get on, and warns when they do not.
 */
import type { Backups } from '../compute-node/backup/backups.ts';
import { awaited } from '../src/adapters/guest.ts';

/** For a program that runs out of work. Returns what does the same for one that closes. */
export function uploadBeforeExit(backups: Backups): () => Promise<void> {
  const upload = async (): Promise<boolean> => {
    const { held } = backups;
    await Promise.all(held.map((backup) => backup.settle()));
    const behind = held.filter(({ lagMs }) => lagMs > 0);
    for (const { log, error } of behind) {
      const why = error?.message ?? 'its store does not answer';
      process.emitWarning(`the backup of '${log.name}' lacks its last commits: ${why}`, 'TidemarkWarning');
    }
    return behind.length === 0;
  };
  const onIdle = async (): Promise<void> => {
    if (backups.held.some(({ lagMs }) => lagMs > 0) && !(await awaited(upload())))
      process.off('beforeExit', onIdle);
  };
  process.on('beforeExit', onIdle);
  return async () => {
    process.off('beforeExit', onIdle);
    await upload();
  };
}
