/**
 * Mutants of what a storage node keeps through crashes and damage: journal, hard state, quarantine and
 * checksums.
 */
import type { Mutant } from '../mutant.ts';
import { RESTARTS } from './biases.ts';

const SEGMENT = 'storage-node/core/segment/segment.ts';
const RECOVERY = 'storage-node/core/recovery/recovery.ts';
const JOURNAL = 'storage-node/adapters/journal.ts';
const JOURNAL_RECOVERY = 'storage-node/adapters/journal-recovery.ts';
const JOURNAL_ENTRY = 'storage-node/adapters/journal-entry.ts';
const FENCE = 'compute-node/log/take-over/fence.ts';
const DIVIDED_STORE = 'storage-node/driver/divided-store.ts';
const VALUES = 'storage-node/core/api/values.ts';
const CODEC = 'src/log/codec.ts';
const ENVELOPE = 'src/base/envelope.ts';

export const STORAGE: readonly Mutant[] = [
  {
    name: 'epoch-not-durable',
    rule: 'The promise of an epoch survives a restart.',
    arena: 'cluster',
    hint: RESTARTS,
    edits: [
      {
        file: SEGMENT,
        find: "return [this.#hardStates.put('promise', encodeEpoch(epoch))];",
        replace: 'return [];',
      },
    ],
  },
  {
    name: 'promise-kept-in-leveldb-only',
    rule: 'Promises are kept in the hard state, because LevelDB alone may lose acknowledged data.',
    arena: 'tests',
    hint: { file: 'test/unit/storage-node/core/writes/take-over.test.ts', title: 'LevelDB loses everything' },
    edits: [
      {
        file: SEGMENT,
        find: "return [this.#hardStates.put('promise', encodeEpoch(epoch))];",
        // The first promise stays as it is: its batch also writes to the log store, and no batch may span both stores.
        replace:
          "const value = encodeEpoch(epoch); return [this.manifest === null ? this.#hardStates.put('promise', value) : { kind: 'home', key: this.keys.round(NO_LSN), value }];",
      },
      {
        file: RECOVERY,
        find: '    const endLsn = trailingLsn(key);\n',
        replace:
          '    const endLsn = trailingLsn(key);\n    if (endLsn === NO_LSN) {\n      const promise = decodeEpoch(value);\n      if (compareEpochs(promise, segment.promised) > 0) segment.promise(promise);\n    }\n',
      },
    ],
  },
  {
    name: 'quarantine-off',
    rule: 'A segment that has less than it acknowledged reports this, so the absence of a record there proves nothing.',
    arena: 'members',
    edits: [
      { file: SEGMENT, find: 'return this.quarantine !== null;', replace: 'return false;' },
      {
        file: FENCE,
        find: 'return promise.intact && promise.watermark <= promise.scl;',
        replace: 'return promise.intact;',
      },
    ],
  },
  {
    name: 'watermark-off',
    rule: 'The watermark is kept apart from the log and by peers, so a node detects lost records at startup.',
    arena: 'losses',
    edits: [
      {
        file: RECOVERY,
        find: 'watermark: watermark ?? NO_LSN,',
        replace: 'watermark: NO_LSN,',
      },
      {
        file: 'storage-node/core/recovery/rollback-detection.ts',
        find: 'if (lapses.length > 0 || isOldImage || isRolledBack) {',
        replace: 'if (lapses.length < 0) {',
      },
    ],
  },
  {
    name: 'quarantined-inventory-counts',
    rule: 'Recovery does not treat a record that a quarantined segment lacks as absent.',
    arena: 'inventories',
    edits: [
      {
        file: FENCE,
        find: 'return promise.intact && promise.watermark <= promise.scl;',
        replace: 'return true;',
      },
    ],
  },
  {
    name: 'journal-not-replayed',
    rule: 'Write batches that LevelDB lost are replayed from the journal at startup.',
    arena: 'pages',
    edits: [
      {
        file: RECOVERY,
        find: 'yield* replayChunks(ctx, segment, journaled);',
        replace: ';',
      },
    ],
  },
  {
    name: 'torn-tail-taken-for-damage',
    rule: 'A torn entry that was never known to be synced is not damage.',
    arena: 'journal',
    edits: [{ file: JOURNAL_RECOVERY, find: '    lastFound - 1,\n', replace: '    lastFound + 1,\n' }],
  },
  {
    name: 'damage-taken-for-torn-tail',
    rule: 'An invalid entry at or below one known synced is damage.',
    arena: 'journal',
    edits: [
      {
        file: JOURNAL_RECOVERY,
        find: 'damaged: gaps.length > 0 || hardState.findings.length > 0,',
        replace: 'damaged: false,',
      },
    ],
  },
  {
    name: 'journal-checksum-unchecked',
    rule: 'A journal entry counts only if its checksum is valid.',
    arena: 'journal',
    edits: [{ file: JOURNAL_ENTRY, find: 'if (checksum !== header.checksum) return false;', replace: '' }],
  },
  {
    name: 'unsynced-entry-believed',
    rule: 'The newest entry may be only in the page cache, so it is rewritten before the node relies on it.',
    arena: 'journal',
    edits: [
      {
        file: JOURNAL,
        find: 'if (state.unproven !== null) await journal.#writeAgain(state.unproven);',
        replace: '',
      },
    ],
  },
  {
    name: 'ring-reused-before-flush',
    rule: 'Ring space is reused only when its home ops are in LevelDB’s tables and its hard-state ops are in both copies.',
    arena: 'journal',
    edits: [
      {
        file: JOURNAL,
        find: 'this.#ring.release(Math.min(this.#storeFlushed, this.#hardStateThrough));',
        replace: 'this.#ring.release(this.#writtenSequence);',
      },
      {
        file: JOURNAL,
        find: 'this.#storeFlushed = Math.max(this.#storeFlushed, through);',
        replace: 'this.#storeFlushed = Math.max(this.#storeFlushed, this.#writtenSequence);',
      },
    ],
  },
  {
    name: 'store-not-flushed-at-checkpoint',
    rule: 'LevelDB is synced before ring space is reused.',
    arena: 'journal',
    edits: [
      {
        file: JOURNAL,
        find: '      await this.#options.flushStore();\n      this.#storeFlushed = Math.max(',
        replace: '      this.#storeFlushed = Math.max(',
      },
    ],
  },
  {
    name: 'pages-flushed-in-place-of-the-log',
    rule: 'The part of the store that has the log is flushed before ring space is reused.',
    arena: 'journal',
    edits: [{ file: DIVIDED_STORE, find: 'return this.#log.flush()', replace: 'return this.#pages.flush()' }],
  },
  {
    name: 'store-divided-before-its-copy-is-durable',
    rule: 'Data that moves to another part of the store is flushed there before the original is deleted.',
    arena: 'journal',
    edits: [
      { file: 'storage-node/old-formats/undivided-store.ts', find: '    await log.flush();\n', replace: '' },
    ],
  },
  {
    name: 'log-collected-before-its-rounds-are-flushed',
    rule: 'Log records are deleted only when no crash can lose the rounds that replace them.',
    arena: 'tests',
    hint: { file: 'test/unit/storage-node/core/pages/collect.test.ts', title: 'until they are flushed' },
    edits: [
      {
        file: 'storage-node/core/segment/stored-log.ts',
        find: 'return this.#spareThrough;',
        replace: 'return this.#neededFrom;',
      },
    ],
  },
  {
    name: 'pages-made-ahead-of-the-journal',
    rule: 'Only journaled records are coalesced, because the log store may lose what the page store keeps.',
    arena: 'pages',
    edits: [{ file: 'storage-node/core/pages/coalesce.ts', find: '  yield* journaled();\n', replace: '' }],
  },
  {
    name: 'log-left-behind-the-pages',
    rule: 'At startup, coalesced records that the log store lost are restored from the journal.',
    arena: 'pages',
    edits: [{ file: RECOVERY, find: 'at < lostLog.length;', replace: 'false;' }],
  },
  {
    name: 'lost-round-not-noticed',
    rule: 'Coalescing rounds form a chain, and a round that LevelDB lost from the middle is coalesced again.',
    arena: 'tests',
    hint: { file: 'test/unit/storage-node/core/pages/reads.test.ts', title: 'after a lost round' },
    edits: [
      {
        file: RECOVERY,
        find: 'if (broken.length === 0 && mark?.fromLsn === baseLsn) {',
        replace: 'if (broken.length === 0 && mark !== null) {',
      },
    ],
  },
  {
    name: 'store-values-not-bound-to-their-key',
    rule: 'The checksum of a stored value covers its key: page and LSN.',
    arena: 'codec',
    edits: [
      {
        file: VALUES,
        find: 'return (bytes, seed) => this.#crc32(bytes, this.#crc32(key, seed));',
        replace: 'return (bytes, seed) => this.#crc32(bytes, seed);',
      },
    ],
  },
  {
    name: 'record-checksum-unchecked',
    rule: 'A record’s own checksum is verified wherever the record is received.',
    arena: 'codec',
    edits: [
      {
        file: CODEC,
        find: 'if (found !== checksum)',
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'record-checksum-without-page',
    rule: 'A record’s checksum covers its page.',
    arena: 'codec',
    edits: [
      {
        file: CODEC,
        find: 'checkedView.setUint32(24, page);',
        replace: 'checkedView.setUint32(24, 0);',
      },
    ],
  },
  {
    name: 'record-checksum-without-lsn',
    rule: 'A record’s checksum covers its LSN and backlink.',
    arena: 'codec',
    edits: [
      {
        file: CODEC,
        find: 'checkedView.setFloat64(0, lsn);',
        replace: 'checkedView.setFloat64(0, 0);',
      },
      {
        file: CODEC,
        find: 'checkedView.setFloat64(8, prevLsn);',
        replace: 'checkedView.setFloat64(8, 0);',
      },
    ],
  },
  {
    name: 'record-checksum-without-birth-epoch',
    rule: 'A record’s checksum covers volume, PG and birth epoch.',
    arena: 'codec',
    edits: [
      {
        file: CODEC,
        find: 'return crc32(textEncoder.encode(`${volume}\\n${pg}\\n${birthEpoch.number}\\n${birthEpoch.writerId}`));',
        replace: 'return crc32(textEncoder.encode(`${volume}`));',
      },
    ],
  },
  {
    name: 'envelope-checksum-unchecked',
    rule: 'Every stored or transmitted value has a checksum, which is verified.',
    arena: 'codec',
    edits: [
      {
        file: ENVELOPE,
        find: 'if (checksum(payload, seedOf(format)) !== stated) {',
        replace: 'if (false) {',
      },
    ],
  },
  {
    name: 'envelope-kinds-not-distinguished',
    rule: 'A valid value of one kind is never decoded as another kind.',
    arena: 'codec',
    edits: [
      {
        file: ENVELOPE,
        find: 'return (format.tag << 8) | format.version;',
        replace: 'return format.version;',
      },
    ],
  },
];
