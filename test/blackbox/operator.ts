/**
 * The operator changes volumes and stops processes while the applications work. It draws its acts from a
 * shuffled deck, so that even a short run performs each of them.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { startBusyVolume } from '../support/processes/busy-volumes.ts';
import { type RealCluster, STORAGE_NODES } from '../support/processes/real-cluster.ts';
import type { SeededRandom } from '../support/seeded-random.ts';
import type { Admin } from './admin.ts';
import { APPLICATIONS, type ApplicationProcesses } from './application-processes.ts';
import { MAX_REST_MS } from './applications/session-scenarios.ts';
import { pauseFile } from './applications/worker.ts';
import { allOf, deploy } from './deployment.ts';
import { type Found, nowMs, type Recorder, type State } from './history.ts';
import type { Mirror } from './mirror.ts';
import { ENTRY_COLUMNS, SCHEMA, VOLUMES } from './schema.ts';

export const COMPUTE_NODES = ['compute-1', 'compute-2', 'compute-3'] as const;

export interface Installation {
  readonly cluster: RealCluster;
  readonly applications: ApplicationProcesses;
  readonly admin: Admin;
  readonly directory: string;
  readonly backupUrl: string;
  readonly mirrors: ReadonlyMap<string, Mirror>;
}

type Act = readonly [name: string, perform: () => Promise<unknown>];

/** A state that can be named in a request. */
interface Bookmark extends State {
  readonly lsn: number;
}

interface Topology {
  readonly nodes: readonly {
    computeId: string;
    volumes: readonly { name: string; role: string }[];
    balance?: { moved: number };
  }[];
}

const MAX_PAUSE_MS = 1_500;
/** The share of volume operations during which a process is stopped as well. */
const OVERLAP_SHARE = 0.3;
/** The limit for a backup to catch up, or for an idle volume to close. */
const WAIT_MS = 60_000;

export class Operator {
  readonly #installation: Installation;
  readonly #admin: Admin;
  readonly #random: SeededRandom;
  readonly #record: Recorder;
  #bookmarks: Bookmark[] = [];
  #fileCount = 0;

  readonly #volumeActs: readonly Act[] = [
    ['failover', () => Promise.all(VOLUMES.map((volume) => this.#failOver(volume)))],
    ['backtrack', () => this.#backtrack(this.#random.pick(VOLUMES))],
    ['clone', () => this.#clone()],
    ['drop and recreate', () => this.#recreate(this.#disposableVolume())],
    ['export and import', () => this.#exportAndImport()],
    ['schema change', () => this.#changeSchema(this.#random.pick(VOLUMES))],
    ['backup and restore', () => this.restore(this.#random.pick(VOLUMES))],
  ];

  readonly #processActs: readonly Act[] = [
    ['SIGTERM', () => this.#restartComputeNode('SIGTERM')],
    ['SIGKILL', () => this.#restartComputeNode('SIGKILL')],
    ['storage node killed', () => this.#restartStorageNode()],
    ['application killed', () => this.#restartApplication()],
  ];

  constructor(installation: Installation, random: SeededRandom, record: Recorder) {
    this.#installation = installation;
    this.#admin = installation.admin;
    this.#random = random;
    this.#record = record;
  }

  async createVolume(name: string): Promise<void> {
    await this.#admin.json('POST', '/-/volumes', { body: { name }, accept: ['VOLUME_EXISTS'] });
    // Applications are already running, and must not find the table `veto` without its trigger.
    await this.#admin.script(name, ['BEGIN IMMEDIATE', ...SCHEMA, 'COMMIT']);
  }

  /** Works until the deadline has passed and every act has been performed at least once. */
  async work(untilMs: number, progress: (act: string) => void): Promise<void> {
    const idleClose: Act = ['failover, then idle close', () => this.#closeAsIdle(this.#disposableVolume())];
    const perform = async ([name, act]: Act): Promise<void> => {
      progress(name);
      this.#record({ kind: 'act', name, atMs: nowMs() });
      await act();
    };
    const deployment: Act = ['deployment', () => this.#deploy(this.#random.pick(VOLUMES), perform, progress)];
    for (let isFirstDeck = true; nowMs() < untilMs || isFirstDeck; isFirstDeck = false) {
      const deck = [...this.#volumeActs, ...this.#processActs, idleClose, deployment];
      if (isFirstDeck) deck.push(['overload, until volumes move', () => this.#overload()]);
      while (deck.length > 0 && (isFirstDeck || nowMs() < untilMs)) {
        await sleep(this.#random.below(MAX_PAUSE_MS));
        const acts = deck.splice(this.#random.below(deck.length), 1);
        if (this.#volumeActs.includes(acts[0]!) && this.#random.chance(OVERLAP_SHARE))
          acts.push(this.#random.pick(this.#processActs));
        await allOf(acts.map(perform));
      }
    }
  }

  /** Brings the volume's backup up to date, restores it to a file, and records what the file holds. */
  async restore(volume: string): Promise<Found[]> {
    const fromMs = nowMs();
    const deadlineMs = fromMs + WAIT_MS;
    while (
      !(await this.#admin.json<{ isCurrent: boolean }>('POST', `/-/volumes/${volume}/backup`)).isCurrent
    ) {
      if (nowMs() > deadlineMs) throw new Error(`the backup of ${volume} does not catch up`);
    }
    // Volumes that were dropped have backups under the same name.
    type Status = { volumes: { name: string; backup: { id: string } | null }[] };
    let id: string | undefined;
    while (id === undefined) {
      if (nowMs() > deadlineMs) throw new Error(`the status names no backup of ${volume}`);
      const { volumes } = await this.#admin.json<Status>('GET', '/-/backup');
      id = volumes.find(({ name }) => name === volume)?.backup?.id;
      await sleep(100);
    }
    const path = this.#newFile();
    await this.#admin.command('restore', this.#installation.backupUrl, volume, '--id', id, '--file', path);
    return this.#admin.readFile(path, 'a restore', { volume, fromMs, toMs: nowMs() });
  }

  /** `open()` needs `main` to exist when it starts. */
  #disposableVolume(): string {
    return this.#random.pick(VOLUMES.filter((volume) => volume !== 'main'));
  }

  #newFile(): string {
    return join(this.#installation.directory, `${this.#fileCount++}.sqlite`);
  }

  async #failOver(volume: string): Promise<void> {
    await this.#admin.json('POST', `/-/volumes/${volume}/failover`, { body: {} });
  }

  /** Leaves every compute node with an outdated idea of the primary, lets the volume close, and asks them all. */
  async #closeAsIdle(volume: string): Promise<void> {
    const { cluster, directory } = this.#installation;
    const writeAt = (name: string): Promise<void> =>
      this.#admin.script(volume, ['REPLACE INTO ticket VALUES (0)'], { url: cluster.url(name) });
    writeFileSync(pauseFile(directory, volume), '');
    // A resting client would correct the routes when it wakes up.
    await sleep(MAX_REST_MS);
    for (const name of COMPUTE_NODES) await writeAt(name);
    // `open()` never closes a volume as idle, so the next primary must be one of the servers.
    const next = await this.#admin.retry(`failover of ${volume}`, async () => {
      const primary = await this.#primaryOf(volume);
      const to = this.#random.pick(COMPUTE_NODES.filter((name) => name !== primary));
      await this.#admin.send('POST', `/-/volumes/${volume}/failover`, { body: { to } });
      return to;
    });
    for (const name of COMPUTE_NODES) if (name !== next) await writeAt(name);
    for (const deadlineMs = nowMs() + WAIT_MS; await this.#primaryOf(volume); await sleep(250)) {
      if (nowMs() > deadlineMs) throw new Error(`${volume} does not close, although it is idle`);
    }
    // The first node must open the volume by itself: a request to another node could hide a stale route.
    const first = this.#random.pick(COMPUTE_NODES);
    for (const name of new Set([first, ...COMPUTE_NODES])) await this.#admin.read(volume, cluster.url(name));
    rmSync(pauseFile(directory, volume));
  }

  /** Gives one compute node busy volumes. Its balancer then moves some of them, or of the applications' volumes. */
  async #overload(): Promise<void> {
    const url = this.#installation.cluster.url(this.#random.pick(COMPUTE_NODES));
    const moved = async (): Promise<number> =>
      (await this.#admin.json<Topology>('GET', '/-/topology')).nodes.reduce(
        (sum, { balance }) => sum + (balance?.moved ?? 0),
        0,
      );
    const before = await moved();
    const busy = await Promise.all([1, 2, 3, 4].map((n) => startBusyVolume(url, `busy-${n}`)));
    try {
      // If the other nodes are busy too, the overload is mild and must last for a minute.
      for (const deadlineMs = nowMs() + 3 * WAIT_MS; (await moved()) === before; await sleep(250)) {
        if (nowMs() > deadlineMs) throw new Error('an overloaded compute node moves no volume');
      }
    } finally {
      for (const text of (await Promise.all(busy.map((volume) => volume.finish()))).flat())
        this.#record({ kind: 'violation', text: `during balancing: ${text}` });
    }
  }

  async #primaryOf(volume: string): Promise<string | undefined> {
    const { nodes } = await this.#admin.json<Topology>('GET', '/-/topology');
    return nodes.find(({ volumes }) => volumes.some(({ name, role }) => name === volume && role === 'holder'))
      ?.computeId;
  }

  async #bookmark(volume: string): Promise<Bookmark> {
    const fromMs = nowMs();
    type Response = { result: { commit_lsn: number } };
    const body = { stmt: { sql: `INSERT INTO positive VALUES (1)` } };
    const { result } = await this.#admin.json<Response>('POST', `/${volume}/v1/execute`, { body });
    const bookmark = { volume, lsn: result.commit_lsn, fromMs, toMs: nowMs() };
    this.#bookmarks.push(bookmark);
    return bookmark;
  }

  /** The target may lie on a branch that an earlier backtrack left, so the volume also goes forward. */
  async #backtrack(volume: string): Promise<void> {
    await this.#bookmark(volume);
    await sleep(this.#random.below(MAX_PAUSE_MS));
    const target = this.#random.pick(this.#bookmarks.filter((each) => each.volume === volume));
    await this.#bookmark(volume);
    await this.#reset(volume, 'backtrack', target, () =>
      this.#admin.json('POST', `/-/volumes/${volume}/backtrack`, { body: { to: `lsn:${target.lsn}` } }),
    );
  }

  async #clone(): Promise<void> {
    const name = this.#disposableVolume();
    const source = await this.#bookmark(this.#random.pick(VOLUMES.filter((volume) => volume !== name)));
    await this.#reset(name, 'clone', source, async () => {
      await this.#drop(name);
      const body = { source: `${source.volume}@lsn:${source.lsn}`, name };
      await this.#admin.json('POST', '/-/clones', { body, accept: ['VOLUME_EXISTS'] });
    });
  }

  async #recreate(volume: string): Promise<void> {
    await this.#reset(volume, 'recreation', null, async () => {
      await this.#drop(volume);
      await this.createVolume(volume);
    });
  }

  async #exportAndImport(): Promise<void> {
    const volume = this.#random.pick(VOLUMES);
    const path = this.#newFile();
    const fromMs = nowMs();
    const file = await this.#admin.retry(`export of ${volume}`, () =>
      this.#admin.send('GET', `/-/volumes/${volume}/database`),
    );
    const source = { volume, fromMs, toMs: nowMs() };
    writeFileSync(path, file);
    this.#admin.readFile(path, 'an export', source);
    const target = this.#disposableVolume();
    await this.#reset(target, 'import', source, async () => {
      await this.#drop(target);
      await this.#admin.retry(`import into ${target}`, () =>
        this.#admin.send('PUT', `/-/volumes/${target}/database`, { body: file, accept: ['NOT_EMPTY'] }),
      );
    });
  }

  async #changeSchema(volume: string): Promise<void> {
    const rebuild = [
      'BEGIN IMMEDIATE',
      `CREATE TABLE rebuilt(${ENTRY_COLUMNS})`,
      'INSERT INTO rebuilt SELECT txn, part, padding FROM entry',
      'DROP TABLE entry',
      'ALTER TABLE rebuilt RENAME TO entry',
      'ALTER TABLE entry ADD COLUMN added DEFAULT 1',
      'COMMIT',
    ];
    const index = ['DROP INDEX IF EXISTS by_txn', 'CREATE INDEX by_txn ON entry(txn, part)'];
    await this.#admin.script(volume, this.#random.pick([rebuild, index, ['VACUUM']]));
  }

  async #deploy(
    volume: string,
    perform: (act: Act) => Promise<void>,
    progress: (step: string) => void,
  ): Promise<void> {
    await deploy(volume, {
      admin: this.#admin,
      random: this.#random,
      progress,
      disturb: () => perform(this.#random.pick(this.#processActs)),
      aimAtPrimary: async () => {
        const primary = await this.#primaryOf(volume);
        const name = COMPUTE_NODES.find((one) => one === primary);
        const kill = (): Promise<void> =>
          name === undefined
            ? this.#restartApplication('embedded')
            : this.#restartComputeNode('SIGKILL', name);
        return () => perform([`SIGKILL to ${name ?? 'open()'} during a switch of ${volume}`, kill]);
      },
      untilMirrored: async () =>
        this.#installation.mirrors.get(volume)?.reach((await this.#bookmark(volume)).lsn),
    });
    // Points in time from before a switch belong to the side that is gone.
    this.#bookmarks = this.#bookmarks.filter((each) => each.volume !== volume);
  }

  async #drop(volume: string): Promise<void> {
    this.#bookmarks = this.#bookmarks.filter((each) => each.volume !== volume);
    await this.#admin.json('DELETE', `/-/volumes/${volume}?force=true`, { accept: ['VOLUME_NOT_FOUND'] });
  }

  async #reset(
    volume: string,
    how: string,
    source: State | null,
    work: () => Promise<unknown>,
  ): Promise<void> {
    const fromMs = nowMs();
    let toMs = Number.MAX_VALUE;
    try {
      await work();
      toMs = nowMs();
    } finally {
      this.#record({ kind: 'reset', volume, how, source, fromMs, toMs });
    }
  }

  async #restartComputeNode(
    signal: 'SIGTERM' | 'SIGKILL',
    name = this.#random.pick(COMPUTE_NODES),
  ): Promise<void> {
    const { cluster } = this.#installation;
    const fromMs = nowMs();
    await cluster.signal(name, signal);
    await cluster.startCompute(name);
    this.#record({ kind: 'outage', what: `${signal} to ${name}`, fromMs, toMs: nowMs() });
  }

  async #restartStorageNode(): Promise<void> {
    const name = this.#random.pick(STORAGE_NODES);
    await this.#installation.cluster.signal(name, 'SIGKILL');
    await this.#installation.cluster.startStorage(name);
  }

  async #restartApplication(kind = this.#random.pick(APPLICATIONS)): Promise<void> {
    await this.#installation.applications.kill(kind);
    await this.#installation.applications.start(kind);
  }
}
