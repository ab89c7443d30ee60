/**
 * Writes a scenario's migration as a folder, and applies it as `tidemark migrate` does, to the base and the writes.
 * Most seeds have a fault, after which the command goes on or is started again. The result must equal the oracle's,
 * and the journal must have each migration once.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { applyPending } from '../../client/features/migrate/apply-pending.ts';
import { readFolder } from '../../client/features/migrate/folder.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { PlainDatabase } from '../support/features/diff/diff-database.ts';
import { SeededRandom } from '../support/seeded-random.ts';
import { contentsOf, differences, withoutJournals } from './contents.ts';
import { Folder, framed } from './folders.ts';
import { generateScenario, openDatabase, type Scenario, scenarioSql } from './scenario.ts';
import { type Fault, UnreliableVolume } from './unreliable-volume.ts';
import type { Verdict } from './verdict.ts';

const OPTIONS = { ownWritesChance: 0.35, rowChangesChance: 0.5, replacementsChance: 0.3, omitsJournal: true };
const KILLED = new Error('the command was killed');

/** The command has the SQL, so a refusal of what plain SQLite accepts is wrong. */
export async function migrateDriver(seed: number): Promise<Verdict> {
  const scenario = await generateScenario(seed, OPTIONS);
  const first = await attempt(scenario, true);
  // One transaction cannot have foreign keys both on and off, so the user must split a file that needs both.
  const isSplit = first.kind === 'refused' && first.reason.includes('a file of their own');
  const verdict = isSplit ? await attempt(scenario, false) : first;
  if (verdict.kind === 'refused') return { kind: 'wrong', problems: [verdict.reason], sql: verdict.sql };
  return isSplit && verdict.kind === 'right' ? { kind: 'right with options' } : verdict;
}

async function attempt(scenario: Scenario, mayJoinFiles: boolean): Promise<Verdict> {
  const random = new SeededRandom(scenario.seed);
  const isBaseInFolder = random.chance(0.3);
  const database = await openDatabase(isBaseInFolder ? null : scenario.base);
  const run = new Run(random, database, await mkdtemp(join(tmpdir(), 'tidemark-migrations-')));
  const sql = (): string => `${scenarioSql(scenario)}${run.folder.describe()}${run.history}`;
  try {
    if (isBaseInFolder) {
      run.folder.add(['PRAGMA foreign_keys = ON', ...scenario.setup]);
      await run.migrate();
    }
    for (const script of scenario.writes) database.run(script);
    const files: string[][] = [];
    for (const file of scenario.files) {
      if (files.length === 0 || !(random.chance(0.4) && mayJoinFiles)) files.push([]);
      files.at(-1)!.push(...framed(random, file));
    }
    for (const statements of files) run.folder.add(statements);
    await run.migrate();
    const problems = await run.problems(scenario);
    return problems.length === 0 ? { kind: 'right' } : { kind: 'wrong', problems, sql: sql() };
  } catch (error) {
    if (!(error instanceof TidemarkError))
      return { kind: 'wrong', problems: [`the command threw: ${(error as Error).stack}`], sql: sql() };
    const message = error.message.replaceAll(run.directory, '');
    return { kind: 'refused', reason: `${error.code}: ${message} ${error.nextStep ?? ''}`, sql: sql() };
  } finally {
    database.close();
    await rm(run.directory, { recursive: true });
  }
}

class Run {
  readonly folder: Folder;
  readonly directory: string;
  /** The faults, as comments. */
  history = '';
  readonly #random: SeededRandom;
  readonly #database: PlainDatabase;
  readonly #volume: UnreliableVolume;

  constructor(random: SeededRandom, database: PlainDatabase, directory: string) {
    this.folder = new Folder(random);
    this.directory = directory;
    this.#random = random;
    this.#database = database;
    this.#volume = new UnreliableVolume(database);
  }

  async migrate(): Promise<void> {
    await this.folder.writeTo(this.directory);
    const fault = this.#random.chance(0.75) ? this.#randomFault() : null;
    const isKilled = this.#random.chance(0.5);
    if (fault !== null)
      this.history += `-- Fault: ${fault.kind}, after ${fault.after}; the command ${isKilled ? 'ends' : 'goes on'}\n`;
    this.#volume.fault = fault;
    await this.#command(isKilled).catch((error: unknown) =>
      error === KILLED ? this.#command() : Promise.reject(error),
    );
    this.#volume.fault = null;
  }

  async problems({ expected, volatile }: Scenario): Promise<string[]> {
    const { folder } = this;
    const actual = contentsOf(this.#database, volatile);
    const problems = differences(withoutJournals(expected), withoutJournals(actual));
    const [keys, wanted] = [this.#database.rows(folder.journalSql).join(), folder.journalKeys.join()];
    if (keys !== wanted) problems.push(`the journal has ${keys} instead of ${wanted}`);
    const file = this.#database.bytes();
    await this.#command();
    if (Buffer.compare(file, this.#database.bytes()) !== 0)
      problems.push('a repeated command changed the volume');
    return problems;
  }

  async #command(isKilledByFault = false): Promise<void> {
    const onRetry = (): Promise<void> => (isKilledByFault ? Promise.reject(KILLED) : Promise.resolve());
    await applyPending(this.#volume.connect, await readFolder(this.directory), {}, { onRetry });
  }

  #randomFault(): Fault {
    const random = this.#random;
    return random.pick<Fault>([
      { kind: 'break before a statement', after: random.below(random.pick([15, 40])) },
      { kind: 'break before a statement', after: 8 + random.below(12) },
      { kind: 'lose a commit', after: random.pick([0, 0, 1]) },
      { kind: 'lose the answer to a commit', after: random.pick([0, 0, 1]) },
      { kind: 'race', after: random.below(4), rival: () => this.#command() },
    ]);
  }
}
