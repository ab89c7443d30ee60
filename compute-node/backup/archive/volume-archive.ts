/**
 * The objects of one backup of one volume. Every name ends with the hash of the object's bytes, so no object
 * is ever replaced, and damage shows when it is read.
 *
 *     pieces/…                     a log, or the list of a copy's parts (src/backup/piece.ts)
 *     parts/LSN_COPY/NUMBER_HASH   pages of a copy
 *     labels/EPOCH_SEQUENCE_HASH   label.ts
 */
import { Catalogue } from '../../../src/backup/catalogue.ts';
import { type Piece, type PieceShape, parsePiece, sortable, stemOf } from '../../../src/backup/piece.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { ObjectStore } from '../../../src/env/object-store.ts';
import type { Lsn, VolumeId } from '../../../src/log/lsn.ts';
import type { ObjectCodec } from './codec.ts';
import type { BackupLabel } from './label.ts';
import { putChecked } from './put-checked.ts';
import { readAhead } from './read-ahead.ts';

export interface ArchivePlace {
  readonly name: string;
  readonly volume: VolumeId;
  /** Counts the histories that there were under this volume id (src/backup/states.ts). */
  readonly generation: number;
}

/** A backup as the store lists it. */
export interface ArchiveSurvey {
  readonly archive: VolumeArchive;
  readonly catalogue: Catalogue;
  /** null: there is none yet, or none can be read. */
  readonly label: BackupLabel | null;
  /** A label newer than `label` is listed and cannot be read. */
  readonly hasDamagedLabel?: boolean;
}

interface CopyIndex {
  readonly folder: string;
  readonly parts: readonly string[];
}

export const VOLUMES_FOLDER = 'v1/volumes';
const LABEL_NAME = /^\d{16}_\d{16}_[0-9a-f]+$/;
/** Whoever has just listed the one before the newest can still read it. */
const KEPT_LABELS = 2;

/** There were later commits than the newest that can be restored: something is missing. */
export function isCutOff({ catalogue, label }: ArchiveSurvey): boolean {
  const newestLsn = catalogue.newest?.lsn ?? -1;
  const known = [...catalogue.pieces, ...(label?.damaged ?? []).flatMap((name) => parsePiece(name) ?? [])];
  return (label?.checkedLsn ?? -1) > newestLsn || known.some(({ to }) => to.lsn > newestLsn);
}

export class VolumeArchive {
  readonly place: ArchivePlace;
  /** Tells backups of one name apart. */
  readonly id: string;
  readonly #store: ObjectStore;
  readonly #codec: ObjectCodec;
  readonly #root: string;
  #ownLabel: string | null = null;
  /** Of an upload that may be there, and was not read back. */
  #doubtfulKey: string | null = null;

  constructor(store: ObjectStore, codec: ObjectCodec, place: ArchivePlace) {
    this.#store = store;
    this.#codec = codec;
    this.place = place;
    this.id = `${place.volume}.${place.generation}`;
    this.#root = `${VOLUMES_FOLDER}/${place.name}/${this.id}`;
  }

  async survey(): Promise<ArchiveSurvey> {
    // In this order, the label tells of no piece that came after the listing.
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

  /** The piece appears when all its parts are there. `id`: of this attempt alone. */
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
      // One request of thousands that fails is no reason to begin anew.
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

  /** Rejects CORRUPT when it is missing or damaged, as all reads do. */
  readLog({ name }: Piece): Promise<Uint8Array> {
    return this.#get('pieces', name);
  }

  async *readCopy({ name }: Piece): AsyncGenerator<Uint8Array> {
    const { folder, parts } = await this.#getJson<CopyIndex>('pieces', name);
    yield* readAhead(parts, (part) => this.#get(folder, part));
  }

  /** Those of them that are missing or damaged. Parts are not looked at. */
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

  async putLabel(label: BackupLabel): Promise<void> {
    const stem = `${sortable(label.epoch)}_${sortable(label.sequence)}`;
    this.#ownLabel = await this.#put('labels', stem, Buffer.from(JSON.stringify(label)));
    // A store that deletes nothing must still get its backup.
    await this.#delete('labels', (await this.#labelNames()).slice(KEPT_LABELS)).catch(() => undefined);
  }

  /** The label that was last put from here is gone: one request tells that a store was emptied or exchanged. */
  async hasLostLabel(): Promise<boolean> {
    return (
      this.#ownLabel !== null && (await this.#store.get(`${this.#root}/labels/${this.#ownLabel}`)) === null
    );
  }

  deletePieces(pieces: readonly Piece[]): Promise<void> {
    return this.#delete(
      'pieces',
      pieces.map(({ name }) => name),
    );
  }

  /** Of copies of those states, whether they were ever finished or not. */
  async deleteParts(isExpired: (lsn: Lsn) => boolean): Promise<void> {
    for (const folder of (await this.#list('parts')).folders)
      if (isExpired(Number.parseInt(folder, 10) as Lsn)) await this.#clear(`parts/${folder}`);
  }

  /** The labels last: they say that it is to go, should this be interrupted. */
  async deleteAll(): Promise<void> {
    await this.#clear('pieces');
    await this.deleteParts(() => true);
    await this.#clear('labels');
  }

  async #label(): Promise<Pick<ArchiveSurvey, 'label' | 'hasDamagedLabel'>> {
    let hasDamagedLabel = false;
    for (const name of await this.#labelNames()) {
      try {
        return { label: await this.#getJson<BackupLabel>('labels', name), hasDamagedLabel };
      } catch (error) {
        if (!isTidemarkError(error, 'CORRUPT')) throw error;
        // A label that was replaced since the listing is not damaged.
        hasDamagedLabel ||= (await this.#labelNames()).includes(name);
      }
    }
    return { label: null, hasDamagedLabel };
  }

  /** The newest first. */
  async #labelNames(): Promise<readonly string[]> {
    const { objects } = await this.#list('labels');
    return objects
      .filter((name) => LABEL_NAME.test(name))
      .sort()
      .reverse();
  }

  async #putPiece(shape: PieceShape, content: Uint8Array): Promise<Piece> {
    return parsePiece(await this.#put('pieces', stemOf(shape), content)) as Piece;
  }

  /** Resolves with its name. */
  async #put(folder: string, stem: string, content: Uint8Array): Promise<string> {
    const place = `${this.#root}/${folder}/${stem}`;
    // A store that takes objects and gives none back is not to get a further one with each attempt.
    if (this.#doubtfulKey !== null) await this.#store.get(this.#doubtfulKey);
    this.#doubtfulKey = null;
    const stored = await this.#codec.encode(content, place);
    const hash = await this.#codec.hash(stored);
    const key = `${place}_${hash}`;
    await putChecked(this.#store, key, stored).catch(async (error: unknown) => {
      this.#doubtfulKey = key;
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

  #list(folder: string): ReturnType<ObjectStore['list']> {
    return this.#store.list(`${this.#root}/${folder}`);
  }

  async #clear(folder: string): Promise<void> {
    await this.#delete(folder, (await this.#list(folder)).objects);
  }

  async #delete(folder: string, names: readonly string[]): Promise<void> {
    for await (const _ of readAhead(names, (name) => this.#store.delete(`${this.#root}/${folder}/${name}`)));
  }
}
