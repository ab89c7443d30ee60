/** `tidemark up` runs a whole cluster on this machine in the foreground, optionally with a SQL shell. */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { makeTempFolder, removeAbandonedFolders } from '../../compute-node/engine/scratch/temp-folder.ts';
import { MEMORY_SETTINGS } from '../process/memory-settings.ts';
import type { Command } from 'commander';
import { badRequest } from '../../src/base/errors.ts';
import { refuseMistypedVariables } from '../../src/base/variables.ts';
import { DEFAULT_VOLUME, parseTarget } from '../../client/remote/target.ts';
import type { CliContext } from '../terminal/context.ts';
import { StopSignal } from '../process/stop-signal.ts';
import { errorBody } from '../terminal/exit.ts';
import { LocalCluster, type LocalClusterEvent } from '../../client/local-cluster/cluster.ts';
import { serveControl } from '../../client/local-cluster/control.ts';
import type { Switched } from '../../client/local-cluster/node-switch.ts';
import { switchedText } from '../reports/switch-report.ts';
import { DATA_OPTION, directoryOf } from './data-option.ts';
import { MAX_STORAGE_NODES, MIN_STORAGE_NODES } from '../../client/local-cluster/layout.ts';
import { type EncryptionSettings, keySourceIn } from '../../src/adapters/encryption/key-source.ts';
import { ENCRYPTION_SETTINGS, encryptionVariables } from '../process/encryption-settings.ts';
import { AUTH_SETTINGS, authVariables, checkAuthSettings } from '../process/auth-settings.ts';
import { CACHE_SETTINGS } from '../process/cache-settings.ts';
import { REPAIR_SETTINGS, repairVariables } from '../process/repair-settings.ts';
import { PROTECTION_SETTINGS } from '../process/protection-settings.ts';
import { addSharedFlags, flagValue, resolveSharedSettings, wholeNumber } from '../process/settings.ts';
import { ClusterNotices } from '../reports/cluster-notices.ts';
import { unusedKeyWarning } from '../reports/encryption-report.ts';
import { KEY_FILES } from '../../storage-node/adapters/directory-keys.ts';
import { formatDuration } from '../terminal/progress.ts';
import { addShellOptions, type ShellFlags } from './shell-options.ts';
import { silentLogger } from '../../src/adapters/logger.ts';
import { pinnedAgent } from '../../src/adapters/tls/agents.ts';
import { plainWarning } from '../../src/adapters/tls/options.ts';
import { HTTPS_SETTINGS, openTls, TLS_SETTINGS, tlsVariables } from '../process/tls-settings.ts';
import { printable } from '../terminal/width.ts';
import { DEADLINE_SETTINGS } from '../process/deadline-settings.ts';
import { ERASURE_SETTINGS } from '../process/erasure-settings.ts';
import { EXPOSURE_SETTINGS, refuseOpenCompute } from '../process/exposure-settings.ts';
import { ADDRESS_SETTINGS } from '../process/address-settings.ts';
import {
  formatVolumeDomain,
  parseVolumeDomain,
  servedAt,
  urlInDomain,
  type VolumeDomain,
} from '../../src/access/volume-domain.ts';
import { withFeatureSettings } from '../process/feature-settings.ts';
import type { CommandFeature } from './feature.ts';
import type { Announcement, StartedCluster, UpPart } from './up-part.ts';

const EPHEMERAL_PREFIX = 'tidemark-';
const DEFAULT_PORT = 8080;
/** The limit allows one primary and fifteen read replicas. */
const MAX_COMPUTE_NODES = 16;
const SHARED_SETTINGS = { ...TLS_SETTINGS, ...HTTPS_SETTINGS };
/** The settings that `up` passes to its nodes, in the order of the help. */
const NODE_SETTINGS = {
  ...PROTECTION_SETTINGS,
  ...ADDRESS_SETTINGS,
  ...MEMORY_SETTINGS,
  ...DEADLINE_SETTINGS,
  ...ERASURE_SETTINGS,
  ...REPAIR_SETTINGS,
  ...CACHE_SETTINGS,
  ...AUTH_SETTINGS,
  ...SHARED_SETTINGS,
  ...EXPOSURE_SETTINGS,
};

interface UpFlags extends ShellFlags, Omit<EncryptionSettings, 'encryptionKey'> {
  readonly data?: string;
  readonly port?: string;
  readonly host: string;
  readonly storageNodes?: string;
  readonly storageProcesses?: string;
  readonly computeNodes?: string;
  readonly ephemeral?: boolean;
  readonly sql?: boolean;
}

export async function addUpCommand(
  program: Command,
  context: CliContext,
  features: readonly CommandFeature[],
): Promise<void> {
  const parts = await Promise.all(features.flatMap((feature) => feature.up?.() ?? []));
  const command = program
    .command('up')
    .summary('Start a local cluster: six storage nodes in three zones, and a compute node.')
    .description(
      'Start a local cluster: six storage nodes in three zones, and a compute node. Ctrl-C stops it. ' +
        'With --sql and SQL on stdin, run that SQL and exit.\n\n' +
        'While it runs, try these in another terminal:\n' +
        '  tidemark status --watch    watch the storage nodes\n' +
        '  tidemark node stop az3     crash a zone\n' +
        '  tidemark node start az3    start it again',
    )
    .optionsGroup('Common options:')
    .option(...DATA_OPTION)
    .option('--port <N>', `port for clients, 0 for any free port (TIDEMARK_PORT; default ${DEFAULT_PORT})`)
    .option('--ephemeral', 'keep the data in a temporary directory that is deleted on exit')
    .option('--sql', 'open the SQL shell')
    .option(
      '--compute-nodes <N>',
      'number of compute nodes, on consecutive ports from --port; each serves every volume, even if the others fail; default 1',
    )
    .helpOption('-h, --help', 'display help for command')
    .optionsGroup('More options:')
    .option('--host <H>', 'address that the compute node listens on', '127.0.0.1')
    .option('--storage-nodes <N>', `number of storage nodes in a new cluster, at least ${MIN_STORAGE_NODES}`)
    .option(
      '--storage-processes <N>',
      'number of processes for the storage nodes: 1, 3 (one per zone) or 6 (one per node); default 3, or 1 with less than 1.5 GiB of memory',
    )
    .option(
      '--encryption-key-file <FILE>',
      `${ENCRYPTION_SETTINGS.encryptionKeyFile.help} (TIDEMARK_ENCRYPTION_KEY_FILE)`,
    )
    .option(
      '--encryption-key-command <CMD>',
      `${ENCRYPTION_SETTINGS.encryptionKeyCommand.help} (TIDEMARK_ENCRYPTION_KEY_COMMAND)`,
    );
  for (const option of command.options) if (option.required) option.argParser(flagValue(command));
  addSharedFlags(command, withFeatureSettings(NODE_SETTINGS, parts));
  addShellOptions(command).action((flags: UpFlags) => up(flags, context, features, parts));
}

async function up(
  flags: UpFlags,
  context: CliContext,
  features: readonly CommandFeature[],
  parts: readonly UpPart[],
): Promise<void> {
  refuseMistypedVariables(context.env);
  const port =
    parsed('--port', flags.port ?? context.env.TIDEMARK_PORT, wholeNumber(0, 65_535)) ?? DEFAULT_PORT;
  const storageNodes = parsed(
    '--storage-nodes',
    flags.storageNodes,
    wholeNumber(MIN_STORAGE_NODES, MAX_STORAGE_NODES),
  );
  const storageProcesses = parsed(
    '--storage-processes',
    flags.storageProcesses,
    wholeNumber(1, MAX_STORAGE_NODES),
  );
  const computeNodes = parsed('--compute-nodes', flags.computeNodes, wholeNumber(1, MAX_COMPUTE_NODES));
  if (flags.ephemeral === true && flags.data !== undefined) {
    throw badRequest('--ephemeral and --data cannot be used together', {
      nextStep: 'Omit one of them.',
    });
  }
  const { overrideProtection = [] } = resolveSharedSettings(PROTECTION_SETTINGS, flags, context.env);
  const {
    publicUrl = '',
    volumeDomain = '',
    defaultVolume = '',
  } = resolveSharedSettings(ADDRESS_SETTINGS, flags, context.env);
  const { memoryBytes } = resolveSharedSettings(MEMORY_SETTINGS, flags, context.env);
  const { deadlineFactor } = resolveSharedSettings(DEADLINE_SETTINGS, flags, context.env);
  const { eraseWithin } = resolveSharedSettings(ERASURE_SETTINGS, flags, context.env);
  const { repairAfter } = resolveSharedSettings(REPAIR_SETTINGS, flags, context.env);
  const { cacheDir, cacheDiskBytes } = resolveSharedSettings(CACHE_SETTINGS, flags, context.env);
  const tlsSettings = resolveSharedSettings(SHARED_SETTINGS, flags, context.env);
  const tls = await openTls(tlsSettings, silentLogger);
  const auth = resolveSharedSettings(AUTH_SETTINGS, flags, context.env);
  const { insecure = false } = resolveSharedSettings(EXPOSURE_SETTINGS, flags, context.env);
  await refuseOpenCompute(flags.host, { ...auth, insecure });
  const warn = (warning: string | null): void => {
    if (warning !== null) context.stderr.write(`${context.errorStyle.yellow(`Warning: ${warning}`)}\n`);
  };
  for (const warning of [plainWarning(flags.host, tls), await checkAuthSettings(auth)]) warn(warning);
  const featureVariables: Record<string, string> = {};
  for (const part of parts) {
    const settings = resolveSharedSettings(part.definitions ?? {}, flags, context.env);
    Object.assign(featureVariables, await part.variables?.(settings, warn));
  }
  if (flags.ephemeral === true) await removeAbandonedFolders(EPHEMERAL_PREFIX);
  const ephemeral = flags.ephemeral === true ? await makeTempFolder(EPHEMERAL_PREFIX) : null;
  const directory = ephemeral !== null ? join(ephemeral.path, 'data') : directoryOf(flags, context);
  const isScript = flags.sql === true && context.stdin.isTTY !== true;
  // When a script runs, only its results go to stdout.
  const reporter = new Reporter(isScript ? context.stderr : context.stdout, context);

  let cluster: LocalCluster | null = null;
  let stopControl = (): void => {};
  const stop = new StopSignal(() => {
    cluster?.kill();
    if (ephemeral !== null) rmSync(ephemeral.path, { recursive: true, force: true });
  });
  try {
    const started = await Promise.race([
      LocalCluster.start(
        {
          directory,
          host: flags.host,
          port,
          storageNodes,
          storageProcesses: storageProcesses ?? undefined,
          computeNodes: computeNodes ?? undefined,
          memoryBytes,
          commandPath: context.commandPath,
          env: {
            ...context.env,
            ...encryptionVariables(flags),
            ...tlsVariables(tlsSettings),
            ...authVariables(auth),
            ...featureVariables,
            ...repairVariables(repairAfter),
            TIDEMARK_OVERRIDE_PROTECTION: overrideProtection.join(),
            TIDEMARK_PUBLIC_URL: publicUrl,
            TIDEMARK_VOLUME_DOMAIN: volumeDomain,
            TIDEMARK_DEFAULT_VOLUME: defaultVolume,
            TIDEMARK_INSECURE: String(insecure),
            ...(cacheDir === undefined ? {} : { TIDEMARK_CACHE_DIR: cacheDir }),
            ...(cacheDiskBytes === undefined ? {} : { TIDEMARK_CACHE_DISK_BYTES: String(cacheDiskBytes) }),
            ...(eraseWithin === undefined
              ? {}
              : { TIDEMARK_ERASE_WITHIN: `${Math.floor(eraseWithin / 1_000)}s` }),
            ...(deadlineFactor === undefined ? {} : { TIDEMARK_DEADLINE_FACTOR: String(deadlineFactor) }),
          },
          onEvent: (event) => reporter.onEvent(event),
        },
        (starting) => {
          cluster = starting;
          // The shell's code loads while the nodes start.
          if (flags.sql === true) void import('./sql.ts');
        },
      ),
      stop.requested.then(() => null),
    ]);
    if (started === null) return;
    stopControl = await serveControl(started, (switched) => reporter.onSwitched(switched));
    if (keySourceIn({ ...context.env, ...encryptionVariables(flags) }) !== null)
      reporter.warnUnlessEncrypted();
    const target = parseTarget(
      connectUrl(started.url),
      auth.authToken ?? null,
      tls === null ? undefined : pinnedAgent(tls),
    );
    const running = { url: connectUrl(started.url), target, computeNodes: reporter.computeNodes };
    const announcements = await Promise.all(parts.map((part) => part.started?.(running, context) ?? {}));
    reporter.ready(
      started.urls,
      volumeDomain === '' ? null : servedAt(parseVolumeDomain(volumeDomain), publicUrl || started.url),
      flags.sql === true,
      tlsSettings.httpsCert === undefined ? tlsSettings.clusterCa : undefined,
      announcements,
    );
    if (flags.sql !== true) {
      await stop.requested;
      return;
    }
    const { runShellInteractive, runShellScript, stdinText } = await import('./sql.ts');
    const setup = { ...flags, features };
    if (isScript) {
      stop.leavesScriptToInterrupt();
      await runShellScript(context, target, setup, stdinText(context, flags), null, stop.requested);
    } else {
      await runShellInteractive(context, target, setup, stop.requested);
    }
  } finally {
    stopControl();
    if (cluster !== null) reporter.stopping();
    await (cluster as LocalCluster | null)?.stop();
    if (cluster !== null) reporter.stopped();
    await ephemeral?.remove();
    if (stop.exitCode !== null) context.setExitCode(stop.exitCode);
    stop.dispose();
  }
}

/** The minimum interval between startup progress lines when the output is not a terminal. */
const READING_INTERVAL_MS = 10_000;

/** Prints the progress and events of `up`. On a terminal, startup progress updates a single line. */
class Reporter {
  readonly computeNodes: StartedCluster['computeNodes'][number][] = [];
  readonly #warnings = new Set<string>();
  readonly #output: CliContext['stdout'];
  readonly #context: CliContext;
  readonly #startedMs = performance.now();
  #isStarting = true;
  #hasLine = false;
  #isStopping = false;
  #directory = '';
  #nodeIds: readonly string[] = [];
  readonly #notices = new ClusterNotices();
  #progressShownAtMs = performance.now();

  constructor(output: CliContext['stdout'], context: CliContext) {
    this.#output = output;
    this.#context = context;
  }

  onEvent(event: LocalClusterEvent): void {
    if (this.#isStopping) return;
    const { yellow, red, green } = this.#context.style;
    switch (event.kind) {
      case 'prepared': {
        const { directory, nodes, isNew, movedNodes } = event.layout;
        this.#directory = directory;
        this.#nodeIds = nodes.map(({ nodeId }) => nodeId);
        this.#say(
          `${isNew ? 'New cluster' : 'Cluster'} in ${directory}: ${nodes.length} storage nodes in 3 zones`,
        );
        if (movedNodes.length > 0)
          this.#say(`Some ports were in use; assigned new ports to ${movedNodes.join(', ')}`);
        return;
      }
      case 'storage-node-ready':
        this.#progress(
          `Starting storage nodes  ${event.ready} of ${event.total}`,
          event.ready === event.total,
        );
        if (event.ready === event.total) this.#progress('Starting the compute node', false);
        return;
      case 'compute-node-ready':
        this.computeNodes.push(event);
        if (event.warning !== undefined) this.#warn(`Warning: ${printable(event.warning)}`);
        return;
      case 'notice':
        this.#notices.take(event.nodeId, event.notice);
        if (event.notice.kind === 'starting') this.#reading();
        else if (!this.#isStarting) this.#disks();
        return;
      case 'died':
        this.#say(
          yellow(
            `${event.name} exited (${event.reason}); restarting it in ${formatDuration(event.restartInMs)}`,
          ),
        );
        return;
      case 'restart-failed': {
        const { code, message } = errorBody(event.error);
        this.#say(red(`${event.name} failed to start: ${printable(message)} (${code})`));
        this.#say(`retrying in ${formatDuration(event.restartInMs)}`);
        return;
      }
      case 'restarted':
        this.#say(green(`${event.name} is running again`));
        return;
    }
  }

  onSwitched(switched: Switched): void {
    const { yellow, green } = this.#context.style;
    if (switched.changed.length > 0)
      this.#say((switched.action === 'stop' ? yellow : green)(switchedText(switched)));
  }

  /** Looks at the directories, because the compute node may require a token that this command does not have. */
  warnUnlessEncrypted(): void {
    const folder = join(this.#directory, 'nodes');
    const plain = this.#nodeIds.filter((id) => !KEY_FILES.some((name) => existsSync(join(folder, id, name))));
    const warning = unusedKeyWarning(plain, folder);
    if (warning !== null) this.#warn(warning);
  }

  /** Each compute node reports the same. */
  #warn(warning: string): void {
    if (this.#warnings.has(warning)) return;
    this.#warnings.add(warning);
    this.#clearLine();
    this.#context.stderr.write(`${this.#context.errorStyle.yellow(warning)}\n`);
  }

  /** Prints how to connect. `ca` is the CA file that clients must trust. */
  ready(
    urls: readonly string[],
    domain: VolumeDomain | null,
    hasShell: boolean,
    ca: string | undefined,
    announcements: readonly Announcement[],
  ): void {
    this.#clearLine();
    this.#isStarting = false;
    const { bold, dim } = this.#context.style;
    const seconds = ((performance.now() - this.#startedMs) / 1000).toFixed(1);
    const [connect = '', ...others] = urls.map(connectUrl);
    const main = `${connect}/${DEFAULT_VOLUME}/`;
    this.#output.write(`\n  ${bold(main)}\n`);
    for (const other of others) this.#output.write(`  ${other}/${DEFAULT_VOLUME}/\n`);
    this.#output.write('\n');
    this.#output.write(`  ${dim(`import { createClient } from '@libsql/client'`)}\n`);
    this.#output.write(
      `  ${dim(`const db = createClient({ url: '${urlInDomain(domain, DEFAULT_VOLUME) ?? main}' })`)}\n\n`,
    );
    if (domain !== null) this.#output.write(`  Volumes: ${formatVolumeDomain(domain)}\n`);
    for (const link of announcements.flatMap(({ links = [] }) => links)) this.#output.write(`  ${link}\n`);
    this.#output.write('\n');
    if (ca !== undefined)
      this.#output.write(`  To trust the certificate in Node.js, set NODE_EXTRA_CA_CERTS=${ca}\n\n`);
    const trust = ca === undefined ? '' : ` --tls-ca ${ca}`;
    const hint = hasShell ? '' : ` Shell: tidemark sql ${main}${trust}. Ctrl-C stops.`;
    const failures = announcements.flatMap(({ failure }) => failure ?? []);
    const but = failures.length === 0 ? '' : this.#context.style.red(`, but ${failures.join(' and ')}`);
    this.#output.write(`Ready in ${seconds} s${but}. Logs: ${join(this.#directory, 'logs')}.${hint}\n`);
    this.#disks(true);
    for (const { text } of announcements) if (text !== undefined) this.#context.stderr.write(text);
  }

  /**
   * Shows startup progress. A storage node reads its whole store before it serves, which can take minutes.
   */
  #reading(): void {
    if (!this.#isStarting) return;
    const text = `Storage nodes are reading their stores  ${this.#notices.percentRead} %`;
    const nowMs = performance.now();
    const isDue = nowMs - this.#progressShownAtMs >= READING_INTERVAL_MS;
    if (isDue) this.#progressShownAtMs = nowMs;
    this.#progress(text, isDue);
  }

  #disks(isFirstLook = false): void {
    const news = this.#notices.news(isFirstLook);
    const { red, green } = this.#context.style;
    if (news !== null) this.#say((news.isShort ? red : green)(news.text));
  }

  stopping(): void {
    this.#isStopping = true;
    this.#clearLine();
    this.#output.write('Stopping…\n');
  }

  stopped(): void {
    this.#output.write('Stopped.\n');
  }

  #progress(text: string, isFinal: boolean): void {
    if (this.#output.isTTY === true) {
      this.#output.write(`\r\u001b[2K${text}`);
      this.#hasLine = true;
    } else if (isFinal) {
      this.#output.write(`${text}\n`);
    }
  }

  #say(text: string): void {
    this.#clearLine();
    // The shell's prompt may be on the current line, so the line is erased first.
    const lead = this.#isStarting || this.#output.isTTY !== true ? '' : '\r\u001b[2K';
    this.#output.write(`${lead}${text}\n`);
  }

  #clearLine(): void {
    if (this.#hasLine) this.#output.write('\r\u001b[2K');
    this.#hasLine = false;
  }
}

/** Turns a listen URL into one that clients can use, by replacing a wildcard address with loopback. */
function connectUrl(url: string): string {
  return url.replace('//0.0.0.0:', '//127.0.0.1:').replace('//[::]:', '//[::1]:').replace(/\/$/, '');
}

function parsed<T>(flag: string, value: string | undefined, parse: (text: string) => T): T | null {
  if (value === undefined || value === '') return null;
  try {
    return parse(value);
  } catch (cause) {
    const why = cause instanceof Error ? cause.message : String(cause);
    throw badRequest(`${flag}: ${why}`, { cause });
  }
}
