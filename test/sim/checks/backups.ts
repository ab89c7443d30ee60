/**
 * Backs up the simulated cluster, and keeps restoring random points in time from outside it. It checks that:
 *
 * - a restore equals, page by page, what the volume showed at that time;
 * - every state that a primary reports as restorable can be restored, until it expires;
 * - a dropped volume's backup has its last commits;
 * - every backup catches up after the faults end, and has no gap in a run without faults.
 */
import { Archive } from '../../../compute-node/features/backup/archive/archive.ts';
import type {
  ArchivePlace,
  ArchiveSurvey,
} from '../../../compute-node/features/backup/archive/volume-archive.ts';
import { replay } from '../../../compute-node/features/backup/restore/replay.ts';
import type { BackupContext, TrialOutcome } from '../../../compute-node/features/backup/upload/context.ts';
import type { Bound } from '../../../src/backup/catalogue.ts';
import type { BackupLimits } from '../../../src/backup/limits.ts';
import type { State } from '../../../src/backup/piece.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { Lsn, VolumeId } from '../../../src/log/lsn.ts';
import { lastStateOf } from '../../../src/log/run.ts';
import { MemoryPages, plainCodec } from '../../support/features/backup/memory-object-store.ts';
import type { SimCluster } from '../cluster/cluster.ts';
import { forgetfulClients } from '../cluster/forgetful-clients.ts';
import { SimObjectStore, type Spell } from '../world/object-store.ts';
import type { SimProcess } from '../world/process.ts';
import type { Chance } from '../world/random.ts';
import type { World } from '../world/world.ts';

export interface BackupShape extends Pick<BackupLimits, 'keepMs' | 'backlogBytes' | 'pieceBytes'> {
  /** The kinds of fault that the object store has from time to time. */
  readonly spells: readonly Spell[];
  /** True if stored objects are damaged or lost. */
  readonly rots: boolean;
  readonly isStorageForgetful: boolean;
}

const LIMITS: Omit<BackupLimits, keyof BackupShape | 'restMs'> = {
  ...{
    intervalMs: 80,
    verifyMs: 3_000,
    partPages: 3,
    maxPulledRecords: 8_192,
    mergePieces: 3,
    minLogBytes: 1_000,
  },
  ...{ roundMs: 400, surveyMs: 1_000, sweepMs: 1_500, retryMs: 100, timeoutMs: 1_500 },
  // No other cluster shares the simulated store.
  lifeMs: Number.POSITIVE_INFINITY,
};
const LOOK_EVERY_MS = 150;

interface Promised {
  readonly place: ArchivePlace;
  readonly state: State;
}

export class BackupChecks {
  restoresChecked = 0;
  readonly #world: World;
  readonly #cluster: SimCluster;
  readonly #shape: BackupShape;
  readonly #chance: Chance;
  readonly #store: SimObjectStore;
  /** A view of the archive that responds immediately, so nothing changes during a check. */
  readonly #still: Archive;
  readonly #promised: Promised[] = [];
  /** The highest reading of any compute node's clock. */
  #latestMicros = 0;
  #isCalm = false;

  constructor(world: World, cluster: SimCluster, shape: BackupShape) {
    this.#world = world;
    this.#cluster = cluster;
    this.#shape = shape;
    this.#chance = world.chance('backups');
    this.#store = new SimObjectStore(world);
    this.#still = new Archive(this.#store.content, plainCodec());
  }

  contextOf(
    process: SimProcess,
    clients: BackupContext['clients'],
    clock: BackupContext['clock'],
  ): Pick<BackupContext, 'clients' | 'archive' | 'limits' | 'tryRestore' | 'clock'> {
    const now = () => {
      const reading = clock.now();
      this.#latestMicros = Math.max(this.#latestMicros, reading.wallMicros);
      return reading;
    };
    return {
      archive: new Archive(this.#store.reachedBy(process), this.#still.codec),
      clients: this.#shape.isStorageForgetful ? forgetfulClients(clients, this.#cluster) : clients,
      limits: {
        ...LIMITS,
        ...this.#shape,
        // Spot checks would not find all damage within a run, so trial restores go on where objects rot.
        restMs: this.#shape.rots ? LIMITS.verifyMs + 1 : LIMITS.surveyMs,
        ...(this.#cluster.scenario.largeCommits > 0 && { maxPulledRecords: 2 }),
      },
      tryRestore: (place) => this.#tryRestore(place),
      clock: { now, uptimeMs: () => process.uptimeMs() },
    };
  }

  start(): void {
    this.#until(LOOK_EVERY_MS, () => Promise.all([this.#checkPromises(), this.#restoreAny()]));
    this.#until(1_000, async () => {
      const { spells, rots } = this.#shape;
      this.#store.spell = spells.length > 0 && this.#chance.chance(0.6) ? this.#chance.pick(spells) : null;
      this.#world.note('store', () => `is ${this.#store.spell ?? 'well'}`);
      if (rots) this.#rot();
    });
  }

  stop(): void {
    this.#isCalm = true;
    this.#store.spell = null;
  }

  /** `lsn` is the volume's newest commit at the time when the drop was requested. */
  async onDropped(name: string, volume: VolumeId, lsn: Lsn): Promise<void> {
    await this.#pause(LIMITS.timeoutMs);
    if (!this.#isUntroubled) return;
    const place = { name, volume, generation: 1 };
    // The first base may be of a later opening, if the volume was taken over again before it was made.
    const endLsn = Math.max(lsn, this.#cluster.oracle.vdlOf(volume)) as Lsn;
    if (!(await this.#restores(place, lsn)) && !(await this.#restoresPagesOf(place, endLsn)))
      this.#world.violate('backup', `${name} was dropped, and its backup does not reach lsn:${lsn}`);
  }

  /** Resolves when every volume's newest commit can be restored. */
  async settle(): Promise<void> {
    for (const { name, volume } of this.#cluster.workloads) {
      if (volume === null) continue;
      const place = { name, volume, generation: 1 };
      while (!(await this.#restoresPagesOf(place, this.#cluster.oracle.vdlOf(volume))))
        await this.#pause(LOOK_EVERY_MS);
      const { ranges } = (await this.#still.at(place).survey()).catalogue;
      // An operator may have shortened the history window.
      if (this.#isUntroubled && this.#cluster.chosen.retentionOf(volume)?.floor === 0 && ranges.length > 1)
        this.#world.violate('backup', `${name} has a gap in a run without faults: ${JSON.stringify(ranges)}`);
    }
  }

  /** True if nothing fails, and no limit is so small that data is discarded or expires within the run. */
  get #isUntroubled(): boolean {
    const { spells, rots, keepMs, backlogBytes } = this.#shape;
    const { windowMs, keptRuns, timelines } = this.#cluster.scenario;
    const isRoomy = Math.min(keepMs, windowMs) >= 60_000 && backlogBytes > 100_000 && keptRuns > 2;
    return (
      this.#cluster.isQuiet &&
      timelines.kills === 0 &&
      timelines.operators < 2 &&
      !this.#shape.isStorageForgetful &&
      spells.length === 0 &&
      !rots &&
      isRoomy
    );
  }

  #until(everyMs: number, act: () => Promise<unknown>): void {
    this.#world.after(this.#chance.between(0.5, 1.5) * everyMs, null, 'backups', () => {
      if (this.#isCalm) return;
      act().catch((error: unknown) => this.#world.fail('checking backups', error));
      this.#until(everyMs, act);
    });
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#world.after(ms, null, 'backups', resolve));
  }

  #rot(): void {
    const { objects } = this.#store.content;
    if (objects.size === 0) return;
    const [key, bytes] = this.#chance.pick([...objects]);
    if (this.#chance.chance(0.5)) objects.delete(key);
    else objects.set(key, this.#store.damaged(bytes));
  }

  async #checkPromises(): Promise<void> {
    const held = this.#cluster.computes.flatMap(({ backups }) => backups?.held ?? []);
    for (const { error } of held) if (error?.code === 'INTERNAL') this.#world.fail('a backup', error.cause);
    if (this.#shape.rots) return;
    for (const { survey, newest } of held)
      if (survey !== null && newest !== null)
        this.#promised.push({ place: survey.archive.place, state: newest });
    const kept = this.#promised.filter(({ state }) => !this.#hasExpired(state));
    for (const { place, state } of [...kept.slice(-1), ...this.#chance.some(kept, 1)]) {
      if (!(await this.#restores(place, state.lsn)))
        this.#world.violate('backup', `${place.name}@lsn:${state.lsn} was reported restorable, but is not`);
    }
  }

  #hasExpired({ micros }: State): boolean {
    return micros <= this.#latestMicros - this.#shape.keepMs * 1_000;
  }

  /** Restores a random point in time slowly, while pieces are merged and deleted. */
  async #restoreAny(): Promise<void> {
    const surveys = (await this.#still.survey(null)).filter(({ catalogue }) => catalogue.newest !== null);
    if (surveys.length === 0) return;
    const { archive, catalogue, label } = this.#chance.pick(surveys);
    if (archive.place.generation > 1)
      this.#world.violate('backup', `${archive.id} started a new generation for no reason`);
    const { from, to } = this.#chance.pick(catalogue.ranges);
    const bounds: Bound[] = [
      { by: 'micros', value: Math.floor(this.#chance.between(from.micros, to.micros)) },
      { by: 'lsn', value: this.#chance.pick(catalogue.pieces).to.lsn - this.#chance.below(3) },
      ...(label?.snapshots ?? []).map(({ lsn }): Bound => ({ by: 'lsn', value: lsn })),
    ];
    const slow = new Archive(this.#store.reachedBy(null), this.#still.codec).at(archive.place);
    const isRestored = await this.#restore(
      { archive: slow, catalogue, label },
      this.#chance.pick(bounds.filter((bound) => catalogue.covers(bound))),
    );
    if (!isRestored && this.#isUntroubled)
      this.#world.violate('backup', `${archive.id} lists a state that cannot be restored`);
  }

  async #restores(place: ArchivePlace, lsn: Lsn): Promise<boolean> {
    return this.#restore(await this.#still.at(place).survey(), { by: 'lsn', value: lsn });
  }

  /** An opening need not be in the backup if the state that it continues from is. */
  async #restoresPagesOf(place: ArchivePlace, lsn: Lsn): Promise<boolean> {
    if (await this.#restores(place, lsn)) return true;
    const runs = this.#cluster.oracle.runsOf(place.volume);
    const at = runs.findIndex(({ firstLsn }) => firstLsn - 1 === lsn);
    const endLsn = at > 0 ? lastStateOf(runs[at - 1]!) : null;
    return endLsn !== null && runs[at]?.parent?.lsn === endLsn && this.#restoresPagesOf(place, endLsn);
  }

  async #tryRestore(place: ArchivePlace): Promise<TrialOutcome> {
    const survey = await this.#still.at(place).survey();
    const damaged: string[] = [];
    const isRestored = await this.#restore(
      survey,
      { by: 'lsn', value: survey.catalogue.newest?.lsn ?? 0 },
      damaged,
    );
    return { problem: isRestored && damaged.length === 0 ? null : 'it is damaged', damaged };
  }

  /** Returns false if the restore was refused. */
  async #restore(survey: ArchiveSurvey, bound: Bound, damaged: string[] = []): Promise<boolean> {
    const pages = new MemoryPages();
    try {
      const state = await replay(survey, bound, pages, {
        onProgress: () => {},
        onDamaged: ({ name }) => damaged.push(name),
      });
      this.#compare(survey.archive.place, bound, state, pages);
      return true;
    } catch (error) {
      if (!isTidemarkError(error, 'CORRUPT')) throw error;
      const pieces = () =>
        survey.catalogue.pieces.map(({ kind, from, to }) => `${kind} ${from.lsn}-${to.lsn}`);
      this.#world.note(
        'restore',
        () => `${bound.by} ${bound.value}: ${error.message}; ${pieces().join(', ')}`,
      );
      return false;
    }
  }

  #compare({ name, volume }: ArchivePlace, { by, value }: Bound, state: State, pages: MemoryPages): void {
    const { oracle } = this.#cluster;
    const what = `${name} restored by ${by} ${value}, as lsn:${state.lsn},`;
    const run = oracle
      .runsOf(volume)
      .findLast((each) => (by === 'lsn' ? each.firstLsn - 1 : each.openedAtMicros) <= value);
    if (run === undefined || state.lsn > oracle.vdlOf(volume)) {
      this.#world.violate('backup', `${what} is a state that was never durable`);
      return;
    }
    const commit = oracle.newestCommit(volume, {
      fromLsn: run.firstLsn,
      throughLsn: Math.min(
        run.lastLsn ?? oracle.vdlOf(volume),
        by === 'lsn' ? value : Number.MAX_VALUE,
      ) as Lsn,
      throughMicros: by === 'micros' ? value : undefined,
    });
    const point = { volume, run: run.id, lsn: Math.max(commit, run.firstLsn - 1) as Lsn };
    for (const page of oracle.pagesOf(volume)) {
      const { data } = oracle.expected(point, page);
      const found = pages.read(page);
      if (data.length === 0 ? found.some((byte) => byte !== 0) : Buffer.compare(data, found) !== 0)
        this.#world.violate('backup', `${what} differs in page ${page} from lsn:${point.lsn}`);
    }
    this.restoresChecked += 1;
  }
}
