/**
 * Takes a scenario through a deployment in memory: follow, writes, verify, switch, writes, rollback, writes and a
 * second switch. After each move, the live side must equal plain SQLite. There is an oracle for each schema, and
 * every later write goes to both.
 *
 * A commit shows only its net effect, so later writes that delete a row or change a key get a commit each. Otherwise
 * the values that only the standby has could follow another row than in the oracle (docs/deployments.md).
 */
import type { FollowRequest } from '../../compute-node/deploy/api.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { Side } from '../../src/register/deployment.ts';
import type { PlainDatabase } from '../support/diff-database.ts';
import { PlainDeployment } from '../support/plain-deployment.ts';
import { PlainVolume } from '../support/plain-volume.ts';
import { SeededRandom } from '../support/seeded-random.ts';
import { contentsOf, differences } from './contents.ts';
import { AUDIT_LOG } from './features.ts';
import {
  columnFates,
  commitsOf,
  generateScenario,
  openDatabase,
  type Scenario,
  scenarioSql,
} from './scenario.ts';
import { columnOf, type Table, tableOf } from './schema.ts';
import type { Verdict } from './verdict.ts';
import { generateWrites, type Write, writesSql } from './writes.ts';

class Wrong extends Error {
  readonly problems: readonly string[];

  constructor(when: string, problems: readonly string[]) {
    super(when);
    this.problems = problems.map((problem) => `${when}: ${problem}`);
  }
}

export async function deployDriver(seed: number): Promise<Verdict> {
  const run = new Run(await generateScenario(seed, { ownWritesChance: 0 }));
  try {
    await run.deploy();
    return { kind: run.hasUsedOptions ? 'right with options' : 'right' };
  } catch (error) {
    const { sql } = run;
    if (error instanceof Wrong) return { kind: 'wrong', problems: error.problems, sql };
    if (error instanceof TidemarkError)
      return { kind: 'refused', reason: `${error.code}: ${error.message}`, sql };
    return { kind: 'wrong', problems: [`the deployment threw: ${(error as Error).stack}`], sql };
  }
}

class Run {
  hasUsedOptions = false;
  sql: string;
  readonly #scenario: Scenario;
  readonly #random: SeededRandom;
  readonly #deployment: PlainDeployment;
  readonly #oracles: Record<Side, PlainVolume>;

  constructor(scenario: Scenario) {
    this.sql = scenarioSql(scenario);
    this.#scenario = scenario;
    this.#random = new SeededRandom(scenario.seed);
    this.#deployment = new PlainDeployment(scenario.base);
    this.#oracles = { blue: new PlainVolume(scenario.base), green: new PlainVolume(scenario.result) };
  }

  async deploy(): Promise<void> {
    const { migration, writes } = this.#scenario;
    const deployment = this.#deployment;
    for (const script of migration) await deployment.green.commit(script);
    const keepsWrites = await this.#follow();
    for (const script of writes) await this.#oracles.blue.commit(script);
    await this.#write(writes);
    await this.#verify();
    await this.#moveTo('green');
    await this.#writeMore('green');
    if (!keepsWrites) return this.#expectNoRollback();
    await this.#moveTo('blue');
    await this.#writeMore('blue');
    await this.#moveTo('green');
    await this.#verify();
  }

  /** Gives the options that `follow` names. Returns true if the plan promises that a rollback keeps writes. */
  async #follow(): Promise<boolean> {
    const { journal, before } = this.#scenario;
    const hasJournal = journal !== null && this.#scenario.setup.join().includes(journal);
    let request: Required<FollowRequest> = {
      maps: {},
      mapsBack: {},
      own: hasJournal ? [journal] : [],
      seeded: [],
      renames: [],
      drops: [],
    };
    for (;;) {
      const { file } = this.#deployment.green;
      const outcome = await this.#deployment.follow(request).catch((error: unknown) => {
        if (!(error instanceof TidemarkError)) throw error;
        if (this.#deployment.green.file !== file) throw new Wrong('after a refusal', ['green has changed']);
        return error;
      });
      const advice = outcome instanceof Error ? (outcome.nextStep ?? '') : (outcome.rollback.reason ?? '');
      const next = { ...request, ...this.#answers(advice, request) };
      const table = before.tables.find(({ name }) => advice.includes(`--map-back '${name}=`))?.name;
      if (table !== undefined) next.mapsBack = { ...next.mapsBack, [table]: `SELECT * FROM "${table}"` };
      if (JSON.stringify(next) === JSON.stringify(request)) {
        this.sql += `-- Follow with ${JSON.stringify(request)}\n`;
        if (outcome instanceof Error) throw outcome;
        return outcome.rollback.keepsWrites;
      }
      request = next;
      this.hasUsedOptions = true;
    }
  }

  #answers(advice: string, request: Required<FollowRequest>): Partial<Required<FollowRequest>> {
    const [renames, drops, own] = [new Set(request.renames), new Set(request.drops), new Set(request.own)];
    for (const { table, column, newName } of columnFates(this.#scenario)) {
      if (!new RegExp(`--(?:rename|drop) '?${table}\\.${column}(?!\\w)`).test(advice)) continue;
      if (newName === null) drops.add(`${table}.${column}`);
      else renames.add(`${table}.${column}=${newName}`);
    }
    // No scenario moves rows to a new table, so that is always green's own.
    const named = /--own ('[^']*'|\S+)/.exec(advice)?.[1]?.replaceAll("'", '');
    if (named !== undefined && tableOf(this.#scenario.before, named) === undefined) own.add(named);
    return { renames: [...renames], drops: [...drops], own: [...own] };
  }

  /** The standby follows after some commits, and not after others. Sometimes the live volume runs VACUUM. */
  async #write(scripts: readonly string[]): Promise<void> {
    const deployment = this.#deployment;
    const isFollowed = deployment.live === deployment.blue || deployment.rules?.rollbackObstacle === null;
    for (const [at, script] of scripts.entries()) {
      await deployment.write(script);
      if (this.#random.chance(0.05) && (await this.#vacuum()))
        this.sql += `-- VACUUM after commit ${at + 1}\n`;
      if (!isFollowed || !this.#random.chance(0.15)) continue;
      this.sql += `-- The standby follows after commit ${at + 1}\n`;
      await deployment.catchUp();
    }
  }

  /** In plain SQLite too, VACUUM can break an index that refers to rowids. */
  async #vacuum(): Promise<boolean> {
    const { live } = this.#deployment;
    const isHarmless = await reading(live.file, (database) => {
      database.run('VACUUM');
      return contentsOf(database).damage.length === 0;
    });
    if (isHarmless) await live.commit('VACUUM');
    return isHarmless;
  }

  /** Writes what an application that works with both schemas could write. */
  async #writeMore(side: Side): Promise<void> {
    const schemas = { blue: this.#scenario.before, green: this.#scenario.after };
    const oracles = Object.entries(this.#oracles) as [Side, PlainVolume][];
    const statements: string[] = [];
    let changesIdentity = false;
    for (let left = 2 + this.#random.below(6); left > 0; left -= 1) {
      const writes = await reading(this.#oracles[side].file, (copy) =>
        generateWrites(this.#random, copy, schemas[side], 1),
      );
      // Nothing shows that a row with only a key is the same row after its key has changed.
      if (writes.some((write) => isKeyChange(write) && hasOnlyKey(tableOf(schemas[side], write.table))))
        continue;
      changesIdentity ||= writes.some((write) => write.kind === 'delete' || isKeyChange(write));
      const lsns = oracles.map(([, { end }]) => end.lsn);
      const logged = new Set<string>();
      try {
        for (const [name, oracle] of oracles) {
          if (name === 'blue' && side === 'green' && this.#deployment.rules?.rollbackObstacle !== null)
            continue;
          await oracle.commit(writesSql(schemas[name], writes).join(';'));
          logged.add(await reading(oracle.file, auditLogOf));
        }
      } catch (error) {
        if (!/constraint failed/.test(String(error))) throw error;
        logged.add('refused').add('');
      }
      // A trigger of a table that one schema lacks would make the two oracles disagree.
      if (logged.size === 1) statements.push(...writesSql(schemas[side], writes));
      else for (const [at, [, oracle]] of oracles.entries()) oracle.backtrack(lsns[at] as number);
    }
    const scripts = changesIdentity ? statements : commitsOf(this.#random, statements);
    this.sql += `-- Writes to ${side}\n${scripts.map((script) => `${script};\n`).join('')}`;
    await this.#write(scripts);
  }

  async #verify(): Promise<void> {
    const [problem] = (await this.#deployment.verify()).problems;
    if (problem !== undefined)
      throw new TidemarkError(
        'DEPLOYMENT_NOT_READY',
        `verify failed: '${problem.table}': ${problem.message}`,
      );
  }

  async #moveTo(side: Side): Promise<void> {
    this.sql += `-- Move to ${side}\n`;
    await this.#deployment.move();
    await this.#compare(side, `after the move to ${side}`);
  }

  /** Blue cannot follow if it requires a column that green has dropped. Its way back is --discard-writes. */
  async #expectNoRollback(): Promise<void> {
    const { before, after } = this.#scenario;
    const refusal = await this.#deployment.move().catch((error: unknown) => error);
    if (!(refusal instanceof TidemarkError)) throw new Wrong('the rollback', ['was not refused']);
    await this.#compare('green', 'after the refused rollback');
    await this.#compare('blue', 'after a rollback that discards writes');
    const lacksRequired = before.tables.some(({ name, columns }) => {
      const table = tableOf(after, name);
      return (
        table &&
        columns.some(
          ({ id, isRequired, defaultValue }) => isRequired && defaultValue === null && !columnOf(table, id),
        )
      );
    });
    if (!lacksRequired) throw refusal;
    this.hasUsedOptions = true;
  }

  async #compare(side: Side, when: string): Promise<void> {
    const expected = await reading(this.#oracles[side].file, contentsOf);
    const problems = differences(expected, await reading(this.#deployment[side].file, contentsOf));
    if (problems.length > 0) throw new Wrong(when, problems);
  }
}

function isKeyChange({ kind, row, values }: Write): boolean {
  return kind === 'update' && Object.keys(row).some((id) => id in values);
}

function hasOnlyKey(table: Table | undefined): boolean {
  return table?.columns.length === table?.identity.length;
}

async function reading<T>(file: Uint8Array, read: (database: PlainDatabase) => T): Promise<T> {
  const database = await openDatabase(file);
  try {
    return read(database);
  } finally {
    database.close();
  }
}

function auditLogOf(database: PlainDatabase): string {
  const hasLog = database.rows('SELECT 1 FROM sqlite_schema WHERE name = ?1', [AUDIT_LOG]).length > 0;
  return hasLog ? database.rows(`SELECT * FROM ${AUDIT_LOG}`).join('\n') : '';
}
