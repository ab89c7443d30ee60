/** Reads pages at any state that a volume has shown, including those on a run that a backtrack has undone. */
import { runsAround } from '../../../src/backup/states.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { Lsn, PageNumber } from '../../../src/log/lsn.ts';
import type { Run } from '../../../src/log/run.ts';
import type { PageVersion } from '../../../src/messages/pages.ts';
import { type DurableEnd, sclFor } from '../../log/read/durable-end.ts';
import { PageReader, type ReadableLog } from '../../log/read/io/page-reader.ts';
import { runsSeenBy } from '../../log/read/io/past-log.ts';
import { ServedSegments } from '../../log/read/served-segments.ts';
import type { ComputeContext } from '../../timelines/context.ts';

export class StateReader {
  readonly #reader: PageReader;
  readonly #segments: ServedSegments;
  /** The reader consults these fields synchronously when a read begins, so each read sets them first. */
  readonly #source: { -readonly [Key in keyof ReadableLog]: ReadableLog[Key] };

  constructor(
    { links, clock, timers }: Pick<ComputeContext, 'links' | 'clock' | 'timers'>,
    { manifest, lsn }: DurableEnd,
  ) {
    this.#segments = new ServedSegments(manifest.pgs, () => this.#source.vdl);
    this.#source = {
      volume: manifest.volume,
      vdl: lsn,
      manifest,
      segmentsOf: (pg) => this.#segments.of(pg),
      requiredScl: (_pg, at) => at,
      onServed: (pg, node) => this.#segments.noteServed(pg, node),
    };
    this.#reader = new PageReader({ source: this.#source, links, clock, timers });
  }

  read(end: DurableEnd, lsn: Lsn, pages: readonly PageNumber[]): Promise<readonly PageVersion[]> {
    const { manifest } = end;
    const run = runsAround(manifest.runs, lsn).run as Run;
    this.#segments.setMembers(manifest.pgs);
    this.#source.vdl = end.lsn;
    this.#source.manifest = {
      ...manifest,
      runs: runsSeenBy(manifest.runs, { volume: manifest.volume, run: run.id, lsn }),
    };
    this.#source.requiredScl = (pg, at) => sclFor(end, run, pg, at);
    return this.#reader.readPages(lsn, pages);
  }

  stop(): void {
    this.#reader.stop(new TidemarkError('INTERRUPTED', 'the change stream was closed'));
  }
}
