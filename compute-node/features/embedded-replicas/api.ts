/** What the protocol server needs from a compute node to serve libSQL's embedded replicas. */
import type { Lsn, PageNumber, VolumeId } from '../../../src/log/lsn.ts';
import type { ClientRegister, NodeAddress } from './client-register.ts';

export interface Page {
  readonly page: PageNumber;
  /** Empty if the page was never written. */
  readonly data: Uint8Array;
}

/** The pages that bring a replica to one state of its volume. The caller must close it. */
export interface PageUpdate {
  /** The size of the database. It is 1 for a volume without pages, whose page 1 is then empty. */
  readonly databasePages: number;
  /** The number of pages that `read` yields. */
  readonly pageCount: number;
  /** Yields the pages in ascending order, starting with page 1. It reads at most one chunk ahead. */
  read(): AsyncIterable<readonly Page[]>;
  close(): void;
}

/** A volume's newest durable state, as a strong read sees it. */
export interface CurrentState {
  readonly volume: VolumeId;
  /** The number by which a replica remembers this state (position.ts). */
  readonly position: number;
  /** When the volume was last opened or backtracked. Since then, one schema cookie has stood for one schema. */
  readonly openedAtMicros: number;
  /** `position` is null for a new replica. */
  updateFrom(position: number | null): Promise<PageUpdate>;
}

export interface ReplicaSource {
  /** Takes the volume over if it has no primary. Rejects with VOLUME_NOT_FOUND or NO_QUORUM, among others. */
  currentState(name: string, options?: { readonly isHandshake: boolean }): Promise<CurrentState>;
  /** Returns a position that a replica must reach to see the durable commit with this LSN. */
  positionAfter(name: string, lsn: Lsn): Promise<number>;
  isPrimary(name: string): boolean;
  /** Returns the volume's primary if that is another compute node that serves replicas, otherwise null. */
  primaryElsewhere(name: string): Promise<NodeAddress | null>;
  enforcesForeignKeys(name: string): Promise<boolean>;
  readonly clients: Pick<ClientRegister, 'find' | 'replace' | 'noteRollback'>;
  /** Closes the connections to a volume that have nothing to lose. The protocol server sets it. */
  closeIdleConnections: (name: string) => Promise<void>;
}
