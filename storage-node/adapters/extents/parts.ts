/** What the readers, the writer and the collector of extents share. */
import { KIB, MIB } from '../../../src/base/limits.ts';
import type { KvStore } from '../../../src/env/env.ts';
import type { ExtentFiles } from './extent-files.ts';
import type { ExtentFormat } from './format.ts';
import type { KnownExtents } from './known-extents.ts';
import type { PageMaps } from './page-maps.ts';

export interface ExtentLimits {
  /** Fewer bytes than this are not worth a sync of their own, and stay in the journal and in LevelDB. */
  readonly extentBytes: number;
  /** A file gets no further append once it has this size. A rewrite needs room for one file. */
  readonly fileBytes: number;
  /** Further rows of a map's pages become ordinary entries, because each change rewrites the whole map. */
  readonly mapRows: number;
  /** The size of the cache of page maps. */
  readonly cachedMapBytes: number;
  /** A file with fewer dead bytes is not rewritten, because each rewrite costs a flush. */
  readonly deadBytes: number;
}

export const DEFAULT_EXTENT_LIMITS: ExtentLimits = {
  extentBytes: 32 * KIB,
  fileBytes: 32 * MIB,
  mapRows: 2_048,
  cachedMapBytes: 4 * MIB,
  deadBytes: 64 * KIB,
};

export interface ExtentParts {
  /** The layers below, which have no rows. */
  readonly store: KvStore & { flush(): Promise<void> };
  readonly files: ExtentFiles;
  readonly maps: PageMaps;
  readonly known: KnownExtents;
  readonly format: ExtentFormat;
  readonly limits: ExtentLimits;
}
