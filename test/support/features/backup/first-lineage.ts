/** The lineage of a cluster that has no copies, for tests of single parts of the backup. */
import type { Archive } from '../../../../compute-node/features/backup/archive/archive.ts';
import type { BackupLineage } from '../../../../compute-node/features/backup/upload/context.ts';

export function firstLineage(archive: Pick<Archive, 'named'>, id = 'c'): BackupLineage {
  return {
    id,
    firstGeneration: 1,
    maxHorizonMicros: Number.POSITIVE_INFINITY,
    owns: () => true,
    confirm: async () => {},
    backupsNamed: (name) => archive.named(name),
    deleteAbandoned: async () => {},
    leave: async () => {},
  };
}
