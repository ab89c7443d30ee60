/** Mutants of `tidemark salvage`. */
import type { Mutant } from '../mutant.ts';

const STATES = 'test/unit/cli/features/salvage/states.test.ts';
const NAMES = 'test/unit/cli/features/salvage/names.test.ts';
const DIRECTORIES = 'test/integration/features/salvage/salvage.test.ts';

export const SALVAGE_MUTANTS: readonly Mutant[] = [
  {
    name: 'salvage-splices-histories',
    rule: 'Segments of two histories are never combined.',
    arena: 'tests',
    hint: { file: STATES, title: 'was taken over too' },
    edits: [
      {
        file: 'cli/features/salvage/histories.ts',
        find: 'return whyNotExtends(copy.manifest, manifest, durable) === null;',
        replace: 'return true;',
      },
    ],
  },
  {
    name: 'salvage-cuts-what-was-durable',
    rule: 'A manifest that cuts durable records belongs to another history.',
    arena: 'tests',
    hint: { file: STATES, title: 'has only gone on writing' },
    edits: [
      {
        file: 'cli/features/salvage/histories.ts',
        find: 'const durable = copy.isReadable ?',
        replace: 'const durable = false ?',
      },
    ],
  },
  {
    name: 'salvage-trusts-a-foreign-register',
    rule: 'The manifest register only continues a history.',
    arena: 'tests',
    hint: { file: STATES, title: 'only its register has' },
    edits: [
      {
        file: 'cli/features/salvage/histories.ts',
        find: 'members.every((copy) => continues(accepted, copy))',
        replace: 'true',
      },
    ],
  },
  {
    name: 'salvage-ignores-the-register',
    rule: 'A backtrack counts before it is installed.',
    arena: 'tests',
    hint: { file: STATES, title: 'only the register has the backtrack' },
    edits: [
      {
        file: 'cli/features/salvage/histories.ts',
        find: 'isLater ? accepted : installed',
        replace: 'installed',
      },
    ],
  },
  {
    name: 'salvage-follows-an-old-manifest',
    rule: 'The newest manifest says what was cut.',
    arena: 'tests',
    hint: { file: STATES, title: 'one disk knows of the takeover' },
    edits: [
      {
        file: 'cli/features/salvage/histories.ts',
        find: 'compareManifests(b, a)',
        replace: 'compareManifests(a, b)',
      },
    ],
  },
  {
    name: 'salvage-reads-ghosts-of-sealed-runs',
    rule: 'A segment whose open run has since been sealed is not read.',
    arena: 'tests',
    hint: { file: STATES, title: 'has since been sealed' },
    edits: [
      {
        file: 'cli/features/salvage/histories.ts',
        find: 'return run === null || isSealed(run);',
        replace: 'return false;',
      },
    ],
  },
  {
    name: 'salvage-ignores-other-pgs',
    rule: 'Each PG must cover the state.',
    arena: 'tests',
    hint: { file: STATES, title: 'if one PG lacks a record' },
    edits: [
      {
        file: 'cli/features/salvage/page-sources.ts',
        find: 'if (coverage.of(copy) < contentLsn) continue;',
        replace: '',
      },
    ],
  },
  {
    name: 'salvage-skips-a-missing-lsn',
    rule: 'The records of other PGs prove a range only up to its first gap.',
    arena: 'tests',
    hint: { file: STATES, title: 'if one PG lacks a record' },
    edits: [
      {
        file: 'cli/features/salvage/coverage.ts',
        find: 'if (!listed.has(lsn + 1)) break;',
        replace: 'listed.add(lsn + 1);',
      },
    ],
  },
  {
    name: 'salvage-counts-older-images',
    rule: 'Three segments prove an absence only if their disks are no older than the record.',
    arena: 'tests',
    hint: { file: STATES, title: 'three older images' },
    edits: [
      {
        file: 'cli/features/salvage/coverage.ts',
        find: 'config, options.haveStoppedTogether',
        replace: 'config, true',
      },
    ],
  },
  {
    name: 'salvage-stops-at-the-vdl',
    rule: 'A state is the end of a commit.',
    arena: 'tests',
    hint: { file: STATES, title: 'only partly sent' },
    edits: [
      {
        file: 'cli/features/salvage/whole-states.ts',
        find: 'await this.#newestCommit(firstLsn - 1, bound);',
        replace: '{ lsn: Math.min(bound, this.#history.durableLsn) as Lsn, micros: 1 };',
      },
    ],
  },
  {
    name: 'salvage-guesses-a-branch-point',
    rule: 'A pin that two histories have is not read.',
    arena: 'tests',
    hint: { file: STATES, title: 'branch point is in both' },
    edits: [
      {
        file: 'cli/features/salvage/page-sources.ts',
        find: 'if (epochs.size <= 1) return having;',
        replace: 'return having;',
      },
    ],
  },
  {
    name: 'salvage-tears-a-snapshot',
    rule: 'A snapshot is the end of a commit on these disks.',
    arena: 'tests',
    hint: { file: STATES, title: 'inside a commit of the other' },
    edits: [
      {
        file: 'cli/features/salvage/whole-states.ts',
        find: 'if (point.lsn < floor || point.lsn >= (lastStateOf(run) ?? END)) return state;',
        replace: 'return state;',
      },
    ],
  },
  {
    name: 'salvage-settles-for-empty',
    rule: 'The empty state does not count as the recovery of a written volume.',
    arena: 'tests',
    hint: { file: STATES, title: 'the empty state' },
    edits: [
      {
        file: 'cli/features/salvage/whole-states.ts',
        find: 'return state.pageCount === 0 && (isUnknown || this.#isBehind(state));',
        replace: 'return false;',
      },
    ],
  },
  {
    name: 'salvage-hides-a-failure',
    rule: 'The store lists a volume that was not recovered.',
    arena: 'tests',
    hint: { file: STATES, title: 'on every disk fails' },
    edits: [
      {
        file: 'cli/features/salvage/volume-copy.ts',
        find: "if (this.#found.standing === 'living' && !this.#isTemporary)",
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'salvage-promises-from-old-images',
    rule: 'Only segments that have all that is known to be durable vouch for completeness.',
    arena: 'tests',
    hint: { file: STATES, title: 'promises every commit' },
    edits: [
      {
        file: 'cli/features/salvage/whole-states.ts',
        find: 'copy.isIntact && this.#coverage.of(copy) >= durableLsn',
        replace: 'copy.isIntact',
      },
    ],
  },
  {
    name: 'salvage-promises-from-quarantine',
    rule: 'A quarantined segment does not vouch for completeness.',
    arena: 'tests',
    hint: { file: STATES, title: 'promises every commit' },
    edits: [{ file: 'storage-node/core/salvage.ts', find: ' && !segment.isQuarantined', replace: '' }],
  },
  {
    name: 'salvage-reads-collected-history',
    rule: 'A salvage reads only retained points.',
    arena: 'tests',
    hint: { file: STATES, title: 'collected history' },
    edits: [{ file: 'storage-node/core/salvage.ts', find: 'checkRetained(segment, layer);', replace: '' }],
  },
  {
    name: 'salvage-reads-half-a-copy',
    rule: 'A segment with only a part of its pages is not read.',
    arena: 'tests',
    hint: { file: STATES, title: 'only a part of its pages' },
    edits: [
      { file: 'storage-node/core/salvage.ts', find: 'hydration?.isCopied === false', replace: 'false' },
    ],
  },
  {
    name: 'salvage-reads-under-a-lost-manifest',
    rule: 'A segment that has lost its newest manifest is not read.',
    arena: 'tests',
    hint: { file: STATES, title: 'lost the manifest' },
    edits: [
      {
        file: 'storage-node/core/salvage.ts',
        find: 'compareEpochs(segment.installedBeforeStart, manifest.epoch) > 0',
        replace: 'false',
      },
    ],
  },
  {
    name: 'idle-pg-forgets-its-vdl',
    rule: 'A PG without new records stores its VDL with each retention value.',
    arena: 'tests',
    hint: { file: STATES, title: 'after that history has expired' },
    edits: [
      {
        file: 'storage-node/core/segment/segment.ts',
        find: 'value.dropped || hasOtherPgs',
        replace: 'value.dropped',
      },
    ],
  },
  {
    name: 'salvage-heeds-a-copys-drop',
    rule: 'A drop counts only within its own history.',
    arena: 'tests',
    hint: { file: 'test/unit/cli/features/salvage/states.test.ts', title: 'only the copy has dropped' },
    edits: [
      {
        file: 'cli/features/salvage/other-histories.ts',
        find: 'living === null',
        replace: 'living !== undefined',
      },
    ],
  },
  {
    name: 'salvage-revives-a-dropped-segment',
    rule: "A segment's knowledge of a drop counts.",
    arena: 'tests',
    hint: { file: NAMES, title: 'a dropped segment' },
    edits: [{ file: 'cli/features/salvage/names.ts', find: 'traces.isDropped ||', replace: '' }],
  },
  {
    name: 'salvage-revives-a-flagged-volume',
    rule: 'The drop flag in the register counts.',
    arena: 'tests',
    hint: { file: NAMES, title: 'the drop flag' },
    edits: [
      { file: 'cli/features/salvage/names.ts', find: '?.value.dropped === true', replace: '=== undefined' },
    ],
  },
  {
    name: 'salvage-revives-a-retired-volume',
    rule: 'A retired record counts as a drop.',
    arena: 'tests',
    hint: { file: NAMES, title: 'a retired record' },
    edits: [{ file: 'cli/features/salvage/names.ts', find: 'record?.volume === null ||', replace: '' }],
  },
  {
    name: 'salvage-revives-a-reserved-name',
    rule: 'A name that is reserved for a drop counts as one.',
    arena: 'tests',
    hint: { file: NAMES, title: 'a reserved name' },
    edits: [
      { file: 'cli/features/salvage/names.ts', find: 'droppedIn(named.value) !== null', replace: 'false' },
    ],
  },
  {
    name: 'salvage-revives-a-freed-name',
    rule: 'A volume that has lost its name is dropped.',
    arena: 'tests',
    hint: { file: NAMES, title: 'a freed name' },
    edits: [
      {
        file: 'cli/features/salvage/names.ts',
        find: 'named === undefined ? traces.wasNamed',
        replace: 'named === undefined ? false',
      },
    ],
  },
  {
    name: 'salvage-revives-a-forgotten-volume',
    rule: 'A volume that later forgetting rounds no longer know is not living.',
    arena: 'tests',
    hint: { file: NAMES, title: 'three disks have forgotten' },
    edits: [{ file: 'cli/features/salvage/names.ts', find: 'round > traces.round', replace: 'false' }],
  },
  {
    name: 'salvage-takes-old-tokens',
    rule: 'The newest value of a register counts.',
    arena: 'tests',
    hint: { file: NAMES, title: 'newest tokens' },
    edits: [
      {
        file: 'cli/features/salvage/survey.ts',
        find: 'if (isNewer) this',
        replace: 'if (known === undefined) this',
      },
    ],
  },
  {
    name: 'salvage-writes-through-a-link',
    rule: 'The mirror links only to tables that LevelDB will not write.',
    arena: 'tests',
    hint: { file: DIRECTORIES, title: 'a crash left unfinished' },
    edits: [
      {
        file: 'storage-node/directory-mirror.ts',
        find: "if (found === null || found === 'unused') return",
        replace: 'return',
      },
    ],
  },
];
