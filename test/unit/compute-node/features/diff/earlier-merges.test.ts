/**
 * Compares the base of a merge with a model, among random commits, clones, backtracks and merges. In the model a state
 * is the set of the commits that it has, and the right base has exactly those that both sides have.
 */
import { expect, it } from 'vitest';
import { readMergeHistory } from '../../../../../compute-node/features/diff/merge/history.ts';
import type { ReadPoint, Run } from '../../../../../src/log/run.ts';
import {
  decodeMerges,
  encodeMerges,
  type MergeRecord,
  NO_MERGES,
  withMerge,
} from '../../../../../src/register/merges.ts';
import { visiblePathAcross } from '../../../../../src/timeline/visibility.ts';
import { scaledRuns } from '../../../../support/property-runs.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

const SEEDS = Number(process.env.TIDEMARK_MERGE_SEEDS ?? scaledRuns(100));

class Volumes {
  readonly runs = new Map<string, Run[]>();
  readonly states = new Map<string, ReadPoint[]>();
  readonly #commits = new Map<string, ReadonlySet<string>>();
  readonly #registers = new Map<string, Uint8Array>();
  readonly #random: SeededRandom;

  constructor(random: SeededRandom) {
    this.#random = random;
    this.branch('v0', null);
    this.commit('v0');
  }

  head = (volume: string): ReadPoint => this.states.get(volume)!.at(-1)!;
  commitsAt = ({ volume, lsn }: ReadPoint): ReadonlySet<string> => this.#commits.get(`${volume}@${lsn}`)!;

  /** Opens a run, as a clone or a backtrack does. */
  branch(volume: string, parent: ReadPoint | null): void {
    const runs = this.runs.get(volume) ?? [];
    const last = runs.pop();
    if (last !== undefined) runs.push({ ...last, lastLsn: this.head(volume).lsn });
    const lsn = (last === undefined ? (parent?.lsn ?? 0) : this.head(volume).lsn) + 100;
    this.runs.set(volume, [
      ...runs,
      { id: runs.length, firstLsn: lsn + 1, lastLsn: null, parent, epoch: { n: 1 } } as never,
    ]);
    this.#add(
      { volume, run: runs.length, lsn } as ReadPoint,
      parent === null ? [] : [...this.commitsAt(parent)],
    );
  }

  commit(volume: string, merged: ReadonlySet<string> = new Set()): number {
    const head = this.head(volume);
    const lsn = head.lsn + 1;
    this.#add({ ...head, lsn } as ReadPoint, [...this.commitsAt(head), ...merged, `${volume}@${lsn}`]);
    return lsn;
  }

  /** Merges, and returns the base. */
  async merge(from: ReadPoint, into: string): Promise<ReadPoint> {
    const resolve = (point: ReadPoint): never => ({ name: point.volume, point }) as never;
    // As in the product, the runs of a volume are known only after they have been read.
    const known = new Set<string>();
    const pathAt = (point: ReadPoint) =>
      visiblePathAcross((volume) => (known.has(volume) ? this.runs.get(volume)! : null), point) ?? [];
    const learn = (volume: string | undefined): void => {
      if (volume === undefined) return;
      known.add(volume);
      learn(this.runs.get(volume)![0]!.parent?.volume);
    };
    const pathOf = async ({ point }: { point: ReadPoint }) => {
      learn(point.volume);
      return pathAt(point);
    };
    const lineage = {
      pathAt,
      pathOf,
      learn: async (volume: string) => learn(volume),
      resolve,
      asBranchOf: () => null,
      rootOf: async () => 'v0',
    };
    const read = (volume: string) =>
      this.#registers.has(volume) ? decodeMerges(this.#registers.get(volume)!) : NO_MERGES;
    const write = (volume: string, id: string, records: MergeRecord[]) =>
      this.#registers.set(volume, encodeMerges(withMerge(read(volume), id, records)));
    const context = { directory: { merges: { read, write } }, random: this.#random };
    const ours = resolve(this.head(into));
    const history = await readMergeHistory(context as never, lineage as never, {
      theirs: resolve(from),
      ours,
      base: null,
    });
    const recorded = await history.recordIntention(ours, false);
    await recorded(async () => this.commit(into, this.commitsAt(from)) as never);
    return history.base.point;
  }

  #add(point: ReadPoint, commits: readonly string[]): void {
    this.states.set(point.volume, [...(this.states.get(point.volume) ?? []), point]);
    this.#commits.set(`${point.volume}@${point.lsn}`, new Set(commits));
  }
}

it('finds the base that has exactly the shared commits, and refuses only if no state has', async () => {
  let merges = 0;
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    const random = new SeededRandom(seed);
    const volumes = new Volumes(random);
    for (let step = 0; step < 40; step += 1) {
      const names = [...volumes.runs.keys()];
      const [volume, other] = [random.pick(names), random.pick(names)];
      const recent = (name: string): ReadPoint => random.pick(volumes.states.get(name)!.slice(-3));
      const action = random.pick([
        'commit',
        'commit',
        'merge',
        'merge',
        'merge',
        'merge',
        'backtrack',
        'clone',
      ]);
      if (action === 'clone' && names.length < 2 + (seed % 4))
        volumes.branch(`v${names.length}`, volumes.head(volume));
      else if (action === 'backtrack') volumes.branch(volume, recent(volume));
      else if (action !== 'merge') volumes.commit(volume);
      else {
        const from = random.chance(0.8) ? volumes.head(other) : recent(other);
        const ours = volumes.commitsAt(volumes.head(volume));
        const shared = [...volumes.commitsAt(from)].filter((commit) => ours.has(commit)).sort();
        if (shared.length === 0) continue;
        const commitsAt = (point: ReadPoint): string[] => [...volumes.commitsAt(point)].sort();
        const isPossible = [...volumes.states.values()]
          .flat()
          .some((point) => `${commitsAt(point)}` === `${shared}`);
        const base = await volumes.merge(from, volume).then(commitsAt, (error: Error) => error.message);
        expect(base, `seed ${seed}, step ${step}`).toEqual(
          isPossible ? shared : expect.stringMatching(/more than one base/),
        );
        merges += 1;
      }
    }
  }
  expect(merges).toBeGreaterThan(SEEDS);
});
