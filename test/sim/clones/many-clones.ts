/**
 * `npm run sim -- clones`: makes many clones of one template, which it reopens now and then. It then overwrites the
 * template, lets its history expire, reads a sample of the clones and drops some or all of them.
 */
import { equal, ok } from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { readRetention } from '../../../compute-node/cluster/io/volume-registers.ts';
import { MIB } from '../../../src/base/limits.ts';
import { read, write } from '../../support/compute/lean-node.ts';
import { close, type LeanCluster, type LeanNode, withCluster } from './cluster.ts';

const TEMPLATE = 'template';
const [CLONED_BYTE, LATER_BYTE] = [1, 2];
const EARLY = 100;
/** Costs are medians of this many operations, which leaves out most background work. The progress lines include it. */
const MEASURED = 21;
const REOPENINGS = 20;
const SAMPLE = 20;
const PROGRESS_EVERY = 2_000;
const EXPIRY_LIMIT_S = 300;
const COLLECTION_MS = 10_000;
const HEAP_FLAG = '--max-old-space-size=8192';

export interface Cost {
  readonly calls: number;
  readonly bytes: number;
  readonly cpuMs: number;
}

type Costs = Readonly<Record<'clone' | 'drop', Cost>>;

export interface ManyClonesOptions {
  readonly count: number;
  readonly dropsAll: boolean;
  readonly print: (line: string) => void;
}

export async function runClones(args: readonly string[]): Promise<boolean> {
  // Seven processes share one heap here.
  if (!process.execArgv.includes(HEAP_FLAG)) {
    const again = [HEAP_FLAG, ...process.execArgv, ...process.argv.slice(1)];
    return spawnSync(process.execPath, again, { stdio: 'inherit' }).status === 0;
  }
  const { values } = parseArgs({
    args: [...args],
    options: { count: { type: 'string', default: '2000' }, 'drop-all': { type: 'boolean', default: false } },
  });
  const count = Number(values.count);
  if (!Number.isSafeInteger(count) || count < EARLY) throw new Error(`--count must be at least ${EARLY}`);
  await manyClones({ count, dropsAll: values['drop-all'], print: console.log });
  return true;
}

export function manyClones({
  count,
  dropsAll,
  print,
}: ManyClonesOptions): Promise<{ early: Costs; late: Costs; pins: number }> {
  return withCluster(async (cluster) => {
    const node = await cluster.startNode();
    const { directory } = node.context;
    const template = await directory.createVolume(TEMPLATE, { windowMs: 1_000 });
    await write(node, TEMPLATE, CLONED_BYTE);
    const progress = (verb: string, done: number): void => {
      if (done % PROGRESS_EVERY !== 0) return;
      const memory = Math.round(process.memoryUsage.rss() / MIB);
      print(`${verb} ${done} of ${count}: ${Math.round(cpuMs() / 1_000)} CPU s, ${memory} MiB`);
    };
    let made = 0;
    const growTo = async (size: number): Promise<Costs> => {
      for (; made < size; made += 1) {
        if (made % Math.ceil(count / REOPENINGS) === 0) await close(node, TEMPLATE);
        await clone(node, `clone-${made}`);
        progress('cloned', made + 1);
      }
      const costs = {
        clone: await measure(node, (name) => clone(node, name)),
        drop: await measure(node, (name) => node.timelines.drop(name)),
      };
      for (const [what, cost] of Object.entries(costs))
        print(
          `a ${what} among ${size}: ${cost.calls} calls, ${cost.bytes} register bytes, ${cost.cpuMs.toFixed(2)} CPU ms`,
        );
      return costs;
    };
    const early = await growTo(EARLY);
    const late = await growTo(count);
    const { pins } = await readRetention(directory.registers, template);
    print(`the template has ${pins.length} pins`);

    // The first clones have their own pins, which would hide the loss of a shared one.
    const first = EARLY / 2;
    for (let at = 0; at < first; at += 1) await node.timelines.drop(`clone-${at}`);
    await overwriteTemplate(cluster, node);
    for (let i = 0; i < SAMPLE; i += 1) {
      const name = `clone-${first + Math.round((i * (count - 1 - first)) / (SAMPLE - 1))}`;
      equal(await read(node, name), CLONED_BYTE, name);
      await close(node, name);
    }
    print(`${SAMPLE} sampled clones have their data after the template's history has expired`);

    if (dropsAll) {
      await node.timelines.drop(TEMPLATE);
      for (let at = first; at < count; at += 1) {
        await node.timelines.drop(`clone-${at}`);
        progress('dropped', at + 1);
      }
      equal((await directory.records.list()).length, 0, 'some volumes were not cleaned up');
      print('the template went with its last clone');
    }
    return { early, late, pins: pins.length };
  });
}

async function overwriteTemplate(cluster: LeanCluster, node: LeanNode): Promise<void> {
  await write(node, TEMPLATE, LATER_BYTE);
  const { vdl } = (await node.volumes.get(TEMPLATE)).log;
  for (let waitedS = 0; (await node.timelines.window(TEMPLATE)).floorLsn <= vdl; waitedS += 1) {
    ok(waitedS < EXPIRY_LIMIT_S, "the template's history did not expire");
    await write(node, TEMPLATE, LATER_BYTE);
    await cluster.pause(1_000);
  }
  await cluster.pause(COLLECTION_MS);
  equal(await read(node, TEMPLATE), LATER_BYTE);
}

function clone({ timelines }: LeanNode, name: string): Promise<unknown> {
  return timelines.clone({ name: TEMPLATE, pointInTime: null }, name);
}

async function measure({ gate }: LeanNode, act: (name: string) => Promise<unknown>): Promise<Cost> {
  const costs: Cost[] = [];
  for (let i = 0; i < MEASURED; i += 1) {
    const [calls, bytes, startMs] = [gate.calls, gate.bytes, cpuMs()];
    await act(`measured-${i}`);
    costs.push({ calls: gate.calls - calls, bytes: gate.bytes - bytes, cpuMs: cpuMs() - startMs });
  }
  const median = (field: keyof Cost): number =>
    costs.map((cost) => cost[field]).sort((a, b) => a - b)[MEASURED >> 1] as number;
  return { calls: median('calls'), bytes: median('bytes'), cpuMs: median('cpuMs') };
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}
