/** Lists and opens a store's backups, of any cluster. Each is in `v1/volumes/NAME/VOLUME-ID.GENERATION/`. */
import type { MasterKeys } from '../../../../src/adapters/encryption/master-keys.ts';
import { openObjectStore } from '../../../../src/adapters/object-store/open.ts';
import { VOLUME_NAME_PATTERN } from '../../../../src/base/limits.ts';
import type { ObjectStore } from '../../../../src/env/object-store.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import { type ObjectCodec, objectCodec } from './codec.ts';
import { DataKeys } from './data-keys.ts';
import { type ArchivePlace, type ArchiveSurvey, VOLUMES_FOLDER, VolumeArchive } from './volume-archive.ts';

const ID = /^([\w-]+)\.(\d+)$/;

export class Archive {
  readonly store: ObjectStore;
  readonly codec: ObjectCodec;

  constructor(store: ObjectStore, codec: ObjectCodec) {
    this.store = store;
    this.codec = codec;
  }

  async names(): Promise<readonly string[]> {
    const { folders } = await this.store.list(VOLUMES_FOLDER);
    return folders.filter((name) => VOLUME_NAME_PATTERN.test(name)).sort();
  }

  /** Returns the backups of all volumes that ever had this name, newest generation first. */
  async named(name: string): Promise<readonly VolumeArchive[]> {
    const { folders } = await this.store.list(`${VOLUMES_FOLDER}/${name}`);
    return folders
      .flatMap((folder) => {
        const [, volume, generation] = ID.exec(folder) ?? [];
        if (volume === undefined) return [];
        return this.at({ name, volume: volume as VolumeId, generation: Number(generation) });
      })
      .sort((a, b) => b.place.generation - a.place.generation);
  }

  /** Surveys the backups of one name, or of all names if it is null. Omits empty backups. */
  async survey(name: string | null): Promise<readonly ArchiveSurvey[]> {
    const surveys: ArchiveSurvey[] = [];
    for (const each of name === null ? await this.names() : [name])
      for (const archive of await this.named(each)) surveys.push(await archive.survey());
    return surveys.filter(({ catalogue, label }) => label !== null || catalogue.pieces.length > 0);
  }

  at(place: ArchivePlace): VolumeArchive {
    return new VolumeArchive(this.store, this.codec, place);
  }
}

export interface OpenedArchive {
  readonly archive: Archive;
  readonly keys: DataKeys;
}

/** Opens the archive without sending a request to the store. Rejects with BAD_REQUEST. */
export async function openArchive(url: string, masters: MasterKeys | null): Promise<OpenedArchive> {
  return archiveIn(await openObjectStore(url), masters);
}

export function archiveIn(store: ObjectStore, masters: MasterKeys | null): OpenedArchive {
  const keys = new DataKeys(store, masters);
  return { archive: new Archive(store, objectCodec(keys)), keys };
}
