/** The cluster that the suites of deployment-rules.test.ts share, and their commands. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, vi } from 'vitest';
import type { FollowRequest, Progress, Observer } from '../../../../../compute-node/features/deploy/api.ts';
import { Supervisor } from '../../../../../compute-node/features/deploy/supervisor.ts';
import type { ComputeNode } from '../../../../../compute-node/node.ts';
import { OpenVolumes } from '../../../../../compute-node/volumes/open.ts';
import { readRetention } from '../../../../../compute-node/cluster/io/volume-registers.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { type Side, STANDBY_SUFFIXES } from '../../../../../src/register/deployment.ts';
import {
  InProcessCluster,
  type MortalTimelines,
  runOn,
} from '../../../../support/processes/in-process-cluster.ts';
import { eventually } from '../../../../support/until.ts';
import { DEFAULT_DEADLINES, scaledDeadlines } from '../../../../../src/base/deadlines.ts';

export const WATCH: Observer = { onProgress: () => {}, signal: new AbortController().signal };
export const USERS = 'CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT)';
/** A switch gets ample time. The silence stays short, because tests wait for it after they close a primary. */
const DEADLINES = { ...scaledDeadlines(4), silentMs: DEFAULT_DEADLINES.silentMs };
export const HOUR_MS = 3_600_000;

const supervisors = new Map<ComputeNode, Supervisor>();
let cluster: InProcessCluster;
/** Commands and statements go to this node. */
export let node: ComputeNode;
export let other: ComputeNode;
export let sweeper: MortalTimelines;
let store: string;

/** Starts the cluster before the file's tests, and stops it after them. */
export function useCluster(): void {
  beforeAll(async () => {
    cluster = await InProcessCluster.start({ pgPages: 256 });
    store = await mkdtemp(join(tmpdir(), 'tidemark-backup-'));
    node = await openCompute('c1');
    other = await openCompute('c2');
    sweeper = await cluster.openMortal(node, 30_000);
  });

  afterAll(async () => {
    sweeper.close();
    await cluster.destroy();
    await rm(store, { recursive: true });
  });

  afterEach(() => void vi.restoreAllMocks());
}

export function swapNodes(): void {
  [node, other] = [other, node];
}

async function openCompute(id: string): Promise<ComputeNode> {
  const watch = vi.spyOn(OpenVolumes.prototype, 'watch');
  const backup = { url: store, volumes: ['none'], keySource: null };
  const opened = await cluster.openCompute(id, silentLogger, { deadlines: DEADLINES, backup });
  for (const [watcher] of watch.mock.calls)
    if (watcher instanceof Supervisor) supervisors.set(opened, watcher);
  watch.mockRestore();
  return opened;
}

export function supervisorOf(one: ComputeNode): Supervisor {
  return supervisors.get(one) ?? expect.unreachable();
}

/** Open volumes send heartbeats and keep their threads, which would slow down every later test. */
export async function closeAll(): Promise<void> {
  for (const one of [node, other]) {
    const names = one.opened().map(({ name }) => name.replace(/-(?:green|old)$/, ''));
    for (const name of new Set(names)) await closeBothSides(one, name);
  }
}

/** Ends the deployment's background work first, because that would reopen either side. */
export function closeBothSides(one: ComputeNode, name: string): Promise<void> {
  const supervisor = supervisorOf(one);
  return supervisor.exclusively(name, async () => {
    await supervisor.stopFollowing(name);
    for (const suffix of ['', ...STANDBY_SUFFIXES])
      await one.closeHere(name + suffix, new TidemarkError('DEPOSED', 'closed'));
  });
}

/** A close waits only briefly for the storage nodes, which may still report the old primary afterwards. */
export async function moveToOther(name: string): Promise<void> {
  await node.closeHere(name, new TidemarkError('DEPOSED', 'moved'));
  await eventually(() => other.volume(name));
}

export function moveFrom(live: Side, name: string): Promise<unknown> {
  const deployments = node.features.deploy;
  return live === 'blue' ? deployments.switch(name, WATCH) : deployments.rollback(name, false, WATCH);
}

/** Runs `meanwhile` just before the next call of the method. */
export function beforeNext<T extends object>(
  prototype: T,
  method: keyof T & string,
  meanwhile: () => Promise<unknown>,
): void {
  const target = prototype as Record<string, (...args: unknown[]) => Promise<unknown>>;
  const spy = vi.spyOn(target, method).mockImplementationOnce(async function (this: typeof target, ...args) {
    spy.mockRestore();
    await meanwhile();
    return this[method]?.(...args);
  });
}

export async function run(name: string, script: string): Promise<void> {
  const connection = await node.connect(name);
  await connection.runScript(script, { consistency: 'strong' }).finally(() => connection.close());
}

export async function rows(name: string, sql: string): Promise<string[]> {
  const connection = await node.connect(name);
  return (await runOn(connection, sql).finally(() => connection.close())).map((row) => row.join('|'));
}

export async function create(name: string, schema: string, migration: string): Promise<void> {
  await node.createVolume(name);
  await run(name, schema);
  await node.features.deploy.create(name);
  await run(`${name}-green`, migration);
}

export async function follow(name: string, request: Partial<FollowRequest> = {}) {
  const lines: Progress[] = [];
  const watch = { ...WATCH, onProgress: (line: Progress) => void lines.push(line) };
  const status = await node.features.deploy.follow(
    name,
    { maps: {}, mapsBack: {}, own: [], ...request },
    watch,
  );
  return { ...status, plan: lines.find((line) => line.kind === 'plan')?.plan };
}

export async function problems(name: string): Promise<string[]> {
  return (await node.features.deploy.verify(name, WATCH)).problems.map(
    ({ table, message }) => `${table}: ${message}`,
  );
}

export async function switchOver(name: string): Promise<void> {
  expect(await problems(name)).toEqual([]);
  await moveFrom('blue', name);
  // The new follow loop begins by taking blue over, which would end a request that the test makes there.
  await supervisorOf(node).followLoopOf(name)?.catchUp(WATCH.signal);
}

/** Returns the names in the records of the volumes that have not been dropped, also of those without a name. */
export async function undropped(name: string): Promise<string[]> {
  const { records, registers } = sweeper.directory;
  const names = [];
  for (const record of await records.list())
    if (record.name.startsWith(name) && !(await readRetention(registers, record)).dropped)
      names.push(record.name);
  return names.sort();
}

export async function namesOf(name: string): Promise<string[]> {
  return (await sweeper.directory.list())
    .map((volume) => volume.name)
    .filter((one) => one.startsWith(name))
    .sort();
}
