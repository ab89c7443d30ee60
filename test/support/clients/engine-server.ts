/** The built SQL engine on a volume in memory, behind a Hrana server. */
import type { Engine } from '../../../compute-node/engine/api.ts';
import { testLimits } from '../engine/core-harness.ts';
import { engineWorkerUrl } from '../engine/engine-worker.ts';
import { startTestServer, type TestServer, type TestServerOptions } from './hrana-server.ts';
import { MemoryVolume } from '../engine/memory-volume.ts';
import { openEngine } from '../engine/open-engine.ts';

export type EngineServer = TestServer & { readonly engine: Engine };

export async function startEngineServer(
  options: TestServerOptions = {},
  busyTimeoutMs = testLimits.busyTimeoutMs,
): Promise<EngineServer> {
  const engine = await openEngine({
    volume: new MemoryVolume(),
    workerUrl: engineWorkerUrl,
    limits: { ...testLimits, busyTimeoutMs },
  });
  const server = await startTestServer({ ...options, engine });
  return { ...server, engine, close: () => server.close().then(() => engine.close()) };
}
