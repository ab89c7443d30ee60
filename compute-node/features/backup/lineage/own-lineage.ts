/**
 * Keeps a compute node within its cluster's lineage (src/backup/lineage.ts). The node leaves footprints, looks for those
 * of a copy, and begins a new lineage if it finds one.
 *
 * Invariant: `archive` changes no object of another lineage, and none at all without a recent look at the footprints.
 */
import { coalesced } from '../../../../src/adapters/coalesced.ts';
import {
  type Footprint,
  exactId,
  horizonForOthers,
  isForeign,
  type LineageValue,
  lineageId,
  lineageOfGeneration,
  MAX_LINEAGE,
  MIN_LINEAGE,
  newestFootprints,
  REMEMBERED_TOKENS,
  withFootprint,
} from '../../../../src/backup/lineage.ts';
import { isCopyOf } from '../../../../src/adapters/cluster-names.ts';
import { ignoring, isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import type { ObjectStore } from '../../../../src/env/object-store.ts';
import { Archive } from '../archive/archive.ts';
import { Footprints } from '../archive/footprints.ts';
import type { ArchivePlace, VolumeArchive } from '../archive/volume-archive.ts';
import type { BackupContext, BackupLineage } from '../upload/context.ts';
import { changeLineage, readLineage } from './register.ts';

/** A look is repeated after `lifeMs`, and uploads wait for the next one after this many times as long. */
const VALID_PERIODS = 3;
/** Without uploads, a node looks only after this many times `lifeMs`, because stores charge for each request. */
const IDLE_LOOK_PERIODS = 6;
/** An idle cluster leaves a footprint after this many. */
const IDLE_FOOTPRINT_PERIODS = 60;
const TOKEN_CHARS = 8;
/** The footprint before the newest stays, in case a listing misses that one. */
const KEPT_FOOTPRINTS = 2;
/** Only a store that refuses deletions has more. It then gets a footprint every `surveyMs`. */
const MAX_FOOTPRINTS = 32;

type Context = Pick<
  BackupContext,
  'archive' | 'directory' | 'limits' | 'clock' | 'random' | 'logger' | 'clusterName'
>;

/** A copy of this cluster, or its original, that has used the same store. */
export interface OtherLineage {
  /** The value for `--from-cluster`. */
  readonly id: string;
  readonly seenAtMicros: number;
}

interface LineageListener {
  /** The node must begin all its backups again. */
  onChanged(): void;
  /** The next look is due sooner. */
  onUpload(): void;
}

export class OwnLineage implements BackupLineage {
  /** The archive for everything that the node uploads or deletes. */
  readonly archive: Archive;
  /** Looks at the footprints, and leaves one if that is due. */
  readonly look: () => Promise<void> = coalesced(() => this.#look());
  readonly #context: Context;
  readonly #listener: LineageListener;
  readonly #announced = new Set<number>();
  #own: LineageValue | null = null;
  #footprints: readonly Footprint[] = [];
  #lookedAtMs: number | null = null;
  #listedAllAtMs = Number.NEGATIVE_INFINITY;
  #uploadedAtMicros = Number.NEGATIVE_INFINITY;
  #hasLooked = false;
  #confirming: Promise<void> | null = null;
  #isFootprintDue = true;
  /** Set if a backup of this lineage has states that its volume never had. */
  #diverged: { readonly number: number; readonly sinceMicros: number } | null = null;

  constructor(context: Context, listener: LineageListener) {
    this.#context = context;
    this.#listener = listener;
    this.archive = new Archive(this.#guarded(context.archive.store), context.archive.codec);
  }

  get id(): string {
    return lineageId(this.#context.directory.cluster.clusterId, this.#number);
  }

  get firstGeneration(): number {
    return Math.max(1, this.#number);
  }

  /** The other lineages of this cluster that have used the store. */
  get others(): readonly OtherLineage[] {
    return this.#others.map(({ number, atMicros }) => ({
      id: this.#exactId(number),
      seenAtMicros: atMicros,
    }));
  }

  /** A copy may have the first lineage, and a shorter retention period than its original. */
  get maxHorizonMicros(): number {
    return horizonForOthers(this.#footprints, this.#number, this.#context.clock.now().wallMicros);
  }

  /** The pause before the next look. */
  get pauseMs(): number {
    const isIdle = this.#own !== null && this.#uploadedAtMicros < this.#own.atMicros;
    return this.#context.limits.lifeMs * (isIdle ? IDLE_LOOK_PERIODS : 1);
  }

  owns(generation: number): boolean {
    return lineageOfGeneration(generation) === this.#number;
  }

  async confirm(): Promise<void> {
    const { limits } = this.#context;
    if (this.#lookedAtMs !== null && this.#nowMs() - this.#lookedAtMs < VALID_PERIODS * limits.lifeMs) return;
    this.#confirming ??= this.look().finally(() => {
      this.#confirming = null;
    });
    await this.#confirming;
  }

  async backupsNamed(name: string): Promise<readonly VolumeArchive[]> {
    await this.confirm();
    return (await this.archive.named(name)).filter(({ place }) => this.owns(place.generation));
  }

  async deleteAbandoned(place: ArchivePlace): Promise<void> {
    await this.confirm();
    await this.#context.archive.at(place).deleteAll({ keepsRecord: true });
  }

  async leave(generation: number, sinceMicros: number): Promise<void> {
    this.#diverged = { number: lineageOfGeneration(generation), sinceMicros };
    await this.look();
    if (this.owns(generation))
      throw new TidemarkError('NO_QUORUM', 'the backup waits until its new lineage has been recorded');
  }

  /** Call it after the last upload, so that the disks remember all of them. */
  async close(): Promise<void> {
    this.#isFootprintDue = true;
    if (this.#own !== null) await this.look();
  }

  get #number(): number {
    return this.#own?.number ?? 0;
  }

  get #others(): readonly Footprint[] {
    return [...newestFootprints(this.#footprints).values()].filter(({ number }) => number !== this.#number);
  }

  get #objects(): Footprints {
    return new Footprints(this.#context.archive, this.#context.directory.cluster.clusterId);
  }

  async #look(): Promise<void> {
    const nowMs = this.#nowMs();
    const footprints = await this.#list();
    // The last commits must still reach the store after the storage nodes are lost.
    await this.#follow(footprints).catch((error: unknown) => {
      if (!isTidemarkError(error) || this.#own === null) throw error;
    });
    this.#lookedAtMs = nowMs;
    this.#hasLooked = true;
  }

  /** Skips the footprints that were deleted before the last look, so that a bucket with versioning does not slow down. */
  async #list(): Promise<readonly Footprint[]> {
    const { directory, limits } = this.#context;
    const own = this.#own ?? (await readLineage(directory));
    if (own.number !== 0 && this.#nowMs() >= this.#listedAllAtMs + limits.surveyMs) {
      const all = await this.#objects.list();
      this.#listedAllAtMs = this.#nowMs();
      return all;
    }
    const known = this.#footprints.filter(({ number }) => number === own.number);
    const oldest = known.reduce((least, { sequence }) => Math.min(least, sequence), own.sequence);
    const from = known.length > 0 ? oldest : Math.max(0, own.sequence - REMEMBERED_TOKENS);
    const listed = await this.#objects.listFrom(own, from);
    return [...this.#footprints.filter(({ number }) => number < own.number), ...listed];
  }

  async #follow(footprints: readonly Footprint[]): Promise<void> {
    const { directory, clock, random } = this.#context;
    // Only a node that starts compares names, so that two which were given different ones do not take turns for ever.
    const name = this.#own === null ? (this.#context.clusterName ?? '') : '';
    const mustLeave = (own: LineageValue): boolean =>
      own.number === this.#diverged?.number ||
      isCopyOf(name, own.clusterName) ||
      footprints.some((one) => isForeign(one, own));
    const found = await readLineage(directory);
    if (!mustLeave(found) && !this.#isDue(found, footprints)) return this.#adopt(found, footprints);
    const token = random.id(TOKEN_CHARS);
    const own = await changeLineage(directory, (current) => {
      const lineage = mustLeave(current) ? this.#parted(current, token, footprints) : current;
      return withFootprint(
        { ...lineage, clusterName: name || current.clusterName },
        token,
        Math.floor(clock.now().wallMicros),
      );
    });
    this.#adopt(own, footprints);
    // A full store accepts nothing until the backup has deleted something, so this failure holds nothing up.
    await this.#store(own, footprints).catch(ignoring());
  }

  /** The nodes of a cluster take turns, so more of them cause no more footprints. */
  #isDue({ number, atMicros }: LineageValue, footprints: readonly Footprint[]): boolean {
    const { clock, limits } = this.#context;
    const count = footprints.filter((one) => one.number === number).length;
    const periods = this.#uploadedAtMicros < atMicros ? IDLE_FOOTPRINT_PERIODS : 0.5;
    const pauseMs = count > MAX_FOOTPRINTS ? limits.surveyMs : periods * limits.lifeMs;
    return this.#isFootprintDue || Math.abs(clock.now().wallMicros - atMicros) >= pauseMs * 1_000;
  }

  #parted(own: LineageValue, token: string, footprints: readonly Footprint[]): LineageValue {
    let number = MIN_LINEAGE + (Number.parseInt(token, 36) % (MAX_LINEAGE - MIN_LINEAGE));
    while (number === own.number || footprints.some((one) => one.number === number)) number += 1;
    const sinceMicros = own.number === this.#diverged?.number ? this.#diverged.sinceMicros : own.atMicros;
    return { ...own, number, parent: own.number, partedAtMicros: Math.min(own.atMicros, sinceMicros) };
  }

  #adopt(own: LineageValue, footprints: readonly Footprint[]): void {
    const { archive, logger } = this.#context;
    const before = this.#number;
    this.#own = own;
    this.#footprints = footprints;
    if (this.#hasLooked && own.number !== before) this.#listener.onChanged();
    for (const { number } of this.#others.filter((other) => !this.#announced.has(other.number))) {
      this.#announced.add(number);
      const message =
        'a copy of this cluster has used the same backup store, or all disks were put back from older images; each side keeps its own backup, and a restore needs --from-cluster';
      logger.log('warn', message, {
        store: archive.store.url,
        own: this.#exactId(own.number),
        other: this.#exactId(number),
        nextStep: 'Give a copy its own --backup.',
      });
    }
  }

  async #store(own: LineageValue, before: readonly Footprint[]): Promise<void> {
    const { archive, limits } = this.#context;
    if (this.#isFootprintDue) await archive.codec.prepare();
    await this.#objects.put({ ...own, keepMs: limits.keepMs }, own.clusterName);
    this.#isFootprintDue = false;
    const older = before
      .filter(({ number }) => number === own.number)
      .sort((a, b) => b.sequence - a.sequence);
    for (const old of older.slice(KEPT_FOOTPRINTS - 1)) await this.#objects.delete(old);
  }

  /** Work that began before a change of the lineage fails here, and is repeated in the new one. */
  #guarded(store: ObjectStore): ObjectStore {
    const requireOwn = async (key: string): Promise<void> => {
      await this.confirm();
      const [, kind, idOrName, backup = ''] = key.split('/');
      if (kind === 'volumes') this.#noteUpload();
      if (kind === 'volumes' ? this.owns(Number(backup.split('.')[1])) : idOrName === this.id) return;
      throw new TidemarkError('UNAVAILABLE', `${key} now belongs to another copy of this cluster`);
    };
    return {
      url: store.url,
      get: (key) => store.get(key),
      list: (folder, after) => store.list(folder, after),
      put: (key, bytes) => requireOwn(key).then(() => store.put(key, bytes)),
      delete: (key) => requireOwn(key).then(() => store.delete(key)),
      close: () => store.close(),
    };
  }

  #noteUpload(): void {
    this.#uploadedAtMicros = this.#context.clock.now().wallMicros;
    this.#listener.onUpload();
  }

  #exactId(number: number): string {
    return exactId(lineageId(this.#context.directory.cluster.clusterId, number));
  }

  #nowMs(): number {
    return this.#context.clock.now().monotonicMs;
  }
}
