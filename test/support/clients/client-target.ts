/**
 * The server that third-party clients and the in-process client are tested against. It is a real cluster, or
 * with TIDEMARK_CLIENTS_OVER=memory the protocol server over an in-memory engine. The second shows within a
 * second whether a failure comes from the protocol or from the cluster.
 */
import { type ClientNode, InProcessClient } from '../../../client/client.ts';
import type { Client } from '../../../client/types.ts';
import { DEFAULT_SESSION_LIMITS } from '../../../compute-node/session/limits.ts';
import { idleTimers } from '../../../compute-node/session/idle-timers.ts';
import { Sessions } from '../../../compute-node/session/sessions.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { builtPackage } from './built-package.ts';
import { startTestServer } from './hrana-server.ts';
import { MemoryEngine } from '../engine/memory-engine.ts';
import { RealCluster, STORAGE_NODES } from '../processes/real-cluster.ts';
import { CLIENT_FEATURES } from '../../../client/features/list.ts';

export interface ClientTarget {
  readonly httpUrl: string;
  readonly wsUrl: string;
  /** Opens a second compute node in this process, with its own empty volume. The caller must close it. */
  inProcess(): Promise<Client>;
  close(): Promise<void>;
}

/** Starts a target on which the volumes `main` and `dev` exist and are empty. */
export async function startClientTarget(): Promise<ClientTarget> {
  if (process.env.TIDEMARK_CLIENTS_OVER === 'memory') {
    const server = await startTestServer({ volumes: ['main', 'dev'] });
    return { httpUrl: server.url, wsUrl: server.wsUrl, inProcess: clientOverMemory, close: server.close };
  }
  const cluster = await RealCluster.start({ separate: [] });
  const created = await fetch(`${cluster.url()}/-/volumes`, {
    method: 'POST',
    body: JSON.stringify({ name: 'dev' }),
  });
  if (created.status !== 201)
    throw new Error(`creating the volume dev: ${created.status} ${await created.text()}`);
  return {
    httpUrl: cluster.url(),
    wsUrl: cluster.url().replace('http', 'ws'),
    inProcess: async () => {
      const { open } = await builtPackage();
      // Use another volume, because the compute node behind the URLs is the primary of `main` and `dev`.
      return open({
        nodes: STORAGE_NODES.map((node) => cluster.listEntry(node)).join(','),
        volume: 'mine',
        create: true,
      });
    },
    close: () => cluster.destroy(),
  };
}

/** Creates a client over in-memory engines, one for each volume that is created. */
export async function clientOverMemory(): Promise<Client> {
  const engines = new Map([['mine', new MemoryEngine()]]);
  const node = (): ClientNode => ({
    computeNode: () => Promise.reject(new Error('volumes in memory have no compute node')),
    sessions: new Sessions(DEFAULT_SESSION_LIMITS, idleTimers),
    resolveVolume: async (name) => {
      const engine = engines.get(name);
      if (engine === undefined) throw new TidemarkError('VOLUME_NOT_FOUND', `there is no volume ${name}`);
      return { name, connect: () => engine.connect({ readonly: false }) };
    },
    createVolume: async (name) => {
      engines.set(name, new MemoryEngine());
    },
    close: async () => {},
  });
  const settings = { volume: 'mine', intMode: 'number', concurrency: 256, level: 'strong' } as const;
  const client = new InProcessClient({
    settings,
    features: CLIENT_FEATURES,
    node: Promise.resolve(node()),
    reopen: async () => node(),
  });
  return client.opened();
}
