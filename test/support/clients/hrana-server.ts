/** A Hrana server over in-memory engines for tests. */
import { auditPlugin } from '../../../compute-node/features/audit/feature.ts';
import { Console } from '../../../compute-node/features/console/console.ts';
import type { Engine, EngineConnection } from '../../../compute-node/engine/api.ts';
import { serveDump } from '../../../compute-node/features/dump/endpoint.ts';
import type { ReplicaSource } from '../../../compute-node/features/embedded-replicas/api.ts';
import { ReplicaEndpoints } from '../../../compute-node/features/embedded-replicas/server/endpoints.ts';
import { ROUTE_TABLE } from '../../../compute-node/main/route-table.ts';
import { type HttpServer, startHttpServer } from '../../../compute-node/server/http-server.ts';
import type { NodeStanding } from '../../../compute-node/server/http/proxy-reports.ts';
import type { HttpServerOptions } from '../../../compute-node/server/server-options.ts';
import type { AuditLog } from '../../../compute-node/features/audit/audit-log.ts';
import type { Tokens } from '../../../compute-node/server/access/tokens.ts';
import { DEFAULT_HRANA_LIMITS, type HranaLimits } from '../../../compute-node/server/transport/limits.ts';
import type { ClusterMember } from '../../../compute-node/server/peers/member.ts';
import { SessionError } from '../../../compute-node/session/errors.ts';
import { DEFAULT_SESSION_LIMITS, type SessionLimits } from '../../../compute-node/session/limits.ts';
import { idleTimers, type IdleTimers } from '../../../compute-node/session/idle-timers.ts';
import { Sessions } from '../../../compute-node/session/sessions.ts';
import { TimelineConnection } from '../../../compute-node/timelines/sql/connection.ts';
import { roleAt } from '../../../src/access/roles.ts';
import type { Logger } from '../../../src/adapters/logger.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { MemoryEngine } from '../engine/memory-engine.ts';
import { parseVolumeDomain } from '../../../src/access/volume-domain.ts';
import type { MemoryTimelines } from '../compute/memory-timelines.ts';

export interface TestServer {
  readonly server: HttpServer;
  readonly url: string;
  readonly wsUrl: string;
  readonly sessions: Sessions;
  readonly engines: Map<string, MemoryEngine>;
  readonly logged: string[];
  close(): Promise<void>;
}

export interface TestServerOptions {
  readonly volumes?: readonly string[];
  /** Serves every volume, instead of the in-memory engines. */
  readonly engine?: Engine;
  /** Replaces the whole lookup of volumes. */
  readonly resolveVolume?: HttpServerOptions['resolveVolume'];
  readonly hasVolume?: HttpServerOptions['hasVolume'];
  readonly replicaSource?: () => ReplicaSource;
  readonly unsafeReplicaTransactions?: boolean;
  readonly sessionLimits?: Partial<SessionLimits>;
  readonly hranaLimits?: Partial<HranaLimits>;
  readonly timers?: IdleTimers;
  /** If set, the server accepts timeline statements. */
  readonly timelines?: MemoryTimelines;
  readonly volumeDomain?: string;
  readonly advertiseUrl?: string;
  readonly publicUrl?: string;
  readonly token?: string;
  readonly tokens?: Tokens;
  readonly boundTokens?: HttpServerOptions['boundTokens'];
  readonly audit?: AuditLog;
  readonly plugins?: HttpServerOptions['plugins'];
  readonly admin?: HttpServerOptions['admin'];
  readonly ready?: HttpServerOptions['ready'];
  readonly warning?: () => string;
  /** With null, the server lacks the proxy's route, as one of release 0.10 does. */
  readonly standing?: HttpServerOptions['standing'] | null;
  readonly primaryOf?: HttpServerOptions['primaryOf'];
  readonly tls?: HttpServerOptions['tls'];
  readonly findLabelled?: HttpServerOptions['findLabelled'];
  readonly acceptPeer?: NonNullable<HttpServerOptions['acceptPeer']>;
  readonly watchMember?: HttpServerOptions['watchMember'];
  /** Defaults to any free port. */
  readonly port?: number;
  /** Makes the server one of several in a cluster, which share a secret. */
  readonly member?: Omit<ClusterMember, 'url'>;
}

/** With these limits, no idle timeout ends a transaction and so brings about what a poll waits for. */
export const NO_IDLE_TIMEOUT = { writeTransactionIdleMs: 3_600_000 };

/** No test waits for a node to count as stalled, and a busy machine must not make it so. */
export const READY: NodeStanding = {
  cluster: 'one',
  incarnation: 'alone',
  state: 'ready',
  hasLabel: false,
  stalledMs: 60_000,
  urls: [],
};

export async function startTestServer(options: TestServerOptions = {}): Promise<TestServer> {
  const engines = new Map((options.volumes ?? ['main']).map((name) => [name, new MemoryEngine()]));
  const limits = { ...DEFAULT_SESSION_LIMITS, ...options.sessionLimits };
  const logged: string[] = [];
  const logger: Logger = { log: (_level, message) => logged.push(message), with: () => logger };
  const sessions = new Sessions(limits, options.timers ?? idleTimers);
  const { member } = options;
  const server = await startHttpServer({
    host: '127.0.0.1',
    port: options.port ?? 0,
    sessions,
    resolveVolume: async (name, how) => {
      if (options.resolveVolume !== undefined) return options.resolveVolume(name, how);
      const { grants } = how;
      const engine = options.engine ?? engines.get(name);
      if (engine === undefined) {
        throw new TidemarkError('VOLUME_NOT_FOUND', `there is no volume ${name}`, { nextStep: 'create it' });
      }
      const connect = (): Promise<EngineConnection> =>
        engine.connect({ readonly: false, role: roleAt(grants, name) ?? 'read' });
      const { timelines } = options;
      if (timelines === undefined) return { name, connect };
      const context = { timelines, catalog: timelines.catalog, volume: name, pointInTime: null, grants };
      return { name, connect: () => TimelineConnection.open(connect, context) };
    },
    hasVolume: options.hasVolume ?? (async (name) => engines.has(name)),
    plugins: [
      ...(options.plugins ?? []),
      ...(options.audit === undefined ? [] : [auditPlugin(options.audit, ROUTE_TABLE)]),
      new Console(),
      { serveVolume: serveDump },
      new ReplicaEndpoints(
        options.replicaSource ?? noReplicaSource,
        options.unsafeReplicaTransactions ?? false,
      ),
    ],
    admin: options.admin ?? null,
    ...(options.boundTokens === undefined ? {} : { boundTokens: options.boundTokens }),
    ...(options.watchMember === undefined ? {} : { watchMember: options.watchMember }),
    ...(options.acceptPeer === undefined ? {} : { acceptPeer: options.acceptPeer }),
    ...(options.findLabelled === undefined ? {} : { findLabelled: options.findLabelled }),
    ...(member === undefined ? {} : { member: () => Promise.resolve({ url: server.url, ...member }) }),
    ...(options.standing === null ? {} : { standing: options.standing ?? (() => READY) }),
    primaryOf: options.primaryOf ?? (() => null),
    tls: options.tls ?? null,
    metrics: () => 'tidemark_up 1\n',
    ready: options.ready ?? (() => ({ ready: true, reason: null })),
    warning: () => options.warning?.(),
    version: 'tidemark 0.0.0-test',
    auth:
      options.token === undefined && options.tokens === undefined
        ? null
        : { token: options.token ?? null, tokens: options.tokens ?? null },
    advertiseUrl: options.advertiseUrl ?? null,
    publicUrl: options.publicUrl ?? null,
    volumeDomain: options.volumeDomain === undefined ? null : parseVolumeDomain(options.volumeDomain),
    allowedOrigins: [],
    limits: { ...DEFAULT_HRANA_LIMITS, ...options.hranaLimits },
    logger,
  });
  return {
    server,
    url: server.url,
    wsUrl: server.url.replace('http', 'ws'),
    sessions,
    engines,
    logged,
    close: async () => {
      await server.close();
      for (const engine of engines.values()) await engine.close();
    },
  };
}

/** Waits until `read` returns the same number twice, `pauseMs` apart, and returns that number. */
export async function settled(read: () => number, pauseMs = 150): Promise<number> {
  for (;;) {
    const before = read();
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
    if (read() === before) return before;
  }
}

function noReplicaSource(): never {
  throw new SessionError('UNSUPPORTED', 'this server does not serve embedded replicas');
}
