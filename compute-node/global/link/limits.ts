/** The limits that several parts of a global database share. */

/** A link for SQL ends after this long without traffic. Long-distance networks often stall for a second. */
export const SQL_SILENT_AFTER_MS = 5_000;

/** A shorter `--max-lag` would expire between two questions over a long distance. */
export const MIN_MAX_LAG_MS = 1_000;
/** A promotion waits for the whole limit. */
export const MAX_MAX_LAG_MS = 3_600_000;
