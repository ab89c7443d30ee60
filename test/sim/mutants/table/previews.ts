/** Mutants of masks and resets. */
import type { Mutant } from '../mutant.ts';

const MASK = 'compute-node/features/mask/mask-database.ts';
const DERIVED = 'compute-node/features/mask/derived-data.ts';
const PLAN = 'compute-node/features/previews/reset-plan.ts';
const PREVIEWS = 'compute-node/features/previews/previews.ts';
const REPLACE = 'compute-node/features/previews/replace-volume.ts';
const MASK_TESTS = 'test/unit/compute-node/features/mask/database.test.ts';
const LEFTOVERS = 'compute-node/features/mask/leftovers.ts';
const LEFTOVER_TESTS = 'test/unit/compute-node/features/mask/leftovers.test.ts';
const LIVE = 'compute-node/engine/database-file/live-pages.ts';
const LIVE_TESTS = 'test/unit/compute-node/engine/database-file/live-pages.test.ts';
const RESET_TESTS = 'test/integration/features/previews/previews.test.ts';

export const PREVIEW_MUTANTS: readonly Mutant[] = [
  {
    name: 'mask-keeps-old-cells',
    rule: 'A masked copy is rewritten from its live rows, so no page keeps an original value.',
    arena: 'tests',
    hint: { file: MASK_TESTS, title: 'no byte of a masked' },
    edits: [
      {
        file: MASK,
        find: 'this.#connected(file, (db) => this.#rewrite(db, target));',
        replace: 'target.truncate(0); copy(file, target);',
      },
    ],
  },
  {
    name: 'mask-keeps-indexed-words',
    rule: 'A mask rebuilds or empties every full-text index.',
    arena: 'tests',
    hint: { file: MASK_TESTS, title: 'removes old words' },
    edits: [{ file: DERIVED, find: 'rebuild(db, name, definition);', replace: '' }],
  },
  {
    name: 'mask-keeps-index-samples',
    rule: "A mask removes the samples of index keys from SQLite's statistics.",
    arena: 'tests',
    hint: { file: MASK_TESTS, title: 'removes samples' },
    edits: [
      {
        file: DERIVED,
        find: "if (index.kind !== 'text') scrub",
        replace: "if (index.kind === 'rtree') scrub",
      },
    ],
  },
  {
    name: 'mask-publishes-leftovers',
    rule: 'A mask that leaves removed values elsewhere makes no copy.',
    arena: 'tests',
    hint: { file: LEFTOVER_TESTS, title: 'accepts only the column' },
    edits: [{ file: MASK, find: 'if (found.length > 0) throw leftovers(found);', replace: '' }],
  },
  {
    name: 'mask-searches-one-share',
    rule: 'The search for leftovers covers every share of the removed values.',
    arena: 'tests',
    hint: { file: LEFTOVER_TESTS, title: 'finds the one copy' },
    edits: [{ file: LEFTOVERS, find: 'if (rest.length === 0) break;', replace: 'break;' }],
  },
  {
    name: 'export-keeps-deleted-rows',
    rule: 'An export has no free pages and no unused space.',
    arena: 'tests',
    hint: { file: LIVE_TESTS, title: 'exports none' },
    edits: [{ file: LIVE, find: 'data: this.#cleaned(stored)', replace: 'data: stored.data' }],
  },
  {
    name: 'sync-omits-reused-page',
    rule: 'A sync sends a page that has left the free list, even if its stored bytes are the same.',
    arena: 'tests',
    hint: { file: LIVE_TESTS, title: 'returns to use' },
    edits: [
      { file: LIVE, find: 'now !== ROLE.free && now !== listed(earlier.#roles[page])', replace: 'false' },
    ],
  },
  {
    name: 'sync-omits-longer-last-page',
    rule: 'A sync sends the last page of an overflow chain that a new cell or link enters.',
    arena: 'tests',
    hint: { file: LIVE_TESTS, title: 'keeps all rows' },
    edits: [{ file: LIVE, find: 'differing.add(await this.#endOfChain(page))', replace: 'void page' }],
  },
  {
    name: 'uncommitted-mask-accepted',
    rule: 'A mask that leaves its transaction open is refused, because it would be rolled back.',
    arena: 'tests',
    hint: { file: MASK_TESTS, title: 'refuses' },
    edits: [{ file: MASK, find: 'lib.c.sqlite3_get_autocommit(db.pointer) !== 0', replace: 'true' }],
  },
  {
    name: 'reset-unmasks-a-volume',
    rule: 'A masked volume is reset only with a mask.',
    arena: 'tests',
    hint: { file: RESET_TESTS, title: 'never lets original' },
    edits: [{ file: PLAN, find: 'origin.isMasked === true && !isMasked', replace: 'false' }],
  },
  {
    name: 'reset-replaces-any-volume',
    rule: 'A reset replaces only a volume that was made from its source.',
    arena: 'tests',
    hint: { file: RESET_TESTS, title: 'replaces only a volume' },
    edits: [
      { file: PLAN, find: '!(await isMadeFrom(context, lineage, from.point.volume))', replace: 'false' },
    ],
  },
  {
    name: 'reset-loses-a-late-snapshot',
    rule: 'The name moves only if each acknowledged snapshot has a keeper.',
    arena: 'tests',
    hint: { file: RESET_TESTS, title: 'gives way to a change' },
    edits: [
      {
        file: PLAN,
        find: '!isDeepStrictEqual(snapshots, plan.snapshots)',
        replace: 'false',
      },
    ],
  },
  {
    name: 'reset-drops-a-possible-successor',
    rule: 'The new volume is cleaned up only when it is certain that it cannot get the name.',
    arena: 'tests',
    hint: { file: RESET_TESTS, title: '"isApplied":true,"isSettled":false' },
    edits: [{ file: PREVIEWS, find: "if (!isTidemarkError(error, 'OUTCOME_UNKNOWN'))", replace: '' }],
  },
  {
    name: 'reset-reuses-lsns',
    rule: "The new volume's LSNs continue above the old one's, so session tokens stay valid.",
    arena: 'tests',
    hint: { file: RESET_TESTS, title: 'lets an idle connection' },
    edits: [
      {
        file: REPLACE,
        find: 'openAboveLsn: toLsn(opened.log.headLsn + directory.cluster.constants.lal),',
        replace: '',
      },
    ],
  },
];
