/** The rules of the extent layer (storage-node/adapters/extents). */
import { type Edit, inCase, type Mutant } from '../mutant.ts';

const CASES = 'test/support/storage/extent-cases.ts';
const DISK_TEST = {
  arena: 'tests',
  hint: { file: 'test/unit/storage-node/adapters/extents/extent-disk.test.ts', title: 'power cut' },
} as const;

function edit(name: string, find: string, replace = ''): Edit {
  return { file: `storage-node/adapters/extents/${name}.ts`, find, replace };
}

function mutant(name: string, rule: string, title: string, ...edits: readonly Edit[]): Mutant {
  return { name, rule, ...inCase(CASES, title), edits };
}

export const EXTENT_MUTANTS: readonly Mutant[] = [
  {
    name: 'extent-not-synced',
    rule: 'An append resolves only when its bytes are durable.',
    ...DISK_TEST,
    edits: [
      edit('extent-disk', ' | (IS_SYNCED_BY_WRITE ? constants.O_DSYNC : 0)'),
      edit('extent-disk', 'if (!IS_SYNCED_BY_WRITE) await handle.sync();'),
    ],
  },
  {
    name: 'extent-name-not-synced',
    rule: "An append resolves only when its file's name is durable.",
    ...DISK_TEST,
    edits: [edit('extent-disk', 'await sync(this.#directory);')],
  },
  mutant(
    'row-before-its-body',
    'A body is durable before its row is stored.',
    'stores a row only',
    edit('extent-batch', 'await Promise.all(this.#writes);'),
  ),
  mutant(
    'pointer-before-its-chunk',
    'A chunk is durable before anything points to it.',
    'points to a chunk only',
    edit('extent-store', 'await extent.written;'),
  ),
  mutant(
    'extent-sector-rewritten',
    'No sector of a file of extents is written twice.',
    'writes no sector twice',
    edit('extent-files', 'file.sizeBytes += padding.length;'),
  ),
  mutant(
    'stale-map-cached',
    'A map that a batch has replaced is not cached again.',
    'caches no map',
    edit('page-maps', 'if (commits === this.#commits)'),
  ),
  mutant(
    'unreadable-sector-spreads',
    'An unreadable sector loses only the bodies in it.',
    'unreadable sector',
    edit('extent-files', 'run.length > 1', 'false'),
  ),
  mutant(
    'short-extent-file-unnoticed',
    'The pages of a missing or short file are suspect at every start.',
    'reports a missing or short',
    edit('extent-store', 'file.sizeBytes < file.summary.sizeBytes', 'false'),
  ),
  mutant(
    'rows-without-summary',
    "A file's summary is written with the rows that point to it.",
    'reports a missing or short',
    edit('page-maps', 'all.push(this.summaryPut(file, summary));', 'void [file, summary];'),
  ),
  mutant(
    'damaged-summary-trusted',
    'A damaged summary makes the whole segment suspect.',
    'summary is damaged',
    edit('format', 'value.length !== SUMMARY_BYTES || !this.#isIntact(key, value)', 'false'),
  ),
  mutant(
    'damaged-map-taken-as-empty',
    'A damaged page map is never taken for an empty one.',
    'damaged map',
    edit('page-maps', 'if (rows === null) this.#damage', 'if (false) this.#damage'),
  ),
  mutant(
    'damaged-map-forgotten',
    'The pages of a damaged map are suspect after the restart.',
    'damaged map',
    edit('page-maps', ', this.summaryPut(never, summary)]', ']'),
  ),
  mutant(
    'damaged-pointer-followed',
    'A pointer to a chunk is followed only if it is intact.',
    'damaged pointer',
    edit('format', '!isChunkPointer(value) || !this.#isIntact(key, value)', '!isChunkPointer(value)'),
  ),
  mutant(
    'shrunk-extent-file-unnoticed',
    'The scrub finds a file that is too short for its rows.',
    'lets the scrub',
    edit('extent-store', 'sizeBytes >= neededBytes', 'true'),
  ),
  mutant(
    'logged-chunk-collected',
    'A file stays while the log points to it.',
    'deletes a file that nothing',
    edit('references', 'if (place === null) continue;', 'continue;'),
  ),
  mutant(
    'extent-file-deleted-before-flush',
    'A file is deleted only when its last reference is durably gone.',
    'only after a flush',
    edit('collector', 'await store.flush();'),
  ),
  mutant(
    'moved-bytes-not-durable',
    'Moved bytes are durable before anything points to them.',
    'points to moved bytes',
    edit('file-move', 'await written;'),
  ),
  mutant(
    'moved-chunk-left-behind',
    "A move points the log's chunks to their new place.",
    'moves a chunk together',
    edit('file-move', 'await maps.commit([], ops);'),
  ),
  mutant(
    'move-revives-chunk',
    'A move does not bring back a chunk that was deleted meanwhile.',
    'revives nothing',
    edit(
      'file-move',
      'values[i] === undefined ? null :',
      'values[i] === undefined ? this.#references.chunks[i] :',
    ),
  ),
  mutant(
    'queued-pointer-missed',
    'The search for references waits for the queued writes. The count and the search both do.',
    'still queued',
    edit(
      'collector',
      'this.#options.between(() => (this.#isStopped ? Promise.resolve() : work().then(resolve, reject)));',
      'void work().then(resolve, reject);',
    ),
  ),
  mutant(
    'retired-extent-reused',
    'No new row or pointer refers to an extent in a retired file.',
    'lets nothing new',
    edit('known-extents', '!file.isRetired && '),
  ),
  mutant(
    'retired-file-appended',
    'A retired file takes no further append.',
    'lets nothing new',
    edit('extent-files', ' && !growing.isRetired'),
  ),
  mutant(
    'overtaken-rows-not-reread',
    'A read of rows whose file is deleted meanwhile is repeated.',
    'repeats a read',
    edit('extent-reads', 'if (removals === files.removals) return false;', 'return false;'),
  ),
  mutant(
    'overtaken-chunks-not-reread',
    'A read of chunks whose file is deleted meanwhile is repeated.',
    'repeats a read',
    edit('extent-reads', 'if (removals !== files.removals) return readRange(parts, query);'),
  ),
  mutant(
    'collected-before-replay',
    'No file is collected before the journal is replayed.',
    'only the journal points to',
    edit('collector', ' || !this.#options.isReplayed()'),
  ),
  mutant(
    'extent-move-fills-disk',
    'Each step of a move checks that the rest fits on the disk.',
    'stops a move',
    edit('collector', '!fits || '),
  ),
  mutant(
    'unreadable-extent-moved',
    'A file that cannot be read is not replaced with zeros.',
    'cannot read for now',
    edit(
      'file-move',
      'await this.#parts.files.read(segment, { file: number, offset, sizeBytes });',
      '(await this.#parts.files.read(segment, { file: number, offset, sizeBytes })) ?? new Uint8Array(sizeBytes);',
    ),
  ),
  mutant(
    'erasure-leaves-extents',
    'An erasure rewrites a file of extents, however little of it is dead.',
    'erases the dead bytes',
    edit('collector', 'conditions, () => true)', 'conditions, () => false)'),
  ),
  mutant(
    'frame-without-position',
    'An encrypted frame is bound to its position.',
    'binds each encrypted',
    edit('encrypted-disk', 'place.writeUInt32BE(frame);'),
  ),
  mutant(
    'frame-without-file',
    'An encrypted frame is bound to its file.',
    'binds each encrypted',
    edit('encrypted-disk', "place.write(name, FRAME_NUMBER_BYTES, 'latin1');"),
    edit('encrypted-disk', ' + name.length'),
  ),
];
