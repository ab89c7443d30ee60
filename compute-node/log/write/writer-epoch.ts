/**
 * A writer's term is the lifetime of its epoch. This file holds its identity and decides when it ends.
 *
 * Invariant: a refusal that names a higher promised epoch, or reports the volume as dropped, ends the term
 * for good. Nothing is sent, counted or acknowledged afterwards.
 */
import type { Crc32 } from '../../../src/base/crc32.ts';
import { compareEpochs, type Epoch } from '../../../src/log/epoch.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { Refusal } from '../../../src/messages/refusal.ts';
import { deposedError, volumeClosed, volumeDropped } from './writer-errors.ts';
import type { WriterEffect } from './writer-types.ts';

/** The values that all requests of one epoch share. */
export interface WriterEpoch {
  readonly clusterId: string;
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  readonly crc32: Crc32;
}

/** An end of the term that was caused from outside, unlike a close. */
export type EpochEnd = Extract<WriterEffect, { kind: 'deposed' | 'dropped' }>;

export class EpochLifecycle {
  readonly #writerEpoch: WriterEpoch;
  readonly #onEnded: (end: EpochEnd) => void;
  #end: EpochEnd | { readonly kind: 'closed' } | null = null;

  constructor(writerEpoch: WriterEpoch, onEnded: (end: EpochEnd) => void) {
    this.#writerEpoch = writerEpoch;
    this.#onEnded = onEnded;
  }

  get isOpen(): boolean {
    return this.#end === null;
  }

  get isEndedByOthers(): boolean {
    return this.#end !== null && this.#end.kind !== 'closed';
  }

  /** Throws if the writer was deposed, or the volume was dropped or closed. */
  checkIsOpen(): void {
    if (this.#end?.kind === 'deposed') throw deposedError(this.#writerEpoch.epoch, this.#end.by);
    if (this.#end?.kind === 'dropped') throw volumeDropped(this.#writerEpoch.volume);
    if (this.#end?.kind === 'closed') throw volumeClosed(this.#writerEpoch.volume);
  }

  close(): void {
    this.#end = { kind: 'closed' };
  }

  /**
   * Ends the term if the refusal requires it, and returns true if it has ended. VOLUME_DROPPED is reliable,
   * because a storage node reports it only from a committed retention value.
   */
  isEndedBy(refusal: Refusal | null): boolean {
    if (refusal?.code === 'VOLUME_DROPPED') this.#endBy({ kind: 'dropped' });
    if (refusal?.code !== 'STALE_EPOCH' || refusal.promised === null) return !this.isOpen;
    if (compareEpochs(refusal.promised, this.#writerEpoch.epoch) <= 0) return false;
    this.depose(refusal.promised, refusal.message);
    return true;
  }

  depose(by: Epoch, how: string): void {
    this.#endBy({ kind: 'deposed', by, how });
  }

  #endBy(end: EpochEnd): void {
    if (!this.isOpen) return;
    this.#end = end;
    this.#onEnded(end);
  }
}
