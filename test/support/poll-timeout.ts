/** How long any poll of a test waits. It only ends a hang: a busy machine takes long for what takes a moment. */
export const POLL_TIMEOUT_MS = 120_000;
