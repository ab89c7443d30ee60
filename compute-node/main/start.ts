/** Starts a complete compute node from a configuration: volumes, sessions, client protocol and admin API. */
import { hash } from 'node:crypto';
import { resolve } from 'node:path';
import { containerMemoryBytes } from '../../src/adapters/container-memory.ts';
import { tokenOverrideIn } from '../../src/register/protections.ts';
import { setMemoryAllowance } from '../../src/adapters/process-memory.ts';
import { BUILD_VERSION } from '../../src/adapters/build-info.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import {
  CLOSE_PROCESS_TIMEOUT_MS,
  DEFAULT_COMMIT_TIMEOUT_MS,
  DEFAULT_PG_PAGES,
  DEFAULT_WINDOW_MS,
} from '../../src/base/limits.ts';
import { NODE_FEATURES } from '../features/node-list.ts';
import { requireAudience, requireKeysForClaims } from '../server/access/expected-claims.ts';
import { isKeySet, KeySource } from '../server/access/key-source.ts';
import { Tokens } from '../server/access/tokens.ts';
import { adminHandler } from '../server/admin/handler.ts';
import { type MemorySettings, memoryWarning, planMemory } from '../memory-plan.ts';
import { type ComputeNodeConfig, isSet } from '../server/config.ts';
import { startHttpServer } from '../server/http-server.ts';
import {
  engineLimits,
  hranaLimits,
  poolLimits,
  shortLimits,
  sessionLimits,
  socketLimit,
} from '../server/node-limits.ts';
import { DEFAULT_VOLUME } from '../server/http/routes.ts';
import { metricsText } from '../server/metrics.ts';
import type { FeatureServer } from '../server/served-feature.ts';
import { Ineligible } from '../volumes/eligibility.ts';
import { ComputeNode } from '../node.ts';
import type { PartitionWatch } from '../volumes/partitions/partition-watch.ts';
import { awaitStorage } from '../server/await-storage.ts';
import { readBudgets } from '../server/budget-readings.ts';
import { idleTimers } from '../session/idle-timers.ts';
import { Sessions } from '../session/sessions.ts';
import { PeerServer } from '../server/peer-server.ts';
import { ADVERTISE_ADVICE, AdvertisedUrlCheck, localUrlWarning } from '../server/peers/advertised-url.ts';
import { dialBy } from '../server/peers/dial.ts';
import { refuseSocket } from '../server/transport/http-reply.ts';
import { isLoopback, plainWarning } from '../../src/adapters/tls/options.ts';
import { parseHostPort } from '../../src/register/node-list.ts';
import { MAX_DEADLINE_FACTOR, scaledDeadlines } from '../../src/base/deadlines.ts';
import { hasCodeIn, MOVED } from '../../src/base/retry-codes.ts';
import { parsePublicUrl } from '../../src/access/public-url.ts';
import { parseVolumeDomain } from '../../src/access/volume-domain.ts';
import { OwnSigningKey } from '../server/access/own-signing-key.ts';
import { tokenFactsOf } from '../server/access/token-facts.ts';
import { TokenWatch } from '../monitoring/doctor/token-watch.ts';
import { TokenIssuer } from '../server/access/token-issuer.ts';
import { ROUTE_TABLE } from './route-table.ts';

export interface RunningComputeNode {
  readonly url: string;
  readonly port: number;
  /** The node itself, for applications that embed it. */
  readonly node: ComputeNode;
  /** Stops the node. With `handsOver` (the default), its volumes first fail over to other nodes, if any. */
  close(how?: { readonly handsOver?: boolean; readonly waitsForClients?: boolean }): Promise<void>;
}

/** Where the build puts the engine's worker, beside this module. */
export const ENGINE_WORKER_URL = new URL('../thread-main.js', import.meta.url);
const DEFAULT_REPAIR_AFTER_MS = 600_000;
/** The part of a shutdown in which clients can finish. The rest is for closing the volumes and the last uploads. */
const CLIENTS_FINISH_MS = 0.7 * CLOSE_PROCESS_TIMEOUT_MS;

/**
 * Resolves when the node is ready to serve: it has joined the cluster, and `main` exists and has a primary.
 * Rejects with IN_USE, NO_QUORUM or WRONG_CLUSTER, among others.
 */
export async function startComputeNode(config: ComputeNodeConfig): Promise<RunningComputeNode> {
  const { logger, tls = null } = config;
  const volumeDomain = isSet(config.volumeDomain) ? parseVolumeDomain(config.volumeDomain) : null;
  const publicUrl = isSet(config.publicUrl) ? parsePublicUrl(config.publicUrl, volumeDomain) : null;
  warnIfPlain(config);
  requireKeysForClaims(config);
  if (isSet(config.authKeys) && (await isKeySet(config.authKeys))) requireAudience(config);
  let node: ComputeNode | null = null;
  const opened = (): ComputeNode => {
    if (node === null) throw starting();
    return node;
  };
  await using closeUnlessStarted = new AsyncDisposableStack();
  const features: FeatureServer[] = [];
  for (const feature of NODE_FEATURES) {
    const served = await feature.serve?.({ config, table: ROUTE_TABLE, node: opened });
    if (served === undefined) continue;
    features.push(served);
    closeUnlessStarted.defer(() => served.close?.());
  }
  const memorySettings: MemorySettings = Object.assign({}, config, ...features.map(({ memory }) => memory));
  const plan = planMemory(config.memoryBytes ?? containerMemoryBytes(), memorySettings);
  setMemoryAllowance(plan.allowance);
  const shortage = memoryWarning(plan);
  if (shortage !== null) logger.log('warn', shortage);
  const startedMs = performance.now();
  let partitions: PartitionWatch | null = null;
  let tokenWatch: TokenWatch | null = null;
  let isReady = false;
  let isStopping = false;
  let waitsFor = 'opening its volumes';
  const peerServer = new PeerServer();
  const urlCheck = new AdvertisedUrlCheck();
  const signingKey = isSet(config.tokenSigningKey) ? await OwnSigningKey.open(config.tokenSigningKey) : null;
  const nowMs = (): number => node?.clock.nowMs() ?? Date.now();
  const tokenIssuer = signingKey && new TokenIssuer(signingKey, config, nowMs);
  const keySource = isSet(config.authKeys) ? await KeySource.open(config.authKeys, logger) : null;
  closeUnlessStarted.defer(() => keySource?.close());
  const tokens =
    keySource === null && signingKey === null
      ? null
      : await Tokens.open(keySource, config, signingKey?.publicKey, nowMs);
  if (keySource !== null) signingKey?.follow(keySource, (key) => tokens?.setOwnKey(key));
  const checksTokens = tokens !== null || isSet(config.authToken);
  for (const warning of tokens?.warnings ?? []) logger.log('warn', warning);
  const sessions = new Sessions(sessionLimits(plan), idleTimers);
  // Bind the port first, so that a second process on the same port cannot take over the first one's volumes.
  const server = await startHttpServer({
    host: config.host,
    port: config.port,
    tls,
    sessions,
    resolveVolume: async (name, how) => opened().sessions(name, how),
    hasVolume: (name) => opened().hasVolume(name),
    unnamed: {
      defaultVolume: config.defaultVolume ?? null,
      isMainAlone: async () =>
        config.mainWhileAlone === true && (await opened().isOnlyVolume(DEFAULT_VOLUME)),
    },
    plugins: features,
    admin: (request, response, proxy, client) =>
      adminHandler(
        ROUTE_TABLE,
        opened(),
        {
          computeId: config.computeId,
          version: BUILD_VERSION,
          url: advertiseUrl,
          uptimeMs: Math.round(performance.now() - startedMs),
          authWarnings: tokens?.warnings ?? [],
          tokenIssuer,
        },
        server.volumeDomain,
        publicUrl,
      )(request, response, proxy, client),
    member: async () => {
      const { incarnation, secret } = opened().linkAcceptor;
      return { incarnation, url: advertiseUrl, secret: await secret() };
    },
    watchMember: (to, onLost) => opened().watch(to, onLost),
    defaultConsistency: config.defaultConsistency ?? [],
    findLabelled: (label) => opened().findLabelled(label),
    acceptPeer: (request, socket, head) =>
      urlCheck.recognizes(request.headers) || node === null
        ? refuseSocket(socket, starting())
        : peerServer.accept(node.linkAcceptor, request, socket, head),
    boundTokens: () => opened().tokens,
    copies: () => opened().copies,
    metrics: async () => {
      const { monitor } = opened();
      const redundancy = await monitor.cache.get('redundancy', () => monitor.redundancy());
      return metricsText(
        NODE_FEATURES,
        opened(),
        { streams: sessions.count, webSockets: server.webSockets },
        tls,
        partitions,
        redundancy,
        readBudgets(plan, opened(), server, sessions),
      );
    },
    ready: () => {
      const reason = isReady ? (partitions?.outage ?? tokenWatch?.withdrawal ?? null) : waitsFor;
      return { ready: reason === null, reason };
    },
    standing: () => {
      const isCutOff = partitions?.outage !== null || !partitions.hasWriteQuorum;
      return {
        cluster: node && hash('sha256', node.directory.cluster.clusterId, 'base64url'),
        incarnation: node?.incarnation ?? null,
        state: isStopping ? 'stopping' : !isReady ? 'starting' : isCutOff ? 'cut-off' : 'ready',
        hasLabel: config.label !== undefined,
        stalledMs: scaledDeadlines(config.deadlineFactor).stalledMs,
        urls: [advertiseUrl, ...(partitions?.running ?? []).map(({ url }) => url)].sort(),
      };
    },
    primaryOf: (name) => node?.primaryOf(name) ?? null,
    warning: () =>
      [node?.clock.offsets[0]?.warning, partitions?.warning, tokenWatch?.warning]
        .filter(Boolean)
        .join(', and ') || undefined,
    version: `tidemark ${BUILD_VERSION}`,
    auth: checksTokens ? { token: isSet(config.authToken) ? config.authToken : null, tokens } : null,
    advertiseUrl: config.advertiseUrl ?? null,
    publicUrl,
    volumeDomain,
    allowedOrigins: config.allowOrigin ?? [],
    limits: {
      ...hranaLimits(plan),
      maxSockets: config.maxSockets ?? socketLimit(plan),
      ...(config.keepAliveMs !== undefined && { keepAliveMs: config.keepAliveMs }),
    },
    logger,
  });
  const advertiseUrl = config.advertiseUrl ?? server.url;
  const open = async (): Promise<ComputeNode> => {
    const made = await ComputeNode.open(
      {
        computeId: config.computeId,
        advertiseUrl,
        nodes: config.nodes,
        tls,
        dialBy,
        workerUrl: ENGINE_WORKER_URL,
        engineLimits: engineLimits(config, plan),
        // An operator who has set --idle-close-ms expects warm caches until then.
        poolLimits: {
          ...poolLimits(plan),
          ...(config.idleSleepMs === undefined ? {} : { idleSleepMs: config.idleSleepMs }),
          keepsLargeCaches: config.idleCloseMs !== undefined,
        },
        shortLimits: shortLimits(config, plan),
        cacheFiles: isSet(config.cacheDir)
          ? {
              directory: resolve(config.cacheDir),
              diskBytes: config.cacheDiskBytes,
              keySource: config.masterKeySource,
            }
          : undefined,
        commitTimeoutMs: config.commitTimeoutMs ?? DEFAULT_COMMIT_TIMEOUT_MS,
        deadlines: scaledDeadlines(config.deadlineFactor),
        clusterName: config.clusterName,
        maxOpenVolumes: plan.maxOpenVolumes,
        logLimits: plan.logLimits,
        metricsVolumes: config.metricsVolumes,
        pgPages: config.pgPages ?? DEFAULT_PG_PAGES,
        windowMs: config.windowMs ?? DEFAULT_WINDOW_MS,
        ...(config.label === undefined ? {} : { label: config.label }),
        ...(config.idleCloseMs ? { idleCloseMs: config.idleCloseMs } : {}),
        repairAfterMs: config.repairAfter === undefined ? DEFAULT_REPAIR_AFTER_MS : config.repairAfter,
        tokenFacts: checksTokens ? (secret) => tokenFactsOf(config, tokens, signingKey, secret) : undefined,
        isLevelRaised: config.autoUpgrade === true,
        logger,
        ...Object.assign({}, ...features.map(({ nodeOptions }) => nodeOptions)),
      },
      NODE_FEATURES,
    );
    node = made;
    try {
      await made.ensureVolume(DEFAULT_VOLUME);
      await made.volume(DEFAULT_VOLUME).catch((error: unknown) => {
        if (error instanceof Ineligible)
          return logger.log('warn', error.message, { nextStep: error.nextStep });
        // Another compute node is or is becoming the primary. This node will forward requests to it.
        if (!hasCodeIn(error, MOVED)) throw error;
        logger.log('info', error.message, { volume: DEFAULT_VOLUME });
      });
    } catch (error) {
      node = null;
      await made.close();
      throw error;
    }
    return made;
  };
  let ready: ComputeNode;
  try {
    ready = await awaitStorage(
      config.nodes,
      open,
      (who) => {
        waitsFor = who;
        logger.log('info', 'waiting', { for: who });
      },
      tls,
    );
    partitions = ready.partitions;
    partitions.start();
    if (checksTokens)
      tokenWatch = new TokenWatch(
        ready.doctor,
        tokenOverrideIn(config.overrideProtection ?? []) === 0,
        logger,
      );
    isReady = true;
    for (const feature of features) feature.onReady?.();
    void warnOfUrl(config, advertiseUrl, urlCheck);
  } catch (error) {
    await server.close();
    throw error;
  }
  const resources = closeUnlessStarted.move();
  return {
    url: server.url,
    port: server.port,
    node: ready,
    close: async ({ handsOver = true, waitsForClients = true } = {}) => {
      isReady = false;
      isStopping = true;
      partitions?.stop();
      tokenWatch?.stop();
      waitsFor = 'closing';
      const untilMs = performance.now() + CLIENTS_FINISH_MS * ready.deadlines.factor;
      const leftMs = (): number => Math.max(0, untilMs - performance.now());
      if (handsOver) {
        await Promise.all([ready.leave(), server.proxies.dismiss(ready.deadlines.drainMs)]);
        sessions.isStopping = true;
        // The transactions still open run on other compute nodes, or on a primary that has no successor.
        await sessions.drain(Math.min(ready.deadlines.drainMs, leftMs()));
      }
      await server.close(waitsForClients ? leftMs() : 0);
      await ready.close();
      await resources.disposeAsync();
    },
  };
}

async function warnOfUrl(config: ComputeNodeConfig, url: string, check: AdvertisedUrlCheck): Promise<void> {
  const { nodes, tls = null, logger } = config;
  // Nothing waits for the result, and a machine is busy while its processes start.
  const deadlines = scaledDeadlines(MAX_DEADLINE_FACTOR);
  const warning =
    localUrlWarning(url, nodes) ??
    (isSet(config.advertiseUrl) ? await check.run(url, (key) => dialBy(key, tls, logger, deadlines)) : null);
  if (warning !== null) logger.log('warn', warning, { nextStep: ADVERTISE_ADVICE });
}

function warnIfPlain({ host, nodes, tls = null, logger }: ComputeNodeConfig): void {
  const warning = plainWarning(host, tls);
  if (warning !== null) logger.log('warn', warning);
  if (tls?.isMutual === false && !nodes.every(({ address }) => isLoopback(parseHostPort(address).host))) {
    logger.log(
      'warn',
      'without --cluster-ca, TLS is for clients only: traffic to storage nodes is unencrypted',
    );
  }
}

function starting(): TidemarkError {
  return new TidemarkError('UNAVAILABLE', 'the compute node is starting', {
    nextStep: 'Retry shortly.',
  });
}
