/** The inputs for resolving points in time at the writer, which knows more than the registers do. */
import type { Clock, Now, Timers } from '../../../../src/env/env.ts';
import type { Lsn, PgIndex } from '../../../../src/log/lsn.ts';
import type { RegisterPlace } from '../../../../src/register/place.ts';
import type { ManifestValue, RetentionValue } from '../../../../src/register/values.ts';
import { stampLeadMicros } from '../../../../src/timeline/clock-skew.ts';
import type { StorageLinks } from '../../../cluster/io/storage-links.ts';
import { type FoundCommit, stateAt } from '../../read/io/find-commit.ts';
import type { StampsAhead, VolumePast } from '../../volume-log.ts';
import type { VolumeWriter } from '../writer.ts';
import type { FloorKeeper } from './floor-keeper.ts';
import type { NodeNotices } from './node-notices.ts';

export interface WrittenPastOptions {
  readonly writer: VolumeWriter;
  readonly floor: FloorKeeper;
  readonly notices: NodeNotices;
  readonly links: StorageLinks;
  readonly clock: Clock;
  readonly timers: Timers;
}

export class WrittenPast implements VolumePast {
  readonly #options: WrittenPastOptions;
  #ahead: StampsAhead | null = null;

  constructor(options: WrittenPastOptions) {
    this.#options = options;
  }

  get registers(): RegisterPlace {
    return this.#options.floor.place;
  }

  get manifest(): ManifestValue {
    return this.#options.writer.manifest;
  }

  get lastCommitMicros(): number {
    return this.#options.writer.lastCommitMicros;
  }

  requiredScl(pg: PgIndex, at: Lsn): Lsn {
    return this.#options.writer.requiredScl(pg, at);
  }

  holdReadPoint(reader: string, lsn: Lsn, forMs: number): void {
    if (forMs <= 0) this.#options.floor.releaseReadPoint(reader);
    else this.#options.floor.holdReadPoint(reader, lsn, this.#nowMs() + forMs);
  }

  async announce(): Promise<void> {
    if (this.manifest.pgs.length > 1) await this.#options.notices.announce();
  }

  noteRetention(committed: RetentionValue): void {
    this.#options.floor.noteRetention(committed, this.#nowMs());
  }

  /** Runs before each commit, because the clock may be wrong for just one commit. */
  compareClock(at: Now): void {
    const stampMicros = this.lastCommitMicros;
    if (stampLeadMicros(stampMicros, at.wallMicros) > 0) this.#ahead ??= { stampMicros, at };
  }

  takeStampsAhead(): StampsAhead | null {
    this.compareClock(this.#options.clock.now());
    const ahead = this.#ahead;
    this.#ahead = null;
    return ahead;
  }

  noteWindowStart(lsn: Lsn, windowMs: number): void {
    this.#options.floor.noteDurableAt(lsn, this.#nowMs() - windowMs);
  }

  stateAt(micros: number): Promise<FoundCommit | null> {
    const { writer, links, clock, timers } = this.#options;
    const { clients, clusterId } = links;
    return stateAt({ clients, clusterId, clock, timers }, writer.manifest, writer.vdl, micros, (pg, at) =>
      writer.requiredScl(pg, at),
    );
  }

  #nowMs(): number {
    return this.#options.clock.now().monotonicMs;
  }
}
