/**
 * Follows the drill in docs/operation/global-database.md on two `up` clusters. Only the ports and deadlines differ, and the
 * regions reach each other with TLS and a token for that one volume.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { closeBrowser, isSkipped, openConsole } from '../console/browser.ts';
import { freePort } from '../../../support/network/free-port.ts';
import { MAIN, TEST_DEADLINE_FACTOR } from '../../../support/processes/real-cluster.ts';
import { TokenMaker } from '../../../support/clients/token-maker.ts';

const TOKEN = 'administrator';
const execute = promisify(execFile);
const running = new Map<string, ChildProcess>();
const ports = { us: 0, eu: 0 };
let folder: string;
let tokens: TokenMaker;
let ups: string[];
let drill: string[];

const shell = (line: string): string[] => [
  '-c',
  line
    .replace('npx tidemark', `exec "${process.execPath}" "${MAIN}"`)
    .replace(/\b(8080|8090)\b/g, (port) => String(port === '8080' ? ports.us : ports.eu)),
];
const options = (env: object = {}) => ({
  cwd: folder,
  env: { ...process.env, TIDEMARK_AUTH_TOKEN: TOKEN, ...env },
});
const run = async (line: string): Promise<string> => (await execute('sh', shell(line), options())).stdout;

async function start(region: string): Promise<void> {
  const line = (ups.find((up) => up.includes(`--region ${region}`)) as string).replace('=http:', '=https:');
  const child = spawn('sh', shell(`${line} --storage-processes 1`), {
    ...options({
      TIDEMARK_AUTH_KEYS: tokens.path,
      TIDEMARK_BACKUP: `${region}-backup`,
      TIDEMARK_DEADLINE_FACTOR: String(TEST_DEADLINE_FACTOR),
      TIDEMARK_HTTPS_CERT: 'tidemark-certs/node.crt',
      TIDEMARK_HTTPS_KEY: 'tidemark-certs/node.key',
      TIDEMARK_ALLOW_PLAIN: 'clients',
      TIDEMARK_PEER_REGION_CA: 'tidemark-certs/ca.crt',
      TIDEMARK_PEER_REGION_TOKEN_FILE: 'token',
    }),
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  running.set(region, child);
  await new Promise((resolve, reject) => {
    child.stdout?.on('data', (chunk) => String(chunk).includes('Ready in') && resolve(null));
    child.once('exit', () => reject(new Error(`${region} did not start`)));
  });
}

async function stop(region: string): Promise<void> {
  const child = running.get(region) as ChildProcess;
  running.delete(region);
  if (child.exitCode === null && child.kill('SIGINT')) await once(child, 'exit');
}

beforeAll(async () => {
  const page = await readFile(
    join(import.meta.dirname, '../../../../docs/operation/global-database.md'),
    'utf8',
  );
  [ups = [], drill = []] = [...page.matchAll(/```sh\n(.*?)\n```/gs)].map(([, block = '']) =>
    block.split('\n'),
  );
  folder = await mkdtemp(join(tmpdir(), 'tidemark-drill-'));
  tokens = await TokenMaker.start();
  Object.assign(ports, { us: await freePort(), eu: await freePort() });
  await writeFile(join(folder, 'token'), await tokens.token([{ volumes: 'main', role: 'admin' }]));
  await run('npx tidemark certs create');
  await Promise.all([start('us'), start('eu')]);
});

afterAll(async () => {
  await Promise.all([...[...running.keys()].map(stop), closeBrowser(), tokens.close()]);
  await rm(folder, { recursive: true });
});

it('loses no commit in the drill', async () => {
  let output = '';
  for (const line of drill) {
    if (!line.startsWith('#')) output = await run(line);
    else
      for (const [, verb = '', region = ''] of line.matchAll(/\b(stop|start) (us|eu)\b/gi))
        await (verb.toLowerCase() === 'stop' ? stop(region) : start(region));
  }
  expect(output).toMatch(/replicated.*only in us.*written in eu/s);
});

it('restores the copy from the backup of the secondary region, whose own empty volume it replaced', async () => {
  const headers = { authorization: `Bearer ${TOKEN}` };
  await fetch(`http://127.0.0.1:${ports.eu}/-/volumes/main/backup`, { method: 'POST', headers });
  await run('npx tidemark restore eu-backup main restored --url http://127.0.0.1:8090');
  expect(
    await run('npx tidemark sql restored --url http://127.0.0.1:8090 -e "SELECT item FROM orders"'),
  ).toContain('only in us');
});

it('shows the roles and the lag in the status and the metrics', async () => {
  expect(await run('npx tidemark status --url http://127.0.0.1:8080')).toMatch(
    /Regions\n.*\n +main +us \(here\) +eu +replicating.*main@tail-1/s,
  );
  const response = await fetch(`http://127.0.0.1:${ports.eu}/metrics`, {
    headers: { authorization: `Bearer ${TOKEN}` },
  });
  const metrics = await response.text();
  expect(metrics).toContain('tidemark_global_primary{volume="main",region="eu",other_region="us"} 0');
  expect(metrics).toMatch(/tidemark_global_lag_seconds\{.*\} \d/);
});

it.skipIf(isSkipped)('shows them in the console', async () => {
  const { page, faults } = await openConsole(`http://127.0.0.1:${ports.us}`, '#/main/cluster', {
    extraHTTPHeaders: { authorization: `Bearer ${TOKEN}` },
  });
  const regions = page.getByRole('region', { name: 'Regions' });
  for (const text of ['primary us (here), secondary eu', /replicating, \d+ ms behind/, /tail-1/])
    await regions.getByText(text).waitFor();
  await stop('eu');
  await regions.getByText(/disconnected/).waitFor();
  expect(faults).toEqual([]);
});
