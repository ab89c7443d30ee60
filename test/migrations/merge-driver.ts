/** Merges the two sides of a scenario in memory, in either direction, and compares the result with the oracle. */
import type { MergeOutcome } from '../../compute-node/diff/merge/outcome.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { Branches } from '../support/plain-merge.ts';
import { type Contents, contentsOf, differences } from './contents.ts';
import { type ColumnFate, columnFates, generateScenario, openDatabase, scenarioSql } from './scenario.ts';
import type { Verdict } from './verdict.ts';

/** Each side's file after every commit. Both begin with the base. */
interface States {
  readonly source: readonly Uint8Array[];
  readonly target: readonly Uint8Array[];
}

interface Answers {
  readonly renames: readonly string[];
  readonly drops: readonly string[];
}

interface Attempt {
  /** The outcome, or what the merge threw. */
  readonly result: MergeOutcome | Error;
  /** The target's file afterwards. */
  readonly target: Uint8Array;
}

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
  const scenario = await generateScenario(seed, { ownWritesChance: 0.35 });
  const migrated = await statesAfter(scenario.base, scenario.migration);
  const written = await statesAfter(scenario.base, scenario.writes);
  const isSourceMigrated = seed % 2 === 0;
  const states = isSourceMigrated
    ? { source: migrated, target: written }
    : { source: written, target: migrated };
  const fates = columnFates(scenario);
  const answered = new Set<ColumnFate>();
  const sql = (): string => {
    const { renames, drops } = answersFrom(answered);
    const options = [
      ...renames.map((one) => ` --rename '${one}'`),
      ...drops.map((one) => ` --drop '${one}'`),
    ];
    const direction = isSourceMigrated
      ? 'migrating side into the writing'
      : 'writing side into the migrating';
    return `${scenarioSql(scenario)}-- Merge the ${direction} side${options.join('')}\n`;
  };
  const wrong = (when: string, problems: readonly string[]): Verdict => ({
    kind: 'wrong',
    problems: problems.map((problem) => `${when}: ${problem}`),
    sql: sql(),
  });

  for (;;) {
    const answers = answersFrom(answered);
    const { result, target } = await attemptMerge(states, answers);
    if (isCrash(result)) return wrong('the merge threw', [result.stack ?? result.message]);
    if (!(result instanceof Error) && result.applied) {
      const problems = differences(scenario.expected, await contentsOfFile(target));
      if (problems.length > 0) return wrong('after the merge', problems);
      const again = await attemptMerge({ ...states, target: [...states.target, target] }, answers);
      if (isCrash(again.result)) return wrong('the repeated merge threw', [String(again.result.stack)]);
      const changes = await changesBetween(target, again.target);
      if (changes.length > 0) return wrong('after a repeated merge', changes);
      return { kind: answered.size === 0 ? 'right' : 'right with options' };
    }
    const changes = await changesBetween(states.target.at(-1)!, target);
    if (changes.length > 0) return wrong('after a refusal', changes);
    const asked = fates.filter((fate) => !answered.has(fate) && asksAbout(result, fate));
    if (asked.length === 0) return { kind: 'refused', reason: reasonOf(result), sql: sql() };
    for (const fate of asked) answered.add(fate);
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

async function contentsOfFile(file: Uint8Array): Promise<Contents> {
  const database = await openDatabase(file);
  try {
    return contentsOf(database);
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
  const kinds = refusal.conflicts.map(({ kind, droppedColumn, reason }) =>
    droppedColumn === undefined ? (reason ?? kind) : 'dropped column',
  );
  return `conflicts: ${[...new Set(kinds)].sort().join(', ')}`;
}
