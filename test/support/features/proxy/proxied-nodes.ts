/** The proxy in this process, before two servers with one SQL engine. The first is its choice, and can be lost at a chosen moment. */
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { type ProxyOptions, type RunningProxy, startProxy } from '../../../../client/features/proxy/proxy.ts';
import type { NodeStanding } from '../../../../compute-node/server/http/proxy-reports.ts';
import { REPORT_PATH } from '../../../../src/access/proxy-protocol.ts';
import type { Logger } from '../../../../src/adapters/logger.ts';
import {
  READY,
  startTestServer,
  type TestServer,
  type TestServerOptions,
} from '../../clients/hrana-server.ts';
import { until } from '../../until.ts';

export interface ReportingServer extends TestServer {
  /** What the server reports to proxies. A test may change it. */
  readonly standing: { -readonly [Key in keyof NodeStanding]: NodeStanding[Key] };
}

/** It lasts until the end of the test. */
export async function startReportingServer(
  incarnation: string,
  options: TestServerOptions,
): Promise<ReportingServer> {
  const standing = { ...READY, incarnation };
  const member = { incarnation, secret: 'the secret of the cluster' };
  const server = await startTestServer({ member, standing: () => standing, ...options });
  onTestFinished(() => server.server.close(0));
  return { ...server, standing };
}

export async function temporaryDirectory(): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'tidemark-proxy-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  return directory;
}

export interface TestProxy extends RunningProxy {
  /** Each line is a message and the URL that it concerns. */
  readonly logged: readonly string[];
}

/** It lasts until the end of the test. */
export async function startTestProxy(
  options: Pick<ProxyOptions, 'urls'> & Partial<ProxyOptions>,
): Promise<TestProxy> {
  const logged: string[] = [];
  const logger: Logger = {
    log: (_, message, fields) => logged.push(`${message} ${fields?.url}`),
    with: () => logger,
  };
  const directory = options.directory ?? (await temporaryDirectory());
  const proxy = await startProxy({ port: 0, logger, ...options, directory });
  onTestFinished(() => proxy.close());
  return { ...proxy, logged };
}

export interface ProxiedNodes {
  readonly proxy: TestProxy;
  readonly first: ReportingServer;
  readonly second: ReportingServer;
  /** Starts `act`, lets the first server respond to it unheard, and then loses that server. */
  loseDuring<T>(act: () => Promise<T>, hasRun?: () => boolean | Promise<boolean>): Promise<T>;
  lose(): Promise<void>;
}

export async function startProxiedNodes(options: TestServerOptions): Promise<ProxiedNodes> {
  const first = await startReportingServer('first', options);
  const second = await startReportingServer('second', options);
  second.standing.hasLabel = true;
  const sockets = new Set<Socket>();
  let unheard: number | null = null;
  const wire = createServer((near) => {
    const far = connect(first.server.port, '127.0.0.1');
    let isReports = false;
    near.once('data', (chunk) => {
      isReports = chunk.includes(REPORT_PATH);
    });
    near.pipe(far);
    far.on('data', (chunk) => {
      if (unheard === null || isReports) near.write(chunk);
      else unheard += 1;
    });
    far.on('end', () => near.end());
    for (const socket of [near, far]) sockets.add(socket.setNoDelay().on('error', () => near.destroy()));
  });
  await once(wire.listen(0, '127.0.0.1'), 'listening');
  const lose = async (): Promise<void> => {
    wire.close();
    for (const socket of sockets) socket.destroy();
    await first.server.close(0);
  };
  onTestFinished(lose);
  const urls = [`http://127.0.0.1:${(wire.address() as AddressInfo).port}`, second.url];
  const proxy = await startTestProxy({ urls });
  await until(() => urls.every((url) => proxy.logged.includes(`a compute node is ready ${url}`)));
  return {
    proxy,
    first,
    second,
    lose,
    loseDuring: async (act, hasRun = () => true) => {
      unheard = 0;
      const outcome = act();
      outcome.catch(() => undefined);
      await until(async () => unheard !== 0 && first.sessions.busyCount === 0 && (await hasRun()));
      await lose();
      return outcome;
    },
  };
}
