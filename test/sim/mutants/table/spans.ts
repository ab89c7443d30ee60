/** Mutants of large commits, which are sent inside a span. */
import type { Mutant, SeedBias } from '../mutant.ts';

const WRITER = 'compute-node/log/write/writer.ts';
const MANIFESTS = 'compute-node/cluster/manifests.ts';
const PAGE_CACHE = 'compute-node/engine/worker/vfs/page-cache.ts';
const SECTOR_FILE = 'compute-node/engine/scratch/sector-file.ts';
const SCRATCH_TESTS = 'test/unit/compute-node/engine/scratch/files.test.ts';
const OFTEN: SeedBias = { scenario: { largeCommits: 0.8 } };

export const SPAN_MUTANTS: readonly Mutant[] = [
  {
    name: 'span-not-declared',
    rule: 'A span is in the committed manifest before its first record is sent.',
    arena: 'cluster',
    hint: OFTEN,
    edits: [
      { file: WRITER, find: 'this.#manifests.declare(this.#span);', replace: '' },
      { file: WRITER, find: ' && this.manifest.span === this.#span', replace: '' },
    ],
  },
  {
    name: 'half-a-span-shown',
    rule: 'If the log ends inside a span, the new run continues from the state before the span.',
    arena: 'cluster',
    hint: OFTEN,
    edits: [{ file: MANIFESTS, find: 'closed.lastCommitLsn ?? found.vdl', replace: 'found.vdl' }],
  },
  {
    name: 'cached-page-outlives-a-span',
    rule: 'A large commit ends the validity of the cached versions of its pages.',
    arena: 'cluster',
    hint: OFTEN,
    edits: [{ file: PAGE_CACHE, find: 'this.#shared.supersede(page, commit.afterLsn + 1);', replace: ';' }],
  },
  {
    name: 'fetched-page-outlives-a-span',
    rule: 'A page that is fetched while a large commit changes it is valid only before that commit.',
    arena: 'cluster',
    hint: OFTEN,
    edits: [{ file: PAGE_CACHE, find: 'Math.min(through, large?.afterLsn ?? through)', replace: 'through' }],
  },
  {
    name: 'replica-cache-outlives-a-span',
    rule: 'A read replica empties its cache before it shows a large commit.',
    arena: 'cluster',
    hint: OFTEN,
    edits: [
      {
        file: 'compute-node/engine/cache/shared-pages.ts',
        find: 'if (span !== undefined) this.clear(span.lastLsn);',
        replace: '',
      },
    ],
  },
  {
    name: 'sent-span-reported-as-failed',
    rule: 'A client is told that its large commit failed only if the last part was never released.',
    arena: 'tests',
    hint: { file: 'test/unit/compute-node/engine/large-commit-source.test.ts', title: 'last part' },
    edits: [
      {
        file: 'compute-node/engine/large-commit-source.ts',
        find: 'this.#isAbandoned = this.#releasedCount < this.count;',
        replace: 'this.#isAbandoned = true;',
      },
    ],
  },
  {
    name: 'scratch-counter-reused',
    rule: 'The cipher of a scratch file never uses a counter twice, not even after a failed write.',
    arena: 'tests',
    hint: { file: SCRATCH_TESTS, title: 'never uses a counter' },
    edits: [
      {
        file: 'src/adapters/encryption/sector-stream.ts',
        find: 'this.#position += sectors.length / PAGE_SIZE_BYTES;',
        replace: 'return this.decrypt(sectors, this.#position);',
      },
    ],
  },
  {
    name: 'scratch-batch-lost',
    rule: 'The sectors of a scratch file stay in memory until their whole batch is written.',
    arena: 'tests',
    hint: { file: SCRATCH_TESTS, title: 'loses nothing in a failed write' },
    edits: [
      {
        file: SECTOR_FILE,
        find: 'const encrypted = this.#stream.encrypt(plain);',
        replace: 'const encrypted = this.#stream.encrypt(plain); this.#batch.clear();',
      },
    ],
  },
  {
    name: 'scratch-damage-unnoticed',
    rule: 'Every sector that is read from a scratch file is verified, also one that is read ahead.',
    arena: 'tests',
    hint: { file: SCRATCH_TESTS, title: 'neighbours of a damaged sector' },
    edits: [{ file: SECTOR_FILE, find: 'count: intact, bytes', replace: 'count, bytes' }],
  },
];
