/**
 * Opens an encrypted cluster with the formats of level 6, and a local copy, that a released build left.
 * test/fixtures/make-capacity.mjs describes them. The clock is set to an hour after they were made, so the clone has
 * not expired, whatever today's date is.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { brotliDecompressSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freePort } from '../support/network/free-port.ts';
import { unpack } from '../support/processes/old-release.ts';
import { HOUR_MS, ShiftedBuild } from '../support/releases/build.ts';

interface Answers {
  readonly encryptionKey: string;
  readonly madeAtMs: number;
  readonly limits: readonly { name: string; maxBytes: number | null; expiresAtMicros?: number }[];
  readonly kept: readonly { volume: string; sql: string; csv: string }[];
  /** What the release's `tidemark analyze` printed for `shop`. */
  readonly reports: readonly { sql: string; csv: string }[];
}

const RELEASES = join(import.meta.dirname, '../fixtures/capacity');

describe.each(readdirSync(RELEASES))('limits and a local copy of %s', (release) => {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-old-'));
  const answers = JSON.parse(readFileSync(join(RELEASES, release, 'answers.json'), 'utf8')) as Answers;
  const build = new ShiftedBuild(answers.madeAtMs + HOUR_MS);
  let url = '';

  const tidemark = (...args: string[]) =>
    promisify(execFile)(process.execPath, [build.command, ...args], {
      env: { ...process.env, TIDEMARK_URL: url },
    });
  const sql = async (volume: string, text: string): Promise<string> =>
    (await tidemark('sql', `${url}/${volume}/`, '--csv', '-e', text)).stdout;

  beforeAll(async () => {
    unpack(join(RELEASES, release, 'data.tar.br'), folder);
    const env = { TIDEMARK_ENCRYPTION_KEY: answers.encryptionKey };
    url = await build.up(folder, await freePort(), ['--data', 'data'], env);
  }, 600_000);

  afterAll(async () => {
    await build.stopClusters();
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
