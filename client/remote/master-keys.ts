/** Makes sure that a cluster no longer needs its older master keys, before they are given up. */
import type { ClusterReport, NodeReport } from '../../compute-node/server/admin/api.ts';
import type { MasterKeys } from '../../src/adapters/encryption/master-keys.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { AdminClient } from './admin.ts';
import { BackupClient } from '../features/backup/backups.ts';

/** Resolves when neither a storage node nor the backup needs any of the file's keys but the newest. */
export async function releaseOldKeys(admin: AdminClient, keys: MasterKeys, file: string): Promise<void> {
  const report = await admin.status();
  const { nodes, backup } = report;
  refuseUnlessAllRespond(nodes);
  refuseUnrelatedCluster(report, keys, file);
  refuseWhileNeeded(nodes, keys.newest.id);
  refuseUnlessBackupIsOpen(report);
  if (backup != null) await new BackupClient(admin).retireKeys(keys.newest.id, keys.ids);
}

function refuseUnlessAllRespond(nodes: readonly NodeReport[]): void {
  const unreachable = nodes.filter(({ status }) => status === null).map(({ nodeId }) => nodeId);
  if (unreachable.length > 0) {
    throw new TidemarkError(
      'UNAVAILABLE',
      `cannot determine which master key is needed by ${unreachable.join(', ')}`,
      {
        nextStep: 'Start these storage nodes, or remove them from the cluster, and try again.',
      },
    );
  }
}

/** Throws WRONG_CLUSTER if the cluster uses none of the keys: it cannot show which are still needed. */
function refuseUnrelatedCluster({ url, nodes, backup }: ClusterReport, keys: MasterKeys, file: string): void {
  const used = [...nodes.map(({ status }) => status?.masterKey), backup?.masterKey];
  if (keys.ids.some((id) => used.includes(id))) return;
  throw new TidemarkError('WRONG_CLUSTER', `the cluster at ${url} does not use any master key in ${file}`, {
    nextStep:
      'No key was removed. Start the cluster that is encrypted with this file, and specify it with --url.',
  });
}

function refuseWhileNeeded(nodes: readonly NodeReport[], newest: string): void {
  const behind = nodes.filter(({ status }) => ![newest, '', undefined].includes(status?.masterKey));
  if (behind.length === 0) return;
  throw new TidemarkError(
    'IN_USE',
    `an older master key is still needed by ${behind.map(({ nodeId }) => nodeId).join(', ')}`,
    {
      nextStep: `Give these nodes master key ${newest} as their first key. Nodes that get their keys from a command need a restart.`,
    },
  );
}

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
