/** Runs the current build with a shifted clock, so that today's date does not decide what has expired. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll } from 'vitest';
import { buildChanged, clockAhead } from '../processes/changed-build.ts';
import { TEST_DEADLINE_FACTOR } from '../processes/real-cluster.ts';
import { until } from '../until.ts';

export const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

export class ShiftedBuild {
  readonly #folder = mkdtempSync(join(tmpdir(), 'tidemark-old-build-'));
  readonly #stops: (() => Promise<unknown>)[] = [];
  readonly dist = join(this.#folder, 'dist');
  readonly command = join(this.dist, 'cli/main.js');

  /** The build lasts as long as the enclosing suite. By default, all data is older than any window. */
  constructor(nowMs = Date.now() + 10 * DAY_MS) {
    beforeAll(async () => {
      await buildChanged(this.#folder, clockAhead((nowMs - Date.now()) / DAY_MS));
    });
    afterAll(() => rmSync(this.#folder, { recursive: true, force: true }));
  }

  /** Runs `tidemark up` in `cwd`, and returns its URL when it is ready. */
  async up(cwd: string, port: number, args: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
    const up = spawn(
      process.execPath,
      [this.command, 'up', `--port=${port}`, '--storage-processes=1', ...args],
      {
        cwd,
        env: { ...process.env, TIDEMARK_DEADLINE_FACTOR: String(TEST_DEADLINE_FACTOR), ...env },
        stdio: ['ignore', 'ignore', 'pipe'],
      },
    );
    up.stderr.pipe(process.stderr);
    const errors = text(up.stderr.pipe(new PassThrough()));
    const ended = once(up, 'exit');
    this.#stops.push(() => {
      up.kill('SIGTERM');
      return ended;
    });
    const url = `http://127.0.0.1:${port}`;
    const hasEnded = () => up.exitCode !== null || up.signalCode !== null;
    await until(async () => hasEnded() || (await fetch(`${url}/readyz`)).ok, `the cluster at ${url}`, {
      interval: 200,
    });
    if (hasEnded()) throw new Error(`\`tidemark up\` ended: ${await errors}`);
    return url;
  }

  async stopClusters(): Promise<void> {
    await Promise.all(this.#stops.splice(0).map((stop) => stop()));
  }
}
