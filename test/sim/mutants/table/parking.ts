/** Mutants of the connections that are parked between streams. */
import type { Mutant } from '../mutant.ts';

const ENGINE = 'compute-node/engine/volume/engine.ts';
const PARKED = 'compute-node/engine/volume/parked-connections.ts';
const CONNECTION = 'compute-node/engine/volume/client-connection.ts';

type Edit = readonly [file: string, find: string, replace: string];

function mutant(name: string, rule: string, title: string, ...edits: Edit[]): Mutant {
  return {
    name: `parked-${name}`,
    rule,
    arena: 'tests',
    hint: { file: 'test/integration/parked-connections.test.ts', title },
    edits: edits.map(([file, find, replace]) => ({ file, find, replace })),
  };
}

/** Lets all engines with the same `key` share their parked connections, which never expire. */
const sharedBy = (key: string): Edit[] => [
  [
    ENGINE,
    'this.#options = options;',
    `this.#options = options; this.#parked = everParked[${key}] ??= this.#parked;`,
  ],
  [
    ENGINE,
    'let openEngines = 0;',
    'let openEngines = 0; const everParked: Record<string, ParkedConnections> = {};',
  ],
  [ENGINE, 'readonly #parked =', '#parked ='],
  [ENGINE, 'this.#parked.trim(0);', ''],
  [PARKED, 'const SWEEP_MS = 1_000;', 'const SWEEP_MS = 1e9;'],
];

export const PARKING_MUTANTS: readonly Mutant[] = [
  mutant(
    'counts-passed-on',
    "A stream does not see the last one's last_insert_rowid().",
    'counts of writes',
    [ENGINE, 'if (parked !== null) connection.renew();', ''],
  ),
  mutant('with-state', 'Temporary tables and settings end with their stream.', 'holds temporary', [
    CONNECTION,
    ' && !this.#hasState;',
    ';',
  ]),
  mutant('rights-passed-on', 'A connection serves only streams of its own role.', 'no right', [
    PARKED,
    'options.role === wanted.role && ',
    '',
  ]),
  mutant('despite-revocation', "A revoked token's transaction is rolled back, not parked.", 'a revocation', [
    CONNECTION,
    'const isClean = this.isAtRest && ',
    'const isClean = ',
  ]),
  mutant('ignores-block', 'No client gets a connection that blocks do not reach.', 'a block', [
    PARKED,
    'if (!isOfClient(options)) return false;',
    '',
  ]),
  mutant(
    'across-failover',
    'A parked connection ends with its engine.',
    'a failover',
    ...sharedBy('volume.volume'),
  ),
  mutant(
    'by-name',
    "A parked connection does not pass to the name's next volume.",
    'reused name',
    ...sharedBy('volume.name'),
  ),
  mutant('beyond-limit', 'A parked connection gives way at the limit of connections.', 'no refusal', [
    ENGINE,
    'this.#parked.trim(this.#options.limits.maxConnections - this.#connections.size - 1);',
    '',
  ]),
];
