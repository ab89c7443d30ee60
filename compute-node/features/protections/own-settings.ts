/** Turns a compute node's options into what the rules compare with the record. */
import type { Logger } from '../../../src/adapters/logger.ts';
import { parseLocation } from '../../../src/adapters/object-store/location.ts';
import type { Timers } from '../../../src/env/env.ts';
import { type Override, protectionOf } from '../../../src/register/protections.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import type { VolumeDirectory } from '../../cluster/io/directory.ts';
import type { StorageNodeClients } from '../../cluster/io/registers.ts';
import { type BackupSettings, limitsOf } from '../backup/config.ts';
import { homeOf, kinshipOf } from './home.ts';
import type { OwnSettings } from './rules.ts';

export interface StoreOptions {
  readonly backup?: BackupSettings | undefined;
  readonly tempDirectory: string;
  readonly timers: Timers;
  readonly logger: Logger;
}

export interface ProtectionSettings {
  /** Null if the node checks no tokens, and absent if it serves no clients. */
  readonly tokens?: OwnSettings['tokens'];
  /** The protections for which this node's settings replace the record, even if they are weaker. */
  readonly overridden?: readonly Override[] | undefined;
  /** True if the node starts again because the record has changed. The record then prevails over its settings. */
  readonly isRestart?: boolean;
}

export interface ProtectionsOptions extends ProtectionSettings, StoreOptions {
  readonly directory: VolumeDirectory;
  readonly clients: StorageNodeClients;
  /** The storage nodes that the operator has listed. */
  readonly nodes: readonly ClusterNode[];
  readonly clusterName?: string | undefined;
}

export function ownSettingsOf(options: ProtectionsOptions): OwnSettings {
  const { tokens, backup, overridden = [], directory, nodes, clusterName = '' } = options;
  const { url, days, volumes, keySource = null } = backup ?? {};
  const { keepMs } = limitsOf({ ...backup, url: url ?? '', keySource });
  const all = directory.cluster.nodes;
  const listed = all.filter(({ nodeId }) => nodes.some((node) => node.nodeId === nodeId));
  return {
    tokens,
    backup: {
      url: url === undefined ? undefined : parseLocation(url).url,
      keepMs: days === undefined ? undefined : Math.min(Math.round(keepMs), Number.MAX_SAFE_INTEGER),
      volumes,
    },
    hasMasterKey: keySource !== null,
    overridden: overridden.map(protectionOf),
    home: homeOf(clusterName, all),
    kinshipTo: (recorded) => kinshipOf(homeOf(clusterName, listed), recorded),
  };
}
