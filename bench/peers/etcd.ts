/** Runs etcd with six members on this machine. A put is acknowledged when a quorum of four has it on disk. */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import type { Contender } from '../contest.ts';
import { EtcdConnection } from '../drivers/etcd.ts';
import type { SuiteContext } from '../suite.ts';
import { anyId, payload } from '../workloads/rows.ts';
import { freePorts } from '../../client/local-cluster/ports.ts';
import { killedAtTheEnd } from './left-behind.ts';
import { findProgram, install } from './system.ts';

const MEMBERS = 6;
const KEYS = 10_000;
const READY_TIMEOUT_MS = 60_000;

/** Puts the same payload as the updates. Returns null if etcd is not installed. */
export async function etcdContender(context: SuiteContext): Promise<Contender | null> {
  if (context.peers === 'install' && findProgram('etcd') === null)
    await install(['etcd-server'], context.say);
  const program = findProgram('etcd');
  if (program === null) {
    context.say('Skipping etcd, which is not installed (--peers install installs it).');
    return null;
  }
  context.say(`Starting etcd with ${MEMBERS} members…`);
  const port = await startMembers(program, context);
  const connection = new EtcdConnection(port);
  context.closeLater(() => connection.close());
  return {
    name: 'etcd',
    crew: async (clients) => ({
      operations: Array.from(
        { length: clients },
        () => () => connection.put(`key-${anyId(KEYS)}`, payload()),
      ),
      close: () => {},
    }),
  };
}

/** Returns the leader's port, because the other members would only proxy requests to it. */
async function startMembers(program: string, context: SuiteContext): Promise<number> {
  const members: {
    readonly name: string;
    readonly peer: string;
    readonly client: string;
    readonly port: number;
  }[] = [];
  const ports = await freePorts('127.0.0.1', 2 * MEMBERS, new Set());
  for (let i = 0; i < MEMBERS; i++) {
    const [port, peerPort] = [ports[i]!, ports[MEMBERS + i]!];
    members.push({
      name: `m${i}`,
      peer: `http://127.0.0.1:${peerPort}`,
      client: `http://127.0.0.1:${port}`,
      port,
    });
  }
  const cluster = members.map(({ name, peer }) => `${name}=${peer}`).join(',');
  for (const { name, peer, client } of members) {
    const child = spawn(
      program,
      [
        `--name=${name}`,
        `--data-dir=${join(context.scratch, `etcd-${name}`)}`,
        `--listen-peer-urls=${peer}`,
        `--initial-advertise-peer-urls=${peer}`,
        `--listen-client-urls=${client}`,
        `--advertise-client-urls=${client}`,
        `--initial-cluster=${cluster}`,
        '--log-level=error',
      ],
      { stdio: 'ignore' },
    );
    context.closeLater(killedAtTheEnd(child));
  }
  return leaderPort(members);
}

async function leaderPort(
  members: readonly { readonly client: string; readonly port: number }[],
): Promise<number> {
  const deadlineMs = performance.now() + READY_TIMEOUT_MS;
  for (;;) {
    for (const { client, port } of members) {
      if (await isLeader(client)) return port;
    }
    if (performance.now() > deadlineMs) throw new Error('etcd did not elect a leader in time');
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
}

async function isLeader(client: string): Promise<boolean> {
  try {
    const response = await fetch(`${client}/v3/maintenance/status`, { method: 'POST', body: '{}' });
    const { leader, header } = (await response.json()) as {
      leader?: string;
      header?: { member_id?: string };
    };
    return response.ok && leader !== undefined && leader !== '0' && leader === header?.member_id;
  } catch {
    // The member is not up yet.
    return false;
  }
}
