/** Keeps the older master keys while the backup that the cluster has recorded is out of reach. */
import type { ClusterReport } from '../../../compute-node/server/admin/api.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { MasterKeyUser } from '../../commands/master-keys.ts';

export const MASTER_KEY_USER: MasterKeyUser = { check: refuseUnlessBackupIsOpen };

/** Only a compute node that uses the cluster's store can give it the new key. */
function refuseUnlessBackupIsOpen({ protections, backup, computeNodes: [own] }: ClusterReport): void {
  const recorded = protections?.backup?.url;
  if (recorded === undefined || recorded === backup?.url) return;
  throw new TidemarkError(
    'IN_USE',
    `the backup in ${recorded} may still need an older master key, and this compute node does not use it`,
    {
      nextStep: `No key was removed. ${own?.protectionProblem ? `The reason: ${own.protectionProblem}` : 'Retry shortly.'}`,
    },
  );
}
