/**
 * `npm run chaos -- soak`: one cluster endures the faults of the chaos on hosts, and repairs, for a long time. Two of its
 * processes never end. All have small disks and little memory, and must stay within their stated bounds, also while a
 * storage node is down for a third of the run. A failed step is reported at once, and the run goes on.
 */
import { randomBytes } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { inParallel } from '../../../bench/many-volumes.ts';
import type { NodeSummary } from '../../../compute-node/operations/nodes.ts';
import type { RedundancyReport } from '../../../src/quorum/redundancy.ts';
import { azOf, type StorageNodeName, TEST_DEADLINE_FACTOR } from '../../support/processes/real-cluster.ts';
import { readDatabase } from '../../support/sqlite/database-files.ts';
import { Load } from '../load.ts';
import { tidemark } from '../operator.ts';
import { Hosts } from '../places/hosts.ts';
import { LoopDisks } from '../places/loop-disks.ts';
import type { CommandContext, Report } from '../report.ts';
import { Admin, LIMIT_MS } from '../soak/admin.ts';
import * as bounds from '../soak/bounds.ts';
import { CONTENT, Customers } from '../soak/customers.ts';
import { Gauges, mebibytesIn } from '../soak/gauges.ts';
import { ALL, type ComputeNodeName, isCompute } from '../stage.ts';
import { runTrial, serviceOf, type Trial } from '../trial.ts';
import { Round } from './hosts.ts';
import { asExported } from '../../support/sqlite/as-exported.ts';

const SPARE = 'az1-c';
const LASTING = ['az3-b', 'compute-1'] as const;
/** Its zone has no spare, so its peers keep their log for it. */
const ABSENT = 'az2-b';
/** One of these is killed in each round of that outage. */
const OUTAGE_VICTIMS = ['compute-2', 'az1-a', 'az2-a', 'az3-a'] as const;
/** The rounds of one history. Each history has its own volume, so neither it nor its check grows with the run. */
const ROUNDS = ['replacement', 'faults', 'repair', 'faults', 'faults', 'faults'] as const;
/** The volume of one slow history that spans the whole run. */
const WHOLE_RUN = 'whole-run';
const WHOLE_RUN_BEAT_MS = 4_000;
const CUSTOMER_CLIENTS = 8;
const CALM_MS = 10_000;
const OUTAGE_ROUND_MS = 60_000;
/** The time that space may take to return after the history has expired. */
const SPACE_RETURNS_MS = 600_000;
const SAMPLE_MS = 10_000;
const PROGRESS_MS = 60_000;
const LARGE_COMMIT_MS = 45_000;
const TURNOVER_MS = 15_000;
/** A shorter run may have no time for a repair. */
const MIN_REPAIR_MINUTES = 30;
/** The size of a large commit, and upper estimates of a small transaction's log and of a small volume. */
const DATA_MIB = { largeCommit: 6, transaction: 1 / 64, volume: 1 / 16 };
const SETTINGS = {
  TIDEMARK_REPAIR_AFTER: '30s',
  TIDEMARK_ERASE_WITHIN: '10m',
  TIDEMARK_JOURNAL_BYTES: `${bounds.JOURNAL_MIB}MiB`,
  TIDEMARK_CACHE_DISK_BYTES: `${bounds.CACHE_FILES_MIB}MiB`,
  TIDEMARK_TEMP_BYTES: `${bounds.SCRATCH_MIB}MiB`,
  // As in the image.
  MALLOC_ARENA_MAX: '2',
  TIDEMARK_PAGE_CACHE_BYTES: '1MiB',
  TIDEMARK_TRANSACTION_MEMORY_BYTES: '1MiB',
  TIDEMARK_BACKUP_INTERVAL_MS: '5000',
};

interface SoakOptions {
  readonly minutes: number;
  readonly volumes: number;
  /** The customers' writes per second. The checked clients make about twice as many transactions. */
  readonly rate: number;
}

export async function runSoak(context: CommandContext, options: SoakOptions): Promise<Report> {
  if (options.rate <= 0) throw new Error('--rate must be above 0');
  const missing = (await Hosts.missing()) ?? bounds.MemoryCaps.missing();
  if (missing !== null)
    return {
      command: 'soak',
      summary: 'nothing ran',
      skipped: [`all of it: ${missing}`],
      violations: [],
      figures: {},
    };
  const hosts = await Hosts.open(true, [...ALL, SPARE]);
  hosts.loopDisks = new LoopDisks(bounds.DISK_MIB * bounds.MIB);
  const caps = new bounds.MemoryCaps();
  const violations: string[] = [];
  const onViolation = (violation: string): void => {
    violations.push(violation);
    context.console.progress(`VIOLATION ${violation}`);
  };
  const paths = pathsOf(hosts);
  let outcome: Outcome = { summary: 'the run did not end', figures: {} };
  try {
    writeFileSync(paths.key, randomBytes(32).toString('base64'), { mode: 0o600 });
    mkdirSync(paths.cacheOf('compute-1'));
    const { complaints } = await runTrial({
      seed: context.seed,
      signal: context.signal,
      writers: 0,
      readers: 0,
      onViolation,
      cluster: {
        pgPages: 512,
        commitTimeoutMs: 3_000 * TEST_DEADLINE_FACTOR,
        deadlineFactor: TEST_DEADLINE_FACTOR,
        environment: {
          ...hosts.environment,
          ...SETTINGS,
          TIDEMARK_WINDOW_MS: String(windowMsOf(options)),
          TIDEMARK_BACKUP: paths.backup,
          TIDEMARK_ENCRYPTION_KEY_FILE: paths.key,
        },
        placeOf: (name) => {
          const place = hosts.placeOf(name as StorageNodeName);
          const cache = ['env', `TIDEMARK_CACHE_DIR=${paths.cacheOf(name)}`];
          const cap = caps.commandOf(name, hosts.machineOf(name));
          return { ...place, command: [...cap, ...(place.command ?? []), ...cache] };
        },
      },
      scenario: async (trial) => {
        outcome = await new Soak(context, options, trial, hosts).run();
      },
    });
    for (const [complaint, times] of Object.entries(complaints).slice(0, 30))
      context.console.progress(`logged ${times} × ${complaint}`);
  } catch (error) {
    if (context.signal.aborted) throw error;
    onViolation(String(error));
  } finally {
    await hosts.close({ keepsDisks: violations.length > 0 && !context.signal.aborted });
    for (const name of caps.close()) onViolation(`${name} was killed for lack of memory`);
  }
  for (const violation of violations) context.console.progress(`   VIOLATION ${violation}`);
  return { command: 'soak', ...outcome, skipped: [], violations };
}

/** The history expires several times even in a short run. */
function windowMsOf({ minutes }: SoakOptions): number {
  return Math.round(Math.min(5, minutes / 6) * 60_000);
}

/** The live data, and what is written within a history window and the minute that its expiry may take. */
function dataMibOf(options: SoakOptions): number {
  const { largeCommit, transaction, volume } = DATA_MIB;
  const mibPerMs = largeCommit / LARGE_COMMIT_MS + (3 * options.rate * transaction) / 1_000;
  return largeCommit + options.volumes * volume + (windowMsOf(options) + 60_000) * mibPerMs;
}

type Outcome = Pick<Report, 'summary' | 'figures'>;

function pathsOf({ folder }: Hosts) {
  return {
    key: join(folder, 'master.key'),
    backup: join(folder, 'backup'),
    cacheOf: (name: string): string => join(folder, `${name}.cache`),
  };
}

class Soak {
  readonly #context: CommandContext;
  readonly #options: SoakOptions;
  readonly #trial: Trial;
  readonly #hosts: Hosts;
  readonly #admin: Admin;
  readonly #customers: Customers;
  readonly #counts = { rounds: 0, repairs: 0, replacements: 0, histories: 0, transactions: 0, restored: 0 };
  readonly #loads: Set<Load> = new Set();
  /** The living volumes that have a checked history. */
  readonly #checked = new Set(['main']);
  #startMs = performance.now();
  #toldEvents = 0;
  /** The size of the restored volumes. */
  #liveBytes = 0;
  #hasHadOutage = false;
  #isOver = false;

  constructor(context: CommandContext, options: SoakOptions, trial: Trial, hosts: Hosts) {
    this.#context = context;
    this.#options = options;
    this.#trial = trial;
    this.#hosts = hosts;
    this.#admin = new Admin(trial);
    this.#customers = new Customers(this.#admin, trial.report);
  }

  async run(): Promise<Outcome> {
    const { stage, report } = this.#trial;
    const { cluster } = stage;
    const { minutes, volumes } = this.#options;
    const folders = [cluster.dataDirectory(LASTING[0]), pathsOf(this.#hosts).cacheOf(LASTING[1])];
    const watched = LASTING.map((name, i) => ({
      name,
      pid: cluster.pid(name),
      folder: folders[i] as string,
      bounds: i === 0 ? bounds.storageBounds(dataMibOf(this.#options)) : bounds.computeBounds(volumes),
    }));
    const gauges = new Gauges(watched, report);
    this.#say(`seed ${this.#context.seed}; logs in ${cluster.directory}; disks in ${this.#hosts.folder}`);
    await cluster.startSpare(SPARE);
    const added = await tidemark('node', 'add', cluster.listEntry(SPARE), '--url', cluster.url());
    if (!added.isDone) throw new Error(added.said);
    await this.#customers.prepare(volumes);
    this.#say(
      `${volumes} volumes are ready; ${watched.map(({ name, pid }) => `${name} has pid ${pid}`).join(', ')}`,
    );
    await this.#endure(gauges);
    for (const { name, pid } of watched)
      if (!cluster.isRunning(name) || cluster.pid(name) !== pid) report(`${name} did not last the whole run`);
    for (const line of gauges.table()) this.#context.console.progress(line);
    if (minutes >= MIN_REPAIR_MINUTES && this.#counts.repairs === 0) report('no repair was completed');
    await this.#restoreAll();
    await this.#step('the return of the space', () => this.#untilSpaceReturns());
    const counts = { ...this.#counts, ...this.#customers.counts, kills: stage.kills };
    return {
      summary: `${volumes} volumes for ${minutes} minutes from seed ${this.#context.seed}; ${textOf(counts)}`,
      figures: { ...counts, samples: gauges.samples },
    };
  }

  async #endure(gauges: Gauges): Promise<void> {
    const { urls, random } = this.#trial;
    const customers = this.#customers;
    const wholeRun = await this.#startLoad(WHOLE_RUN, { writers: 2, readers: 1, beatMs: WHOLE_RUN_BEAT_MS });
    this.#startMs = performance.now();
    let progressMs = 0;
    const chores = Promise.allSettled([
      ...Array.from({ length: CUSTOMER_CLIENTS }, () =>
        this.#repeat('a write', (CUSTOMER_CLIENTS * 1_000) / this.#options.rate, () =>
          customers.writeNext(random.pick(urls)),
        ),
      ),
      this.#repeat('a large commit', LARGE_COMMIT_MS, () => customers.writeLarge()),
      this.#repeat('a sign-up and a drop', TURNOVER_MS, () => customers.turnOver()),
      this.#repeat('a sample', SAMPLE_MS, async () => {
        this.#tellEvents();
        const figures = await gauges.sample();
        // A fault may keep the node from answering.
        const metrics = await this.#admin.request('GET', `${urls[0]}/metrics`).catch(() => null);
        if (metrics !== null) bounds.overspent(String(metrics)).forEach(this.#trial.report);
        if (this.#elapsedMs < progressMs) return;
        progressMs += PROGRESS_MS;
        const backup = Math.round(await mebibytesIn(pathsOf(this.#hosts).backup));
        this.#say(`${figures}; backup ${backup} MiB; ${textOf({ ...this.#counts, ...customers.counts })}`);
      }),
    ]);
    try {
      for (let n = 1; this.#hasTime; n += 1) await this.#step(`history ${n}`, () => this.#playHistory(n));
      this.#isOver = true;
      await chores;
      await this.#step('the history of the whole run', () => this.#judge(WHOLE_RUN, wholeRun));
    } finally {
      this.#isOver = true;
      await Promise.all([chores, ...[...this.#loads].map((load) => load.abandon())]);
      this.#tellEvents();
    }
  }

  async #playHistory(n: number): Promise<void> {
    const { stage } = this.#trial;
    const volume = `history-${n}`;
    const load = await this.#startLoad(volume, {
      writers: 3,
      readers: 2,
      beatMs: 2_500 / this.#options.rate,
    });
    for (const kind of ROUNDS) {
      if (!this.#hasHadOutage && this.#elapsedMs >= this.#thirdMs)
        await this.#step('the outage', () => this.#playOutage(load).finally(() => this.#heal()));
      if (!this.#hasTime) break;
      this.#counts.rounds += 1;
      stage.log(`round ${this.#counts.rounds}: ${kind}`);
      await this.#step(`round ${this.#counts.rounds}`, () => this.#playRound(kind, load));
      await this.#step('healing', () => this.#heal());
      await stage.sleep(CALM_MS);
    }
    await this.#judge(volume, load);
    if (!this.#hasTime) return;
    this.#checked.delete(volume);
    await this.#admin.drop(volume);
  }

  async #playRound(kind: (typeof ROUNDS)[number], load: Load): Promise<void> {
    const { stage, random } = this.#trial;
    const round = this.#counts.rounds;
    const report = (violation: string): void => this.#trial.report(`round ${round}: ${violation}`);
    const served = serviceOf(load, this.#context.signal);
    const recovered = async (): Promise<void> => {
      if ((await served('one')) === null) report('no client could write after the faults had ended');
    };
    if (kind === 'repair') return this.#repair().then(recovered);
    await new Round({ stage, random, served, recovered, report }, this.#hosts, {
      lasting: LASTING,
      copies: { limitMs: LIMIT_MS, untilCompleteAt: (compute) => this.#untilSixCopies(compute) },
    }).play(kind === 'replacement');
    if (kind === 'replacement') this.#counts.replacements += 1;
  }

  /** Keeps one storage node down for a third of the run, while other processes are killed one at a time. */
  async #playOutage(load: Load): Promise<void> {
    const { stage, random, report } = this.#trial;
    const served = serviceOf(load, this.#context.signal);
    this.#hasHadOutage = true;
    this.#say(`${ABSENT} is down for a third of the run`);
    await stage.kill([ABSENT]);
    for (const endMs = this.#elapsedMs + this.#thirdMs; this.#elapsedMs < endMs;) {
      const victim = random.pick(OUTAGE_VICTIMS);
      await stage.kill([victim]);
      if ((await served('one')) === null) report(`no client could write without ${ABSENT} and ${victim}`);
      await stage.start(victim);
      await stage.sleep(Math.max(0, Math.min(OUTAGE_ROUND_MS, endMs - this.#elapsedMs)));
    }
  }

  /** Without further writes, the history expires, and each storage node's directory must shrink to its bound. */
  async #untilSpaceReturns(): Promise<void> {
    const { stage } = this.#trial;
    const boundMib = Math.ceil(bounds.restingDiskMib(this.#liveBytes / bounds.MIB));
    const nodes = this.#hosts.names.filter((name) => !isCompute(name)) as StorageNodeName[];
    const endMs = performance.now() + windowMsOf(this.#options) + SPACE_RETURNS_MS;
    for (; ; await stage.sleep(SAMPLE_MS)) {
      const sizes = await Promise.all(nodes.map((name) => mebibytesIn(stage.cluster.dataDirectory(name))));
      const text = `the storage nodes take ${sizes.map(Math.round).join(', ')} MiB, and may take ${boundMib}`;
      if (Math.max(...sizes) <= boundMib) return this.#say(text);
      if (performance.now() > endMs) throw new Error(text);
    }
  }

  /** Kills the fullest node of the spare's zone until its copies have moved. It returns as the next spare. */
  async #repair(): Promise<void> {
    const { stage } = this.#trial;
    type Reply = { readonly nodes: NodeSummary[] };
    const { nodes } = await this.#admin.until<Reply>('the nodes', '/-/nodes', () => true);
    const zone = nodes.filter(({ az }) => az === azOf(SPARE));
    const { nodeId, segments } = zone.sort((a, b) => (b.segments ?? 0) - (a.segments ?? 0))[0] as NodeSummary;
    const has = (state: 'lost' | 'vacated') => (reply: Reply) =>
      reply.nodes.some((node) => node.nodeId === nodeId && node[state]);
    await stage.kill([nodeId as StorageNodeName]);
    await this.#admin.until(`that ${nodeId} is lost`, '/-/nodes', has('lost'));
    await stage.kill(['compute-2']);
    await stage.start('compute-2');
    await this.#admin.until(`that ${nodeId} is vacated`, '/-/nodes', has('vacated'));
    stage.log(`the ${segments} segments of ${nodeId} are replaced`);
    this.#counts.repairs += 1;
    await stage.heal();
  }

  /** Undoes what a failed round or a crash has left. The next faults are tolerable only with six copies. */
  async #heal(): Promise<void> {
    const { stage, report } = this.#trial;
    for (const crash of stage.cluster.crashes) report(`a process ended by itself: ${crash}`);
    await this.#hosts.heal();
    const ended = this.#hosts.names.filter((name) => !stage.cluster.isRunning(name));
    if (ended.length > 0) await stage.kill(ended);
    await stage.heal();
    await this.#untilSixCopies('compute-1');
    this.#hosts.removeOldDisks();
  }

  async #untilSixCopies(compute: ComputeNodeName): Promise<void> {
    const { stage } = this.#trial;
    await this.#admin.until<RedundancyReport>(
      'six copies of everything',
      '/-/redundancy',
      ({ state }) => state === 'complete',
      stage.cluster.url(compute),
    );
    stage.log('everything has six copies');
  }

  async #startLoad(
    volume: string,
    clients: { writers: number; readers: number; beatMs: number },
  ): Promise<Load> {
    const { urls, stage, random, report } = this.#trial;
    await this.#admin.create(volume);
    const load = await Load.start({
      ...clients,
      urls: urls.map((url) => `${url}/${volume}/`),
      seed: random.below(1_000_000),
      log: () => {},
      report: (violation) => report(`${volume}: ${violation}`),
      keepHistory: (history) =>
        writeFileSync(join(stage.cluster.directory, `${volume}.json`), JSON.stringify(history)),
    });
    this.#loads.add(load);
    this.#checked.add(volume);
    return load;
  }

  async #judge(volume: string, load: Load): Promise<void> {
    this.#loads.delete(load);
    const { acknowledged, refused, unknown, reads, codes } = await load.judge();
    if (acknowledged === 0) this.#trial.report(`${volume}: no transaction was acknowledged`);
    this.#counts.histories += 1;
    this.#counts.transactions += acknowledged + reads;
    this.#say(
      `checked ${volume}: ${textOf({ acknowledged, refused, unknown, reads })}; ${JSON.stringify(codes)}`,
    );
  }

  /** Restores each living volume from the backup alone. A volume with a history must equal its export. */
  async #restoreAll(): Promise<void> {
    const { key, backup } = pathsOf(this.#hosts);
    const customers = this.#customers;
    const names = [...this.#checked, ...customers.names];
    this.#say(`restoring ${names.length} volumes`);
    const restore = async (name: string): Promise<void> => {
      const exported = this.#checked.has(name) ? await this.#admin.export(name) : null;
      if (exported === null) {
        await this.#admin.insist(`write to ${name}`, (url) => customers.write(url, name));
        await customers.check(name);
      }
      await this.#admin.backUp(name);
      const file = join(this.#hosts.folder, `${name}.sqlite`);
      const { isDone, said } = await tidemark(
        'restore',
        backup,
        name,
        '--file',
        file,
        '--encryption-key-file',
        key,
      );
      if (!isDone) throw new Error(said);
      if (exported === null) customers.compare(name, 'the backup', readDatabase(file, CONTENT)[0]);
      else if (!exported.equals(await asExported(readFileSync(file))))
        throw new Error('the file differs from the export');
      this.#liveBytes += statSync(file).size;
      rmSync(file);
      this.#counts.restored += 1;
    };
    await inParallel(3, 0, names.length, (i) =>
      this.#step(`the restore of ${names[i]}`, () => restore(names[i] as string)),
    );
  }

  /** Runs `act` about every `everyMs`, until the faults are over. */
  async #repeat(what: string, everyMs: number, act: () => Promise<void>): Promise<void> {
    const { stage, random } = this.#trial;
    while (!this.#isOver) {
      const dueMs = performance.now() + everyMs * (0.5 + random.next());
      await this.#step(what, act);
      do await stage.sleep(Math.max(0, Math.min(1_000, dueMs - performance.now())));
      while (!this.#isOver && performance.now() < dueMs);
    }
  }

  async #step(what: string, act: () => Promise<void>): Promise<void> {
    this.#context.signal.throwIfAborted();
    try {
      await act();
    } catch (error) {
      this.#context.signal.throwIfAborted();
      this.#trial.report(`${what} failed: ${error}`);
    }
  }

  get #elapsedMs(): number {
    return performance.now() - this.#startMs;
  }

  get #thirdMs(): number {
    return (this.#options.minutes * 60_000) / 3;
  }

  get #hasTime(): boolean {
    return this.#elapsedMs < this.#options.minutes * 60_000;
  }

  /** Appends the stage's new events to a file beside the logs, and prints them with `--verbose`. */
  #tellEvents(): void {
    const { story, cluster } = this.#trial.stage;
    const events = story.slice(this.#toldEvents);
    this.#toldEvents = story.length;
    writeFileSync(join(cluster.directory, 'events.log'), events.map((event) => `${event}\n`).join(''), {
      flag: 'a',
    });
    if (this.#context.console.isVerbose)
      for (const event of events) this.#context.console.progress(`   ${event}`);
  }

  #say(line: string): void {
    this.#context.console.progress(`${new Date().toISOString().slice(11, 19)} ${line}`);
  }
}

function textOf(counts: Readonly<Record<string, number>>): string {
  return Object.entries(counts)
    .map(([name, count]) => `${count} ${name.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`)}`)
    .join(', ');
}
