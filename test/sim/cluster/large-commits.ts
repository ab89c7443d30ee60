/**
 * Lets a share of the model engine's small transactions take the path of large ones: a scratch file, a span, and
 * one record per part. Pauses between the parts let faults strike inside the span.
 */
import { tmpdir } from 'node:os';
import { LargeCommitSource } from '../../../compute-node/engine/large-commit-source.ts';
import { packChanges } from '../../../compute-node/engine/mtr-packing.ts';
import { ScratchSpace } from '../../../compute-node/engine/scratch/scratch-space.ts';
import type { Bases, LargeCommit } from '../../../compute-node/engine/worker/vfs/large-commit.ts';
import type { PageCache } from '../../../compute-node/engine/worker/vfs/page-cache.ts';
import type { AdministeredLog } from '../../../compute-node/log/volume-log.ts';
import type { TidemarkError } from '../../../src/base/errors.ts';
import type { PageChange } from '../../../src/log/record.ts';
import type { Oracle } from '../checks/oracle.ts';
import type { SimProcess } from '../world/process.ts';
import type { Chance } from '../world/random.ts';

const PAUSES_MS = [0, 0, 2, 20, 150];
/** The share of parts before which an operator cancels the commit. */
const CANCELLED = 0.02;

export const SIM_SCRATCH = new ScratchSpace({ tempDirectory: tmpdir(), tempBytes: Number.POSITIVE_INFINITY });

/** The files of the current run. A killed process cannot close its own, so the next run does. */
let opened: { readonly world: unknown; readonly commits: LargeCommit[] } = { world: null, commits: [] };

export class LargeCommits {
  readonly #share: number;
  readonly #chance: Chance;
  readonly #process: SimProcess;

  /** `share` is that of the transactions that count as large. */
  constructor(share: number, chance: Chance, process: SimProcess) {
    this.#share = share;
    this.#chance = chance;
    this.#process = process;
    if (opened.world === process.world) return;
    for (const { pages } of opened.commits) pages.close();
    opened = { world: process.world, commits: [] };
  }

  draw(): boolean {
    return this.#share > 0 && this.#chance.chance(this.#share);
  }

  sourceOf(
    commit: LargeCommit,
    cache: PageCache,
    endEngine: (reason: TidemarkError) => void,
  ): LargeCommitSource {
    const { cpl, pages, highestPage } = commit;
    opened.commits.push(commit);
    const bases: Bases = { get: (page, at) => cache.baseAt(page, at), fetch: () => {}, waitFor: () => {} };
    const source = new LargeCommitSource(
      { cpl, count: pages.count, highestPage },
      {
        endEngine,
        requestPart: () =>
          this.#process.after(this.#chance.pick(PAUSES_MS), () => {
            if (this.#chance.chance(CANCELLED)) source.cancel();
            if (source.isAbandoned) return;
            source.onPart(packChanges(commit.nextPart(1, bases, (...version) => cache.putSent(...version))));
          }),
      },
    );
    return source;
  }
}

/** Shows the oracle each record of the log's large MTRs before it is sent. */
export function watchLargeMtrs(log: AdministeredLog, oracle: Oracle): void {
  const submitLarge = log.submitLarge.bind(log);
  log.submitLarge = ({ count, highestPage, parts }) => {
    const afterLsn = log.headLsn;
    async function* watched(): AsyncGenerator<readonly PageChange[]> {
      let done = 0;
      for await (const part of parts) {
        for (const change of part) {
          done += 1;
          oracle.onSpanRecord(log, afterLsn, done, done === count, change);
          yield [change];
        }
      }
    }
    return submitLarge({ count, highestPage, parts: watched() });
  };
  log.onSpanSubmitted((submitted) => oracle.onSpanSubmitted(log, submitted));
}
