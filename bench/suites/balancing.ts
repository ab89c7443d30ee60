/**
 * Measures balancing: equally busy volumes on one compute node, two nodes that join, and then leave again. All clients
 * stay connected to the first node, which forwards their writes.
 *
 * The time to balance runs from the new nodes' readiness to the last move. A node that stops hands all its volumes to
 * one other at once, whose threads then start on the same cores, which delays commits.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Topology } from '../../compute-node/monitoring/topology.ts';
import type { AdminDriver } from '../drivers/admin.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { joinComputeNode } from '../joining-node.ts';
import { LIKE_UP, ownCluster } from '../own-cluster.ts';
import type { Suite, SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost } from '../target.ts';

const VOLUMES = 32;
const BALANCE = '--balance=yes';
const MOST_OF_MEAN = 1.3;
/** Each volume's client rests this long after a commit, so that the load does not depend on the nodes' speed. */
const REST_MS = 100;
const ROWS = 2_000;
const WARM_UP_MS = 20_000;
const LOOK_MS = 500;
/** The first moves are over when there has been none for this long. */
const QUIET_MS = 6_000;
const GIVE_UP_MS = 120_000;

interface Spread {
  readonly atMs: number;
  readonly primaries: readonly number[];
  readonly loads: readonly number[];
  readonly moves: number;
}

export const balancing: Suite = {
  name: 'balancing',
  about: 'how busy volumes spread when compute nodes join and leave',
  run: measureBalancing,
};

async function measureBalancing(context: SuiteContext): Promise<SuiteOutcome> {
  const { own, target, admin } = await ownCluster(
    context,
    'this suite cannot add compute nodes to a cluster at --url',
    {
      ...LIKE_UP,
      computeArgs: [BALANCE],
    },
  );
  context.say(`Starting clients on ${VOLUMES} volumes…`);
  const clients: CountingClient[] = [];
  for (let i = 0; i < VOLUMES; i += 1) {
    await admin.json('POST', '/-/volumes', { name: `busy-${i}` });
    clients.push(await CountingClient.start({ ...target, volume: `busy-${i}` }));
  }
  const finish = (): Promise<number[]> => Promise.all(clients.map((client) => client.finish()));
  context.closeLater(() => void finish().catch(() => undefined));
  await sleep(WARM_UP_MS);
  const alone = await spreadOf(admin);

  context.say('Adding two compute nodes…');
  const joined = await Promise.all(
    [2, 3].map((n) => joinComputeNode(context, own, [BALANCE, `--compute-id=compute-${n}`])),
  );
  const joinedAtMs = performance.now();
  const balanced = await untilBalanced(admin);
  const steadyMs = context.isQuick ? 30_000 : 300_000;
  context.say(`Counting the moves in the next ${steadyMs / 1_000} s…`);
  await sleep(steadyMs);
  const later = await spreadOf(admin);

  context.say('Removing them again…');
  for (const node of joined) await node.stop();
  await sleep(QUIET_MS);
  const again = await spreadOf(admin);
  const lost = (await finish()).reduce((sum, count) => sum + count, 0);
  const failures = clients.flatMap((client) => client.failures);
  const balancedS = balanced === null ? Number.POSITIVE_INFINITY : (balanced.atMs - joinedAtMs) / 1_000;
  const longestMs = Math.max(...clients.map((client) => client.longestMs));
  const stages = {
    'one node': alone,
    balanced,
    [`${steadyMs / 1_000} s later`]: later,
    'one node again': again,
  };
  return {
    tables: [
      {
        title: `${VOLUMES} busy volumes, from one compute node to three and back`,
        head: ['', 'primaries', 'loads', 'moves so far'],
        rows: Object.entries(stages).flatMap(([name, spread]) =>
          spread === null ? [] : [rowOf(name, spread)],
        ),
        note: [`The longest commit took ${longestMs.toFixed(0)} ms.`, ...failures.slice(0, 3)].join('\n'),
      },
    ],
    targets: [
      atMost(`time until no node has more than ${MOST_OF_MEAN} times the mean load`, 30, 's', balancedS),
      atMost(`moves in the next ${steadyMs / 1_000} s`, 0, 'moves', balanced && later.moves - balanced.moves),
      atMost('failed statements and lost writes', 0, 'statements', failures.length + lost),
    ],
    results: { stages, balancedS, longestMs, failures, lost },
  };
}

/**
 * Returns the first state that is balanced and that no further move follows at once. The nodes' own measure of the load
 * must be even, and so must the numbers of volumes, which do not depend on it.
 */
async function untilBalanced(admin: AdminDriver): Promise<Spread | null> {
  let found: Spread | null = null;
  for (const untilMs = performance.now() + GIVE_UP_MS; performance.now() < untilMs; await sleep(LOOK_MS)) {
    const spread = await spreadOf(admin);
    if (found !== null && spread.moves === found.moves) {
      if (spread.atMs - found.atMs >= QUIET_MS) return found;
    } else {
      found = spread.loads.length === 3 && isEven(spread.loads) && isEven(spread.primaries) ? spread : null;
    }
  }
  return null;
}

function isEven(values: readonly number[]): boolean {
  return Math.max(...values) * values.length <= MOST_OF_MEAN * values.reduce((sum, value) => sum + value, 0);
}

async function spreadOf(admin: AdminDriver): Promise<Spread> {
  const nodes = (await admin.json<Topology>('GET', '/-/topology')).nodes.filter(({ reachable }) => reachable);
  return {
    atMs: performance.now(),
    primaries: nodes.map(
      ({ volumes }) =>
        volumes.filter(({ name, role }) => role === 'holder' && name.startsWith('busy-')).length,
    ),
    loads: nodes.map(({ balance }) => balance?.load ?? 0),
    moves: nodes.reduce((sum, { balance }) => sum + (balance?.moved ?? 0), 0),
  };
}

function rowOf(name: string, { primaries, loads, moves }: Spread): readonly string[] {
  return [name, primaries.join(', '), loads.map((load) => load.toFixed(2)).join(', '), String(moves)];
}

/** Increments every row of its volume again and again, and counts the acknowledgements. */
class CountingClient {
  readonly failures: string[] = [];
  longestMs = 0;
  readonly #connection: WsConnection;
  readonly #working: Promise<number>;
  #isOver = false;

  static async start(target: WsTarget): Promise<CountingClient> {
    const connection = await WsConnection.open(target);
    await connection.execute(
      `CREATE TABLE t AS WITH RECURSIVE ids(id) AS (VALUES (1) UNION ALL SELECT id + 1 FROM ids WHERE id < ${ROWS}) SELECT id, 0 AS n FROM ids`,
    );
    return new CountingClient(connection);
  }

  private constructor(connection: WsConnection) {
    this.#connection = connection;
    this.#working = this.#work();
  }

  /** Returns by how many commits the volume differs from what was acknowledged. */
  finish(): Promise<number> {
    this.#isOver = true;
    return this.#working;
  }

  async #work(): Promise<number> {
    let acknowledged = 0;
    for (; !this.#isOver; await sleep(REST_MS * (0.5 + Math.random()))) {
      const startMs = performance.now();
      const failure = await this.#connection.execute('UPDATE t SET n = n + 1').then(() => null, String);
      this.longestMs = Math.max(this.longestMs, performance.now() - startMs);
      if (failure === null) acknowledged += 1;
      else this.failures.push(failure);
    }
    const stored = (await this.#connection.execute('SELECT min(n) FROM t'))[0]?.[0]?.value;
    this.#connection.close();
    return Math.abs(acknowledged - Number(stored));
  }
}
