/** Runs a machine's two processes, one for its storage nodes and one for its compute node, under the supervisor of `up`. */
import { copyFile, mkdir, stat, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import type { ChildSpec } from '../../../../client/local-cluster/child.ts';
import { computeNodeArgs, shareMemory } from '../../../../client/local-cluster/memory-shares.ts';
import type { NodeNotice } from '../../../../client/local-cluster/notices.ts';
import { Supervisor, type SupervisorEvent } from '../../../../client/local-cluster/supervisor.ts';
import { storageTlsVariables } from '../../../../client/local-cluster/tls-variables.ts';
import { containerMemoryBytes } from '../../../../src/adapters/container-memory.ts';
import { keySourceIn } from '../../../../src/adapters/encryption/key-source.ts';
import { goneIs } from '../../../../src/adapters/file-errors.ts';
import type { Logger } from '../../../../src/adapters/logger.ts';
import { CLOSE_PROCESS_TIMEOUT_MS, MIB } from '../../../../src/base/limits.ts';
import { formatNodeList } from '../../../../src/register/node-list.ts';
import { DEADLINE_SETTINGS } from '../../../process/deadline-settings.ts';
import { MEMORY_SETTINGS } from '../../../process/memory-settings.ts';
import { resolveSharedSettings } from '../../../process/settings.ts';
import type { CliContext } from '../../../terminal/context.ts';
import { keyPathsOf, tlsOptionsIn } from '../key-paths.ts';
import type { MachineStore } from './machine-store.ts';
import { agentUrlOf, clientUrlOf, knownStorageNodes, machinesOf, storageNodesOf } from '../roster.ts';
import { nodeEnvironment } from '../settings-file.ts';

/** A log that has grown past this becomes NAME.log.1, in place of the one before. */
const MAX_LOG_BYTES = 64 * MIB;
/** A process gives up its own shutdown first. */
const STOP_MS = CLOSE_PROCESS_TIMEOUT_MS + 1_000;

export interface NodesOptions extends Pick<CliContext, 'env' | 'commandPath'> {
  /** The protections that the first start of the compute node overrides. */
  readonly overridden: readonly string[];
  readonly logger: Logger;
}

/** Returns the settings that the supervisor itself needs. Throws BAD_REQUEST. */
function supervisorSettings(env: CliContext['env']): {
  readonly memoryBytes: number;
  readonly deadlineFactor: number;
} {
  const given = resolveSharedSettings({ ...MEMORY_SETTINGS, ...DEADLINE_SETTINGS }, {}, env);
  return {
    memoryBytes: given.memoryBytes ?? containerMemoryBytes(),
    deadlineFactor: given.deadlineFactor ?? 1,
  };
}

export class MachineNodes {
  readonly #store: MachineStore;
  readonly #options: NodesOptions;
  readonly #env: NodesOptions['env'];
  readonly #storage: Supervisor;
  readonly #compute: Supervisor;
  /** The latest failure of each process. */
  readonly #failures = new Map<string, string>();
  #overridden: readonly string[];
  #isStarted = false;

  /** Throws BAD_REQUEST for a setting that the supervisor itself reads. */
  constructor(store: MachineStore, options: NodesOptions) {
    this.#store = store;
    this.#options = options;
    this.#overridden = options.overridden;
    this.#env = nodeEnvironment(options.env, store.settings);
    const onEvent = (event: SupervisorEvent): void => this.#onEvent(event);
    this.#storage = new Supervisor(this.#storageSpec(), onEvent);
    this.#compute = new Supervisor(this.#computeSpec(), onEvent);
  }

  /** Says why each process does not serve, or has null for one that does. */
  get problems(): Readonly<Record<'storage' | 'compute', string | null>> {
    const problemOf = ({ child, spec: { name } }: Supervisor): string | null =>
      child?.isServing === true ? null : (this.#failures.get(name) ?? `its ${name} process is starting`);
    return { storage: problemOf(this.#storage), compute: problemOf(this.#compute) };
  }

  /** Starts the processes once. Each is started again until it runs, since it may need machines that come later. */
  async start(): Promise<void> {
    if (this.#isStarted) return;
    this.#isStarted = true;
    await this.#storage.restart().catch(() => undefined);
    await this.#compute.restart().then(
      () => this.#onComputeReady(),
      () => undefined,
    );
  }

  /** Gives the next start of each process the roster's addresses. */
  followRoster(): void {
    this.#storage.spec = this.#storageSpec();
    this.#compute.spec = this.#computeSpec();
  }

  /** Skips the pause before the next start of a process that has failed, perhaps for want of another machine. */
  hurry(): void {
    this.#compute.hurry();
  }

  /** The compute node hands its volumes over while the storage nodes still serve. */
  async stop(): Promise<void> {
    const { deadlineFactor } = supervisorSettings(this.#env);
    await this.#compute.stop(STOP_MS * deadlineFactor);
    await this.#storage.stop(STOP_MS * deadlineFactor);
  }

  kill(): void {
    this.#compute.kill();
    this.#storage.kill();
  }

  async makeFolders(): Promise<void> {
    for (const name of ['logs', 'tmp']) await mkdir(join(this.#store.directory, name), { recursive: true });
  }

  /** The processes append to their logs, so they go on at the start of a truncated one. */
  async rotateLogs(): Promise<void> {
    await this.makeFolders();
    for (const { logPath } of [this.#storage.spec, this.#compute.spec]) {
      const { size } = await stat(logPath).catch(goneIs({ size: 0 }));
      if (size <= MAX_LOG_BYTES) continue;
      await copyFile(logPath, `${logPath}.1`).finally(() => truncate(logPath));
    }
  }

  #storageSpec(): ChildSpec {
    const { self, cluster, directory } = this.#store;
    const own = storageNodesOf(self);
    const args = [
      'storage-node',
      `--node-id=${own.map(({ nodeId }) => nodeId).join()}`,
      `--data=${join(directory, 'nodes')}`,
      `--nodes=${formatNodeList(machinesOf(cluster.roster).flatMap(storageNodesOf))}`,
    ];
    return this.#spec('storage', args, own.length * this.#memory.storageNodeBytes);
  }

  #computeSpec(): ChildSpec {
    const { self, cluster } = this.#store;
    const { computeNodeBytes } = this.#memory;
    const args = [
      'compute-node',
      `--compute-id=${self.name}`,
      `--host=${self.host}`,
      `--port=${self.port}`,
      `--advertise-url=${clientUrlOf(self)}`,
      `--machine-agent=${agentUrlOf(self)}`,
      `--nodes=${formatNodeList(knownStorageNodes(cluster.roster))}`,
      ...this.#overridden.map((name) => `--override-protection=${name}`),
    ];
    return { ...this.#spec('compute', args, computeNodeBytes), nodeArgs: computeNodeArgs(computeNodeBytes) };
  }

  get #memory(): ReturnType<typeof shareMemory> {
    const { memoryBytes } = supervisorSettings(this.#env);
    return shareMemory(memoryBytes, storageNodesOf(this.#store.self).length, 1);
  }

  #spec(name: string, args: readonly string[], memoryBytes: number): ChildSpec {
    const { directory, cluster } = this.#store;
    const keys = keyPathsOf(directory);
    const env = this.#env;
    return {
      name,
      commandPath: this.#options.commandPath,
      args,
      nodeArgs: [],
      env: {
        ...env,
        ...storageTlsVariables(tlsOptionsIn(directory)),
        TIDEMARK_ALLOW_PLAIN: env.TIDEMARK_ALLOW_PLAIN,
        TIDEMARK_CLUSTER_NAME: cluster.name,
        TIDEMARK_MEMORY_BYTES: String(memoryBytes),
        TIDEMARK_TOKEN_SIGNING_KEY: keys.tokenKey,
        // The operator's settings replace these.
        TIDEMARK_AUTH_KEYS: env.TIDEMARK_AUTH_KEYS || keys.tokenPublicKeys,
        TIDEMARK_HTTPS_CERT: env.TIDEMARK_HTTPS_CERT || keys.https.cert,
        TIDEMARK_HTTPS_KEY: env.TIDEMARK_HTTPS_KEY || keys.https.key,
        TIDEMARK_CACHE_DIR: env.TIDEMARK_CACHE_DIR || join(directory, 'cache'),
        TIDEMARK_TEMP_DIR: env.TIDEMARK_TEMP_DIR || join(directory, 'tmp'),
        ...(keySourceIn(env) === null && { TIDEMARK_ENCRYPTION_KEY_FILE: keys.masterKeys }),
      },
      logPath: join(directory, 'logs', `${name}.log`),
      onNotice: (notice) => this.#onNotice(notice),
    };
  }

  /** An override acts once. */
  #onComputeReady(): void {
    this.#overridden = [];
    this.followRoster();
  }

  #onEvent(event: SupervisorEvent): void {
    const { name } = event;
    if (event.kind === 'restarted') {
      this.#failures.delete(name);
      this.#options.logger.log('info', `the ${name} process runs`);
      if (name === this.#compute.spec.name) this.#onComputeReady();
      return;
    }
    const failure =
      event.kind === 'died'
        ? `its ${name} process exited (${event.reason})`
        : `its ${name} process cannot start (${event.error.message})`;
    if (failure !== this.#failures.get(name)) {
      const { nextStep } = (event.kind === 'died' ? {} : event.error) as { nextStep?: string };
      this.#options.logger.log('warn', `${this.#store.self.name}: ${failure}`, { nextStep });
    }
    this.#failures.set(name, failure);
  }

  #onNotice({ nodeId, notice }: NodeNotice): void {
    if (notice.kind === 'ended' || notice.kind === 'not-started')
      this.#options.logger.log('warn', `storage node ${nodeId} is down`, { why: notice.error.message });
  }
}
