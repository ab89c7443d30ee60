/** Measures what `tidemark proxy` adds to a commit of `@libsql/client`, and the memory that it needs. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import type { Client } from '@libsql/client';
import { parseReadyLine } from '../../../client/local-cluster/ready-line.ts';
import { MIB } from '../../../src/base/limits.ts';
import { LIKE_UP, ownCluster } from '../../own-cluster.ts';
import { cpuTimeMs, processPeakBytes } from '../../process-io.ts';
import { metric } from '../../report.ts';
import type { OwnCluster, Suite, SuiteContext } from '../../suite.ts';
import { atMost } from '../../target.ts';
import { Timings } from '../../timings.ts';
import { payload } from '../../workloads/rows.ts';

const COMMITS = { quick: 500, full: 5_000 };
const SCHEMES = ['http', 'ws'] as const;
/** The load under which memory is measured: many clients with small rows, and then a few with large results. */
const CROWD = 32;
const LARGE_READERS = 4;
const LARGE_RESULT = 'SELECT zeroblob(100000) FROM (SELECT 1 FROM bench_proxy LIMIT 100)';
const INSERT = 'INSERT INTO bench_proxy(v) VALUES (?)';

export const proxy: Suite = {
  name: 'proxy',
  about: 'the latency that `tidemark proxy` adds to a commit, and its memory',
  run: async (context) => {
    const { own, target } = await ownCluster(
      context,
      'this suite reads the memory use of a local process',
      LIKE_UP,
    );
    const { url, pid } = await startProxy(context, own);
    const { createClient } = await import('@libsql/client');
    const connect = (origin: string, scheme: string): Client => {
      const client = createClient({
        url: `${origin.replace('http', scheme)}/main/`,
        authToken: target.authToken ?? '',
      });
      context.closeLater(() => client.close());
      return client;
    };
    await connect(url, 'http').execute('CREATE TABLE bench_proxy(id INTEGER PRIMARY KEY, v TEXT)');
    const commits = COMMITS[context.isQuick ? 'quick' : 'full'];
    const latencies = [];
    for (const scheme of SCHEMES) {
      context.say(`Committing over ${scheme}…`);
      const clients = { direct: connect(target.httpOrigin, scheme), proxied: connect(url, scheme) };
      // This warms up every process.
      await inTurns(clients, commits);
      const cpuBeforeMs = cpuTimeMs([pid]) ?? Number.NaN;
      const timings = await inTurns(clients, commits);
      const cpuMs = ((cpuTimeMs([pid]) ?? Number.NaN) - cpuBeforeMs) / commits;
      latencies.push({
        scheme,
        directMs: timings.medianMs('direct'),
        proxiedMs: timings.medianMs('proxied'),
        cpuMs,
      });
    }

    context.say('Measuring memory…');
    const peakMib = async (
      clients: number,
      work: (client: Client) => Promise<unknown>,
      times: number,
    ): Promise<number> => {
      const repeat = async (client: Client): Promise<void> => {
        for (let left = times; left > 0; left -= 1) await work(client);
      };
      await Promise.all(
        Array.from({ length: clients }, (_, i) => repeat(connect(url, SCHEMES[i % 2] as string))),
      );
      return (processPeakBytes(pid) ?? Number.NaN) / MIB;
    };
    const crowdMib = await peakMib(CROWD, (client) => client.execute(INSERT, [payload()]), commits / 5);
    const largeMib = await peakMib(LARGE_READERS, (client) => client.execute(LARGE_RESULT), 5);

    return {
      tables: [
        {
          title: 'A commit of one row, by one client',
          head: ['', 'direct, median ms', 'through the proxy, median ms', "the proxy's CPU, ms"],
          rows: latencies.map(({ scheme, directMs, proxiedMs, cpuMs }) => [
            scheme,
            ...[directMs, proxiedMs, cpuMs].map((ms) => metric(ms)),
          ]),
        },
        {
          title: "The proxy's highest resident memory",
          head: ['', 'MiB'],
          rows: [
            [`${CROWD} clients insert rows`, metric(crowdMib)],
            [`then ${LARGE_READERS} clients read results of 10 MB`, metric(largeMib)],
          ],
        },
      ],
      targets: [
        ...latencies.map(({ scheme, directMs, proxiedMs }) =>
          atMost(
            `latency that the proxy adds to a commit over ${scheme}`,
            33,
            '%',
            100 * (proxiedMs / directMs - 1),
          ),
        ),
        atMost("the proxy's memory", 100, 'MiB', Number.isNaN(largeMib) ? null : largeMib),
      ],
      results: { latencies, crowdMib, largeMib },
    };
  },
};

/** The clients alternate, so that a change in the machine's load affects both alike. */
async function inTurns(clients: Readonly<Record<string, Client>>, commits: number): Promise<Timings> {
  const timings = new Timings();
  for (let left = commits; left > 0; left -= 1)
    for (const [name, client] of Object.entries(clients))
      await timings.time(name, () => client.execute(INSERT, [payload()]));
  return timings;
}

async function startProxy(
  context: SuiteContext,
  own: OwnCluster,
): Promise<{ readonly url: string; readonly pid: number }> {
  const args = [own.commandPath, 'proxy', ...own.computeUrls, '--port', '0', '--data', context.scratch];
  // The IPC channel makes the proxy exit with this process.
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'ignore', 'ipc'] });
  const exited = once(child, 'exit');
  context.closeLater(async () => {
    child.kill();
    await exited;
  });
  for await (const text of createInterface({ input: child.stdout as Readable })) {
    const line = parseReadyLine(text);
    if (line?.ready === true && line.kind === 'proxy') return { url: line.url, pid: child.pid as number };
    throw new Error(`the proxy did not start: ${text}`);
  }
  throw new Error('the proxy has exited');
}
