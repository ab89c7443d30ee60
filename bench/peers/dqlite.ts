/**
 * Runs dqlite (SQLite over Raft) through `dqlite-demo`, the server of its Go library. Each put is an INSERT
 * OR REPLACE, acknowledged when a majority of the voters has it on disk. That server always has three voters,
 * so it waits for two copies, whereas the other contenders wait for four.
 */
import { execFile, spawn } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { freePorts } from '../../client/local-cluster/ports.ts';
import type { Contender } from '../contest.ts';
import { DqliteConnection } from '../drivers/dqlite.ts';
import type { SuiteContext } from '../suite.ts';
import { anyId, payload } from '../workloads/rows.ts';
import { killedAtTheEnd } from './left-behind.ts';
import { findProgram, install } from './system.ts';

const VOTERS = 3;
const KEYS = 10_000;
const READY_TIMEOUT_MS = 60_000;
/** dqlite does not queue writers, so a client that finds the database locked retries with backoff. */
const FIRST_PAUSE_MS = 10;
const LONGEST_PAUSE_MS = 500;

const run = promisify(execFile);

/** Puts the same payload as the updates. Returns null if dqlite is not installed. */
export async function dqliteContender(context: SuiteContext): Promise<Contender | null> {
  const find = (): readonly (string | null)[] => ['dqlite-demo', 'dqlite'].map(findProgram);
  if (context.peers === 'install' && find().includes(null)) await install(['go-dqlite'], context.say);
  const [server, shell] = find();
  if (server == null || shell == null) {
    context.say('Skipping dqlite, which is not installed (--peers install installs it).');
    return null;
  }
  context.say(`Starting dqlite with ${VOTERS} voters…`);
  const port = await startMembers(server, shell, context);
  let puts = 0;
  let refusals = 0;
  const putUntilDone = async (connection: DqliteConnection): Promise<void> => {
    const [key, value] = [`key-${anyId(KEYS)}`, payload()];
    puts += 1;
    for (let pauseMs = FIRST_PAUSE_MS; !(await connection.put(key, value)); pauseMs *= 2) {
      refusals += 1;
      await pause(Math.random() * Math.min(pauseMs, LONGEST_PAUSE_MS));
    }
  };
  return {
    name: 'dqlite',
    crew: async (clients) => {
      const connections = Array.from({ length: clients }, () => new DqliteConnection(port));
      return {
        operations: connections.map((connection) => () => putUntilDone(connection)),
        close: () => {
          for (const connection of connections) connection.close();
        },
      };
    },
    note: () =>
      `dqlite has two durable copies, not four. It responded "database is locked" ${refusals} times during ${puts} puts, and those puts were retried.`,
  };
}

/** Returns the port of the first member, which is the leader. */
async function startMembers(server: string, shell: string, context: SuiteContext): Promise<number> {
  const ports = await freePorts('127.0.0.1', 2 * VOTERS, new Set());
  const addressOf = (member: number): string => `127.0.0.1:${ports[VOTERS + member]}`;
  for (let member = 0; member < VOTERS; member++) {
    const child = spawn(
      server,
      [
        `--api=127.0.0.1:${ports[member]}`,
        `--db=${addressOf(member)}`,
        `--dir=${join(context.scratch, 'dqlite')}`,
        ...(member === 0 ? [] : [`--join=${addressOf(0)}`]),
      ],
      { stdio: 'ignore' },
    );
    context.closeLater(killedAtTheEnd(child));
    // The next member can join only when this one is serving.
    await until(`member ${member + 1} of dqlite did not start`, () => isServing(ports[member]!));
  }
  await until(`dqlite did not reach ${VOTERS} voters`, async () => {
    const { stdout } = await run(shell, ['--servers', addressOf(0), 'demo', '.cluster']);
    return stdout.split('\n').filter((line) => line.endsWith('|voter')).length === VOTERS;
  });
  return ports[0]!;
}

async function isServing(port: number): Promise<boolean> {
  const connection = new DqliteConnection(port);
  try {
    return await connection.put('ready', 'yes');
  } finally {
    connection.close();
  }
}

async function until(failure: string, isSo: () => Promise<boolean>): Promise<void> {
  const deadlineMs = performance.now() + READY_TIMEOUT_MS;
  // Errors are expected until the server is up.
  while (!(await isSo().catch(() => false))) {
    if (performance.now() > deadlineMs) throw new Error(failure);
    await pause(100);
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
