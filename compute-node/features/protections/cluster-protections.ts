/**
 * Holds a compute node to the protections that its cluster has recorded. At its start, the node records its own and
 * takes over the others (rules.ts). It then reads the record every few seconds, because another node's start may
 * change it.
 */
import { unlessRunning } from '../../../src/adapters/coalesced.ts';
import { isDeepStrictEqual } from 'node:util';
import { within } from '../../../src/adapters/within.ts';
import { deadlinesOf } from '../../../src/base/deadlines.ts';
import { isTidemarkError, type TidemarkError } from '../../../src/base/errors.ts';
import type { Timer } from '../../../src/env/env.ts';
import type { Protections, RecordedBackup } from '../../../src/register/protections.ts';
import { isStoragePlain } from '../../cluster/io/status/storage-encryption.ts';
import type { BackupDestination } from '../backup/destination.ts';
import { ProtectionNotes } from './notes.ts';
import { ownSettingsOf, type ProtectionsOptions } from './own-settings.ts';
import { changeRecord, readRecord, replaceRecord } from './record.ts';
import { destinationOf } from './recorded-store.ts';
import {
  copyText,
  decide,
  type Decision,
  follow,
  isSameBackup,
  type OwnSettings,
  tokensOf,
} from './rules.ts';
import { refuseUsedOverride, useUpOverride } from './token-overrides.ts';

/** A running node follows a change of the record within this time. */
const REVIEW_MS = 2_000;
/** At every so many reviews, a node asks whether the storage nodes encrypt, and tries a store again that it could not use. */
const REVIEWS_PER_SURVEY = 30;
/** How long a closing node waits to record that its store is in use. */
const LAST_NOTE_MS = 2_000;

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
  #isOverrideUsedUp: boolean;
  #problem: string | null;
  #reviews = 0;
  #timer: Timer | null = null;
  readonly #notes: ProtectionNotes;

  /** Rejects with BAD_REQUEST, WRONG_KEY or IO_ERROR if the node lacks a protection, and with NO_QUORUM. */
  static async settle(options: ProtectionsOptions): Promise<ClusterProtections> {
    const own = ownSettingsOf(options);
    for (;;) {
      const recorded = await readRecord(options.directory);
      const decision = options.isRestart ? follow(recorded, own) : decide(recorded, own);
      await refuseUsedOverride(options, recorded, decision.record);
      const destination = await destinationOf(decision, options);
      const outcome = await replaceRecord(options.directory, recorded, decision.record);
      if (outcome === 'changed meanwhile') {
        destination?.close();
        continue;
      }
      const isOverrideUsedUp = await useUpOverride(options);
      const unreplaced = outcome === 'recorded' ? null : recorded;
      return new ClusterProtections(options, decision, destination, { unreplaced, isOverrideUsedUp });
    }
  }

  private constructor(
    options: ProtectionsOptions,
    decision: Decision,
    destination: BackupDestination | null,
    start: { readonly unreplaced: Protections | null; readonly isOverrideUsedUp: boolean },
  ) {
    this.#unreplaced = start.unreplaced;
    this.#isOverrideUsedUp = start.isOverrideUsedUp;
    this.#options = options;
    this.destination = destination;
    this.#backup = decision.backup;
    this.#record = decision.record;
    this.#notes = new ProtectionNotes({
      clients: options.clients,
      destination,
      backupUrl: decision.backup?.url,
      record: () => this.#record,
      change: (change) => this.#change(change),
      inBackground: (work) => this.#inBackground(work),
    });
    this.#problem = this.#isRecorded ? copyText(decision) : UNRECORDED;
    if (this.#problem !== null) options.logger.log('warn', this.#problem);
    if (options.overridden?.length && !options.isRestart) {
      options.logger.log('warn', `this start has overridden the cluster's ${options.overridden.join(', ')}`, {
        nextStep: 'Remove --override-protection now, so that no later start repeats it.',
      });
    }
    if (!this.#isOverrideUsedUp)
      options.logger.log('warn', 'the storage nodes could not record yet that this override is used up');
    this.#timer = options.timers.after(0, () => this.#beginReviews());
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
    this.#timer?.cancel();
    const { timers } = this.#options;
    await within(timers, LAST_NOTE_MS * deadlinesOf(timers).factor, this.#notes.noteLastUse(), undefined);
  }

  get #isRecorded(): boolean {
    return this.#unreplaced === null;
  }

  #beginReviews(): void {
    const review = unlessRunning(() => this.#inBackground(this.#review()));
    this.#timer = this.#options.timers.every(REVIEW_MS, review);
    review();
  }

  async #review(): Promise<void> {
    const { directory, tokens, logger } = this.#options;
    this.#isOverrideUsedUp ||= await useUpOverride(this.#options);
    const recorded = await readRecord(directory);
    const own = this.#withAwaitedOverrides(ownSettingsOf(this.#options), recorded);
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
    if (isSurvey) void this.#inBackground(this.#notes.noteEncryption());
    void this.#notes.noteUse();
    await this.#notes.noteAddresses(own.home);
  }

  /** An override that is not recorded yet holds only against the protection that the start found. */
  #withAwaitedOverrides(own: OwnSettings, recorded: Protections): OwnSettings {
    const found = this.#unreplaced;
    if (found === null) return { ...own, overridden: [] };
    const isUnchanged = {
      tokens: isDeepStrictEqual(found.tokens, recorded.tokens),
      backup: isSameBackup(found.backup, recorded.backup),
      encryption: found.isEncrypted === recorded.isEncrypted,
    };
    return { ...own, overridden: own.overridden.filter((name) => isUnchanged[name]) };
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

  async #change(change: (record: Protections) => Protections): Promise<void> {
    if (!this.#isRecorded) return;
    this.#record = await changeRecord(this.#options.directory, change);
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

function errorOf(check: () => unknown): TidemarkError | null {
  try {
    check();
    return null;
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
    return error;
  }
}
