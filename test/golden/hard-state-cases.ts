/** Golden cases of level 8: a hard state with parts, and peer memory that all peers share. */
import { nodeCrc32 } from '../../src/adapters/crc32.ts';
import { decodeHardState, encodeHardState, PARTS_KEY } from '../../storage-node/adapters/hard-state.ts';
import { decodePartList, encodePart, encodePartList } from '../../storage-node/adapters/hard-state-parts.ts';
import { decodeOps, encodeOps } from '../../storage-node/adapters/journal-entry.ts';
import { HARD_STATE } from '../../storage-node/core/api/keys.ts';
import { ItemUnpacker, packItems } from '../../storage-node/core/recovery/packed-items.ts';
import {
  decodeRemembered,
  encodeRemembered,
  NodeSets,
} from '../../storage-node/core/recovery/remembered-item.ts';
import { EPOCH, LSN } from './fixed.ts';
import type { GoldenCase } from './golden-case.ts';

const LIST = { parts: [{ id: 7, blockCount: 1, checksum: 0xdeadbeef }], deletedKeys: ['register/name/gone'] };
const BLOCK = [
  { kind: 'guard', key: `${HARD_STATE.sharedItemPrefix}register/level`, value: Uint8Array.of(1, 2) },
  { kind: 'guard', key: 'register/name/gone', value: null },
] as const;
const sets = new NodeSets();
const LATER = { number: 99, writerId: 'later' };
const BLANK = { nodes: sets.parse('az3-b'), position: 0, promised: EPOCH, held: null, next: null };
const FENCED = { nodes: sets.parse('az3-a'), position: 5, promised: LATER, held: EPOCH, next: BLANK };
const REMEMBERED = {
  nodes: sets.parse('az1-b,az2-a'),
  position: LSN,
  promised: EPOCH,
  held: EPOCH,
  next: FENCED,
};
const ITEM = {
  kind: 'register',
  key: 'name/main',
  promised: LATER,
  acceptedBallot: EPOCH,
  acceptedVersion: 3,
} as const;

const recordOf = (file: Uint8Array, key: string) =>
  decodeHardState(file, nodeCrc32)?.values.get(key) as Uint8Array;

export const HARD_STATE_PART_CASES: readonly GoldenCase[] = [
  {
    name: 'journal-guard-with-parts',
    encode: () => {
      const values = new Map([[PARTS_KEY, encodePartList(LIST)]]);
      return encodeHardState({ generation: 41, through: 900, storeFlushed: 800, values }, nodeCrc32);
    },
    decode: (bytes) => decodePartList(recordOf(bytes, PARTS_KEY)),
    value: LIST,
  },
  {
    name: 'journal-guard-part',
    encode: () => encodePart(7, [encodeOps(BLOCK)], { crc32: nodeCrc32, encryptor: null }),
    decode: (bytes) => decodeOps(recordOf(bytes, '7/0')),
    value: BLOCK,
  },
  {
    name: 'guard-peers-item',
    encode: () => encodeRemembered(REMEMBERED),
    decode: (bytes) => decodeRemembered(bytes, sets),
    value: REMEMBERED,
  },
  {
    name: 'recollection-pack',
    encode: () => packItems([ITEM])[0] as Uint8Array,
    decode: (bytes) => new ItemUnpacker().newItemsOf(bytes),
    value: [ITEM],
  },
];
