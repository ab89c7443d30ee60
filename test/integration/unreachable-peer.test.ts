/** A primary whose advertised URL leads nowhere, and then an outage, as clients and operators see them. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Command } from 'commander';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { addHealthCommand } from '../../cli/commands/health.ts';
import { addStatusCommand } from '../../cli/commands/status.ts';
import type { CliContext } from '../../cli/terminal/context.ts';
import { RealCluster, SHARED_PROCESS } from '../support/processes/real-cluster.ts';

const SECOND = 'compute-2';
/** A proxy without a backend. At a closed port, a primary would count as dead after a short stall. */
const proxy = createServer((_request, response) => response.writeHead(503).end());
let cluster: RealCluster;
let nowhere: string;

async function tidemark(command: 'health' | 'status', compute: string): Promise<string> {
  const written: string[] = [];
  const program = new Command();
  const stdout = { write: (text: string) => written.push(text) };
  const context = { env: {}, stdout, style: new Proxy({}, { get: () => String }) } as unknown as CliContext;
  addHealthCommand(program, context);
  addStatusCommand(program, context, []);
  return program
    .parseAsync([command, '--url', cluster.url(compute)], { from: 'user' })
    .then(() => written.join(''), String);
}

const getFromSecond = (path: string): Promise<Response> => fetch(cluster.url(SECOND) + path);

beforeAll(async () => {
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  nowhere = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const environment = { TIDEMARK_ADVERTISE_URL: nowhere };
  cluster = await RealCluster.start({ separate: [], environment });
  environment.TIDEMARK_ADVERTISE_URL = cluster.url(SECOND);
});
afterAll(async () => {
  await cluster.destroy();
  proxy.close();
});

it('warns at the start, and is named by the peer, which withdraws', async () => {
  await expect
    .poll(() => cluster.log('compute-1'))
    .toContain(`${nowhere} does not lead to this compute node`);
  await cluster.startCompute(SECOND);
  await expect
    .poll(() => tidemark('health', SECOND))
    .toMatch(/not ready.*cannot reach compute node compute-1/);
  await expect.poll(() => tidemark('health', 'compute-1')).toBe('ready\n');
  await expect.poll(() => tidemark('status', 'compute-1')).toContain('cannot reach compute-1');
  await expect
    .poll(() => tidemark('status', SECOND))
    .toContain('unknown: not open here, but compute-1 does not respond');
  await expect
    .poll(async () => (await getFromSecond('/metrics')).text())
    .toContain('tidemark_peer_reachable{peer="compute-1"} 0');
  await expect
    .poll(async () => (await getFromSecond('/-/pulse?volume=main')).json())
    .toMatchObject({ role: null, unreachedPeers: ['compute-1'] });
  const log = await cluster.log(SECOND);
  expect(log).toContain('another compute node is running, but this one cannot reach it');
  expect(log).not.toContain('does not lead to');
});

it('puts the peer back into service when the primary dies', async () => {
  await cluster.signal('compute-1', 'SIGKILL');
  await expect.poll(() => tidemark('health', SECOND)).toBe('ready\n');
});

it('does not show volumes that cannot be listed as none', async () => {
  await cluster.signal(SHARED_PROCESS, 'SIGKILL');
  const status = await tidemark('status', SECOND);
  expect(status).toContain('The volumes cannot be listed now');
  expect(status).not.toMatch(/none yet|opens on first use/);
});
