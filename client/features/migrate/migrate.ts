/** `import { migrate } from 'tidemark'`. The first call loads the implementation. */
import { checkNodeVersion } from '../../node-version.ts';
import type { MigrateOptions, MigrateResult } from './api.ts';

export type { MigrateOptions, MigrateProgress, MigrateResult, VolumeResult } from './api.ts';

/**
 * Applies a folder of migrations to the volumes that lack them, through a compute node. If a volume fails, it rejects
 * with a LibsqlError whose property `result` says what became of each volume.
 */
export async function migrate(options: MigrateOptions): Promise<MigrateResult> {
  checkNodeVersion();
  const { migrateVolumes } = await import('./migrate-volumes.ts');
  return migrateVolumes(options);
}
