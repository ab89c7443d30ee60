/**
 * Finishes backups before an application exits. It may be the only compute node, so no other would upload its
 * last commits. It waits while the backups make progress, and otherwise emits a process warning, because its
 * log may go unread.
 */
import type { Backups } from '../../../compute-node/features/backup/backups.ts';
import { awaited } from '../../../src/adapters/guest.ts';

/** Uploads pending commits on `beforeExit`. Returns a function that does the same for an explicit close. */
export function uploadBeforeExit(backups: Backups): () => Promise<void> {
  const upload = async (): Promise<boolean> => {
    const { held } = backups;
    await Promise.all(held.map((backup) => backup.settle()));
    const behind = held.filter(({ lagMs }) => lagMs > 0);
    for (const { log, error } of behind) {
      const why = error?.message ?? 'the backup store does not respond';
      process.emitWarning(
        `the backup of '${log.name}' is missing the latest commits: ${why}`,
        'TidemarkWarning',
      );
    }
    return behind.length === 0;
  };
  const onIdle = async (): Promise<void> => {
    if (backups.lagging.some(({ lagMs }) => lagMs > 0) && !(await awaited(upload())))
      process.off('beforeExit', onIdle);
  };
  process.on('beforeExit', onIdle);
  return async () => {
    process.off('beforeExit', onIdle);
    await upload();
  };
}
