/** Computes how fast a volume's VDL advances, from the live status that is polled every second. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Point } from '../../charts/line.tsx';
import { heartbeat } from '../../state/cluster.ts';

/** The period that the chart shows. */
export const COMMIT_RATE_MS = 60_000;

/** A takeover or backtrack skips millions of LSNs, which must not count as records. */
const NEW_RUN_LSNS = 5_000_000;

/** Returns the redo records per second over the last minute. */
export function useCommitRate(volume: string): readonly Point[] {
  const [points, setPoints] = useState<readonly Point[]>([]);
  const last = useRef<{ at: number; vdl: number } | null>(null);
  useEffect(() => {
    last.current = null;
    setPoints([]);
    return heartbeat.subscribe(() => {
      const beat = heartbeat.value;
      if (beat?.volume !== volume || beat.liveStatus?.role == null) return;
      const now = { at: performance.now(), vdl: beat.liveStatus.vdl };
      const before = last.current;
      last.current = now;
      if (before === null || now.vdl - before.vdl >= NEW_RUN_LSNS) return;
      const value = Math.max(0, now.vdl - before.vdl) / Math.max(0.001, (now.at - before.at) / 1_000);
      setPoints((known) => [
        ...known.filter(({ at }) => at > now.at - COMMIT_RATE_MS),
        { at: now.at, value },
      ]);
    });
  }, [volume]);
  return points;
}
