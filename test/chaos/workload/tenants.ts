/** Volumes that are used only now and then. Each has one number, which every write raises. */
import { createClient } from '@libsql/client/http';
import type { ClusterReport } from '../../../compute-node/server/admin/status.ts';
import type { Trial } from '../trial.ts';

const LIMIT_MS = 90_000;
const RETRY_MS = 500;

export class Tenants {
  readonly #trial: Trial;
  /** The volume ids by name. */
  readonly #volumes = new Map<string, string>();
  #acknowledged = 0;

  static async create(trial: Trial, count: number): Promise<Tenants> {
    const tenants = new Tenants(trial);
    const url = trial.urls[0]!;
    for (let i = 0; i < count; i += 1) {
      const name = `tenant-${i}`;
      const request = {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ name }),
      };
      const { volume } = (await (await fetch(`${url}/-/volumes`, request)).json()) as { volume: string };
      tenants.#volumes.set(name, volume);
      await tenants.#execute(url, name, 'CREATE TABLE IF NOT EXISTS t AS SELECT 0 AS n');
    }
    return tenants;
  }

  private constructor(trial: Trial) {
    this.#trial = trial;
  }

  async writeAll(url: string): Promise<void> {
    const sql = `UPDATE t SET n = max(n, ${this.#acknowledged + 1})`;
    for (const name of this.#volumes.keys()) await this.#execute(url, name, sql);
    this.#acknowledged += 1;
  }

  async readAll(url: string): Promise<void> {
    const read = async (name: string): Promise<void> => {
      const found = (await this.#execute(url, name, 'SELECT n FROM t')).rows[0]?.n;
      if (found !== this.#acknowledged)
        this.#trial.report(`${name} has ${found} after write ${this.#acknowledged} was acknowledged`);
    };
    await Promise.all([...this.#volumes.keys()].map(read));
  }

  /** Waits until each volume has six voting segments with the same SCL. It touches none of the volumes. */
  untilSixCopies(): Promise<void> {
    return this.#eventually(async () => {
      const { nodes } = (await (await fetch(`${this.#trial.urls[0]}/-/status`)).json()) as ClusterReport;
      const segments = nodes.flatMap(({ status }) => status?.segments ?? []);
      for (const [name, id] of this.#volumes) {
        const scls = segments.flatMap(({ volume, pg, scl, hydrated, quarantined }) =>
          volume === id && pg === 0 && hydrated && !quarantined ? [scl] : [],
        );
        if (scls.length !== 6 || new Set(scls).size > 1)
          throw new Error(`${name} has copies at ${scls.join(', ')}`);
      }
    });
  }

  /** The statement must be safe to repeat, because a fault may leave its outcome unknown. */
  #execute(url: string, name: string, sql: string) {
    const client = createClient({ url: `${url}/${name}/` });
    return this.#eventually(() => client.execute(sql)).finally(() => client.close());
  }

  async #eventually<T>(attempt: () => Promise<T>): Promise<T> {
    for (const untilMs = performance.now() + LIMIT_MS; ; await this.#trial.stage.sleep(RETRY_MS)) {
      try {
        return await attempt();
      } catch (error) {
        if (performance.now() > untilMs) throw error;
      }
    }
  }
}
