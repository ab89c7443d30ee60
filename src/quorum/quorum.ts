/**
 * Defines the quorums: six copies in three AZs, four to write and three to read (Aurora paper, section 2.1: V
 * = 6, Vw = 4, Vr = 3). Data survives the loss of an AZ plus one node, and writes continue after the loss of
 * an AZ. The numbers are written out, never computed.
 */
import { assert } from '../base/assert.ts';

export const COPIES = 6;
export const WRITE_QUORUM = 4;
export const READ_QUORUM = 3;
export const AZ_COUNT = 3;
export const COPIES_PER_AZ = 2;

// Every read quorum intersects every write quorum, and any two write quorums intersect. Losing an AZ leaves a
// write quorum, and losing an AZ plus one node leaves a read quorum.
assert(READ_QUORUM + WRITE_QUORUM > COPIES, 'read and write quorums do not overlap');
assert(2 * WRITE_QUORUM > COPIES, 'two write quorums do not overlap');
assert(AZ_COUNT * COPIES_PER_AZ === COPIES, 'copies do not fill the AZs');
assert(COPIES - COPIES_PER_AZ >= WRITE_QUORUM, 'losing an AZ loses the write quorum');
assert(COPIES - COPIES_PER_AZ - 1 >= READ_QUORUM, 'losing an AZ and a node loses the read quorum');

/** A write quorum is impossible once this many of the six nodes are down or refuse. */
export const WRITE_BLOCKING = 3;
assert(COPIES - WRITE_BLOCKING < WRITE_QUORUM, 'a write quorum survives WRITE_BLOCKING losses');
assert(COPIES - WRITE_BLOCKING + 1 >= WRITE_QUORUM, 'fewer losses than WRITE_BLOCKING block a write quorum');
