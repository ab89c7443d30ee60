/**
 * Fetches the timestamp of the newest durable commit when no inventory lists it, which happens when all
 * commits had been reported durable. This keeps timestamps monotonic across writers. If the record cannot be
 * fetched, the takeover continues with the timestamp that was known when the head run was opened.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { Crc32 } from '../../../src/base/crc32.ts';
import { decodeBoxcar } from '../../../src/log/codec.ts';
import { type Lsn, NO_LSN, toLsn } from '../../../src/log/lsn.ts';
import type { PullRecordsReply } from '../../../src/messages/log.ts';
import type { ManifestValue } from '../../../src/register/values.ts';
import { admits, headRun } from '../../../src/timeline/visibility.ts';
import type { CallOutcome, Calls } from './calls.ts';
import type { DurableLog } from './compute.ts';
import type { FencedSegment, Fencing } from './fence.ts';

/** A segment that does not respond is retried after the others. */
const TRIES_PER_SEGMENT = 3;

interface StampContext {
  readonly clusterId: string;
  readonly crc32: Crc32;
  readonly calls: Calls;
}

export class StampProbe {
  readonly #context: StampContext;
  readonly #manifest: ManifestValue;
  readonly #fencing: Fencing;
  /** The number of attempts left for each segment. */
  readonly #triesLeft = new Map<FencedSegment, number>();
  #isRequesting = false;
  /** The fetched timestamp, and the VDL that it belongs to. */
  #found: { readonly lsn: Lsn; readonly micros: number } | null = null;

  constructor(context: StampContext, manifest: ManifestValue, fencing: Fencing) {
    this.#context = context;
    this.#manifest = manifest;
    this.#fencing = fencing;
  }

  /** Returns the timestamp of the last commit at or before the log's VDL, or null while fetching it. */
  decide(log: DurableLog): number | null {
    const head = headRun(this.#manifest.runs);
    const known = Math.max(log.lastCommitTimeMicros, head.lastCommitTimeMicros);
    const { span } = this.#manifest;
    if (span !== undefined && log.vdl < span.lastLsn) return Math.max(known, span.afterMicros);
    if (log.isLastCommitListed || log.vdl < head.firstLsn) return known;
    if (this.#found?.lsn === log.vdl) return Math.max(known, this.#found.micros);
    if (this.#isRequesting) return null;
    const source = log.tails
      .flatMap((tail, position) => (tail === log.vdl ? this.#fencing.segmentsOf(position) : []))
      .filter((segment) => (segment.promise?.scl ?? NO_LSN) >= log.vdl && this.#triesOf(segment) > 0)
      .sort((a, b) => this.#triesOf(b) - this.#triesOf(a))[0];
    if (source === undefined) return known;
    this.#request(source, log.vdl);
    return null;
  }

  #request(source: FencedSegment, lsn: Lsn): void {
    const { calls, clusterId } = this.#context;
    this.#isRequesting = true;
    this.#triesLeft.set(source, this.#triesOf(source) - 1);
    const request = {
      clusterId,
      volume: this.#manifest.volume,
      pg: source.pg,
      afterLsn: toLsn(lsn - 1),
      throughLsn: lsn,
      // The response always has at least one chunk, and the first chunk holds the record.
      maxBytes: 1,
      scl: NO_LSN,
      vdl: NO_LSN,
      tail: NO_LSN,
      configVersion: source.configVersion,
    };
    calls.send(source.node, 'pullRecords', request, (outcome) => {
      this.#isRequesting = false;
      const micros = this.#stampIn(outcome, lsn);
      if (micros !== null) this.#found = { lsn, micros };
      else if (outcome.ok) this.#triesLeft.set(source, 0);
    });
  }

  #triesOf(segment: FencedSegment): number {
    return this.#triesLeft.get(segment) ?? TRIES_PER_SEGMENT;
  }

  #stampIn(outcome: CallOutcome<PullRecordsReply>, lsn: Lsn): number | null {
    if (!outcome.ok) return null;
    try {
      for (const bytes of outcome.body.boxcars) {
        const boxcar = decodeBoxcar(bytes, this.#context.crc32);
        const record = boxcar.records.find((candidate) => candidate.lsn === lsn && candidate.isCpl);
        const exists =
          boxcar.volume === this.#manifest.volume && admits(this.#manifest.runs, lsn, boxcar.birthEpoch);
        if (record !== undefined && exists) return record.commitTimeMicros;
      }
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
    }
    return null;
  }
}
