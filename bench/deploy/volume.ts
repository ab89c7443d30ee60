/** A volume with one large table, and the commands that migrate it. */
import type { Comparison, DeploymentStatus } from '../../compute-node/features/deploy/api.ts';
import type { Side } from '../../src/register/deployment.ts';
import { AdminDriver } from '../drivers/admin.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { importTable, TABLE } from '../imported-table.ts';
import type { SuiteContext } from '../suite.ts';

export interface Migration {
  readonly statements: readonly string[];
  readonly maps: Readonly<Record<string, string>>;
}

/** Adds a constraint and a computed column, for which SQLite must copy every row. */
export const REBUILD: Migration = {
  statements: [
    'BEGIN IMMEDIATE',
    "CREATE TABLE rebuilt (id INTEGER PRIMARY KEY, v TEXT NOT NULL CHECK (v <> ''), size INTEGER NOT NULL DEFAULT 0)",
    `INSERT INTO rebuilt SELECT id, v, length(v) FROM ${TABLE}`,
    `DROP TABLE ${TABLE}`,
    `ALTER TABLE rebuilt RENAME TO ${TABLE}`,
    'COMMIT',
  ],
  maps: { [TABLE]: `SELECT *, length(v) AS size FROM ${TABLE}` },
};

/** Takes the same time at any size. */
export const ADD_COLUMN: Migration = {
  statements: [`ALTER TABLE ${TABLE} ADD COLUMN size INTEGER NOT NULL DEFAULT 0`],
  maps: {},
};

export class MigratedVolume {
  readonly target: WsTarget;
  readonly megabytes: number;
  /** The imported rows have the ids from 1 to this. */
  readonly rows: number;
  /** The newest id that a writer has used. */
  lastId: number;
  readonly #admin: AdminDriver;

  static async import(context: SuiteContext, target: WsTarget, megabytes: number): Promise<MigratedVolume> {
    const { rows } = await importTable(context, target, megabytes);
    const admin = new AdminDriver(target);
    context.closeLater(() => admin.close());
    const volume = new MigratedVolume(target, megabytes, rows, admin);
    // The first request makes this compute node the primary.
    await volume.execute(['SELECT 1']);
    return volume;
  }

  private constructor(target: WsTarget, megabytes: number, rows: number, admin: AdminDriver) {
    this.target = target;
    this.megabytes = megabytes;
    this.rows = rows;
    this.lastId = rows;
    this.#admin = admin;
  }

  get green(): WsTarget {
    return { ...this.target, volume: `${this.target.volume}-green` };
  }

  /** Returns the first column of the last statement's rows, as numbers. */
  async execute(statements: readonly string[], target = this.target): Promise<readonly number[]> {
    const connection = await WsConnection.open(target);
    try {
      let rows: Awaited<ReturnType<WsConnection['execute']>> = [];
      for (const sql of statements) rows = await connection.execute(sql);
      return rows.map(([first]) => Number(first?.value));
    } finally {
      connection.close();
    }
  }

  /** Creates green and migrates it. Resolves once it follows. */
  async deploy({ statements, maps }: Migration): Promise<void> {
    await this.command('');
    await this.execute(statements, this.green);
    const { halt } = await this.command<DeploymentStatus>('/follow', { maps });
    if (halt !== null) throw new Error(`${this.green.volume} has halted: ${halt.message}`);
  }

  /** Returns the number of rows that were compared per second. */
  async verify(): Promise<number> {
    const startedMs = performance.now();
    const { hasPassed, problems, rows } = await this.command<Comparison>('/verify');
    if (!hasPassed) throw new Error(`${this.green.volume} differs: ${problems[0]?.message}`);
    return (1_000 * rows) / (performance.now() - startedMs);
  }

  async moveTo(side: Side): Promise<void> {
    await this.command(side === 'green' ? '/switch' : '/rollback');
  }

  status(): Promise<DeploymentStatus> {
    return this.#admin.json('GET', `/-/deployments/${this.target.volume}`);
  }

  /** Returns the last line of the response. */
  async command<T>(path: string, body: object = {}): Promise<T> {
    return (await this.#admin.events<T>(`/-/deployments/${this.target.volume}${path}`, body)).at(-1) as T;
  }

  /** Returns how many of these inserted rows are missing. */
  async countLost(ids: readonly number[]): Promise<number> {
    const present = new Set(await this.execute([`SELECT id FROM ${TABLE} WHERE id > ${this.rows}`]));
    return ids.filter((id) => !present.has(id)).length;
  }
}
