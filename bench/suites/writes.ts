/**
 * Measures what a setting, a fault or a pattern of use costs one-row updates over WebSocket. Each case takes short
 * turns with a plain cluster. The clients share the machine, so their work for TLS counts too. With --beside, the
 * case `release` runs on that release.
 */
import { writeFileSync } from 'node:fs';
import { Agent } from 'node:https';
import { join } from 'node:path';
import { newKeyText } from '../../src/adapters/encryption/master-keys.ts';
import { issueCa, issueCertificate } from '../../src/adapters/tls/issue.ts';
import { chooseByName } from '../cases.ts';
import type { Contender } from '../contest.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { LIKE_UP, notOurs, ownCluster } from '../own-cluster.ts';
import { comparePairs } from '../pairs.ts';
import { metric } from '../report.ts';
import type { ClusterOptions, OwnCluster, Suite, SuiteContext } from '../suite.ts';
import { atLeast } from '../target.ts';
import { wsWay } from '../ways/ws.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload, workloadContender } from '../workloads/workload.ts';

const TABLE = 'bench_writes';
const UPDATES = updates(TABLE, 10_000);
const CLIENTS = 64;
const MANY_CONNECTIONS = 2_000;
/** A turn takes this share of --seconds, and each round has this many pairs of turns. */
const TURN_SHARE = 0.4;
const PAIRS_PER_ROUND = 5;
const DAY_MS = 86_400_000;
const WHY_OWN = 'this suite configures and stops the nodes of its clusters';

interface Case {
  readonly name: string;
  /** The target for the throughput, relative to the plain cluster's. */
  readonly least?: number;
  readonly cluster?: ClusterOptions;
  /** Returns the clients, if they differ from the plain cluster's. */
  contender?(target: WsTarget, own: OwnCluster): Contender;
  readonly httpsAgent?: Agent;
  /** Makes the turns longer and fewer, for a case in which one operation can outlast a usual turn. */
  readonly turnFactor?: number;
}

export const writes: Suite = {
  name: 'writes',
  about:
    'the cost to one-row updates of TLS, encryption, backups, a stopped zone, a hot row and many connections',
  takes: ['cases', 'beside'],
  run: async (context) => {
    const cases = chooseByName(casesOf(context), context.cases);
    const { load, say } = context;
    const plain = (await ownCluster(context, WHY_OWN, LIKE_UP)).target;
    await prepareWorkload(UPDATES, wsWay(plain));
    const found = [];
    for (const { name, least, cluster, httpsAgent, contender = updating, turnFactor = 1 } of cases) {
      const turn = {
        warmUpMs: turnFactor * load.warmUpMs,
        durationMs: turnFactor * TURN_SHARE * load.durationMs,
      };
      const pairs = Math.ceil((PAIRS_PER_ROUND * load.rounds) / turnFactor);
      for (const clients of load.clients ?? [CLIENTS]) {
        say(`${name}, ${clients} clients…`);
        const compared = await context.withCluster({ ...LIKE_UP, ...cluster }, async (started) => {
          if (started.own === null) throw notOurs(WHY_OWN);
          const target = { ...started.target, httpsAgent };
          await prepareWorkload(UPDATES, wsWay(target));
          const sides = { off: updating(plain), on: contender(target, started.own) };
          return comparePairs(sides, { clients, turn, warmUpPairs: pairs, pairs });
        });
        found.push({ name, least, clients, ...compared });
      }
    }
    return {
      tables: [
        {
          title: 'One-row commits per second',
          head: ['case', 'clients', 'plain cluster', 'this case', 'relative'],
          rows: found.map(({ name, clients, off, on, share }) => [
            name,
            ...[clients, off, on, share].map(metric),
          ]),
          note: `The table has 1 MB, and each zone has one storage process. Values are medians of the pairs of turns.
The case "connections" has ${metric(MANY_CONNECTIONS)} clients.`,
        },
      ],
      targets: found.flatMap(({ name, clients, least, share }) =>
        least === undefined
          ? []
          : atLeast(`${name} with ${clients} clients, relative to a plain cluster`, least, '×', share),
      ),
      results: found,
    };
  },
};

function casesOf({ scratch, beside }: SuiteContext): readonly Case[] {
  return [
    { name: 'tls', least: 0.9, ...withTls(scratch) },
    { name: 'encryption', least: 0.95, cluster: { env: { TIDEMARK_ENCRYPTION_KEY: newKeyText() } } },
    { name: 'backup', least: 0.95, cluster: { env: { TIDEMARK_BACKUP: join(scratch, 'backup') } } },
    { name: 'stopped-zone', least: 0.9, contender: withStoppedZone },
    {
      name: 'hot-row',
      least: 0.9,
      contender: (target) => workloadContender(updates(TABLE, 1), wsWay(target)),
    },
    {
      name: 'connections',
      turnFactor: 10,
      least: 0.9,
      contender: (target) => ({
        name: 'many connections',
        crew: () => updating(target).crew(MANY_CONNECTIONS),
      }),
    },
    ...(beside === undefined ? [] : [{ name: 'release', cluster: { release: beside } }]),
  ];
}

function updating(target: WsTarget): Contender {
  return workloadContender(UPDATES, wsWay(target));
}

/** Clients use TLS, and the processes use mutual TLS. */
function withTls(directory: string): Pick<Case, 'cluster' | 'httpsAgent'> {
  const ca = issueCa(Date.now() + DAY_MS);
  const { cert, key } = issueCertificate(ca, 'bench', ['127.0.0.1'], Date.now() + DAY_MS);
  const fileOf = (name: string, pem: string): string => {
    const path = join(directory, name);
    writeFileSync(path, pem, { mode: 0o600 });
    return path;
  };
  const env = {
    TIDEMARK_TLS_CERT: fileOf('node.crt', cert),
    TIDEMARK_TLS_KEY: fileOf('node.key', key),
    TIDEMARK_CLUSTER_CA: fileOf('ca.crt', ca.cert),
  };
  return { cluster: { env }, httpsAgent: new Agent({ ca: ca.cert }) };
}

/** The zone's process is stopped like a hung machine, which is worse than a dead one. */
function withStoppedZone(target: WsTarget, { storagePids }: OwnCluster): Contender {
  return {
    name: 'a stopped zone',
    crew: async (clients) => {
      const { operations, close } = await updating(target).crew(clients);
      process.kill(storagePids[0]!, 'SIGSTOP');
      return {
        operations,
        close: () => {
          process.kill(storagePids[0]!, 'SIGCONT');
          return close();
        },
      };
    },
  };
}
