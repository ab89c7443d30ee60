/** The state of a segment whose node does not belong to its PG (members/membership.ts). */
import type { Lsn } from '../../../src/log/lsn.ts';
import { encodeLsns } from '../api/values.ts';

export interface NonMember {
  /** Messages with this configuration version or an older one come from outdated senders. */
  readonly configVersion: number;
  /** True if the segment is kept, read-only, as a base for clones on this node. */
  readonly isBase: boolean;
  /** True if the volume was dropped. The segment then never returns, under any configuration. */
  readonly isDropped: boolean;
}

/** Flags stored in the hard state next to the configuration version. */
const FLAGS = { base: 1, dropped: 2 };

export function encodeNonMember({ configVersion, isBase, isDropped }: NonMember): Uint8Array {
  const flags = (isBase ? FLAGS.base : 0) + (isDropped ? FLAGS.dropped : 0);
  return encodeLsns(configVersion as Lsn, flags as Lsn);
}

export function nonMemberOf(configVersion: number, flags: number | undefined): NonMember {
  return { configVersion, isBase: flags === FLAGS.base, isDropped: flags === FLAGS.dropped };
}
