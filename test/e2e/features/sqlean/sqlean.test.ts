/**
 * A schema with SQLean's functions follows its volume through a cluster that requires tokens. The cluster runs from
 * a copy of the package that has only its declared dependencies. The tests build on each other.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { Role } from '../../../../src/access/roles.ts';
import { installPackage } from '../../../support/processes/installed-package.ts';
import { RealCluster } from '../../../support/processes/real-cluster.ts';
import { startReplicaProcess } from '../../../support/clients/replica-process.ts';
import { TokenMaker } from '../../../support/clients/token-maker.ts';

const ADMINISTRATOR = 'the-administrator';
const SOUNDS = "SELECT sound FROM person, pragma_integrity_check WHERE integrity_check = 'ok' ORDER BY 1";
const folder = mkdtempSync(join(tmpdir(), 'tidemark-sqlean-'));
const { main } = installPackage(folder);
let maker: TokenMaker;
let cluster: RealCluster;

beforeAll(async () => {
  maker = await TokenMaker.start();
  const environment = { TIDEMARK_AUTH_TOKEN: ADMINISTRATOR, TIDEMARK_AUTH_KEYS: maker.path, NODE_PATH: '' };
  cluster = await RealCluster.start({ separate: [], environment, releaseOf: () => main });
  await cluster.startCompute('compute-2');
  await run('main', 'SELECT 1', 'admin', 'compute-1');
});

afterAll(async () => {
  await cluster?.destroy();
  await maker?.close();
  rmSync(folder, { recursive: true });
  expect(cluster.crashes).toEqual([]);
});

/** Returns the first column. */
async function run(volume: string, sql: string, role: Role = 'read', node = 'compute-2'): Promise<unknown[]> {
  const authToken = await maker.token([{ volumes: '*', role }]);
  const client = createClient({ url: `${cluster.url(node)}/${volume}/`, authToken });
  return (await client.execute(sql).finally(() => client.close())).rows.map((row) => row[0]);
}

function tidemark(...args: string[]): Promise<{ stdout: string; stderr: string }> {
  const env = { ...process.env, TIDEMARK_URL: cluster.url('compute-2'), TIDEMARK_AUTH_TOKEN: ADMINISTRATOR };
  return promisify(execFile)(process.execPath, [main, ...args], { cwd: folder, env });
}

it('is written and read through a second compute node, with the least roles', async () => {
  await run(
    'main',
    'CREATE TABLE person (id TEXT PRIMARY KEY DEFAULT (uuid4()), name, sound AS (soundex(name)))',
    'schema',
  );
  await run('main', 'CREATE UNIQUE INDEX hashed ON person (crypto_blake3(text_lower(name)))', 'schema');
  await run('main', "INSERT INTO person (name) VALUES ('Robert')", 'write');
  await expect(run('main', "INSERT INTO person (name) VALUES ('ROBERT')", 'write')).rejects.toThrow('UNIQUE');
  expect(await run('main', SOUNDS)).toEqual(['R163']);
  // A read of this length moves to a reader thread.
  const long = "SELECT stats_median(levenshtein(value, 'x')) FROM generate_series(1, 50000)";
  expect(await run('main', long, 'read', 'compute-1')).toEqual([5]);
});

it('is merged, and read at a point in time', async () => {
  await tidemark('snapshot', 'create', 'main', 'before');
  await tidemark('clone', 'main', 'dev');
  await run('dev', "INSERT INTO person (name) VALUES ('Ada')", 'write');
  await tidemark('merge', 'dev', 'main');
  expect(await run('main', SOUNDS)).toEqual(['A300', 'R163']);
  expect(await run('main@before', SOUNDS)).toEqual(['R163']);
});

it('is exported with a note, and imported without one', async () => {
  await expect(tidemark('export', 'main', 'export.db')).rejects.toThrow(/index hashed .*crypto_blake3/);
  const { stderr } = await tidemark('export', 'main', 'export.db', '--as-is');
  expect(stderr).toContain('the schema calls crypto_blake3(), soundex(), text_lower(), uuid4()');
  await expect(tidemark('import', 'export.db', 'copy')).rejects.toThrow('--sqlean');
  expect((await tidemark('import', 'export.db', 'copy', '--sqlean')).stderr).not.toContain('Note');
  await run('copy', "INSERT INTO person (name) VALUES ('Lee')", 'write');
  expect(await run('copy', SOUNDS)).toEqual(['A300', 'L000', 'R163']);
});

it('reaches an embedded replica, which lacks the functions only in its own reads', async () => {
  await run('main', 'DROP INDEX hashed', 'schema');
  const child = startReplicaProcess();
  onTestFinished(() => child.stop());
  const config = {
    url: `file:${join(folder, 'replica.db')}`,
    syncUrl: `${cluster.url()}/main/`,
    authToken: ADMINISTRATOR,
  };
  const replica = await child.clients.make('createClient', config);
  await replica.call('sync');
  await replica.call('execute', "INSERT INTO person (name) VALUES (text_title('grace'))");
  expect((await replica.call('execute', "SELECT id FROM person WHERE name = 'Grace'")).rows).toHaveLength(1);
  await expect(replica.call('execute', 'SELECT text_lower(name) FROM person')).rejects.toThrow(
    'no such function: text_lower',
  );
  await expect.poll(() => cluster.log('compute-1')).toMatch(/embedded replica .*SQLean.*soundex/);
});
