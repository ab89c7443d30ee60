/** Runs the compose file for two regions: replication over TLS, a switchover, a broken link and a promotion. */
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { until } from '../support/until.ts';
import { composeProject } from './project.ts';

const PROJECT = 'tidemark-regions-test';
const PORTS = { us: '18082', eu: '18083' };
const POLL = { timeout: 180_000, interval: 500 };
type Region = keyof typeof PORTS;

const { run, compose, containerOf, start, stop } = composeProject({
  ...process.env,
  COMPOSE_FILE: 'docker-compose.regions.yml',
  COMPOSE_PROJECT_NAME: PROJECT,
  COMPOSE_HTTP_TIMEOUT: '300',
  TIDEMARK_US_PORT: PORTS.us,
  TIDEMARK_EU_PORT: PORTS.eu,
  TIDEMARK_JOURNAL_BYTES: String(8 << 20),
});

const get = (region: Region, path: string) =>
  fetch(`http://127.0.0.1:${PORTS[region]}${path}`, { signal: AbortSignal.timeout(5_000) });
const ready = (region: Region) =>
  until(async () => (await get(region, '/readyz')).ok, `${region} is ready`, POLL);
const tidemark = (region: Region, ...args: string[]) =>
  compose('exec', '-T', region, 'node', 'dist/cli/main.js', ...args);

async function sql(region: Region, text: string): Promise<unknown[]> {
  const client = createClient({ url: `http://127.0.0.1:${PORTS[region]}/main/` });
  return (await client.execute(text).finally(() => client.close())).rows.map((row) => row[0]);
}

beforeAll(async () => {
  await start();
  await Promise.all([ready('us'), ready('eu')]);
});

afterAll(stop);

it('replicates, forwards writes and switches over', async () => {
  await sql('us', 'CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, v)');
  await tidemark('us', 'global', 'add', 'main', '--to', 'eu');
  await sql('eu', "INSERT INTO t (v) VALUES ('forwarded')");
  await tidemark('eu', 'global', 'switchover', 'main', '--to', 'eu', '--yes');
  expect(await sql('us', 'SELECT v FROM t')).toEqual(['forwarded']);
});

it('promotes a region while the link is broken, and merges what the other one wrote', async () => {
  await run('docker', ['network', 'disconnect', `${PROJECT}_wan`, await containerOf('eu')]);
  await tidemark('eu', 'sql', '-e', "INSERT INTO t (v) VALUES ('tail')");
  await compose('kill', 'eu');
  await tidemark('us', 'global', 'promote', 'main', '--allow-data-loss', '--yes');
  await sql('us', "INSERT INTO t (v) VALUES ('promoted')");

  await run('docker', ['network', 'connect', '--alias', 'eu', `${PROJECT}_wan`, await containerOf('eu')]);
  await compose('start', 'eu');
  const hasRejoined = async () => {
    const { role, state } = (await (await get('eu', '/-/global/main')).json()) as Record<string, unknown>;
    return role === 'secondary' && state === 'replicating';
  };
  await until(hasRejoined, 'eu has rejoined', POLL);
  await tidemark('eu', 'global', 'switchover', 'main', '--to', 'eu', '--yes');
  await tidemark('eu', 'merge', 'main@tail-1', 'main', '--base', 'main@fork-1');
  expect(await sql('us', 'SELECT v FROM t ORDER BY id')).toEqual(['forwarded', 'tail', 'promoted']);
  expect(await tidemark('us', 'global', 'verify')).toContain('Both regions have the same');
});
