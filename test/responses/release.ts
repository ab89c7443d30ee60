/** A cluster of some release, with two compute nodes and bound tokens, that responds to scripts. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AdminDriver } from '../../bench/drivers/admin.ts';
import { MAX_DEADLINE_FACTOR } from '../../src/base/deadlines.ts';
import { RealCluster } from '../support/processes/real-cluster.ts';
import { ed25519 } from '../support/clients/token-maker.ts';
import { Player } from './player.ts';
import { type Exchange, NODES, ROLES, type Route } from './script.ts';

const ADMIN = 'administrators-own';

export interface Release {
  readonly cluster: RealCluster;
  /** Creates the volume, and returns one response for each exchange. */
  play(volume: string, script: readonly Exchange[]): Promise<string[]>;
}

/** `main` is the release's `tidemark` command. */
export async function startRelease(main: string): Promise<Release> {
  const folder = await mkdtemp(join(tmpdir(), 'tidemark-responses-'));
  await writeFile(join(folder, 'key'), ed25519().privateKey.export({ type: 'pkcs8', format: 'pem' }));
  const cluster = await RealCluster.start({
    separate: [],
    // A failover would change the responses, so a stall of a busy machine must not cause one.
    deadlineFactor: MAX_DEADLINE_FACTOR,
    environment: { TIDEMARK_AUTH_TOKEN: ADMIN, TIDEMARK_TOKEN_SIGNING_KEY: join(folder, 'key') },
    releaseOf: () => main,
  });
  await cluster.startCompute(NODES[1]);
  await rm(folder, { recursive: true });
  return { cluster, play: (volume, script) => play(cluster, volume, script) };
}

async function play(cluster: RealCluster, volume: string, script: readonly Exchange[]): Promise<string[]> {
  const admin = new AdminDriver({ httpOrigin: cluster.url(), volume, authToken: ADMIN });
  const tokens = new Map<Route['role'], string>();
  const player = new Player(cluster, volume, tokens);
  try {
    await admin.json('POST', '/-/volumes', { name: volume });
    for (const role of ROLES) {
      const { token } = await admin.json<{ token: string }>('POST', `/-/volumes/${volume}/tokens`, { role });
      tokens.set(role, token);
    }
    const responses: string[] = [];
    for (const exchange of script) responses.push(await player.send(exchange));
    return responses;
  } finally {
    player.close();
    admin.close();
  }
}
