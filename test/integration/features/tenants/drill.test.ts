/** Recovers from a store that release 0.7.0 wrote during a drill (test/fixtures/make-drill.mjs). The tests build on each other. */
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { VolumeOutcome } from '../../../../cli/features/backup/recovery/report.ts';
import { freePort } from '../../../support/network/free-port.ts';
import { unpack } from '../../../support/processes/old-release.ts';
import { HOUR_MS, ShiftedBuild } from '../../../support/releases/build.ts';
import { until } from '../../../support/until.ts';
import type { BackupSummary } from '../../../../compute-node/features/backup/archive/summary.ts';

const FIXTURE = join(import.meta.dirname, '../../../fixtures/drill/seventh-release');
const { production, drill, tokens } = JSON.parse(readFileSync(join(FIXTURE, 'answers.json'), 'utf8'));
const madeAtMs = JSON.parse(Buffer.from(tokens.admin.split('.')[1], 'base64url').toString()).iat * 1_000;
const build = new ShiftedBuild(madeAtMs + HOUR_MS);
const folder = mkdtempSync(join(tmpdir(), 'tidemark-drill-'));
let url: string;

async function call(method: string, path: string, body?: object, token = tokens.admin) {
  const headers = { authorization: `Bearer ${token}` };
  const response = await fetch(new URL(path, `${url}/-/`), { method, headers, body: JSON.stringify(body) });
  const text = await response.text();
  // Lines of progress may precede the result.
  const last = JSON.parse(
    text
      .trim()
      .split(/\n(?=\{)/)
      .at(-1)!,
  );
  if (!response.ok || last.error) throw new Error(text);
  return last;
}

async function rowsOf(volume: string, token = tokens[volume]): Promise<string> {
  const { result } = await call(
    'POST',
    `/${volume}/v1/execute`,
    { stmt: { sql: 'SELECT * FROM note' } },
    token,
  );
  return result.rows[0][0].value;
}

function restore(...args: string[]): Promise<{ code: unknown; stdout: string }> {
  const env = { ...process.env, TIDEMARK_URL: url, TIDEMARK_AUTH_TOKEN: tokens.admin };
  return new Promise((resolve) =>
    execFile(
      process.execPath,
      [build.command, 'restore', 'backups', ...args],
      { cwd: folder, env },
      (error, stdout) => resolve({ code: error?.code ?? 0, stdout }),
    ),
  );
}

async function recover(...args: string[]): Promise<Record<string, unknown>> {
  const { code, stdout } = await restore('*', '--json', ...args);
  const volumes: VolumeOutcome[] = JSON.parse(stdout).volumes;
  return {
    code,
    ...Object.fromEntries(volumes.map(({ name, state, error }) => [name, error?.message ?? state])),
  };
}

beforeAll(async () => {
  unpack(join(FIXTURE, 'data.tar.br'), folder);
  url = await build.up(folder, await freePort(), [
    '--data=new',
    '--backup=backups',
    '--token-signing-key=tidemark-token.key',
  ]);
}, 300_000);

afterAll(async () => {
  await build.stopClusters();
  rmSync(folder, { recursive: true });
});

it('shows both clusters for every customer that the drill has too', async () => {
  const both = expect.stringMatching(`cluster ${production}.*cluster ${drill}`);
  expect(await recover()).toEqual({
    code: 1,
    ...Object.fromEntries(
      ['blocked', 'changed', 'erased', 'idle', 'main', 'paying'].map((name) => [name, both]),
    ),
  });
});

it('needs no choice for a time before the drill', async () => {
  const { backups }: { backups: BackupSummary[] } = await call('GET', 'backups');
  const { restorable } = backups.find(
    ({ name, clusterId }) => name === 'changed' && clusterId === production,
  )!;
  const time = new Date(restorable[0]!.from.micros / 1_000 + 1).toISOString();
  expect(await restore(`changed@${time}`, '--dry-run')).toMatchObject({ code: 0 });
});

it('takes the cluster that the user names, but revives no erased customer', async () => {
  expect(await recover('--from-cluster', drill, '--dry-run')).toMatchObject({
    changed: 'planned',
    erased: 'skipped',
  });
  expect(await recover('--from-cluster', production)).toMatchObject({ code: 0, erased: 'dropped' });
  for (const name of ['changed', 'paying', 'idle']) expect(await rowsOf(name)).toBe('real');
  await expect(rowsOf('blocked')).rejects.toThrow(/VOLUME_BLOCKED/);
  await call('POST', 'restores', { volume: 'changed', name: 'copy', fromCluster: drill });
  expect(await rowsOf('copy')).toBe('drill');
});

it('links the customers to main again, and lists main once in the usage', async () => {
  expect(await call('POST', 'clones', { source: 'main', name: 'idle', reset: true })).toMatchObject({
    wasReset: true,
  });
  const { volumes } = await call('GET', 'usage');
  expect(volumes.filter(({ name }: { name: string }) => name === 'main')).toMatchObject([
    { isDropped: false },
  ]);
});

it('says that a time without a target was not restored', async () => {
  expect(await restore('idle@-1s')).toEqual({ code: 0, stdout: expect.stringContaining('was not restored') });
});

it('restores a dropped volume into an empty one of its name, and then once more', async () => {
  const backUp = () => until(async () => (await call('POST', 'volumes/copy/backup')).isCurrent);
  await call('POST', 'volumes/copy/snapshots', { name: 'good' });
  await backUp();
  await call('DELETE', 'volumes/copy?force=true');
  await call('POST', 'volumes', { name: 'copy' });
  for (const name of ['copy', 'again']) {
    await backUp();
    await call('POST', 'restores', { volume: 'copy', at: 'good', name });
    expect(await rowsOf(name)).toBe('drill');
  }
});
