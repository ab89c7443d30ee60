/** The limits that several parts of a global database share. */

/** A link for SQL ends after this long without traffic. Long-distance networks often stall for a second. */
export const SQL_SILENT_AFTER_MS = 5_000;

/** Over a long distance, a shorter `--max-lag` would expire between two responses and close the gate. */
export const MIN_MAX_LAG_MS = 1_000;
/** A promotion waits for the whole of `--max-lag`, so a longer one would make it impractical. */
export const MAX_MAX_LAG_MS = 3_600_000;

/** One primary region and five secondary regions. Every region exchanges views with every other. */
export const MAX_REGIONS = 6;
/** Keeps a view within one request. A region that has missed more changes of role than this becomes stale. */
export const MAX_EARLIER_TENURES = 64;

/** How long a command waits for a step that needs no more than a few takeovers and round trips. */
export const STEP_TIMEOUT_MS = 20_000;
