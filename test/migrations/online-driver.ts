/**
 * Takes a scenario through `tidemark migrate --online`. The writes arrive before `follow`, before the replay, and
 * between the verification and the switch, where only the recipes and the check of the inputs protect them. The result
 * must equal the oracle's, without any option, and no warning excuses a difference.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { applyPending } from '../../client/features/migrate/apply-pending.ts';
import { readFolder } from '../../client/features/migrate/folder.ts';
import { migrateOnline } from '../../client/features/migrate/online/online.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { PlainOnline } from '../support/features/migrate/plain-online.ts';
import { SeededRandom } from '../support/seeded-random.ts';
import { contentsOf, differences, withoutJournals } from './contents.ts';
import { Folder, framed } from './folders.ts';
import { generateScenario, openDatabase, type Scenario, scenarioSql } from './scenario.ts';
import type { Verdict } from './verdict.ts';

const OPTIONS = {
  ownWritesChance: 0.15,
  rowChangesChance: 0.5,
  replacementsChance: 0.3,
  omitsJournal: true,
  mayViolateGuards: true,
};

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
    if (scenario.violatesGuard) return { kind: 'right', changesRows };
    const reason = `${error.code}: ${error.message.replaceAll(directory, '').replace(/\/\S+: /g, '')}`;
    // Only the timing has let the replay or a halt find this, so a later write could have gone unnoticed.
    if (run.isProven && (await run.appliesPlainly(directory)))
      return { kind: 'wrong', problems: [`a proven migration has failed: ${reason}`], sql, changesRows };
    return { kind: 'refused', reason, sql, changesRows };
  } finally {
    await rm(directory, { recursive: true });
  }
}

class Run {
  readonly volume: PlainOnline;
  sql: string;
  /** True once the analysis has accepted the migration without an unproven statement or seeds that may collide. */
  isProven = false;
  readonly #scenario: Scenario;
  readonly #folder: Folder;

  constructor(scenario: Scenario) {
    const random = new SeededRandom(scenario.seed);
    this.#scenario = scenario;
    this.#folder = new Folder(random);
    for (const file of scenario.files) this.#folder.add(framed(random, file));
    this.sql = scenarioSql(scenario);
    this.volume = new PlainOnline(scenario.base);
    const waiting = [...scenario.writes];
    // An early write may fail the replay, which would hide what a late one does.
    const areAllLate = random.chance(0.4);
    this.volume.writesBefore = (stage) => {
      const scripts = waiting.splice(
        0,
        stage === 'switch' ? waiting.length : areAllLate ? 0 : random.below(waiting.length + 1),
      );
      this.sql += `-- ${scripts.length} commits before the ${stage}\n`;
      return scripts;
    };
  }

  /** Returns false if the command without --online also fails on the rows that have been written so far. */
  async appliesPlainly(directory: string): Promise<boolean> {
    const applying = applyPending(
      this.volume.connectTo(this.volume.name),
      await readFolder(directory),
      {},
      {},
    );
    return applying.then(
      () => true,
      (error: unknown) => (error instanceof TidemarkError ? false : Promise.reject(error)),
    );
  }

  async verdict(directory: string): Promise<Verdict> {
    const { expected, volatile } = this.#scenario;
    await this.#folder.writeTo(directory);
    const folder = await readFolder(directory);
    const follow = this.volume.follow.bind(this.volume);
    this.volume.follow = (request) => {
      const { unproven = [], recipes = [] } = request.online ?? {};
      this.isProven =
        unproven.length === 0 && !recipes.some(({ stages }) => stages.some(({ seeds }) => seeds));
      return follow(request);
    };
    await migrateOnline(this.volume, folder, {});
    if (this.#scenario.violatesGuard)
      return {
        kind: 'wrong',
        problems: ['it has switched, although the writes violate a guard'],
        sql: this.sql,
      };
    const database = await openDatabase(this.volume.live.file);
    const problems = differences(withoutJournals(expected), withoutJournals(contentsOf(database, volatile)));
    const keys = database.rows(this.#folder.journalSql).join();
    database.close();
    if (keys !== this.#folder.journalKeys.join()) problems.push(`the journal has ${keys}`);
    return problems.length === 0 ? { kind: 'right' } : { kind: 'wrong', problems, sql: this.sql };
  }
}
