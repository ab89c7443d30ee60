/**
 * Opens an encrypted cluster with the formats of level 6, and a local copy, that a released build left.
 * test/fixtures/make-capacity.mjs describes them. The clock is set to an hour after they were made, so the clone has
 * not expired, whatever today's date is.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { brotliDecompressSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { buildChanged, clockAhead } from '../support/processes/changed-build.ts';
import { freePort } from '../support/network/free-port.ts';
import { unpack } from '../support/processes/old-release.ts';
import { TEST_DEADLINE_FACTOR } from '../support/processes/real-cluster.ts';
import { until } from '../support/until.ts';

interface Answers {
  readonly encryptionKey: string;
  readonly madeAtMs: number;
  readonly limits: readonly { name: string; maxBytes: number | null; expiresAtMicros?: number }[];
  readonly kept: readonly { volume: string; sql: string; csv: string }[];
  /** What the release's `tidemark analyze` printed for `shop`. */
  readonly reports: readonly { sql: string; csv: string }[];
}

const HOUR_MS = 3_600_000;
const RELEASES = join(import.meta.dirname, '../fixtures/capacity');

describe.each(readdirSync(RELEASES))('limits and a local copy of %s', (release) => {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-old-'));
  const answers = JSON.parse(readFileSync(join(RELEASES, release, 'answers.json'), 'utf8')) as Answers;
  let command = '';
  let url = '';
  let up: ChildProcess;
  let ended: Promise<unknown>;

  const tidemark = (...args: string[]) =>
    promisify(execFile)(process.execPath, [command, ...args], { env: { ...process.env, TIDEMARK_URL: url } });
  const sql = async (volume: string, text: string): Promise<string> =>
    (await tidemark('sql', `${url}/${volume}/`, '--csv', '-e', text)).stdout;

  beforeAll(async () => {
    unpack(join(RELEASES, release, 'data.tar.br'), folder);
    mkdirSync(join(folder, 'build'));
    const clock = clockAhead((answers.madeAtMs + HOUR_MS - Date.now()) / (24 * HOUR_MS));
    command = join(await buildChanged(join(folder, 'build'), clock), 'cli/main.js');
    const port = String(await freePort());
    url = `http://127.0.0.1:${port}`;
    const place = ['--data', join(folder, 'data'), '--port', port, '--storage-processes', '1'];
    up = spawn(process.execPath, [command, 'up', ...place], {
      env: {
        ...process.env,
        TIDEMARK_ENCRYPTION_KEY: answers.encryptionKey,
        TIDEMARK_DEADLINE_FACTOR: String(TEST_DEADLINE_FACTOR),
      },
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    ended = once(up, 'exit');
    await until(async () => (await fetch(`${url}/readyz`)).ok, 'the cluster', { interval: 200 });
  }, 600_000);

  afterAll(async () => {
    up.kill('SIGTERM');
    await ended;
    rmSync(folder, { recursive: true, force: true });
  });

  it('has the whole large commit, and writes after it', async () => {
    for (const { volume, sql: text, csv } of answers.kept) expect(await sql(volume, text)).toBe(csv);
    expect(await sql('main', 'DELETE FROM wide WHERE number = 1; PRAGMA integrity_check')).toMatch(/^ok$/m);
  });

  it('keeps the maximum size and the expiry', async () => {
    const { stdout } = await tidemark('volumes', 'list', '--json');
    expect(JSON.parse(stdout)).toMatchObject({ volumes: answers.limits });
    await expect(sql('preview', 'INSERT INTO file VALUES (zeroblob(100000))')).rejects.toThrow(/SQLITE_FULL/);
  });

  it('opens the local copy, and prints the same reports', async () => {
    const copy = join(folder, 'copy.duckdb');
    writeFileSync(copy, brotliDecompressSync(readFileSync(join(RELEASES, release, 'copy.duckdb.br'))));
    const statements = answers.reports.flatMap((report) => ['-e', report.sql]);
    const { stdout, stderr } = await tidemark('analyze', 'shop', '--copy', copy, '--csv', ...statements);
    expect(stdout).toBe(answers.reports.map(({ csv }) => csv).join(''));
    // The release's copy does not know that `item` ignores case.
    expect(stderr).toContain('because an earlier release made the copy');
    const second = tidemark('analyze', 'shop', '--copy', copy, '-e', "FROM sale WHERE item = 'tea'");
    await expect(second).rejects.toMatchObject({ stderr: expect.stringMatching(/^The copy shows.*NOCASE/s) });
  });
});
