/** Merges the two sides of a scenario in memory, in either direction, and compares the result with the oracle. */
import type { MergeOutcome } from '../../compute-node/features/diff/merge/outcome.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { Branches } from '../support/features/diff/plain-merge.ts';
import { SeededRandom } from '../support/seeded-random.ts';
import { type Contents, contentsOf, differences } from './contents.ts';
import {
  type ColumnFate,
  columnFates,
  generateScenario,
  openDatabase,
  type Scenario,
  scenarioSql,
} from './scenario.ts';
import { type MergeScenario, withOwnJournal, withSharedMigration } from './shared-scenario.ts';
import { judgeUnequalRuns } from './unequal-runs.ts';
import type { Verdict } from './verdict.ts';

/** Each side's file after every commit. Both begin with the base. */
interface States {
  readonly source: readonly Uint8Array[];
  readonly target: readonly Uint8Array[];
}

interface Answers {
  readonly renames: readonly string[];
  readonly drops: readonly string[];
  readonly asIs?: boolean;
  readonly journals?: readonly string[];
}

interface Attempt {
  /** The outcome, or what the merge threw. */
  readonly result: MergeOutcome | Error;
  /** The target's file afterwards. */
  readonly target: Uint8Array;
}

/** The variations draw their own numbers, so that they leave a seed's scenario as it is. */
const VARIATION_SEEDS = 1_000_000_007;

async function attemptMerge(states: States, answers: Answers): Promise<Attempt> {
  const branches = await Branches.fromStates(states);
  try {
    const result = await branches.merge('abort', false, answers).catch((error: Error) => error);
    return { result, target: branches.target.bytes() };
  } finally {
    branches.close();
  }
}

export async function mergeDriver(seed: number): Promise<Verdict> {
  const unequal = await judgeUnequalRuns(new SeededRandom(seed + 2 * VARIATION_SEEDS));
  if (unequal !== null) return unequal;
  const options = { ownWritesChance: 0.35, replacementsChance: 0.3 };
  const random = new SeededRandom(seed + VARIATION_SEEDS);
  const [hasOwnJournal, isShared] = [random.chance(0.4), random.chance(0.5)];
  const mayChangeRows = { ...options, rowChangesChance: 0.5 };
  let drawn = await generateScenario(seed, mayChangeRows);
  // Single writes among the statements belong to a schema change by hand, which no journal records.
  if (drawn.hasOwnWrites) drawn = await generateScenario(seed, { ...mayChangeRows, omitsJournal: true });
  // Without a mark, a migration is the same as an application's writes.
  const plain = drawn.changesRows && drawn.mark === 'none' ? await generateScenario(seed, options) : drawn;
  let scenario: MergeScenario = { ...plain, journals: [], isShared: false };
  if (hasOwnJournal && !scenario.hasOwnWrites) scenario = await withOwnJournal(random, scenario);
  const verdict = { ...(await judge(scenario)), changesRows: scenario.changesRows };
  if (verdict.kind === 'wrong' || !isShared || scenario.hasOwnWrites) return verdict;
  // Both sides write at random, so their conflicts do not count towards the limit on refusals.
  const shared = await judge(await withSharedMigration(random, scenario));
  return shared.kind === 'wrong'
    ? shared
    : { ...verdict, onBothSides: { ...shared, changesRows: scenario.changesRows } };
}

async function judge(scenario: MergeScenario): Promise<Verdict> {
  const { seed, changesRows, journal, isShared } = scenario;
  let { journals } = scenario;
  const migrated = await statesAfter(scenario.base, scenario.migration);
  const isSourceMigrated = seed % 2 === 0;
  const statesWith = async (scripts: readonly string[]): Promise<States> => {
    const written = await statesAfter(scenario.base, scripts);
    return isSourceMigrated ? { source: migrated, target: written } : { source: written, target: migrated };
  };
  let states = await statesWith(scenario.writes);
  let areBothMigrated = isShared;
  const fates = columnFates(scenario);
  const answered = new Set<ColumnFate>();
  let asIs = false;
  const sql = (): string => {
    const { renames, drops } = answersFrom(answered);
    const options = [
      ...renames.map((one) => ` --rename '${one}'`),
      ...drops.map((one) => ` --drop '${one}'`),
      ...journals.map((one) => ` --journal ${one}`),
      asIs ? ' --as-is' : '',
    ];
    const direction = isSourceMigrated
      ? 'migrating side into the writing'
      : 'writing side into the migrating';
    const advised = areBothMigrated && !isShared ? '-- Run the migration on the writing side too\n' : '';
    return `${scenarioSql(scenario)}${advised}-- Merge the ${direction} side${options.join('')}\n`;
  };
  const wrong = (when: string, problems: readonly string[]): Verdict => ({
    kind: 'wrong',
    problems: problems.map((problem) => `${when}: ${problem}`),
    sql: sql(),
  });

  for (;;) {
    const answers = { ...answersFrom(answered), asIs, journals };
    const { result, target } = await attemptMerge(states, answers);
    if (isCrash(result)) return wrong('the merge threw', [result.stack ?? result.message]);
    if (!(result instanceof Error) && result.applied) {
      const problems = differences(scenario.expected, await contentsOfFile(target, scenario.volatile));
      if (problems.length > 0) return wrong('after the merge', problems);
      const again = await attemptMerge({ ...states, target: [...states.target, target] }, answers);
      if (isCrash(again.result)) return wrong('the repeated merge threw', [String(again.result.stack)]);
      const changes = await changesBetween(target, again.target);
      if (changes.length > 0) return wrong('after a repeated merge', changes);
      return { kind: answered.size === 0 && !asIs ? 'right' : 'right with options' };
    }
    const changes = await changesBetween(states.target.at(-1)!, target);
    if (changes.length > 0) return wrong('after a refusal', changes);
    const asked = fates.filter((fate) => !answered.has(fate) && asksAbout(result, fate));
    const nextStep = (result as TidemarkError | MergeOutcome).nextStep ?? '';
    // The driver follows the advice as a user would, and declares only what is true.
    if (asked.length > 0) for (const fate of asked) answered.add(fate);
    else if (nextStep.includes(`--journal ${journal}`) && journals.length === 0) journals = [journal!];
    else if (nextStep.includes('--as-is') && !changesRows && !asIs) asIs = true;
    else if (nextStep.includes('tidemark migrate') && !areBothMigrated && !asIs) {
      states = await statesWith([...scenario.writes, ...scenario.migration]);
      areBothMigrated = true;
    } else {
      const isAdvised = areBothMigrated && !isShared && journal !== null;
      const isInOneCommit = scenario.migration.every(
        (sql) => sql === 'VACUUM' || (sql.includes(`${journal}`) && sql.includes('BEGIN')),
      );
      const after = isAdvised && isInOneCommit ? 'after `tidemark migrate`, ' : '';
      return { kind: 'refused', reason: after + reasonOf(result), sql: sql() };
    }
  }
}

async function statesAfter(base: Uint8Array, scripts: readonly string[]): Promise<Uint8Array[]> {
  const database = await openDatabase(base);
  const states = [base];
  for (const script of scripts) {
    database.run(script);
    states.push(database.bytes());
  }
  database.close();
  return states;
}

async function contentsOfFile(file: Uint8Array, volatile: Scenario['volatile'] = []): Promise<Contents> {
  const database = await openDatabase(file);
  try {
    return contentsOf(database, volatile);
  } finally {
    database.close();
  }
}

async function changesBetween(before: Uint8Array, after: Uint8Array): Promise<string[]> {
  if (Buffer.compare(before, after) === 0) return [];
  return differences(await contentsOfFile(before), await contentsOfFile(after));
}

function isCrash(result: Attempt['result']): result is Error {
  return result instanceof Error && !(result instanceof TidemarkError);
}

function asksAbout(refusal: Attempt['result'], { table, column }: ColumnFate): boolean {
  if (!(refusal instanceof Error))
    return refusal.conflicts.some(
      (conflict) => conflict.table === table && conflict.droppedColumn === column,
    );
  // Generated names have no character with a meaning in a pattern. A name may be quoted for SQL or the shell.
  const option = new RegExp(`--(?:rename|drop) ['"]*${table}"?\\."?${column}(?!\\w)`);
  return option.test(`${refusal.message} ${(refusal as TidemarkError).nextStep}`);
}

function answersFrom(fates: ReadonlySet<ColumnFate>): Answers {
  const [renames, drops]: [string[], string[]] = [[], []];
  for (const { table, column, newName } of fates) {
    if (newName === null) drops.push(`${table}.${column}`);
    else renames.push(`${table}.${column}=${newName}`);
  }
  return { renames, drops };
}

function reasonOf(refusal: Attempt['result']): string {
  if (refusal instanceof Error) return `${(refusal as TidemarkError).code}: ${refusal.message}`;
  const kinds = refusal.conflicts.map(({ kind, droppedColumn, reason, isOfSharedMigration }) =>
    droppedColumn === undefined ? (reason ?? (isOfSharedMigration ? 'runs differ' : kind)) : 'dropped column',
  );
  return `conflicts: ${[...new Set(kinds)].sort().join(', ')}`;
}
