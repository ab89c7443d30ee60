/** What a region link has heard from one other region. It is kept in memory only. */
import { LagMeter } from './lag-meter.ts';
import type { View } from './messages.ts';
import { type CopyId, regionOf } from './roster.ts';

/** A region counts as disconnected after this much silence. The regions exchange views at least every second. */
const SILENT_MS = 3_000;

export class Contact {
  readonly copy: CopyId;
  readonly region: string;
  /** The background task that exchanges views with the region. */
  readonly task: string;
  /** How long the secondary one of the two regions has lacked each LSN of the primary one. */
  readonly lag = new LagMeter();
  /** The region's latest view, or null before the first. */
  view: View | null = null;
  heardAtMs: number | null = null;
  /** When the commit was made with which the region's latest pull began. It dates a lag from before the opening. */
  pulledCommitMs: number | null = null;
  readonly #createdAtMs: number;

  constructor(copy: CopyId, nowMs: number) {
    this.copy = copy;
    this.region = regionOf(copy);
    this.task = `reach region '${this.region}'`;
    this.#createdAtMs = nowMs;
  }

  silentMs(nowMs: number): number {
    return nowMs - (this.heardAtMs ?? this.#createdAtMs);
  }

  isSilent(nowMs: number): boolean {
    return this.heardAtMs === null || this.silentMs(nowMs) >= SILENT_MS;
  }

  lagMs(nowMs: number): number {
    const oldestMs = this.lag.oldestMs ?? nowMs;
    if (oldestMs >= this.#createdAtMs) return nowMs - oldestMs;
    return nowMs - Math.min(this.#createdAtMs, this.pulledCommitMs ?? nowMs);
  }
}
