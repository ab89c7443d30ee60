/**
 * Takes a scenario through `tidemark migrate --online`. The writes arrive before `follow`, before the replay, and
 * between the replay and the switch, where only the analysis of the SQL protects them. The result must equal the
 * oracle's. After a refusal, the user passes the maps that it printed, and sometimes `--own` where no map can help.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readFolder } from '../../client/migrate/folder.ts';
import { migrateOnline } from '../../client/migrate/online/online.ts';
import { NeedsMap } from '../../client/migrate/online/refusal.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { PlainOnline } from '../support/plain-online.ts';
import { SeededRandom } from '../support/seeded-random.ts';
import { contentsOf, differences, withoutJournals } from './contents.ts';
import { Folder, framed } from './folders.ts';
import { generateScenario, openDatabase, type Scenario, scenarioSql } from './scenario.ts';
import type { Verdict } from './verdict.ts';

const OPTIONS = { ownWritesChance: 0.15, rowChangesChance: 0.5, replacementsChance: 0.3, omitsJournal: true };

export async function onlineDriver(seed: number): Promise<Verdict> {
  const scenario = await generateScenario(seed, OPTIONS);
  const run = new Run(scenario);
  const directory = await mkdtemp(join(tmpdir(), 'tidemark-online-'));
  const changesRows = scenario.changesRows || scenario.hasOwnWrites;
  try {
    return { ...(await run.verdict(directory)), changesRows };
  } catch (error) {
    const { sql } = run;
    if (!(error instanceof TidemarkError))
      return { kind: 'wrong', problems: [`the command threw: ${(error as Error).stack}`], sql, changesRows };
    if (run.volume.deployment !== null && error.code !== 'DEPLOYMENT_NOT_READY')
      return {
        kind: 'wrong',
        problems: [`a refusal has left a deployment: ${error.message}`],
        sql,
        changesRows,
      };
    const reason = `${error.code}: ${error.message.replaceAll(directory, '').replace(/\/\S+: /g, '')}`;
    return { kind: 'refused', reason, sql, changesRows };
  } finally {
    await rm(directory, { recursive: true });
  }
}

class Run {
  readonly volume: PlainOnline;
  sql: string;
  readonly #scenario: Scenario;
  readonly #random: SeededRandom;
  readonly #folder: Folder;

  constructor(scenario: Scenario) {
    const random = new SeededRandom(scenario.seed);
    this.#scenario = scenario;
    this.#random = random;
    this.#folder = new Folder(random);
    for (const file of scenario.files) this.#folder.add(framed(random, file));
    this.sql = scenarioSql(scenario);
    this.volume = new PlainOnline(scenario.base);
    const waiting = [...scenario.writes];
    this.volume.writesBefore = (stage) => {
      const scripts = waiting.splice(
        0,
        stage === 'switch' ? waiting.length : random.below(waiting.length + 1),
      );
      this.sql += `-- ${scripts.length} commits before the ${stage}\n`;
      return scripts;
    };
  }

  async verdict(directory: string): Promise<Verdict> {
    const { expected, volatile } = this.#scenario;
    await this.#folder.writeTo(directory);
    const folder = await readFolder(directory);
    let options = {};
    const warnings: string[] = [];
    const hooks = { onNotice: (text: string) => void warnings.push(text) };
    await migrateOnline(this.volume, folder, options, hooks).catch((error: unknown) => {
      if (!(error instanceof NeedsMap) || !(error.isMappable || this.#random.chance(0.5))) throw error;
      const mapped = error.gaps.filter(({ need }) => need.obstacle === null);
      options = {
        maps: Object.fromEntries(mapped.map(({ table, map }) => [table, map])),
        own: error.gaps.filter((gap) => !mapped.includes(gap)).map(({ table }) => table),
      };
      this.sql += `-- Options: ${JSON.stringify(options)}\n`;
      return migrateOnline(this.volume, folder, options, hooks);
    });
    const database = await openDatabase(this.volume.live.file);
    const problems = differences(withoutJournals(expected), withoutJournals(contentsOf(database, volatile)));
    const keys = database.rows(this.#folder.journalSql).join();
    database.close();
    if (keys !== this.#folder.journalKeys.join()) problems.push(`the journal has ${keys}`);
    if (problems.length === 0) return { kind: 'maps' in options ? 'right with options' : 'right' };
    // A warning excuses the table that it names, and with that table the views and indexes.
    const subjectOf = (problem: string) => / of (.*?):/.exec(problem)?.[1] ?? '';
    const warningOf = (problem: string) =>
      warnings.find((text) => text.startsWith(`Table '${subjectOf(problem)}'`));
    const isFeature = (problem: string) =>
      this.#scenario.after.features.some(({ name }) => name === subjectOf(problem));
    const reason = problems.map(warningOf).find(Boolean);
    const { sql } = this;
    return reason !== undefined && problems.every((problem) => warningOf(problem) || isFeature(problem))
      ? { kind: 'warned', reason, sql }
      : { kind: 'wrong', problems, sql };
  }
}
