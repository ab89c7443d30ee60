/**
 * Measures the cost of TLS by alternating between two clusters: one without TLS, and one with TLS for clients
 * and mutual TLS between processes. The clients share the machine, so their TLS work counts too.
 */
import { writeFileSync } from 'node:fs';
import { Agent } from 'node:https';
import { join } from 'node:path';
import { issueCa, issueCertificate } from '../../src/adapters/tls/issue.ts';
import { comparePairs, type Pair } from '../pairs.ts';
import { ownCluster } from '../own-cluster.ts';
import { metric } from '../report.ts';
import type { Suite, SuiteContext } from '../suite.ts';
import type { SqlWay } from '../ways/way.ts';
import { wsWay } from '../ways/ws.ts';
import { selects } from '../workloads/select.ts';
import { updates } from '../workloads/update.ts';

const CLIENTS = 64;
const ROWS = 10_000;
const TURN = { warmUpMs: 100, durationMs: 400 };
const FULL = { warmUpPairs: 30, pairs: 60 };
const QUICK = { warmUpPairs: 10, pairs: 17 };
const DAY_MS = 86_400_000;

export const tls: Suite = {
  name: 'tls',
  run: async (context) => {
    const ways = await startBoth(context);
    const turns = { clients: CLIENTS, turn: TURN, ...(context.isQuick ? QUICK : FULL) };
    const found = [];
    for (const workload of [selects('bench_tls_select', ROWS), updates('bench_tls_update', ROWS)]) {
      context.say(`${workload.name}…`);
      found.push({ name: workload.name, ...(await comparePairs(workload, ways, turns)) });
    }
    return {
      tables: [
        {
          title: `Statements per second, ${CLIENTS} clients over WebSocket`,
          head: ['', 'plain', 'TLS', 'throughput kept'],
          rows: found.map(({ name, off, on, share }) => [
            name,
            metric(off),
            metric(on),
            `${(100 * share).toFixed(1)} %`,
          ]),
          note: `Phases of ${TURN.durationMs} ms; values are medians of pairs. Clients and all processes share the machine.`,
        },
      ],
      targets: found.map(({ name, share }) => ({
        name: `throughput with TLS, relative to without: ${name}`,
        wanted: 0.9,
        is: 'at-least' as const,
        unit: '×',
        found: share,
      })),
      results: found,
    };
  },
};

async function startBoth(context: SuiteContext): Promise<Pair<SqlWay>> {
  const ca = issueCa(Date.now() + DAY_MS);
  const { cert, key } = issueCertificate(ca, 'bench', ['127.0.0.1'], Date.now() + DAY_MS);
  const fileOf = (name: string, pem: string): string => {
    const path = join(context.scratch, name);
    writeFileSync(path, pem, { mode: 0o600 });
    return path;
  };
  const env = {
    TIDEMARK_TLS_CERT: fileOf('node.crt', cert),
    TIDEMARK_TLS_KEY: fileOf('node.key', key),
    TIDEMARK_CLUSTER_CA: fileOf('ca.crt', ca.cert),
  };
  const why = 'this suite cannot configure TLS on a cluster at --url';
  const plain = await ownCluster(context, why, { isApart: true });
  const secure = await ownCluster(context, why, { isApart: true, env });
  return {
    off: wsWay(plain.target),
    on: wsWay({ ...secure.target, httpsAgent: new Agent({ ca: ca.cert }) }),
  };
}
