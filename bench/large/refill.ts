/** Wipes a storage node's disk, and measures until the node votes again with all its segments. */
import { readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { totalsOf } from '../../src/messages/segment-totals.ts';
import { whyNotVoting } from '../../src/messages/voting.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { totalsStatusOf } from './restart.ts';
import type { Refill } from './side.ts';
import type { StoredVolume } from './stored-volume.ts';

const POLL_MS = 200;
const TIMEOUT_MS = 60 * 60_000;
/** A storage node logs this for each segment, with the time that the copy took. */
const COPIED = /copied all pages.*tookMs\D+(\d+)/g;

/** The wall time begins when the node's process starts again. A node that shares the process keeps its data. */
export async function refillLastNode({ own, meter }: StoredVolume): Promise<Refill> {
  const [node, pid] = [own.nodes.at(-1)!, own.storagePids.at(-1)!];
  const { segments } = totalsOf(await totalsStatusOf(node));
  const logs = join(own.directory, 'logs');
  const loggedChars = new Map(readdirSync(logs).map((name) => [name, readLog(logs, name).length]));
  const wiped = join(own.directory, 'wiped');
  process.kill(pid, 'SIGKILL');
  renameSync(join(own.directory, 'nodes', node.nodeId), wiped);
  rmSync(wiped, { recursive: true, maxRetries: 5 });
  while (own.storagePids.includes(pid)) await sleep(5);
  const cost = await meter.measure(() => untilRefilled(node, segments));
  const copiesMs = [...loggedChars].flatMap(([name, chars]) =>
    [...readLog(logs, name).slice(chars).matchAll(COPIED)].map(([, tookMs]) => Number(tookMs)),
  );
  return { ...cost, copyMs: copiesMs.length === 0 ? null : Math.max(...copiesMs) };
}

async function untilRefilled(node: ClusterNode, segments: number): Promise<void> {
  for (const untilMs = performance.now() + TIMEOUT_MS; performance.now() < untilMs; await sleep(POLL_MS)) {
    const status = await totalsStatusOf(node).catch(() => null);
    if (status !== null && whyNotVoting(status) === null && totalsOf(status).segments >= segments) return;
  }
  throw new Error(`${node.nodeId} did not recover from the loss of its disk`);
}

function readLog(folder: string, name: string): string {
  return readFileSync(join(folder, name), 'utf8');
}
