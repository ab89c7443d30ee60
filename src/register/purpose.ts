/** A volume's purpose tells a user's own volumes from those that Tidemark creates for its work. */

/**
 * A volume's settings hold one of these.
 * - user: a user's own volume, clone or preview.
 * - rehearsal: the clone on which a migration's dry run works.
 * - replay: the clone with which a deployment is verified.
 * - scratch: a clone that a coding agent writes to.
 */
export const STORED_PURPOSES = ['user', 'rehearsal', 'replay', 'scratch'] as const;
export type StoredPurpose = (typeof STORED_PURPOSES)[number];

/**
 * The other purposes follow from the volume's mode.
 * - standby: the side of a deployment that is not live.
 * - keeper: the clone that holds a snapshot from before a reset.
 */
export const PURPOSES = [...STORED_PURPOSES, 'standby', 'keeper'] as const;
export type Purpose = (typeof PURPOSES)[number];

/**
 * What a tenant's usage keeps of its purpose, which must outlast a drop. It only rises: a user who removes the expiry
 * of a temporary clone adopts it for good.
 */
export const PURPOSE_MARKS = { auxiliary: 1, adopted: 2 } as const;

/** Only for volumes from before level 8, which store no purpose. */
export function purposeByName(name: string): StoredPurpose {
  if (/-rehearsal-[0-9a-f]{8}$/.test(name)) return 'rehearsal';
  return /-replay-[0-9a-f]{8}$/.test(name) ? 'replay' : 'user';
}
