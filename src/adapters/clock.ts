/**
 * Implements the clock port: hrtime for durations, the wall clock for commit timestamps, and the machine's
 * uptime to detect a suspend.
 */
import { openSync, readSync } from 'node:fs';
import { uptime } from 'node:os';
import type { Clock } from '../env/env.ts';

export const nodeClock: Clock = {
  now() {
    return { monotonicMs: performance.now(), wallMicros: Date.now() * 1000 };
  },
  uptimeMs() {
    return (uptimeFromFile() ?? uptime()) * 1_000;
  },
};

/** It is undefined before the first use, and null where the file cannot be read. */
let uptimeFile: number | null | undefined = process.platform === 'linux' ? undefined : null;
const uptimeText = Buffer.alloc(24);

/** Every strong read needs the uptime, and `os.uptime` would open and close this file each time. */
function uptimeFromFile(): number | null {
  if (uptimeFile === null) return null;
  try {
    uptimeFile ??= openSync('/proc/uptime', 'r');
    const length = readSync(uptimeFile, uptimeText, 0, uptimeText.length, 0);
    return Number.parseFloat(uptimeText.toString('latin1', 0, length)) || null;
  } catch {
    uptimeFile = null;
    return null;
  }
}
