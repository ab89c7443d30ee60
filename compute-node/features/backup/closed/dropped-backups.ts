/** Decides when to look for the backups of dropped volumes. Between its mark and its expiry, one causes no request. */
import { Agenda } from '../../../cluster/io/listing/agenda.ts';
import type { VolumeArchive } from '../archive/volume-archive.ts';
import { type DropContext, maintainDropped } from './dropped.ts';

/** The pause grows by this factor while a name has a backup that cannot be marked. */
const BACKOFF_FACTOR = 4;

export class DroppedBackups {
  readonly #context: DropContext;
  /** For each name in the store, the ids of its backups that do not belong to the volume of that name. */
  readonly #others = new Map<string, string>();
  /** The names in the store that this node has not listed yet. */
  readonly #unlisted = new Set<string>();
  readonly #byTime = new Agenda<string>();
  readonly #byHorizon = new Agenda<string>();
  readonly #pausesMs = new Map<string, number>();

  constructor(context: DropContext) {
    this.#context = context;
  }

  /** Call it when a volume has stopped being backed up under this name. */
  checkSoon(name: string): void {
    this.#pausesMs.delete(name);
    this.#byTime.set(name, 0);
  }

  /** A name whose living volume has a known backup is left to that backup's next inspection. */
  noteStored(names: ReadonlySet<string>, isKnown: (name: string) => boolean): void {
    for (const name of this.#others.keys()) if (!names.has(name)) this.#others.delete(name);
    for (const name of names) if (!this.#others.has(name) && !isKnown(name)) this.#unlisted.add(name);
  }

  listOnce(name: string): void {
    if (!this.#others.has(name)) this.#unlisted.add(name);
  }

  /** Lists a name's backups, and notes those that may belong to dropped volumes. */
  async list(name: string): Promise<readonly VolumeArchive[]> {
    const { directory, lineage } = this.#context;
    const backups = await lineage.backupsNamed(name);
    const living = directory.listing.names.get(name)?.volume;
    const others = backups
      .flatMap(({ id, place }) => (place.volume === living ? [] : id))
      .sort()
      .join();
    if (others !== '' && others !== this.#others.get(name)) this.checkSoon(name);
    this.#others.set(name, others);
    this.#unlisted.delete(name);
    return backups;
  }

  /** Works until `isOver` returns true or nothing is due. */
  async run(horizonMicros: number, isOver: () => boolean): Promise<void> {
    const { clock, limits } = this.#context;
    for (const name of this.#unlisted) {
      await this.list(name);
      if (isOver()) return;
    }
    for (const name of this.#byHorizon.takeDue(horizonMicros)) this.#byTime.set(name, 0);
    const nowMs = clock.now().monotonicMs;
    for (const name of this.#byTime.takeDue(nowMs)) {
      // This is the retry if the store fails.
      this.#byTime.set(name, nowMs + limits.sweepMs);
      const { expiresAtMicros, isSettled } = await maintainDropped(this.#context, name);
      if (Number.isFinite(expiresAtMicros)) this.#byHorizon.set(name, expiresAtMicros);
      if (isSettled) {
        this.#byTime.delete(name);
        this.#pausesMs.delete(name);
      } else {
        const pauseMs = this.#pausesMs.get(name) ?? limits.surveyMs;
        this.#byTime.set(name, nowMs + pauseMs);
        this.#pausesMs.set(name, pauseMs * BACKOFF_FACTOR);
      }
      if (isOver()) return;
    }
  }
}
