/** Serves an application from a new cluster of this release or another one. */
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { AdminDriver } from '../drivers/admin.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { inParallel, request } from '../many-volumes.ts';
import { notOurs } from '../own-cluster.ts';
import { untilAtRest } from '../process-io.ts';
import type { SuiteContext } from '../suite.ts';
import { HttpClient } from '../ways/http.ts';
import { type Application, type System, times } from './application.ts';
import { realCaller } from './real-client.ts';

const OURS = 'this release';
const THEIRS = 'other release';

const ZONES = 3;
const CLONES_AT_ONCE = 8;
const TEMPLATE = 'template';

/** `release` is a built checkout, or undefined for this one. */
export function withTidemark<T>(
  context: SuiteContext,
  { schema }: Application,
  release: string | undefined,
  work: (system: System) => Promise<T>,
): Promise<T> {
  const authToken = randomUUID();
  const env = {
    TIDEMARK_AUTH_TOKEN: authToken,
    TIDEMARK_TOKEN_SIGNING_KEY: writeSigningKey(context.scratch),
  };
  return context.withCluster({ release, env, storageProcesses: ZONES }, async ({ own, target }) => {
    if (own === null) throw notOurs('this suite reads the CPU time of the servers');
    const asAdmin = (volume: string): WsTarget => ({ ...target, volume, authToken });
    const admin = new AdminDriver(asAdmin(target.volume));
    const asApplication = async (volume: string): Promise<WsTarget> => {
      // This reads every page into the cache.
      await request(asAdmin(volume), 'PRAGMA quick_check');
      const path = `/-/volumes/${volume}/tokens`;
      const { token } = await admin.json<{ token: string }>('POST', path, { role: 'write' });
      return { ...target, volume, authToken: token };
    };
    const clones: WsTarget[] = [];
    const cloned = async (count: number): Promise<readonly WsTarget[]> => {
      if (clones.length >= count) return clones.slice(0, count);
      context.say(`Creating ${count} volumes…`);
      await inParallel(CLONES_AT_ONCE, clones.length, count, async (index) => {
        const name = `customer-${index}`;
        await admin.json('POST', '/-/clones', { source: TEMPLATE, name });
        clones.push(await asApplication(name));
      });
      await untilAtRest(own.storagePids);
      return clones;
    };
    try {
      const client = new HttpClient(asAdmin(target.volume));
      const statements = schema.map((sql) => ({ sql, args: [] }));
      await client.batch(statements, 'write').finally(() => client.close());
      await admin.json('POST', '/-/clones', { source: target.volume, name: TEMPLATE });
      const main = await asApplication(target.volume);
      return await work({
        name: release === undefined ? OURS : THEIRS,
        turnShare: 1,
        sqlPids: own.computePids,
        storagePids: own.storagePids,
        connect: async (volumes, clients) => {
          const caller = await realCaller(volumes === 1 ? [main] : await cloned(volumes));
          return times(clients, () => caller);
        },
      });
    } finally {
      admin.close();
    }
  });
}

export function writeSigningKey(directory: string): string {
  const path = join(directory, `${randomUUID()}.key`);
  const { privateKey } = generateKeyPairSync('ed25519');
  writeFileSync(path, privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
  return path;
}
