/** One run: a cluster behind nginx, applications, an operator, and then the checks. */
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { type Nginx, startNginx } from '../support/network/nginx.ts';
import { MAIN, RealCluster, STORAGE_NODES } from '../support/processes/real-cluster.ts';
import { SeededRandom } from '../support/seeded-random.ts';
import { Admin } from './admin.ts';
import { APPLICATIONS, ApplicationProcesses } from './application-processes.ts';
import { checkErrors, messageOf } from './errors.ts';
import { type Event, eventsOf, nowMs, openRecorder, type Recorder, readHistory } from './history.ts';
import { Mirror } from './mirror.ts';
import { checkModel } from './model.ts';
import { COMPUTE_NODES, type Installation, Operator } from './operator.ts';
import { VOLUMES } from './schema.ts';

export interface RunOptions {
  readonly seed: number;
  readonly seconds: number;
  readonly progress: (line: string) => void;
}

export interface RunResult {
  readonly history: readonly Event[];
  readonly violations: readonly string[];
  /** After a violation these directories keep the history, the logs and the data. */
  readonly kept: readonly string[];
}

const IDLE_CLOSE_MS = 2_000;
const ERRORS_PAGE = join(dirname(MAIN), '../../docs/reference/errors.md');
export const NETWORK_CLIENTS = [
  ...['HTTP/1.0', 'HTTP/1.1', 'WebSocket'].flatMap((protocol) => [
    `@libsql/client over ${protocol}`,
    `cursors over ${protocol}`,
  ]),
  'native libsql',
];
/** A run in which one of these clients committed nothing has not tested it. */
const REQUIRED_CLIENTS = [...NETWORK_CLIENTS, 'embedded replica', 'open()'];

export async function run(options: RunOptions): Promise<RunResult> {
  const directory = await mkdtemp(join(tmpdir(), 'tidemark-blackbox-'));
  const record = openRecorder(directory, 'operator');
  const backupUrl = join(directory, 'backup');
  const environment = {
    TIDEMARK_BACKUP: backupUrl,
    TIDEMARK_IDLE_CLOSE_MS: String(IDLE_CLOSE_MS),
    TIDEMARK_AUTO_UPGRADE: 'yes',
    TIDEMARK_BALANCE: 'yes',
    // Transactions of more than eight pages take the path of large ones.
    TIDEMARK_TRANSACTION_MEMORY_BYTES: '32KiB',
    // Most pages come from the cache file or from storage, and statements run again after their misses.
    TIDEMARK_PAGE_CACHE_BYTES: '64KiB',
    // The embedded replicas connect through nginx, over a network that loses nothing.
    TIDEMARK_UNSAFE_REPLICA_TRANSACTIONS: 'yes',
  };
  const cluster = await RealCluster.start({ pgPages: 64, deadlineFactor: 1, environment });
  let nginx: Nginx | undefined;
  try {
    await Promise.all(COMPUTE_NODES.slice(1).map((name) => cluster.startCompute(name)));
    const upstreams = COMPUTE_NODES.map((name) => cluster.addressOf(name));
    nginx = await startNginx(join(directory, 'nginx'), upstreams);
    await exercise({ cluster, directory, backupUrl }, nginx, options, record);
  } catch (error) {
    record({ kind: 'violation', text: `the operator gave up: ${messageOf(error)}` });
  } finally {
    await nginx?.stop();
    await cluster.stop();
  }
  const history = readHistory(directory);
  const violations = await violationsOf(history, cluster.crashes, REQUIRED_CLIENTS);
  if (violations.length > 0) return { history, violations, kept: [directory, cluster.directory] };
  await cluster.destroy();
  await rm(directory, { recursive: true });
  return { history, violations, kept: [] };
}

async function exercise(
  { cluster, directory, backupUrl }: Omit<Installation, 'admin' | 'applications' | 'mirrors'>,
  { http10Url, http11Url }: Nginx,
  { seed, seconds, progress }: RunOptions,
  record: Recorder,
): Promise<void> {
  const storageNodes = STORAGE_NODES.map((name) => cluster.listEntry(name)).join(',');
  const config = { seed, directory, http10Url, http11Url, storageNodes, backupUrl };
  const applications = new ApplicationProcesses(config, record);
  // Retries draw from a stream of their own, so that they do not change the operator's choices.
  const admin = new Admin([http10Url, http11Url], new SeededRandom(~seed), record);
  const proxies = [http10Url, http11Url];
  const mirrors = new Map(
    VOLUMES.map((volume) => [
      volume,
      new Mirror({ volume, proxies, directory, net: volume === 'copy', record }),
    ]),
  );
  const installation = { cluster, applications, admin, directory, backupUrl, mirrors };
  const operator = new Operator(installation, new SeededRandom(seed), record);
  try {
    for (const volume of VOLUMES) await operator.createVolume(volume);
    await Promise.all(APPLICATIONS.map((kind) => applications.start(kind)));
    await operator.work(nowMs() + seconds * 1_000, progress);
    await applications.stop();
    progress('comparing the mirrors with their volumes');
    for (const mirror of mirrors.values()) await mirror.compare(admin);
  } finally {
    for (const mirror of mirrors.values()) mirror.stop();
    await applications.stop();
  }
  progress('checking every volume at every node, and its backup');
  const urls = [...COMPUTE_NODES.map((name) => cluster.url(name)), http10Url, http11Url];
  for (const volume of VOLUMES) {
    let live: unknown;
    for (const url of urls) {
      await admin.script(volume, ['REPLACE INTO ticket VALUES (0)'], { url });
      live = await admin.read(volume, url);
    }
    if (!isDeepStrictEqual(await operator.restore(volume), live))
      record({ kind: 'violation', text: `the restored backup of ${volume} differs from the volume` });
  }
}

export async function violationsOf(
  history: readonly Event[],
  crashes: readonly string[],
  clients: readonly string[],
): Promise<string[]> {
  return [
    ...crashes.map((crash) => `a process ended by itself: ${crash}`),
    ...checkModel(history),
    ...eventsOf(history, 'violation').map(({ text }) => text),
    ...checkErrors(history, await readFile(ERRORS_PAGE, 'utf8')),
    ...checkCoverage(history, clients),
  ];
}

function checkCoverage(history: readonly Event[], clients: readonly string[]): string[] {
  const committed = new Set(
    eventsOf(history, 'end').flatMap(({ id, outcome }) => (outcome === 'committed' ? [id] : [])),
  );
  const active = new Set(
    eventsOf(history, 'begin').flatMap(({ id, client }) => (committed.has(id) ? [client] : [])),
  );
  return clients.filter((client) => !active.has(client)).map((client) => `${client} committed nothing`);
}
