/** What a compute node offers to embedded replicas, over registers in memory and pages that a test provides. */
import type { ReplicaSource } from '../../../../compute-node/features/embedded-replicas/api.ts';
import { ClientRegister } from '../../../../compute-node/features/embedded-replicas/client-register.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { Clock } from '../../../../src/env/env.ts';
import type { RegisterContent } from '../../../../src/register/proposer.ts';

export class MemoryRegisters {
  readonly values = new Map<string, Uint8Array>();
  /** While this is set, changes fail. */
  isReadOnly = false;
  /** Called before each read. */
  beforeRead: () => Promise<void> | void = () => {};
  nowMs = 0;

  readonly clients = new ClientRegister(this, [], {
    now: () => ({ wallMicros: this.nowMs * 1_000, monotonicMs: this.nowMs }),
  } as Clock);

  async read(key: string): Promise<RegisterContent> {
    await this.beforeRead();
    return { value: this.values.get(key) ?? null } as RegisterContent;
  }

  async change(key: string, _members: unknown, change: (current: Uint8Array | null) => Uint8Array | null) {
    if (this.isReadOnly) throw new TidemarkError('NO_QUORUM', 'too few storage nodes respond');
    const value = change(this.values.get(key) ?? null);
    if (value !== null) this.values.set(key, value);
    return { content: { value: this.values.get(key) ?? null } as RegisterContent, changed: value !== null };
  }
}

export function memoryReplicaSource(
  registers: MemoryRegisters,
  own: Partial<ReplicaSource> = {},
): ReplicaSource {
  return {
    currentState: () => Promise.reject(new TidemarkError('VOLUME_NOT_FOUND', 'there is no such volume')),
    positionAfter: async (_name, lsn) => lsn,
    isPrimary: () => true,
    primaryElsewhere: async () => null,
    enforcesForeignKeys: async () => true,
    clients: registers.clients,
    closeIdleConnections: async () => {},
    ...own,
  };
}
