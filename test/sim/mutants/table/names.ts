/** Mutants of the rule that a name leads only to the volume that has it now. */
import { inCase, type Mutant } from '../mutant.ts';

const NAME_CASES = 'test/sim/names/cases.ts';
const TOKEN_CASES = 'test/support/features/tenants/token-cases/cases.ts';
const CLEANUP = 'compute-node/timelines/cleanup.ts';
const DROPS = 'compute-node/timelines/drops.ts';
const NAMES = 'compute-node/cluster/io/name-moves.ts';
const OPEN = 'compute-node/volumes/open.ts';
const STORAGE = 'storage-node/core/members/drops.ts';

/** `where` is a part of the title of a case in test/sim/names/cases.ts, or a bias of the random runs. */
function mutant(
  name: string,
  rule: string,
  where: string | Record<string, unknown>,
  [file, find, replace]: [string, string, string],
): Mutant {
  const edits = [{ file, find, replace }];
  return typeof where === 'string'
    ? { name, rule, ...inCase(NAME_CASES, where), edits }
    : { name, rule, arena: 'names', hint: where, edits };
}

export const NAME_MUTANTS: readonly Mutant[] = [
  mutant(
    'drop-frees-name-first',
    'A dropped volume keeps its name reserved.',
    { commands: ['forced drop'], aim: 0.3 },
    [NAMES, 'generation: DROP_GENERATION, reservedFor: volume', 'generation: 0, reservedFor: null'],
  ),
  mutant('creation-skips-fence', 'A creation finishes the drop that it meets.', 'wherever its drop', [
    NAMES,
    'this.finishDrop(dropped)',
    'this.free(name, dropped.volume)',
  ]),
  mutant(
    'reservation-replaces-drop',
    "A deployment does not replace a drop's reservation.",
    'a deployment reserves',
    [NAMES, ' || droppedIn(current) !== null', ''],
  ),
  mutant('fence-by-three', 'Four storage nodes must know of a drop before its name is free.', 'only three', [
    CLEANUP,
    '<= COPIES - WRITE_QUORUM',
    '<= 3',
  ]),
  mutant('unfenced-drop-succeeds', 'A drop fails unless its volume is fenced.', 'only three', [
    DROPS,
    ' || this.#holdsName(named)',
    '',
  ]),
  mutant('fence-ignores-lease', 'A fence waits for the last read lease.', 'has not found', [
    CLEANUP,
    'replies.get(node)?.isUnleased',
    'replies.has(node)',
  ]),
  mutant('lease-not-reported', 'A storage node reports a lease that still holds.', 'has not found', [
    STORAGE,
    '<= monotonicMs',
    '>= 0',
  ]),
  mutant(
    'drop-needs-a-segment',
    'A storage node remembers the drop of a volume without a segment.',
    'a first opening',
    [STORAGE, ' || ctx.leases.droppedAtMs.has(volume)', ''],
  ),
  mutant('sweep-takes-drop-for-creation', 'The next sweep finishes an interrupted drop.', 'the next sweep', [
    'compute-node/timelines/sweep.ts',
    '?.volume === record.volume',
    ' === undefined',
  ]),
  mutant('opening-retries-dropped-volume', 'A drop ends a takeover at every step.', 'at any step', [
    'compute-node/log/take-over/take-over.ts',
    "event.body.refusal?.code === 'VOLUME_DROPPED'",
    'false',
  ]),
  mutant('close-by-name', 'A close reaches only the volume with its id.', 'the slower of two', [
    OPEN,
    'guard.close(reason, volume)',
    'guard.close(reason)',
  ]),
  mutant('opened-without-name', 'An opening checks that its volume still has the name.', 'while it opens', [
    OPEN,
    'this.#closeIfDisplaced(opened)',
    'void opened',
  ]),
  {
    name: 'forwarded-by-name',
    rule: 'The primary checks the id that a forwarded connection carries.',
    ...inCase(TOKEN_CASES, 'meant for the next'),
    edits: [{ file: OPEN, find: 'volumeId === volume && ', replace: '' }],
  },
];
