/**
 * A level is the compatibility version that all processes of a cluster share. docs/internals/data-format.md lists the
 * formats of each. If you change a stored or transmitted format so that the previous release cannot read it, raise
 * `HIGHEST_LEVEL`, and write the new format only once `ProcessLevel.hasNewFormats`. Older formats must stay readable
 * forever.
 */

/**
 * Every process begins at this level, and a peer must support it. So does every process of the previous release. The
 * data of every lower level still opens.
 */
export const OLDEST_PEER_LEVEL: number = 11;
/** The level of the formats that release 0.10.0 has added. */
export const NEW_FORMATS_LEVEL: number = 12;
/** The level from which compute nodes run the newest SQLite (compute-node/engine/wasm/sqlite-builds.ts). */
export const NEWEST_SQLITE_LEVEL: number = 13;
/** The highest level that this build supports. */
export const HIGHEST_LEVEL: number = 13;
