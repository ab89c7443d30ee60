/** Mutants of the rules that keep clients served while compute nodes reach only parts of the cluster. */
import type { LivenessBias } from '../../liveness/run-seed.ts';
import type { Mutant } from '../mutant.ts';

const STRANDED = 'compute-node/volumes/partitions/stranded.ts';
const READINESS = 'compute-node/volumes/partitions/readiness.ts';
const WATCH = 'compute-node/volumes/partitions/partition-watch.ts';

function mutant(
  name: string,
  rule: string,
  aim: NonNullable<LivenessBias['aim']>,
  [file, find, replace]: [string, string, string],
): Mutant {
  return { name, rule, arena: 'liveness', hint: { aim, randomFaults: 0 }, edits: [{ file, find, replace }] };
}

export const PARTITION_MUTANTS: readonly Mutant[] = [
  mutant(
    'primary-without-quorum-stays',
    'A primary without a write quorum gives way to a node that has one.',
    'primary',
    [STRANDED, 'this.#accepted.add(name);', ''],
  ),
  mutant(
    'hung-disk-counts-as-answering',
    'A connected storage node that answers no heartbeat is not part of a quorum.',
    'primary',
    ['compute-node/cluster/storage-health.ts', 'health.isAwaited || !isConnected', '!isConnected'],
  ),
  mutant(
    'failover-needs-the-register',
    'A primary without a quorum finds a successor for a requested failover.',
    'failover',
    [
      'compute-node/volumes/routing/planned-failovers.ts',
      'if (known.length === 0) return listing;',
      'if (known.length >= 0) return listing;',
    ],
  ),
  {
    ...mutant(
      'failover-opens-without-quorum',
      'A node without a quorum does not wait for its own takeover when it is asked for a failover.',
      'failover',
      [
        'compute-node/volumes/routing/planned-failovers.ts',
        'isClosed() && (standIns?.() ?? []).length > 0',
        'false',
      ],
    ),
    hint: { aim: 'failover', holder: 'none' },
  },
  mutant(
    'failover-to-node-without-quorum',
    'A node without a quorum refuses a volume before its primary closes it.',
    'failover',
    [
      'compute-node/volumes/open.ts',
      'if (this.eligibility.rule !== null) await this.eligibility.requireStored(await this.lookup(name));',
      '',
    ],
  ),
  mutant(
    'outage-withdraws-every-node',
    'A node without a write quorum withdraws only if another has one.',
    'outage',
    [WATCH, 'reports.find(canServe)', 'reports[0]'],
  ),
  mutant('separated-nodes-stay-ready', 'One of two separated compute nodes withdraws.', 'peers', [
    READINESS,
    'outranks(peer, self, all)',
    'outranks(self, self, all)',
  ]),
  mutant(
    'withdrawn-node-keeps-volumes',
    'A ready node takes the volumes of a withdrawn node that it cannot reach.',
    'peers',
    [WATCH, '.filter(({ isReady }) => !isReady)', '.slice(0, 0)'],
  ),
  mutant(
    'separated-nodes-duel',
    'Only a ready node deposes an unreachable primary, and only a withdrawn one (two conditions).',
    'peers',
    [
      WATCH,
      'canServe(this.#own) ? this.#table.unreached.filter(({ isReady }) => !isReady) : []',
      'this.#table.unreached',
    ],
  ),
];
