/** Makes sure that a cluster no longer needs its older master keys, before they are given up. */
import type { ClusterReport, NodeReport } from '../../compute-node/server/admin/api.ts';
import type { MasterKeys } from '../../src/adapters/encryption/master-keys.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { AdminClient } from '../../client/remote/admin.ts';

/** A feature that stores data under a master key, or knows of such data. */
export interface MasterKeyUser {
  /** Returns the id of the key that it uses. */
  keyIn?(report: ClusterReport): string | null | undefined;
  /** Throws if it may still need an older key. All checks run before any `release`. */
  check?(report: ClusterReport): void;
  /** Makes its data independent of all keys but the newest. */
  release?(admin: AdminClient, report: ClusterReport, keys: MasterKeys): Promise<void>;
}

export interface MasterKeyFeature {
  readonly masterKeyUser?: () => Promise<MasterKeyUser>;
}

/** Resolves when neither a storage node nor a feature needs any of the file's keys but the newest. */
export async function releaseOldKeys(
  admin: AdminClient,
  keys: MasterKeys,
  file: string,
  features: readonly MasterKeyFeature[],
): Promise<void> {
  const users = await Promise.all(features.flatMap(({ masterKeyUser }) => masterKeyUser?.() ?? []));
  const report = await admin.status();
  const { nodes } = report;
  refuseUnlessAllRespond(nodes);
  const used = [
    ...nodes.map(({ status }) => status?.masterKey),
    ...users.map((user) => user.keyIn?.(report)),
  ];
  if (!keys.ids.some((id) => used.includes(id))) throw unrelatedCluster(report, file);
  refuseWhileNeeded(nodes, keys.newest.id);
  for (const user of users) user.check?.(report);
  for (const user of users) await user.release?.(admin, report, keys);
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

/** A cluster that uses none of the keys cannot show which are still needed. */
function unrelatedCluster({ url }: ClusterReport, file: string): TidemarkError {
  return new TidemarkError('WRONG_CLUSTER', `the cluster at ${url} does not use any master key in ${file}`, {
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
