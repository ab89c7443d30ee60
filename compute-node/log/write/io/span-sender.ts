/**
 * Sends a large MTR to the writer in parts, as fast as the storage nodes take them (src/log/span.ts).
 *
 * Invariant: once `send` has begun, the writer gets no other MTR until the span is complete. A span that fails
 * therefore ends the epoch's writes, and only a takeover makes the volume writable again.
 */
import { assert } from '../../../../src/base/assert.ts';
import type { PageChange } from '../../../../src/log/record.ts';
import type { LargeMtr, SubmittedMtr } from '../../volume-log.ts';
import type { VolumeWriter } from '../writer.ts';
import { WritableWaiters } from './writable-waiters.ts';

interface SpanSenderOptions {
  readonly writer: VolumeWriter;
  /** How long the writer may have no room before the span fails. */
  readonly timeoutMs: number;
  nowMs(): number;
  /** Resolves when all submitted MTRs are durable. */
  drain(): Promise<void>;
  /** Rejects with DISK_FULL if the storage nodes have no room for this many pages. */
  requireRoom(pages: number): Promise<void>;
  /** Throws if the log has ended or is closing. */
  checkIsOpen(): void;
  /** Submits a part, and returns the MTR if the part completes it. */
  submitPart(changes: readonly PageChange[], highestPage: number): SubmittedMtr | null;
  /** Lets the writer send what it has. */
  hurry(): void;
}

export class SpanSender {
  readonly waiters = new WritableWaiters();
  readonly #options: SpanSenderOptions;
  #isSending = false;

  constructor(options: SpanSenderOptions) {
    this.#options = options;
  }

  /** True from the start of a span until its last record is submitted. It stays true after a failure. */
  get isSending(): boolean {
    return this.#isSending;
  }

  async send({ count, highestPage, parts }: LargeMtr): Promise<SubmittedMtr> {
    const { writer, timeoutMs, nowMs, drain, requireRoom, checkIsOpen, submitPart, hurry } = this.#options;
    assert(!this.#isSending, 'another span is being sent');
    this.#isSending = true;
    await Promise.all([drain(), requireRoom(count)]);
    checkIsOpen();
    writer.beginSpan(count, highestPage);
    hurry();
    for await (const part of parts) {
      for (let from = 0; from < part.length; ) {
        checkIsOpen();
        const room = writer.roomInSpan;
        if (room === 0) {
          await this.waiters.wait(timeoutMs, nowMs());
          continue;
        }
        const submitted = submitPart(part.slice(from, from + room), highestPage);
        from += room;
        if (submitted !== null) this.#isSending = false;
        hurry();
        if (submitted !== null) return submitted;
      }
    }
    assert(false, 'the MTR has fewer records than its span');
  }
}
