/**
 * `npm run chaos -- backup`: volumes are written, cloned, backtracked and dropped while processes are killed
 * and the store is cut off. Each round exports a random point in time from the cluster. At the end the
 * cluster is destroyed, and each point in time is restored from the backup alone. The files must be
 * identical.
 */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { MAIN, RealCluster, STORAGE_NODES } from '../../support/processes/real-cluster.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import type { CommandContext, Report } from '../report.ts';
import { asExported } from '../../support/sqlite/as-exported.ts';

const COMPUTES = ['compute-1', 'compute-2'] as const;
const ACTS = ['kill', 'cut', 'backtrack', 'clone', 'kill', 'storage', 'vacuum', 'drop'] as const;
const WRITERS = 3;
const TIMEOUT_MS = 60_000;

interface Instant {
  /** VOLUME@TIME. */
  readonly pointInTime: string;
  readonly file: Buffer;
}

export async function runBackups(context: CommandContext, rounds: number): Promise<Report> {
  const folder = await mkdtemp(join(tmpdir(), 'tidemark-backups-'));
  try {
    await mkdir(join(folder, 'there'));
    await writeFile(join(folder, 'away'), '');
    await symlink('there', join(folder, 'store'));
    const environment = { TIDEMARK_BACKUP: join(folder, 'store') };
    const cluster = await RealCluster.start({ pgPages: 32, deadlineFactor: 1, environment });
    const instants = await new BackupStory(context, cluster, folder)
      .play(rounds)
      .finally(() => cluster.destroy());
    const violations = cluster.crashes.map((crash) => `crashed: ${crash}`);
    for (const { pointInTime, file } of instants) {
      context.console.progress(`restoring ${pointInTime}`);
      const path = join(folder, 'restored');
      const args = [MAIN, 'restore', environment.TIDEMARK_BACKUP, pointInTime, '--file', path, '--force'];
      await promisify(execFile)(process.execPath, args, { signal: context.signal }).then(
        async () =>
          file.equals(await asExported(await readFile(path))) ||
          violations.push(`${pointInTime} is restored as another file`),
        (error: Error) => violations.push(error.message),
      );
    }
    const different = new Set(instants.map(({ file }) => file.toString('latin1'))).size;
    const summary = `${instants.length} points in time restored without their cluster, ${different} different databases`;
    return {
      command: 'backup',
      summary,
      skipped: [],
      violations,
      figures: { instants: instants.length, different },
    };
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

class BackupStory {
  readonly #context: CommandContext;
  readonly #cluster: RealCluster;
  readonly #folder: string;
  readonly #random: SeededRandom;
  readonly #volumes = ['main'];
  readonly #instants: Instant[] = [];
  #isOver = false;

  constructor(context: CommandContext, cluster: RealCluster, folder: string) {
    this.#context = context;
    this.#cluster = cluster;
    this.#folder = folder;
    this.#random = new SeededRandom(context.seed);
  }

  async play(rounds: number): Promise<readonly Instant[]> {
    await this.#cluster.startCompute('compute-2');
    const schema = [
      'CREATE TABLE IF NOT EXISTS t(id INTEGER PRIMARY KEY, v)',
      'CREATE INDEX IF NOT EXISTS by_v ON t(v)',
    ];
    await this.#insist('POST', '/main/', { statements: schema });
    const writers = Array.from({ length: WRITERS }, (_, i) =>
      this.#write(new SeededRandom(this.#context.seed + i + 1)),
    );
    try {
      for (let round = 0; round < rounds; round += 1) await this.#round(round);
    } finally {
      this.#isOver = true;
      await Promise.all(writers);
    }
    for (const volume of this.#volumes) await this.#catchUp(volume);
    return this.#instants;
  }

  async #round(round: number): Promise<void> {
    const act = ACTS[round] ?? this.#random.pick(ACTS);
    const volume = this.#random.pick(this.#volumes);
    this.#context.console.progress(`round ${round + 1}: ${act}, ${volume}`);
    const fromMs = Date.now();
    await sleep(300);
    await this.#act(act, volume, round, new Date(fromMs).toISOString());
    await sleep(300);
    // Half of the points in time are just before the action, where data that was only in memory is at risk.
    const atMs = fromMs + this.#random.below(this.#random.chance(0.5) ? 300 : Date.now() - fromMs);
    const pointInTime = `${volume}@${new Date(atMs).toISOString()}`;
    this.#instants.push({
      pointInTime,
      file: await this.#insist('GET', `/-/volumes/${pointInTime}/database`),
    });
    if (act !== 'drop' || this.#volumes.length === 1) return;
    await this.#catchUp(volume);
    this.#volumes.splice(this.#volumes.indexOf(volume), 1);
    await this.#insist('DELETE', `/-/volumes/${volume}?force=true`);
  }

  async #act(act: (typeof ACTS)[number], volume: string, round: number, began: string): Promise<void> {
    const cluster = this.#cluster;
    if (act === 'kill') {
      const killed = this.#random.chance(0.5) ? COMPUTES : [this.#random.pick(COMPUTES)];
      await Promise.all(killed.map((name) => cluster.signal(name, 'SIGKILL')));
      await Promise.all(killed.map((name) => cluster.startCompute(name)));
    } else if (act === 'storage') {
      const node = this.#random.pick(STORAGE_NODES);
      await cluster.signal(node, 'SIGKILL');
      await cluster.startStorage(node);
    } else if (act === 'cut') {
      await this.#setStore('away');
    } else if (act === 'backtrack') {
      await this.#insist('POST', `/-/volumes/${volume}/backtrack`, { to: began });
    } else if (act === 'clone') {
      await this.#insist('POST', '/-/clones', { source: volume, name: `clone-${round}` });
      await this.#catchUp(`clone-${round}`);
      this.#volumes.push(`clone-${round}`);
    } else if (act === 'vacuum') {
      await this.#setStore('there');
      await this.#insist('POST', `/${volume}/v1/execute`, {
        stmt: { sql: 'DELETE FROM t WHERE id % 4 > 0' },
      });
      await this.#insist('POST', `/${volume}/v1/execute`, { stmt: { sql: 'VACUUM' } });
    }
  }

  async #write(random: SeededRandom): Promise<void> {
    while (!this.#isOver) {
      const sql = `REPLACE INTO t VALUES (${random.below(500)}, randomblob(${random.below(1_000)}))`;
      await this.#request(random.pick(COMPUTES), 'POST', `/${random.pick(this.#volumes)}/`, {
        statements: [sql],
      }).catch(() => null);
      await sleep(20);
    }
  }

  async #setStore(to: 'there' | 'away'): Promise<void> {
    await symlink(to, join(this.#folder, 'next'));
    await rename(join(this.#folder, 'next'), join(this.#folder, 'store'));
  }

  async #catchUp(volume: string): Promise<void> {
    await this.#setStore('there');
    await this.#insist('POST', `/-/volumes/${volume}/backup`, {}, '"isCurrent":true');
  }

  async #insist(method: string, path: string, body?: object, wanted = ''): Promise<Buffer> {
    const untilMs = performance.now() + TIMEOUT_MS;
    for (;;) {
      try {
        const response = await this.#request(this.#random.pick(COMPUTES), method, path, body);
        if (response.includes(wanted)) return response;
        throw new Error(`${method} ${path}: ${response}`);
      } catch (error) {
        if (performance.now() > untilMs) throw error;
        await sleep(200, null, { signal: this.#context.signal });
      }
    }
  }

  async #request(compute: string, method: string, path: string, body?: object): Promise<Buffer> {
    const response = await fetch(this.#cluster.url(compute) + path, { method, body: JSON.stringify(body) });
    const reply = Buffer.from(await response.arrayBuffer());
    if (!response.ok) throw new Error(`${method} ${path}: ${reply}`);
    return reply;
  }
}
