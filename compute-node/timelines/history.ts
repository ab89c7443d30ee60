/** Lists a volume's history for display: its runs, the clones that branch from them, and its commits. */
import { isTidemarkError } from '../../src/base/errors.ts';
import type { NameSwitch } from '../../src/register/deployment.ts';
import type { Lsn, RunId } from '../../src/log/lsn.ts';
import { lastStateOf, type RunParent } from '../../src/log/run.ts';
import type { ManifestValue } from '../../src/register/values.ts';
import type { PointInTime } from '../../src/timeline/point-in-time.ts';
import { ANY_TIME } from '../../src/timeline/resolve-point-in-time.ts';
import { type VisibleStretch, visiblePath } from '../../src/timeline/visibility.ts';
import { type FoundCommit, findCommit } from '../log/read/io/find-commit.ts';
import { clonesOf } from './pins/release.ts';
import type { ComputeContext } from './context.ts';
import { readSwitches } from './history-expiry/earlier-volumes.ts';
import type { PointInTimeResolver, ResolvedPoint } from './point-in-time-resolver.ts';
import { isClonePin, type Pin } from './pins/pins.ts';

export interface Timeline {
  /** The runs, oldest first. Each continues from its `parent`. */
  readonly runs: readonly {
    readonly run: RunId;
    readonly parent: RunParent | null;
    readonly firstLsn: Lsn;
    /** The run's last LSN, or null while the run is open. */
    readonly lastLsn: Lsn | null;
    /** The time when the run became the head, or 0 if it was never opened. */
    readonly openedAtMicros: number;
  }[];
  readonly clones: readonly { readonly name: string; readonly run: RunId; readonly lsn: Lsn }[];
  /** The periods that can be restored from backups, even if the cluster no longer retains them. */
  readonly backups: readonly { readonly fromMicros: number; readonly toMicros: number }[];
}

export interface CommitsOptions {
  /** Lists the commits visible at this point in time. Null means now. */
  readonly at: PointInTime | null;
  /** Lists only commits below this LSN. */
  readonly before: Lsn | null;
  readonly limit: number;
}

export interface Commits {
  /** The commits, newest first. */
  readonly commits: readonly { readonly lsn: Lsn; readonly committedAtMicros: number }[];
  /** True if older commits are still retained. */
  readonly more: boolean;
}

export class Histories {
  readonly #context: ComputeContext;
  readonly #resolver: PointInTimeResolver;

  constructor(context: ComputeContext, resolver: PointInTimeResolver) {
    this.#context = context;
    this.#resolver = resolver;
  }

  async timeline(name: string): Promise<Omit<Timeline, 'backups'>> {
    const { manifest, retention } = await this.#resolver.known(name);
    return {
      runs: manifest.runs.map((run) => {
        const { id, parent, firstLsn, openedAtMicros } = run;
        return { run: id, parent, firstLsn, lastLsn: lastStateOf(run), openedAtMicros };
      }),
      clones: await this.#clonesAt(retention.pins.filter(isClonePin)),
    };
  }

  async #clonesAt(pins: readonly Pin[]): Promise<Timeline['clones']> {
    const { directory } = this.#context;
    if (pins.length > 0) await directory.listing.refreshNames();
    const clones: Timeline['clones'][number][] = [];
    for (const pin of pins) {
      for (const clone of await clonesOf(directory, pin)) {
        const name = directory.listing.named(clone)?.name;
        // A dropped clone has no name, but keeps its pin until it is cleaned up.
        if (name !== undefined) clones.push({ name, run: pin.point.run, lsn: pin.point.lsn });
      }
    }
    return clones;
  }

  async commits(name: string, { at, before, limit }: CommitsOptions): Promise<Commits> {
    let resolved: ResolvedPoint | null = await this.#resolver.resolveKept(name, at, 'instant');
    const live = resolved.isEarlier ? await this.#context.volumes.lookup(name) : resolved.named;
    const switches = await readSwitches(this.#context, live);
    const commits: Commits['commits'][number][] = [];
    while (resolved !== null) {
      const { point, retention }: ResolvedPoint = resolved;
      const move: NameSwitch | undefined = switches.findLast(({ start }) => start.lsn <= point.lsn);
      for await (const { lsn, micros } of this.#newestFirst(resolved, before)) {
        if (lsn < Math.max(retention.floor, move?.start.lsn ?? 0)) break;
        if (commits.length === limit) return { commits, more: true };
        commits.push({ lsn, committedAtMicros: micros });
      }
      if (move === undefined) break;
      resolved = await this.#resolver
        .resolveKept(name, { kind: 'lsn', lsn: move.end.lsn })
        .catch((error: unknown) => (isTidemarkError(error, 'GONE') ? null : Promise.reject(error)));
    }
    return { commits, more: false };
  }

  /** Yields the commits visible at the point, except those that a clone inherits from its parent. */
  async *#newestFirst(resolved: ResolvedPoint, before: Lsn | null): AsyncGenerator<FoundCommit> {
    const { point, manifest } = resolved;
    for (const stretch of visiblePath(manifest.runs, point.run, point.lsn, point.volume)) {
      if (stretch.volume !== point.volume) return;
      const lastLsn = before === null ? stretch.lastLsn : (Math.min(stretch.lastLsn, before - 1) as Lsn);
      if (lastLsn >= stretch.firstLsn) yield* this.#ofStretch(resolved, { ...stretch, lastLsn });
    }
  }

  /** Merges the commits of all PGs, newest first. Each commit is known to only one PG. */
  async *#ofStretch(resolved: ResolvedPoint, stretch: VisibleStretch): AsyncGenerator<FoundCommit> {
    const next = await Promise.all(
      resolved.manifest.pgs.map((_, pg) => this.#newestOf(resolved, pg, stretch, stretch.lastLsn)),
    );
    for (;;) {
      let newest = -1;
      for (const [pg, commit] of next.entries()) {
        if (commit !== null && commit.lsn > (next[newest]?.lsn ?? 0)) newest = pg;
      }
      const commit = next[newest];
      if (commit == null) return;
      yield commit;
      next[newest] = await this.#newestOf(resolved, newest, stretch, (commit.lsn - 1) as Lsn);
    }
  }

  #newestOf(
    { manifest, requiredScls }: ResolvedPoint,
    index: number,
    { run, firstLsn }: VisibleStretch,
    throughLsn: Lsn,
  ): Promise<FoundCommit | null> {
    if (throughLsn < firstLsn) return Promise.resolve(null);
    const { clients, clock, timers, directory } = this.#context;
    const options = { clients, clusterId: directory.cluster.clusterId, clock, timers };
    const alone: ManifestValue = { ...manifest, pgs: manifest.pgs.slice(index, index + 1) };
    const bounds = { run, throughLsn, throughMicros: ANY_TIME };
    return findCommit(
      options,
      alone,
      bounds,
      () => Math.min(throughLsn, requiredScls[index] ?? throughLsn) as Lsn,
    );
  }
}
