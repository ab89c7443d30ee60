/** Adds to the record what a running node sees: that storage is encrypted, that the store is in use, and the cluster's addresses. */
import { isDeepStrictEqual } from 'node:util';
import { NO_VOLUME } from '../../../src/messages/status.ts';
import { WRITE_QUORUM } from '../../../src/quorum/quorum.ts';
import type { Home, Protections, RecordedBackup } from '../../../src/register/protections.ts';
import type { StorageNodeClients } from '../../cluster/io/registers.ts';
import { readStatuses } from '../../cluster/io/status/read-statuses.ts';
import type { BackupDestination } from '../backup/destination.ts';
import { lookInto } from './recorded-store.ts';

interface NotesHost {
  readonly clients: StorageNodeClients;
  readonly destination: BackupDestination | null;
  /** The store that `destination` was opened for. */
  readonly backupUrl: string | undefined;
  record(): Protections;
  change(change: (record: Protections) => Protections): Promise<void>;
  /** Logs a failure, which the next review repeats. */
  inBackground(work: Promise<void>): Promise<void>;
}

export class ProtectionNotes {
  readonly #host: NotesHost;
  #notingUse: Promise<void> | null = null;

  constructor(host: NotesHost) {
    this.#host = host;
  }

  async noteEncryption(): Promise<void> {
    if (this.#host.record().isEncrypted) return;
    const { clients } = this.#host;
    const request = { clusterId: '', onlyVolume: NO_VOLUME };
    const heard = [...(await readStatuses(clients, [...clients.keys()], request)).values()];
    if (heard.length >= WRITE_QUORUM && heard.every(({ masterKey }) => masterKey))
      await this.#host.change((record) => ({ ...record, isEncrypted: true }));
  }

  /** Reviews do not wait for this, because a store may hang. */
  noteUse(): Promise<void> {
    const note = async (): Promise<void> => {
      const { destination } = this.#host;
      if (destination === null || this.#host.record().backup?.isUsed !== false) return;
      if ((await lookInto(destination)) === 'objects') await this.#changeBackup({ isUsed: true });
    };
    this.#notingUse ??= this.#host.inBackground(note()).finally(() => {
      this.#notingUse = null;
    });
    return this.#notingUse;
  }

  /** Looks once more after the last upload, which a running look may have missed. */
  async noteLastUse(): Promise<void> {
    await this.#notingUse;
    await this.noteUse();
  }

  /** The cluster stays at home while its storage nodes are replaced one after another. */
  async noteAddresses({ addresses }: Home): Promise<void> {
    const home = this.#host.record().backup?.home;
    if (
      home !== undefined &&
      this.#host.backupUrl !== undefined &&
      !isDeepStrictEqual(home.addresses, addresses)
    )
      await this.#changeBackup({ home: { ...home, addresses } });
  }

  #changeBackup(fields: Partial<RecordedBackup>): Promise<void> {
    return this.#host.change(({ backup, ...rest }) => ({
      ...rest,
      backup: backup !== null && backup.url === this.#host.backupUrl ? { ...backup, ...fields } : backup,
    }));
  }
}
