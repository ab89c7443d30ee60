/**
 * Holds what this compute node knows of each backup, and shares it through the store. One object describes many
 * backups, so a restart or a failover needs no request for each volume.
 *
 * Invariant: an entry may be outdated or lost. It saves work only if the volume's manifest and metadata still match it
 * (completeness.ts), and it never decides which pieces are deleted.
 */
import { coalesced } from '../../../../src/adapters/coalesced.ts';
import { ignoring } from '../../../../src/base/errors.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import { type IndexEntry, IndexObjects, MAX_INDEX_OBJECTS } from '../archive/index-objects.ts';
import type { BackupLabel } from '../archive/label.ts';
import { isLater, isSound, isWithdrawal, type Seen } from '../archive/seen.ts';
import { BackgroundTask } from '../upload/background-task.ts';
import type { BackupContext } from '../upload/context.ts';

/** Encoding this many entries holds up the main thread for a few milliseconds. */
const ENTRIES_PER_OBJECT = 500;
/** A request for an object costs about as much as decoding this many entries. */
const OBJECT_WEIGHT = 40;
/** The index is rewritten when it weighs twice as much as its current entries, plus this much. */
const SPARE_WEIGHT = 8 * OBJECT_WEIGHT;

export class BackupIndex {
  /** Stores the entries that have changed. */
  readonly save: () => Promise<void> = coalesced(() => this.#save());
  readonly #context: BackupContext;
  readonly #onLoaded: (volume: VolumeId) => void;
  readonly #entries = new Map<VolumeId, Seen>();
  readonly #unsaved = new Set<VolumeId>();
  readonly #unsavedDrops = new Map<VolumeId, Seen>();
  /** The weight of each object that this node has read or written. It is 0 once the node has replaced it. */
  readonly #weights = new Map<string, number>();
  readonly #saving: BackgroundTask;
  #loading: Promise<void> | null = null;
  #savedAtMs = Number.NEGATIVE_INFINITY;

  constructor(context: BackupContext, onLoaded: (volume: VolumeId) => void) {
    this.#context = context;
    this.#onLoaded = onLoaded;
    this.#saving = new BackgroundTask(context, 'saving the backup index', this.save);
  }

  get(volume: VolumeId): Seen | null {
    const seen = this.#entries.get(volume) ?? null;
    const { id } = this.#context.lineage;
    // An entry may be from before the cluster began a new lineage.
    return (seen?.label?.clusterId ?? id) === id ? seen : null;
  }

  set(volume: VolumeId, seen: Seen): void {
    const { clock, limits } = this.#context;
    const before = this.get(volume);
    if (isWithdrawal(before) && !isSound(seen)) return;
    this.#entries.set(volume, seen);
    if (!isSound(seen)) return;
    if (before !== null && isSound(before) && !isLater(seen, before)) return;
    this.#unsaved.add(volume);
    this.#saving.within(
      Math.max(limits.intervalMs, this.#savedAtMs + limits.roundMs - clock.now().monotonicMs),
    );
  }

  /** Stores at once that the entries from before `label` no longer hold. */
  withdraw(volume: VolumeId, label: BackupLabel): Promise<void> {
    const withdrawal = { label, summary: null, trimMicros: null, run: null };
    const before = this.get(volume);
    if (before === null || !isWithdrawal(before) || before.label?.epoch !== label.epoch) {
      this.#entries.set(volume, withdrawal);
      this.#unsaved.add(volume);
    }
    return this.save();
  }

  /** Stores at once that the volume was dropped, so that a recovery does not miss its backup after an erasure. */
  async noteDrop(volume: VolumeId, label: BackupLabel): Promise<void> {
    if (label.tenant === undefined) return;
    const { tenant: _, ...rest } = label;
    this.#unsavedDrops.set(volume, { label: rest, summary: null, trimMicros: null, run: null });
    this.#unsaved.add(volume);
    await this.save();
    this.#unsavedDrops.delete(volume);
  }

  delete(volume: VolumeId): void {
    this.#entries.delete(volume);
  }

  /** Reads what other nodes have stored, at most once between two calls of `outdate`. It ignores a store's errors. */
  async load(): Promise<void> {
    this.#loading ??= this.#load().catch(ignoring());
    await this.#loading;
  }

  outdate(): void {
    this.#loading = null;
  }

  close(): Promise<void> {
    this.#saving.stop();
    return this.save().catch(ignoring());
  }

  get #objects(): IndexObjects {
    return new IndexObjects(this.#context.archive, this.#context.lineage.id);
  }

  async #load(): Promise<void> {
    await this.#context.lineage.confirm();
    const names = new Set(await this.#objects.names());
    for (const name of this.#weights.keys()) if (!names.has(name)) this.#weights.delete(name);
    const unread = [...names].filter((name) => !this.#weights.has(name));
    for await (const { name, entries } of this.#objects.read(unread)) {
      this.#weights.set(name, OBJECT_WEIGHT + entries.length);
      for (const [volume, seen] of entries) {
        const known = this.get(volume);
        if (known !== null && !isLater(seen, known)) continue;
        this.#entries.set(volume, seen);
        this.#onLoaded(volume);
      }
    }
  }

  async #save(): Promise<void> {
    const { archive, clock } = this.#context;
    if (this.#unsaved.size === 0) return;
    if (!Number.isFinite(this.#savedAtMs)) await archive.codec.prepare();
    this.#savedAtMs = clock.now().monotonicMs;
    const volumes = [...this.#unsaved];
    this.#unsaved.clear();
    await this.#put(volumes).catch((error: unknown) => {
      for (const volume of volumes) this.#unsaved.add(volume);
      throw error;
    });
    const weights = [...this.#weights.values()].filter((weight) => weight > 0);
    const isHeavy = weights.reduce((sum, weight) => sum + weight, 0) > 2 * this.#entries.size + SPARE_WEIGHT;
    if (isHeavy || weights.length > MAX_INDEX_OBJECTS / 2) await this.#rewrite();
  }

  /** Replaces only the objects that this node has read, so nodes that rewrite at the same time lose nothing. */
  async #rewrite(): Promise<void> {
    const { listing } = this.#context.directory;
    await this.#load();
    const replaced = [...this.#weights.keys()];
    const volumes = [...this.#entries.keys()];
    await listing.refresh();
    for (const volume of volumes) if (listing.named(volume) === null) this.delete(volume);
    await this.#put(volumes);
    for (const name of replaced) this.#weights.set(name, 0);
    await this.#objects.delete(replaced).catch(ignoring());
  }

  async #put(volumes: readonly VolumeId[]): Promise<void> {
    for (let at = 0; at < volumes.length; at += ENTRIES_PER_OBJECT) {
      const entries = volumes.slice(at, at + ENTRIES_PER_OBJECT).flatMap((volume): IndexEntry[] => {
        const seen = this.#unsavedDrops.get(volume) ?? this.get(volume);
        return seen !== null && (isSound(seen) || isWithdrawal(seen)) ? [[volume, seen]] : [];
      });
      if (entries.length === 0) continue;
      const name = await this.#objects.put(entries, this.#context.clock.now().wallMicros);
      this.#weights.set(name, OBJECT_WEIGHT + entries.length);
    }
  }
}
