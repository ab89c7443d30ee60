/**
 * Holds a compute node to the protections that its cluster has recorded. At its start, the node records its own and
 * takes over the others (rules.ts). It then reads the record every few seconds, because another node's start may
 * change it.
 */
import { isDeepStrictEqual } from 'node:util';
import { parseLocation } from '../../../src/adapters/object-store/location.ts';
import { within } from '../../../src/adapters/within.ts';
import { deadlinesOf } from '../../../src/base/deadlines.ts';
import { isTidemarkError, type TidemarkError } from '../../../src/base/errors.ts';
import type { Timer } from '../../../src/env/env.ts';
import { NO_VOLUME } from '../../../src/messages/status.ts';
import { WRITE_QUORUM } from '../../../src/quorum/quorum.ts';
import {
  decodeProtections,
  encodeProtections,
  type Home,
  PROTECTIONS_KEY,
  type ProtectionName,
  type Protections,
  type RecordedBackup,
} from '../../../src/register/protections.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import type { VolumeDirectory } from '../../cluster/io/directory.ts';
import type { StorageNodeClients } from '../../cluster/io/registers.ts';
import { readStatuses } from '../../cluster/io/status/read-statuses.ts';
import { isStoragePlain } from '../../cluster/io/status/storage-encryption.ts';
import { limitsOf } from '../backup/config.ts';
import type { BackupDestination } from '../backup/destination.ts';
import { homeOf, kinshipOf } from './home.ts';
import { lookInto, openRecordedStore, refuseToLockOthersOut, type StoreOptions } from './recorded-store.ts';
import { type Decision, decide, noMasterKey, type OwnSettings, TO_END_BACKUP, tokensOf } from './rules.ts';

/** A running node follows a change of the record within this time. */
const REVIEW_MS = 2_000;
/** At every so many reviews, a node asks whether the storage nodes encrypt, and tries a store again that it could not use. */
const REVIEWS_PER_SURVEY = 30;
/** How long a closing node waits to record that its store is in use. */
const LAST_NOTE_MS = 2_000;

export interface ProtectionSettings {
  /** Null if the node checks no tokens, and absent if it serves no clients. */
  readonly tokens?: OwnSettings['tokens'];
  /** The protections for which this node's settings replace the record, even if they are weaker. */
  readonly overridden?: readonly ProtectionName[] | undefined;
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

export class ClusterProtections {
  /** Null if the node makes no backups. The node closes it. */
  readonly destination: BackupDestination | null;
  readonly #outdating = Promise.withResolvers<TidemarkError | null>();
  /** Resolves with an error if the node must stop serving, or with null if it must start again to follow the record. */
  readonly outdated: Promise<TidemarkError | null> = this.#outdating.promise;
  readonly #options: ProtectionsOptions;
  /** The backup that `destination` was opened for. */
  readonly #backup: RecordedBackup | null;
  #record: Protections;
  /** The value of which `#problem` speaks. */
  #followed: Protections | null = null;
  /** The record that the start found, for as long as this node has failed to replace it. */
  #unreplaced: Protections | null;
  #problem: string | null;
  #reviews = 0;
  #timer: Timer | null = null;
  #isClosed = false;
  #notingUse: Promise<void> | null = null;

  /** Rejects with BAD_REQUEST, WRONG_KEY or IO_ERROR if the node lacks a protection, and with NO_QUORUM. */
  static async settle(options: ProtectionsOptions): Promise<ClusterProtections> {
    const own = ownSettingsOf(options);
    for (;;) {
      const recorded = await readRecord(options.directory);
      const decision = options.isRestart ? follow(recorded, own) : decide(recorded, own);
      const destination = await destinationOf(decision, options);
      const outcome = await replaceRecord(options.directory, recorded, decision.record);
      if (outcome !== 'changed meanwhile')
        return new ClusterProtections(
          options,
          decision,
          destination,
          outcome === 'recorded' ? null : recorded,
        );
      destination?.close();
    }
  }

  private constructor(
    options: ProtectionsOptions,
    decision: Decision,
    destination: BackupDestination | null,
    unreplaced: Protections | null,
  ) {
    this.#unreplaced = unreplaced;
    this.#options = options;
    this.destination = destination;
    this.#backup = decision.backup;
    this.#record = decision.record;
    this.#problem = this.#isRecorded ? copyText(decision) : UNRECORDED;
    if (this.#problem !== null) options.logger.log('warn', this.#problem);
    if (options.overridden?.length && !options.isRestart) {
      options.logger.log('warn', `this start has overridden the cluster's ${options.overridden.join(', ')}`, {
        nextStep: 'Remove --override-protection now, or it applies to every start.',
      });
    }
    this.#reviewIn(0);
  }

  /** The newest value that this node has read. */
  get record(): Protections {
    return this.#record;
  }

  /** Says what the operator must do if this node does not give the cluster a recorded protection. */
  get problem(): string | null {
    return this.#problem;
  }

  /** Returns true if no storage node encrypts its data. Rejects with NO_QUORUM. */
  isStoragePlain(): Promise<boolean> {
    return isStoragePlain(this.#options.clients);
  }

  /** Call it after the last upload. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    const noting = Promise.resolve(this.#notingUse).then(() => this.#noteUse());
    const { timers } = this.#options;
    await within(timers, LAST_NOTE_MS * deadlinesOf(timers).factor, noting, undefined);
  }

  get #isRecorded(): boolean {
    return this.#unreplaced === null;
  }

  #reviewIn(delayMs: number): void {
    if (this.#isClosed) return;
    this.#timer = this.#options.timers.after(delayMs, () => {
      void this.#inBackground(this.#review()).then(() => this.#reviewIn(REVIEW_MS));
    });
  }

  async #review(): Promise<void> {
    const { directory, tokens, logger } = this.#options;
    const recorded = await readRecord(directory);
    const own = { ...ownSettingsOf(this.#options), overridden: this.#awaitedOverrides(recorded) };
    if (tokens === null && recorded.tokens !== null && !own.overridden.includes('tokens'))
      return this.#outdating.resolve(errorOf(() => tokensOf(recorded.tokens, tokens)));
    if (!this.#isRecorded) return this.#recordLate(recorded, own);
    const isSurvey = this.#reviews++ % REVIEWS_PER_SURVEY === 0;
    const hasChanged = !isDeepStrictEqual(recorded, this.#followed);
    this.#record = recorded;
    if (hasChanged || isSurvey) {
      const problem = await this.#follow(recorded, own).catch((error: unknown) => {
        if (!isTidemarkError(error)) throw error;
        return `${error.message}. ${error.nextStep ?? ''}`.trim();
      });
      if (problem !== null && problem !== this.#problem) logger.log('warn', problem);
      this.#problem = problem;
      this.#followed = recorded;
    }
    if (isSurvey) void this.#inBackground(this.#noteEncryption());
    void this.#noteUse();
    await this.#noteAddresses(own.home);
  }

  /** An override that is not recorded yet holds only against the protection that the start found. */
  #awaitedOverrides(recorded: Protections): readonly ProtectionName[] {
    const found = this.#unreplaced;
    if (found === null) return [];
    const isUnchanged = {
      tokens: isDeepStrictEqual(found.tokens, recorded.tokens),
      backup: isSameBackup(found.backup, recorded.backup),
      encryption: found.isEncrypted === recorded.isEncrypted,
    };
    return (this.#options.overridden ?? []).filter((name) => isUnchanged[name]);
  }

  /** A cluster that has no room for the record must still start, so that volumes can be dropped. */
  async #recordLate(recorded: Protections, own: OwnSettings): Promise<void> {
    const refusal = errorOf(() => decide(recorded, own));
    const isSettled =
      refusal !== null ||
      (await replaceRecord(this.#options.directory, recorded, decide(recorded, own).record)) === 'recorded';
    if (isSettled) this.#unreplaced = null;
  }

  /** Asks for a restart if the record has another backup that this node can use. Returns or throws what is amiss. */
  async #follow(recorded: Protections, own: OwnSettings): Promise<string | null> {
    // A node that has been uploading all along is the original, wherever its storage nodes have gone.
    const isUploading = this.#backup !== null && this.#backup.url === recorded.backup?.url;
    const settings = { ...own, tokens: undefined, ...(isUploading && { kinshipTo: () => 'same' as const }) };
    const decision = follow(recorded, settings);
    if (!isSameBackup(decision.backup, this.#backup)) {
      (await destinationOf(decision, this.#options))?.close();
      this.#outdating.resolve(null);
    }
    tokensOf(recorded.tokens, own.tokens);
    return copyText(decision);
  }

  async #noteEncryption(): Promise<void> {
    if (this.#record.isEncrypted) return;
    const { clients } = this.#options;
    const request = { clusterId: '', onlyVolume: NO_VOLUME };
    const heard = [...(await readStatuses(clients, [...clients.keys()], request)).values()];
    if (heard.length >= WRITE_QUORUM && heard.every(({ masterKey }) => masterKey))
      await this.#change((record) => ({ ...record, isEncrypted: true }));
  }

  /** Reviews do not wait for this, because a store may hang. */
  #noteUse(): Promise<void> {
    const note = async (): Promise<void> => {
      if (this.destination === null || this.#record.backup?.isUsed !== false) return;
      if ((await lookInto(this.destination)) === 'objects') await this.#changeBackup({ isUsed: true });
    };
    this.#notingUse ??= this.#inBackground(note()).finally(() => {
      this.#notingUse = null;
    });
    return this.#notingUse;
  }

  /** The cluster stays at home while its storage nodes are replaced one after another. */
  async #noteAddresses({ addresses }: Home): Promise<void> {
    const home = this.#record.backup?.home;
    if (home !== undefined && this.#backup !== null && !isDeepStrictEqual(home.addresses, addresses))
      await this.#changeBackup({ home: { ...home, addresses } });
  }

  #changeBackup(fields: Partial<RecordedBackup>): Promise<void> {
    return this.#change(({ backup, ...rest }) => ({
      ...rest,
      backup: backup !== null && backup.url === this.#backup?.url ? { ...backup, ...fields } : backup,
    }));
  }

  async #change(change: (record: Protections) => Protections): Promise<void> {
    if (!this.#isRecorded) return;
    const { registers, metadata } = this.#options.directory;
    const { content } = await registers.change(PROTECTIONS_KEY, metadata, (bytes) => {
      const current = decodeProtections(bytes);
      const next = change(current);
      return isDeepStrictEqual(next, current) ? null : encodeProtections(next);
    });
    this.#record = decodeProtections(content.value);
  }

  /** The next review repeats whatever has failed. */
  #inBackground(work: Promise<void>): Promise<void> {
    return work.catch((error: unknown) => {
      if (!isTidemarkError(error)) throw error;
      this.#options.logger.log('debug', "could not review the cluster's protections", { error });
    });
  }
}

const UNRECORDED =
  "the storage nodes have not recorded this compute node's protections yet. Check that they have room.";

function ownSettingsOf(options: ProtectionsOptions): OwnSettings {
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
    overridden,
    home: homeOf(clusterName, all),
    kinshipTo: (recorded) => kinshipOf(homeOf(clusterName, listed), recorded),
  };
}

/** Decides as for a node that has no settings for the backup, and leaves the record as it is. */
function follow(record: Protections, own: OwnSettings): Decision {
  const tokens = own.tokens === null ? null : undefined;
  return { record, backup: decide(record, { ...own, tokens, backup: {}, overridden: [] }).backup };
}

async function destinationOf(
  { backup }: Decision,
  options: ProtectionsOptions,
): Promise<BackupDestination | null> {
  if (backup === null) return null;
  if (!backup.isEncrypted && !(await isStoragePlain(options.clients))) throw noMasterKey();
  const destination = await openRecordedStore(backup, options);
  if (!options.overridden?.includes('backup'))
    await refuseToLockOthersOut(destination, options.directory.cluster.clusterId, options.timers);
  return destination;
}

async function readRecord({ registers, metadata }: VolumeDirectory): Promise<Protections> {
  return decodeProtections((await registers.read(PROTECTIONS_KEY, metadata)).value);
}

async function replaceRecord(
  { registers, metadata }: VolumeDirectory,
  before: Protections,
  after: Protections,
): Promise<'recorded' | 'changed meanwhile' | 'failed'> {
  if (isDeepStrictEqual(before, after)) return 'recorded';
  try {
    const { content } = await registers.change(PROTECTIONS_KEY, metadata, (bytes) =>
      isDeepStrictEqual(decodeProtections(bytes), before) ? encodeProtections(after) : null,
    );
    return isDeepStrictEqual(decodeProtections(content.value), after) ? 'recorded' : 'changed meanwhile';
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
    return 'failed';
  }
}

function isSameBackup(a: RecordedBackup | null, b: RecordedBackup | null): boolean {
  return a?.url === b?.url && a?.keepMs === b?.keepMs && isDeepStrictEqual(a?.volumes, b?.volumes);
}

function copyText({ record, backup }: Decision): string | null {
  if (record.backup === null || backup !== null) return null;
  const { url } = record.backup;
  return `this cluster has no backup, because it is a copy of the one that backs up to ${url}. Give it another --backup, or ${TO_END_BACKUP}. If it replaces that cluster, start once with --override-protection backup --backup ${url}.`;
}

function errorOf(check: () => unknown): TidemarkError | null {
  try {
    check();
    return null;
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
    return error;
  }
}
