/**
 * Takes a scenario through a deployment in memory: follow, writes, verify, switch, writes, rollback, writes and a
 * second switch. After each move, the live side must equal plain SQLite. There is an oracle for each schema, and
 * every later write goes to both.
 *
 * A migration that changes rows ends after the first switch, because later writes mean something else in each schema.
 * Its user gives the right maps at once, or only when `follow` asks for one. The result must be right,
 * or the switch must be refused.
 */
import type { FollowRequest } from '../../compute-node/features/deploy/api.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { Side } from '../../src/register/deployment.ts';
import type { PlainDatabase } from '../support/features/diff/diff-database.ts';
import { PlainDeployment } from '../support/features/deploy/plain-deployment.ts';
import { PlainVolume } from '../support/features/deploy/plain-volume.ts';
import { SeededRandom } from '../support/seeded-random.ts';
import { type Contents, contentsOf, differences } from './contents.ts';
import { AUDIT_LOG } from './features.ts';
import { actionsOnOwnRows } from './own-rows.ts';
import {
  columnFates,
  commitsOf,
  generateScenario,
  openDatabase,
  type Scenario,
  scenarioSql,
} from './scenario.ts';
import { columnOf, tableOf } from './schema.ts';
import type { Verdict } from './verdict.ts';
import { generateReplacement, generateWrites, writesSql } from './writes.ts';

class Wrong extends Error {
  readonly problems: readonly string[];

  constructor(when: string, problems: readonly string[]) {
    super(when);
    this.problems = problems.map((problem) => `${when}: ${problem}`);
  }
}

export async function deployDriver(seed: number): Promise<Verdict> {
  const scenario = await generateScenario(seed, {
    ownWritesChance: 0,
    rowChangesChance: 0.5,
    replacementsChance: 0.3,
  });
  return { ...(await outcomeOf(new Run(scenario))), changesRows: scenario.changesRows };
}

async function outcomeOf(run: Run): Promise<Verdict> {
  try {
    await run.deploy();
    return { kind: run.hasUsedOptions ? 'right with options' : 'right' };
  } catch (error) {
    const { sql } = run;
    if (error instanceof Wrong) return { kind: 'wrong', problems: error.problems, sql };
    if (!(error instanceof TidemarkError))
      return { kind: 'wrong', problems: [`the deployment threw: ${(error as Error).stack}`], sql };
    return { kind: 'refused', reason: `${error.code}: ${error.message}`, sql };
  }
}

class Run {
  hasUsedOptions = false;
  sql: string;
  readonly #scenario: Scenario;
  readonly #random: SeededRandom;
  readonly #deployment: PlainDeployment;
  readonly #oracles: Record<Side, PlainVolume>;
  #request: Required<Omit<FollowRequest, 'online' | 'writes'>> = {
    maps: {},
    mapsBack: {},
    own: [],
    seeded: [],
    renames: [],
    drops: [],
  };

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
    for (const script of migration) await deployment.migrate(script);
    if (this.#scenario.changesRows && this.#random.chance(0.5)) this.#giveMaps();
    const keepsWrites = await this.#follow();
    for (const script of writes) await this.#oracles.blue.commit(script);
    await this.#write(writes);
    await this.#verify();
    for (const action of await actionsOnOwnRows(this.#scenario)) await this.#oracles.green.commit(action);
    await this.#moveTo('green');
    if (this.#scenario.changesRows) return;
    await this.#writeMore('green');
    if (!keepsWrites) return this.#expectNoRollback();
    await this.#moveTo('blue');
    await this.#writeMore('blue');
    await this.#moveTo('green');
    await this.#verify();
  }

  get #hasAllMaps(): boolean {
    return Object.keys(this.#scenario.maps).every((table) => table in this.#request.maps);
  }

  #giveMaps(): void {
    this.hasUsedOptions ||= !this.#hasAllMaps;
    this.#request = { ...this.#request, maps: this.#scenario.maps };
  }

  /** Gives the options that `follow` names. Returns true if the plan promises that a rollback keeps writes. */
  async #follow(): Promise<boolean> {
    for (;;) {
      const request = this.#request;
      const { file } = this.#deployment.green;
      const outcome = await this.#deployment.follow(request).catch((error: unknown) => {
        if (!(error instanceof TidemarkError)) throw error;
        if (this.#deployment.green.file !== file) throw new Wrong('after a refusal', ['green has changed']);
        return error;
      });
      if (outcome instanceof Error) this.#answer(outcome.nextStep ?? '');
      else if (!this.#scenario.changesRows) this.#answer(outcome.rollback.reason ?? '');
      if (JSON.stringify(this.#request) === JSON.stringify(request)) {
        this.sql += `-- Follow with ${JSON.stringify(request)}\n`;
        if (outcome instanceof Error) throw outcome;
        return outcome.rollback.keepsWrites;
      }
      this.hasUsedOptions = true;
    }
  }

  /** Adds those options that the advice names and that are true of the migration. */
  #answer(advice: string): void {
    const { before, changesRows, ownTables, rowSteps } = this.#scenario;
    if (advice.includes('--map ')) this.#giveMaps();
    const request = this.#request;
    const [renames, drops] = [new Set(request.renames), new Set(request.drops)];
    const asked = [...advice.matchAll(/--(?:rename|drop) (?:'([^'=]*)|([^\s=]*))/g)].map(
      (match) => match[1] ?? match[2],
    );
    for (const { table, column, newName } of columnFates(this.#scenario)) {
      if (!asked.includes(`${table}.${column}`)) continue;
      if (newName === null) drops.add(`${table}.${column}`);
      else renames.add(`${table}.${column}=${newName}`);
    }
    const named = (option: string, isTrue: (table: string) => boolean): readonly string[] =>
      [...advice.matchAll(new RegExp(`${option} ('[^']*'|\\S+)`, 'g'))]
        .map(([, table = '']) => table.replaceAll("'", ''))
        .filter(isTrue);
    const own = named('--own', (table) =>
      changesRows ? ownTables.includes(table) : tableOf(before, table) === undefined,
    );
    const seeded = named('--seeded', () => rowSteps.includes('seed old table'));
    const back = before.tables.find(({ name }) => advice.includes(`--map-back '${name}=`))?.name;
    this.#request = {
      ...{ ...request, renames: [...renames], drops: [...drops] },
      mapsBack: { ...request.mapsBack, ...(back !== undefined && { [back]: `SELECT * FROM "${back}"` }) },
      own: [...new Set([...request.own, ...own])],
      seeded: [...new Set([...request.seeded, ...seeded])],
    };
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
    for (let left = 2 + this.#random.below(6); left > 0; left -= 1) {
      const isReplacement = this.#random.chance(0.2);
      const writes = await reading(this.#oracles[side].file, (copy) =>
        isReplacement
          ? generateReplacement(this.#random, copy, schemas[side])
          : generateWrites(this.#random, copy, schemas[side], 1),
      );
      const lsns = oracles.map(([, { end }]) => end.lsn);
      const logged = new Set<string>();
      try {
        for (const [name, oracle] of oracles) {
          if (name === 'blue' && side === 'green' && this.#deployment.rules?.rollbackObstacle !== null)
            continue;
          await oracle.commit(writesSql(schemas[name], writes).join(';'));
          logged.add(await reading(oracle.file, auditLogOf));
          // REPLACE fires no delete trigger, and so can leave an index of plain SQLite with stale entries.
          if (isReplacement && (await reading(oracle.file, contentsOf)).damage.length > 0)
            logged.add('damaged');
        }
      } catch (error) {
        if (!/constraint failed/.test(String(error))) throw error;
        logged.add('refused').add('');
      }
      // A trigger of a table that one schema lacks would make the two oracles disagree.
      if (logged.size === 1) statements.push(...writesSql(schemas[side], writes));
      else for (const [at, [, oracle]] of oracles.entries()) oracle.backtrack(lsns[at] as number);
    }
    const scripts = commitsOf(this.#random, statements);
    this.sql += `-- Writes to ${side}\n${scripts.map((script) => `${script};\n`).join('')}`;
    await this.#write(scripts);
  }

  async #verify(): Promise<void> {
    const {
      problems: [problem],
    } = await this.#deployment.verify();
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
    const read = (database: PlainDatabase): Contents =>
      contentsOf(database, side === 'green' ? this.#scenario.volatile : []);
    const expected = await reading(this.#oracles[side].file, read);
    const problems = differences(expected, await reading(this.#deployment[side].file, read));
    if (problems.length > 0) throw new Wrong(when, problems);
  }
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
