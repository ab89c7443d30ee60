/**
 * Reads and writes the objects of one backup of one volume. Every name ends with the hash of the object's
 * bytes, so no object is ever replaced and a read detects damage.
 *
 *     pieces/…                     a log, or the list of a copy's parts (src/backup/piece.ts)
 *     parts/LSN_COPY/NUMBER_HASH   pages of a copy
 *     labels/EPOCH_SEQUENCE_HASH   metadata (label.ts)
 *     tenant/DROPPED_VERSION_HASH  tokens, blocks and the drop (tenant-record.ts)
 */
import { isDeepStrictEqual } from 'node:util';
import { Catalogue } from '../../../../src/backup/catalogue.ts';
import { type Piece, type PieceShape, parsePiece, sortable, stemOf } from '../../../../src/backup/piece.ts';
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import type { ObjectStore } from '../../../../src/env/object-store.ts';
import type { Lsn, VolumeId } from '../../../../src/log/lsn.ts';
import type { ObjectCodec } from './codec.ts';
import type { BackupLabel } from './label.ts';
import { putChecked } from './put-checked.ts';
import { readAhead } from './read-ahead.ts';
import { RECORD_NAME, recordStem, type TenantRecord } from './tenant-record.ts';

export interface ArchivePlace {
  readonly name: string;
  readonly volume: VolumeId;
  /** Numbers the divergent histories that this volume id has had (src/backup/states.ts). */
  readonly generation: number;
}

/** The contents of a backup, according to the store's listing. */
export interface ArchiveSurvey {
  readonly archive: VolumeArchive;
  readonly catalogue: Catalogue;
  /** The newest readable label, or null if none exists yet or none can be read. */
  readonly label: BackupLabel | null;
  /** True if a label newer than `label` is listed but cannot be read. */
  readonly hasDamagedLabel?: boolean;
}

interface CopyIndex {
  readonly folder: string;
  readonly parts: readonly string[];
}

export const VOLUMES_FOLDER = 'v1/volumes';
const LABEL_NAME = /^\d{16}_\d{16}_[0-9a-f]+$/;
/** The previous label is kept too, so that a reader that has just listed it can still fetch it. */
const KEPT_LABELS = 2;

/** Returns true if the label or a piece shows that commits followed the newest restorable state. */
export function isCutOff({ catalogue, label }: ArchiveSurvey): boolean {
  const newestLsn = catalogue.newest?.lsn ?? -1;
  const known = [...catalogue.pieces, ...(label?.damaged ?? []).flatMap((name) => parsePiece(name) ?? [])];
  return (label?.checkedLsn ?? -1) > newestLsn || known.some(({ to }) => to.lsn > newestLsn);
}

export class VolumeArchive {
  readonly place: ArchivePlace;
  /** Distinguishes backups that have the same name. */
  readonly id: string;
  readonly #store: ObjectStore;
  readonly #codec: ObjectCodec;
  readonly #root: string;
  /** The newest label that this node has deleted. Its later listings begin there. */
  #deletedLabel: string | undefined;
  #ownLabel: string | null = null;
  /** The key of a failed upload, which may exist in the store but was not read back. */
  #suspectKey: string | null = null;

  constructor(store: ObjectStore, codec: ObjectCodec, place: ArchivePlace) {
    this.#store = store;
    this.#codec = codec;
    this.place = place;
    this.id = `${place.volume}.${place.generation}`;
    this.#root = `${VOLUMES_FOLDER}/${place.name}/${this.id}`;
  }

  async survey(): Promise<ArchiveSurvey> {
    // The label is read first, so that it cannot refer to a piece uploaded after the listing.
    const { label, hasDamagedLabel } = await this.#label();
    const pieces = await this.pieces();
    const catalogue = new Catalogue(pieces.filter(({ name }) => !label?.damaged.includes(name)));
    return { archive: this, catalogue, label, hasDamagedLabel };
  }

  async pieces(): Promise<readonly Piece[]> {
    return (await this.#list('pieces')).objects.flatMap((name) => parsePiece(name) ?? []);
  }

  putLog(shape: Pick<PieceShape, 'from' | 'to' | 'level'>, steps: Uint8Array): Promise<Piece> {
    return this.#putPiece({ ...shape, kind: 'log', sizeBytes: steps.length }, steps);
  }

  /** Uploads all parts, then the piece that lists them. `id` must be unique to this attempt. */
  async putCopy(
    shape: Pick<PieceShape, 'kind' | 'from' | 'to'>,
    id: string,
    parts: Iterable<() => Promise<Uint8Array>>,
  ): Promise<Piece> {
    const folder = `parts/${sortable(shape.to.lsn)}_${id}`;
    const names: string[] = [];
    let sizeBytes = 0;
    const upload = async (read: () => Promise<Uint8Array>, number: number): Promise<string> => {
      const steps = await read();
      sizeBytes += steps.length;
      // Each part gets three attempts, so that one failed request in thousands does not restart the copy.
      const put = (): Promise<string> => this.#put(folder, String(number), steps);
      return put().catch(put).catch(put);
    };
    try {
      for await (const name of readAhead(parts, upload)) names.push(name);
      // The store may have been emptied meanwhile.
      if (names[0] !== undefined) await this.#get(folder, names[0]);
    } catch (error) {
      await this.#clear(folder).catch(() => undefined);
      throw error;
    }
    const index: CopyIndex = { folder, parts: names };
    return this.#putPiece({ ...shape, level: 0, sizeBytes }, Buffer.from(JSON.stringify(index)));
  }

  /** Like all reads, rejects with CORRUPT if the object is missing or damaged. */
  readLog({ name }: Piece): Promise<Uint8Array> {
    return this.#get('pieces', name);
  }

  async *readCopy({ name }: Piece): AsyncGenerator<Uint8Array> {
    const { folder, parts } = await this.#getJson<CopyIndex>('pieces', name);
    yield* readAhead(parts, (part) => this.#get(folder, part));
  }

  /** Returns the names of the pieces that are missing or damaged. Does not check their parts. */
  async unreadable(pieces: readonly Piece[]): Promise<readonly string[]> {
    const names: string[] = [];
    const check = ({ name }: Piece): Promise<unknown> =>
      this.#get('pieces', name).catch((error: unknown) => {
        if (!isTidemarkError(error, 'CORRUPT')) throw error;
        names.push(name);
      });
    for await (const _ of readAhead(pieces, check));
    return names;
  }

  /** Returns true if the store lists all parts of the copy, and the one that `turn` selects is readable. */
  async seemsIntact({ name }: Piece, turn: number): Promise<boolean> {
    try {
      const { folder, parts } = await this.#getJson<CopyIndex>('pieces', name);
      const listed = new Set((await this.#list(folder)).objects);
      const part = parts.find((each) => !listed.has(each)) ?? parts[turn % parts.length];
      if (part !== undefined) await this.#get(folder, part);
      return true;
    } catch (error) {
      if (!isTidemarkError(error, 'CORRUPT')) throw error;
      return false;
    }
  }

  async putLabel(label: BackupLabel): Promise<void> {
    const stem = `${sortable(label.epoch)}_${sortable(label.sequence)}`;
    this.#ownLabel = await this.#put('labels', stem, Buffer.from(JSON.stringify(label)));
    // Errors are ignored, so that backups work with a store that refuses deletions.
    const old = (await this.#labelNames(this.#deletedLabel)).slice(KEPT_LABELS);
    await this.#delete('labels', old).then(
      () => {
        this.#deletedLabel = old[0] ?? this.#deletedLabel;
      },
      () => undefined,
    );
  }

  /** Returns true if the label that this node relies on is gone. One request detects an emptied or replaced store. */
  async hasLostLabel(): Promise<boolean> {
    return (
      this.#ownLabel !== null && (await this.#store.get(`${this.#root}/labels/${this.#ownLabel}`)) === null
    );
  }

  /** Returns the names of the tenant records, newest first. */
  async recordNames(): Promise<readonly string[]> {
    return (await this.#list('tenant')).objects
      .filter((name) => RECORD_NAME.test(name))
      .sort()
      .reverse();
  }

  /** Returns the newest tenant record, or null if none is later than `knownVersion`. */
  async record(knownVersion = -1): Promise<TenantRecord | null> {
    const [name] = await this.recordNames();
    if (name === undefined || name < recordStem({ isDropped: false, version: knownVersion + 1 })) return null;
    return this.#getJson<TenantRecord>('tenant', name).catch(async (error: unknown) => {
      if (!isTidemarkError(error, 'CORRUPT') || (await this.recordNames())[0] === name) throw error;
      return this.record(knownVersion);
    });
  }

  /** Stores the record in place of the `listed` ones, unless another node has stored it. */
  async putRecord(record: TenantRecord, listed: readonly string[]): Promise<void> {
    const stem = recordStem(record);
    if (listed[0]?.startsWith(record.isDropped ? '1_' : stem)) {
      const stored = await this.#getJson<TenantRecord>('tenant', listed[0]).catch(() => null);
      if (isDeepStrictEqual(stored?.state, record.state) && stored?.begunAtMicros === record.begunAtMicros)
        return;
    }
    const name = await this.#put('tenant', stem, Buffer.from(JSON.stringify(record)));
    await this.#delete(
      'tenant',
      listed.filter((other) => other !== name),
    ).catch(() => undefined);
  }

  deletePieces(pieces: readonly Piece[]): Promise<void> {
    return this.#delete(
      'pieces',
      pieces.map(({ name }) => name),
    );
  }

  /** Deletes the parts of all copies at expired LSNs, including copies that were never finished. */
  async deleteParts(isExpired: (lsn: Lsn) => boolean): Promise<void> {
    for (const folder of (await this.#list('parts')).folders)
      if (isExpired(Number.parseInt(folder, 10) as Lsn)) await this.#clear(`parts/${folder}`);
  }

  /** Deletes the labels last: after an interruption, they show that the backup is due for deletion. */
  async deleteAll({ keepsRecord = false } = {}): Promise<void> {
    await this.#clear('pieces');
    await this.deleteParts(() => true);
    if (!keepsRecord) await this.#clear('tenant');
    await this.#clear('labels');
  }

  async #label(): Promise<Pick<ArchiveSurvey, 'label' | 'hasDamagedLabel'>> {
    let hasDamagedLabel = false;
    for (const name of await this.#labelNames()) {
      try {
        const label = await this.#getJson<BackupLabel>('labels', name);
        this.#ownLabel ??= name;
        return { label, hasDamagedLabel };
      } catch (error) {
        if (!isTidemarkError(error, 'CORRUPT')) throw error;
        // A label that was replaced since the listing is not damaged.
        hasDamagedLabel ||= (await this.#labelNames()).includes(name);
      }
    }
    return { label: null, hasDamagedLabel };
  }

  /** Returns the names of the labels, newest first. */
  async #labelNames(after?: string): Promise<readonly string[]> {
    const { objects } = await this.#list('labels', after);
    return objects
      .filter((name) => LABEL_NAME.test(name))
      .sort()
      .reverse();
  }

  async #putPiece(shape: PieceShape, content: Uint8Array): Promise<Piece> {
    return parsePiece(await this.#put('pieces', stemOf(shape), content)) as Piece;
  }

  /** Uploads an object and returns its name. */
  async #put(folder: string, stem: string, content: Uint8Array): Promise<string> {
    const place = `${this.#root}/${folder}/${stem}`;
    // Probe reads first, so that retries do not pile up objects in a store that only accepts writes.
    if (this.#suspectKey !== null) await this.#store.get(this.#suspectKey);
    this.#suspectKey = null;
    const stored = await this.#codec.encode(content, place);
    const hash = await this.#codec.hash(stored);
    const key = `${place}_${hash}`;
    await putChecked(this.#store, key, stored).catch(async (error: unknown) => {
      this.#suspectKey = key;
      if (isTidemarkError(error, 'CORRUPT')) await this.#store.delete(key);
      throw error;
    });
    return `${stem}_${hash}`;
  }

  async #get(folder: string, name: string): Promise<Uint8Array> {
    const key = `${this.#root}/${folder}/${name}`;
    const place = key.slice(0, key.lastIndexOf('_'));
    const stored = await this.#store.get(key);
    if (stored === null) throw new TidemarkError('CORRUPT', `${key} is missing`);
    if (key !== `${place}_${await this.#codec.hash(stored)}`)
      throw new TidemarkError('CORRUPT', `${key} is damaged`);
    return this.#codec.decode(stored, place);
  }

  async #getJson<T>(folder: string, name: string): Promise<T> {
    return JSON.parse(new TextDecoder().decode(await this.#get(folder, name))) as T;
  }

  #list(folder: string, after?: string): ReturnType<ObjectStore['list']> {
    return this.#store.list(`${this.#root}/${folder}`, after);
  }

  async #clear(folder: string): Promise<void> {
    await this.#delete(folder, (await this.#list(folder)).objects);
  }

  async #delete(folder: string, names: readonly string[]): Promise<void> {
    for await (const _ of readAhead(names, (name) => this.#store.delete(`${this.#root}/${folder}/${name}`)));
  }
}
