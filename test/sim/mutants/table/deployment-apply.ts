/**
 * Mutants of how a deployment plans, follows and verifies, of what its switch requires, and of what continues after
 * it (docs/internals/deployments.md).
 */
import { inCase, type Mutant } from '../mutant.ts';

const PLANNING_CASES = 'test/support/features/deploy/deployment-cases/planning.ts';
const APPLYING_CASES = 'test/support/features/deploy/deployment-cases/applying.ts';
const SWITCHING_CASES = 'test/support/features/deploy/deployment-cases/switching.ts';
const CONTINUING_CASES = 'test/support/features/deploy/deployment-cases/continuing.ts';
const VOLATILE = 'compute-node/features/diff/volatile.ts';
const MAPPER = 'compute-node/features/deploy/plan/mapper.ts';
const RULES = 'compute-node/features/deploy/rules/rules.ts';
const PLANNING = 'compute-node/features/deploy/rules/planning.ts';
const APPLIER = 'compute-node/features/deploy/apply/applier.ts';
const WRITER = 'compute-node/features/deploy/apply/row-writer.ts';
const STEP = 'compute-node/features/deploy/apply/step.ts';
const SESSION = 'compute-node/features/deploy/session.ts';
const VERIFY = 'compute-node/features/deploy/check/verify.ts';
const COMMANDS = 'compute-node/features/deploy/deployments.ts';
const SWITCH = 'compute-node/features/deploy/switch.ts';
const DROPPED = 'compute-node/features/backup/closed/dropped.ts';
const STREAM = 'compute-node/features/changes/switches.ts';
const MERGE = 'compute-node/features/diff/merge/divergence.ts';

export const DEPLOYMENT_APPLY_MUTANTS: readonly Mutant[] = [
  {
    name: 'map-reads-the-clock',
    rule: 'A map reads the clock only for a new column, because it must give the same row when the row is changed later.',
    ...inCase(PLANNING_CASES, 'no function of one row'),
    edits: [
      {
        file: VOLATILE,
        find: 'isRandom(tokens) || readsClock(tokens)',
        replace: 'isRandom(tokens)',
      },
    ],
  },
  {
    name: 'map-calls-an-impure-function',
    rule: 'A map may call only deterministic functions.',
    ...inCase(PLANNING_CASES, 'no function of one row'),
    edits: [{ file: MAPPER, find: 'if (called !== undefined)', replace: 'if (false)' }],
  },
  {
    name: 'moved-data-not-refused',
    rule: 'Green does not follow while a new table without a map may hold data of a dropped table or column.',
    ...inCase(PLANNING_CASES, 'green may miss writes'),
    edits: [{ file: RULES, find: 'refuseMovedData(forward, migration, request);', replace: '' }],
  },
  {
    name: 'stale-trigger-table-not-refused',
    rule: 'Green does not follow while a new trigger maintains a table that would miss the writes of blue.',
    ...inCase(PLANNING_CASES, 'green may miss writes'),
    edits: [{ file: RULES, find: 'refuseStaleData(green, forward.tables, request.own);', replace: '' }],
  },
  {
    name: 'rollback-promised-without-a-way-back',
    rule: 'A rollback is promised to keep writes only if every row and value returns to blue.',
    ...inCase(PLANNING_CASES, 'split in two'),
    edits: [{ file: PLANNING, find: 'requireWayBack(forward, back, userMapsBack);', replace: '' }],
  },
  {
    name: 'rowids-of-a-rebuilt-table-trusted',
    rule: 'Rows are found by rowid only in a table whose rowids the migration has kept.',
    ...inCase(PLANNING_CASES, 'copies no rowids'),
    edits: [{ file: RULES, find: 'rebuilt.push(table.target.name);', replace: 'void table;' }],
  },
  {
    name: 'diverged-shadow-tables-copied',
    rule: 'The shadow tables of an index are copied only if the migration has left them unchanged.',
    ...inCase(PLANNING_CASES, 'copies no shadow tables'),
    edits: [{ file: RULES, find: 'divergedIndexes.push(index);', replace: 'void index;' }],
  },
  {
    name: 'cursor-committed-before-its-step',
    rule: 'The changes of a step and the cursor after them are committed together.',
    ...inCase(APPLYING_CASES, 'breaks a new constraint'),
    edits: [
      { file: APPLIER, find: "{ sql: 'BEGIN', args: [] },", replace: '' },
      {
        file: APPLIER,
        find: 'for (const changes of tables.toReversed()) await this.#delete(changes, false);',
        replace:
          "await runAll(this.#connection, 'BEGIN');\n    for (const changes of tables.toReversed()) await this.#delete(changes, false);",
      },
    ],
  },
  {
    name: 'applier-replaces-a-row',
    rule: 'A row that breaks a constraint of the standby halts the deployment, and replaces no other row.',
    ...inCase(APPLYING_CASES, 'breaks a new constraint'),
    edits: [{ file: WRITER, find: 'INSERT OR ABORT INTO', replace: 'INSERT OR REPLACE INTO' }],
  },
  {
    name: 'applier-skips-a-missing-row',
    rule: 'A change to a row that the standby lacks halts the deployment.',
    ...inCase(APPLYING_CASES, 'halts at a schema change'),
    edits: [{ file: WRITER, find: 'outcome.affectedRows === 1', replace: 'outcome.affectedRows <= 1' }],
  },
  {
    name: 'swapped-rows-lose-their-own-values',
    rule: 'Updates that are made by a delete and an insert keep the values that only the standby has.',
    ...inCase(APPLYING_CASES, 'swap unique values'),
    edits: [
      {
        file: WRITER,
        find: 'ownRowid === null ? unmapped : [...unmapped, ownRowid]',
        replace: 'ownRowid === null ? [] : [ownRowid]',
      },
    ],
  },
  {
    name: 'new-row-inherits-from-a-deleted-one',
    rule: 'Commits are decoded one by one if the standby attaches data of its own to rows.',
    ...inCase(APPLYING_CASES, 'swap unique values'),
    edits: [{ file: SESSION, find: "reach !== 'merged' && this.plan.needsCommits", replace: 'false' }],
  },
  {
    name: 'halted-step-not-widened',
    rule: 'A step that halts is repeated with all later commits, so that a repair cancels the bad row.',
    ...inCase(APPLYING_CASES, 'takes an unlimited step'),
    edits: [{ file: SESSION, find: "isLimited: reach === 'limited'", replace: 'isLimited: true' }],
  },
  {
    name: 'schema-change-not-halted',
    rule: 'A change to the schema of the live volume halts the deployment.',
    ...inCase(APPLYING_CASES, 'halts at a schema change'),
    edits: [
      {
        file: STEP,
        find: 'for (const { what } of this.#altered.values())',
        replace: 'for (const { what } of [])',
      },
    ],
  },
  {
    name: 'write-to-an-own-table-not-halted',
    rule: "A write in blue to a table that is green's own halts the deployment.",
    ...inCase(APPLYING_CASES, 'halts at a schema change'),
    edits: [
      {
        file: STEP,
        find: 'for (const { name } of this.#plan.forbidden)',
        replace: 'for (const { name } of [])',
      },
    ],
  },
  {
    name: 'counter-not-followed',
    rule: 'The standby never reuses an AUTOINCREMENT key that the live volume has used.',
    ...inCase(APPLYING_CASES, 'AUTOINCREMENT key'),
    edits: [{ file: APPLIER, find: 'await this.raiseCounters(step.counters);', replace: '' }],
  },
  {
    name: 'children-pass-to-a-new-row',
    rule: "The standby's own rows never come to refer to a new row that has reused a deleted row's key.",
    ...inCase(APPLYING_CASES, 'halts rather than give'),
    edits: [{ file: APPLIER, find: 'await this.#foreignKeys.checkDeletes();', replace: '' }],
  },
  {
    name: 'step-violates-a-foreign-key',
    rule: 'No step adds a violation of a foreign key that only the standby has.',
    ...inCase(APPLYING_CASES, 'violates a new foreign key'),
    edits: [{ file: APPLIER, find: 'await this.#foreignKeys.checkStep();', replace: '' }],
  },
  {
    name: 'verification-ignores-values',
    rule: 'A verification compares the values of every row.',
    ...inCase(PLANNING_CASES, 'copies no rowids'),
    edits: [
      { file: VERIFY, find: 'for (const [index] of different) {', replace: 'for (const [index] of []) {' },
    ],
  },
  {
    name: 'verification-ignores-extra-rows',
    rule: 'A verification finds rows that only the standby has.',
    ...inCase(SWITCHING_CASES, 'needs a verification'),
    edits: [{ file: VERIFY, find: 'if (!isExpected)', replace: 'if (false)' }],
  },
  {
    name: 'verification-ignores-keyless-rows',
    rule: 'A verification compares the values of a table that has no key.',
    ...inCase(SWITCHING_CASES, 'needs a verification'),
    edits: [{ file: VERIFY, find: 'found.sum !== expected.sum', replace: 'false' }],
  },
  {
    name: 'verification-ignores-foreign-keys',
    rule: "A verification checks the standby's foreign keys.",
    ...inCase(SWITCHING_CASES, 'needs a verification'),
    edits: [{ file: VERIFY, find: '...(await foreignKeyProblems(request, names)), ', replace: '' }],
  },
  {
    name: 'switch-without-a-verification',
    rule: 'A switch needs a verification that has passed.',
    ...inCase(SWITCHING_CASES, 'needs a verification'),
    edits: [
      {
        file: COMMANDS,
        find: 'member.verification?.hasPassed === true',
        replace: 'member.verification?.hasPassed !== false',
      },
    ],
  },
  {
    name: 'switch-after-a-failed-verification',
    rule: 'A verification that has failed prevents a switch.',
    ...inCase(SWITCHING_CASES, 'needs a verification'),
    edits: [
      {
        file: COMMANDS,
        find: 'member.verification?.hasPassed === true',
        replace: 'member.verification !== null',
      },
    ],
  },
  {
    name: 'switch-while-green-lags',
    rule: 'A switch begins only if the standby lags by less than a second.',
    ...inCase(SWITCHING_CASES, 'needs a lag'),
    edits: [{ file: COMMANDS, find: 'loop.lagMs < maxLagMs', replace: 'true' }],
  },
  {
    name: 'switch-without-a-backup',
    rule: 'A switch needs a current backup of green.',
    ...inCase(SWITCHING_CASES, 'needs a current backup'),
    edits: [{ file: COMMANDS, find: 'await this.#requireBackup(green, watch);', replace: '' }],
  },
  {
    name: 'switch-to-a-dropped-green',
    rule: 'A switch needs a green that still has its name.',
    ...inCase(SWITCHING_CASES, 'still has its name'),
    edits: [{ file: COMMANDS, find: 'await this.#requireGreen(found.member);', replace: '' }],
  },
  {
    name: 'standby-not-checked-before-the-freeze',
    rule: "A switch checks the standby's foreign keys and indexes before it makes clients wait.",
    ...inCase(SWITCHING_CASES, 'checks an index'),
    edits: [
      { file: COMMANDS, find: 'requireSound(found.member, await this.#problems(name, watch));', replace: '' },
    ],
  },
  {
    name: 'index-not-checked-after-the-freeze',
    rule: 'No write between the check and the freeze leaves an index stale.',
    ...inCase(SWITCHING_CASES, 'checks an index'),
    edits: [{ file: SWITCH, find: 'requireSound(member, await loop.recheckIndexes());', replace: '' }],
  },
  {
    name: 'backup-of-the-standby-expires',
    rule: 'The backup of a side that lacks the name does not expire during the deployment.',
    ...inCase(CONTINUING_CASES, 'keeps the backup'),
    edits: [{ file: DROPPED, find: '(await isDeployed(context, backup))', replace: 'false' }],
  },
  {
    name: 'stream-skips-the-end-of-the-old-side',
    rule: 'A change stream reads the old side to its end before it crosses a switch.',
    ...inCase(CONTINUING_CASES, 'streams the old side'),
    edits: [
      {
        file: STREAM,
        find: 'if (reader.position.lsn < oldEnd.lsn) return reader.next(oldEnd, isNet);',
        replace: '',
      },
    ],
  },
  {
    name: 'clone-of-the-other-side-merged-from-the-fork',
    rule: 'A clone of the other side is merged from the point where it was cloned.',
    ...inCase(CONTINUING_CASES, 'merges a clone'),
    edits: [
      { file: MERGE, find: 'parent === undefined || parent.volume === ours.point.volume', replace: 'true' },
    ],
  },
];
