/** `tidemark compute-node` runs one compute node in this process. */
import { hostname } from 'node:os';
import type { ComputeNodeConfig } from '../../compute-node/server/config.ts';
import { MEMORY_SETTINGS } from '../process/memory-settings.ts';
import type { Command } from 'commander';
import { parseOrigins } from '../../compute-node/server/access/origins.ts';
import { parseDefaultConsistencies } from '../../compute-node/server/http/consistency.ts';
import { LABEL_PATTERN, NEARBY } from '../../compute-node/server/http/routes.ts';
import { keySourceOf } from '../../src/adapters/encryption/key-source.ts';
import { governHeapGrowth, limitThreadHeaps, V8_DECIDES } from '../../src/adapters/heap-growth.ts';
import { COMPUTE_TIERING, setTiering } from '../../src/adapters/tiering.ts';
import type { Logger } from '../../src/adapters/logger.ts';
import { AWAIT_PARENT, listenForAllEnd, parentMessage } from '../../client/local-cluster/notices.ts';
import { badRequest } from '../../src/base/errors.ts';
import { refuseMistypedVariables } from '../../src/base/variables.ts';
import { parseNodeList } from '../../src/register/node-list.ts';
import type { CliContext } from '../terminal/context.ts';
import { AUTH_SETTINGS } from '../process/auth-settings.ts';
import { CACHE_SETTINGS, defaultCacheDirectory } from '../process/cache-settings.ts';
import { EXPOSURE_SETTINGS, refuseOpenCompute } from '../process/exposure-settings.ts';
import { LOG_SETTINGS, loggerOf } from '../process/log-settings.ts';
import { PROTECTION_SETTINGS } from '../process/protection-settings.ts';
import { REPAIR_SETTINGS } from '../process/repair-settings.ts';
import { serve } from '../process/serve.ts';
import {
  addFlags,
  byteCount,
  required,
  resolveSettings,
  text,
  wholeNumber,
  yesOrNo,
} from '../process/settings.ts';
import { HTTPS_SETTINGS, openTls, TLS_SETTINGS } from '../process/tls-settings.ts';
import { CLUSTER_NAME_SETTINGS } from '../process/cluster-name-settings.ts';
import { DEADLINE_SETTINGS } from '../process/deadline-settings.ts';
import { ADDRESS_SETTINGS } from '../process/address-settings.ts';
import { ENCRYPTION_SETTINGS } from '../process/encryption-settings.ts';
import {
  loadNodeSettings,
  type NodeSettingsFeature,
  withFeatureSettings,
} from '../process/feature-settings.ts';

const DEFAULT_HOST = '127.0.0.1';
const DEFAULT_PORT = 8080;

function labelText(value: string): string {
  if (value === NEARBY) {
    throw badRequest(
      `"${value}" is reserved and cannot be a label: /VOLUME~${value}/ reads from any compute node`,
    );
  }
  if (LABEL_PATTERN.test(value)) return value;
  throw badRequest(`"${value}" is not a valid label: use lower-case letters, digits and hyphens`);
}

/** How often a node that has stopped serving repeats why. */
const STOPPED_REPORT_MS = 60_000;

export const SETTINGS = {
  computeId: {
    key: 'computeId',
    placeholder: 'ID',
    help: 'name of the compute node, which must stay the same across restarts; default: the host name and port',
    parse: text(),
  },
  host: { key: 'host', placeholder: 'HOST', help: 'address to listen on; default 127.0.0.1', parse: text() },
  port: {
    key: 'port',
    placeholder: 'N',
    help: 'port for clients, 0 for any free port; default 8080',
    parse: wholeNumber(0, 65_535),
  },
  advertiseUrl: {
    key: 'advertiseUrl',
    placeholder: 'URL',
    help: 'URL at which other compute nodes and clients reach this node',
    parse: text(),
  },
  ...ADDRESS_SETTINGS,
  mainWhileAlone: {
    key: 'mainWhileAlone',
    placeholder: 'yes|no',
    help: 'give the requests that name no volume to main while it is the only volume, as `tidemark up` does; default no',
    parse: yesOrNo(),
  },
  nodes: {
    key: 'nodes',
    placeholder: 'LIST',
    help: 'storage nodes: az1-a=az1@host:7100,…; all of a new cluster, or some living ones of an existing cluster',
    parse: parseNodeList,
  },
  ...TLS_SETTINGS,
  ...HTTPS_SETTINGS,
  ...AUTH_SETTINGS,
  ...EXPOSURE_SETTINGS,
  allowOrigin: {
    key: 'allowOrigin',
    placeholder: 'ORIGINS',
    help: 'origins of web pages that may connect without a token: https://app.example.com,… or *; default: pages on this machine',
    parse: parseOrigins,
  },
  ...MEMORY_SETTINGS,
  pageCacheBytes: {
    key: 'pageCacheBytes',
    placeholder: 'BYTES',
    help: 'maximum size of the page cache of one volume; by default only --cache-memory-bytes limits it',
    parse: byteCount(),
  },
  cacheMemoryBytes: {
    key: 'cacheMemoryBytes',
    placeholder: 'BYTES',
    help: 'memory for the page caches, shared by all volumes; default up to a quarter of --memory-bytes, and at least --page-cache-bytes',
    parse: byteCount(),
  },
  ...CACHE_SETTINGS,
  maxOpenVolumes: {
    key: 'maxOpenVolumes',
    placeholder: 'N',
    help: 'maximum number of open volumes, asleep or awake; default 16384, or fewer in a small container',
    parse: wholeNumber(1),
  },
  maxSqlThreads: {
    key: 'maxSqlThreads',
    placeholder: 'N',
    help: 'maximum number of SQL threads, not counting those for long reads; default 64, or fewer in a small container',
    parse: wholeNumber(1),
  },
  threadPerVolume: {
    key: 'threadPerVolume',
    placeholder: 'yes|no',
    help: 'never let two volumes use the same SQL thread and its memory, at 20 MiB for each awake volume; default no',
    parse: yesOrNo(),
  },
  shortPath: {
    key: 'shortPath',
    placeholder: 'yes|no',
    help: 'run small statements on the main thread, which halves their cost; default yes, unless --thread-per-volume is set',
    parse: yesOrNo(),
  },
  metricsVolumes: {
    key: 'metricsVolumes',
    placeholder: 'N',
    help: 'up to this many open volumes all have their own series in /metrics; beyond it, the busiest N/4 do; default 64',
    parse: wholeNumber(1),
  },
  pgPages: {
    key: 'pgPages',
    placeholder: 'PAGES',
    help: 'pages per protection group in new volumes; default 2621440 (10 GiB)',
    parse: wholeNumber(1),
  },
  windowMs: {
    key: 'windowMs',
    placeholder: 'MS',
    help: 'history window of new volumes; default 24 h',
    parse: wholeNumber(0),
  },
  commitTimeoutMs: {
    key: 'commitTimeoutMs',
    placeholder: 'MS',
    help: 'how long a commit waits for its quorum; default 10000',
    parse: wholeNumber(1),
  },
  ...CLUSTER_NAME_SETTINGS,
  ...DEADLINE_SETTINGS,
  statementTimeoutMs: {
    key: 'statementTimeoutMs',
    placeholder: 'MS',
    help: 'maximum duration of a statement, 0 for no limit; default 0',
    parse: wholeNumber(0),
  },
  transactionTimeoutMs: {
    key: 'transactionTimeoutMs',
    placeholder: 'MS',
    help: 'how long a transaction may stay open, not counting its running statements; default 300000',
    parse: wholeNumber(1),
  },
  busyTimeoutMs: {
    key: 'busyTimeoutMs',
    placeholder: 'MS',
    help: 'how long a writer waits for one holder of the writer lock, unless its statement is running; default 5000',
    parse: wholeNumber(0),
  },
  maxTransactionBytes: {
    key: 'maxTransactionBytes',
    placeholder: 'BYTES',
    help: 'maximum size of a transaction; by default only --temp-bytes limits it',
    parse: byteCount(),
  },
  transactionMemoryBytes: {
    key: 'transactionMemoryBytes',
    placeholder: 'BYTES',
    help: 'size beyond which the changes of a transaction move to a scratch file; default 32MiB, or less in a small container',
    parse: byteCount(),
  },
  tempDir: {
    key: 'tempDir',
    placeholder: 'DIR',
    help: "directory for the scratch files of large sorts and transactions; default the system's",
    parse: text(),
  },
  tempBytes: {
    key: 'tempBytes',
    placeholder: 'BYTES',
    help: 'quota of all scratch files; default half of the free space in --temp-dir',
    parse: byteCount(),
  },
  sqlMemoryBytes: {
    key: 'sqlMemoryBytes',
    placeholder: 'BYTES',
    help: 'memory for SQL statements and temporary tables, shared by all volumes; default 1024MiB (twice --max-transaction-bytes, plus 512MiB), or less in a small container',
    parse: byteCount(),
  },
  maxConnections: {
    key: 'maxConnections',
    placeholder: 'N',
    help: 'maximum number of SQL connections per volume; default 10000',
    parse: wholeNumber(1),
  },
  maxSockets: {
    key: 'maxSockets',
    placeholder: 'N',
    help: 'maximum number of client sockets; default three quarters of the limit on open files, and at most 100000, or less in a small container',
    parse: wholeNumber(1),
  },
  keepAliveMs: {
    key: 'keepAliveMs',
    placeholder: 'MS',
    help: "how long an idle HTTP connection stays open; it must exceed the load balancer's idle timeout; default 75000",
    parse: wholeNumber(1),
  },
  slowStatementMs: {
    key: 'slowStatementMs',
    placeholder: 'MS',
    help: 'log statements that take this long, without their values, 0 to disable; default 0',
    parse: wholeNumber(0),
  },
  idleSleepMs: {
    key: 'idleSleepMs',
    placeholder: 'MS',
    help: 'let a volume sleep after it has been idle for this long, or five times as long with a large cache; default 60000',
    parse: wholeNumber(1),
  },
  idleCloseMs: {
    key: 'idleCloseMs',
    placeholder: 'MS',
    help: 'close a volume that has been idle for this long (it reopens on demand), 0 to disable; by default it stays open and sleeps',
    parse: wholeNumber(0),
  },
  defaultConsistency: {
    key: 'defaultConsistency',
    placeholder: 'LIST',
    help: 'read consistency per volume for clients that do not choose one, such as main=session,reports-*=snapshot:500; default strong',
    parse: parseDefaultConsistencies,
  },
  label: {
    key: 'label',
    placeholder: 'LABEL',
    help: 'label of this node; requests to /VOLUME~LABEL/ are served by nodes with that label',
    parse: labelText,
  },
  autoUpgrade: {
    key: 'autoUpgrade',
    placeholder: 'yes|no',
    help: 'raise the cluster level automatically, as `tidemark upgrade` does; default no',
    parse: yesOrNo(),
  },
  ...REPAIR_SETTINGS,
  ...ENCRYPTION_SETTINGS,
  encryptionKeyFile: {
    ...ENCRYPTION_SETTINGS.encryptionKeyFile,
    help: 'encrypt backups with the master key in this file; it also lets encrypted cache files survive a restart',
  },
  ...PROTECTION_SETTINGS,
  ...LOG_SETTINGS,
} as const;

export async function addComputeNodeCommand(
  program: Command,
  context: CliContext,
  features: readonly NodeSettingsFeature[],
): Promise<void> {
  const added = await loadNodeSettings(features);
  const definitions = withFeatureSettings(SETTINGS, added);
  const command = program
    .command('compute-node')
    .description('Run a compute node. Prints one line of JSON when ready, and logs to stderr.');
  addFlags(command, definitions);
  command.action(async (flags: Record<string, unknown>) => {
    refuseMistypedVariables(context.env);
    const { logLevel, logFormat, nodes, computeId, host, port, ...rest } = resolveSettings(
      definitions,
      flags,
      context.env,
    );
    // The default id includes the port, so that two compute nodes on one machine do not mistake each other's
    // volumes for their own.
    const id = computeId ?? `${hostname()}:${port ?? DEFAULT_PORT}`;
    const logger = loggerOf({
      ...(logLevel === undefined ? {} : { logLevel }),
      ...(logFormat === undefined ? {} : { logFormat }),
    }).with({ computeId: id });
    await serve('compute-node', logger, rest, async () => {
      await refuseOpenCompute(host ?? DEFAULT_HOST, rest);
      const config: ComputeNodeConfig = {
        ...rest,
        ...Object.assign({}, ...added.map((feature) => feature.configOf?.(rest))),
        computeId: id,
        cacheDir: rest.cacheDir ?? defaultCacheDirectory(),
        masterKeySource: () => keySourceOf(rest),
        host: host ?? DEFAULT_HOST,
        port: port ?? DEFAULT_PORT,
        nodes: required(nodes, SETTINGS.nodes),
        tls: await openTls(rest, logger),
        logger,
      };
      const { runComputeNode } = await import('../../compute-node/main/run.ts');
      const doAllEnd = listenForAllEnd(context.env);
      await parentMessage(context.env);
      limitThreadHeaps();
      const { url, backupUrl, problem, failed, close } = await runComputeNode(config);
      governHeapGrowth(V8_DECIDES);
      setTiering(COMPUTE_TIERING);
      // Of all supervisors, only `up` leaves the override out when it restarts a node.
      const mayExit = !rest.overrideProtection?.length || context.env[AWAIT_PARENT] !== undefined;
      return {
        ready: { ready: true, kind: 'compute-node', url, backup: backupUrl, warning: problem },
        failed: mayExit ? failed : failed.then((error) => stayStopped(error, logger)),
        close: () => close({ handsOver: !doAllEnd() }),
      };
    });
  });
}

/** Keeps the process alive until a signal, so that Docker or systemd does not start it again with its override. */
function stayStopped(error: unknown, logger: Logger): Promise<never> {
  const nextStep = 'Stop this process, and start it without --override-protection.';
  return new Promise(() => {
    const report = (): void => logger.log('error', 'cannot go on serving', { error, nextStep });
    report();
    setInterval(report, STOPPED_REPORT_MS);
  });
}
