/**
 * The only time source for backup expiry (src/backup/retention.ts has the rule). Its readings are stored as
 * `v1/clocks/CLUSTER-ID/ELAPSED_HASH`, so they survive restarts. Losing them only delays expiry.
 */
import { sortable } from '../../../src/backup/piece.ts';
import { allowanceOf, type ClockReading, expiryHorizon, withReading } from '../../../src/backup/retention.ts';
import { ignoring } from '../../../src/base/errors.ts';
import { putChecked } from './archive/put-checked.ts';
import type { BackupContext } from './upload/context.ts';
import { CLOCKS_FOLDER, clockNames, clustersWithClocks, readClock } from './archive/clock-objects.ts';

type Context = Pick<BackupContext, 'archive' | 'clock' | 'limits' | 'logger'> & {
  readonly lineage: Pick<BackupContext['lineage'], 'id' | 'confirm' | 'maxHorizonMicros'>;
};

/** A running cluster stores a reading every `surveyMs`. After this many without one, it counts as stopped. */
const SILENT_SURVEYS = 2;

export class RetentionClock {
  /** The time between the last stored reading and this node's first. */
  downtimeMs = 0;
  readonly #context: Context;
  /** The clock readings, or null until they are loaded. */
  #readings: readonly ClockReading[] | null = null;
  #readAtMs: number | null = null;
  #savedAtMs = Number.NEGATIVE_INFINITY;
  #deletedName: string | undefined;
  /** The name of each other cluster's newest reading, and when this node last found a new one. */
  readonly #othersNewest = new Map<string, string>();
  #othersRanAtMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context) {
    this.#context = context;
  }

  /** True if another cluster may be running with the same store. */
  get hasCompany(): boolean {
    const { clock, limits } = this.#context;
    return clock.now().monotonicMs < this.#othersRanAtMs + SILENT_SURVEYS * limits.surveyMs;
  }

  /** Takes a reading and returns the timestamp up to which data has expired. Rejects on a store error. */
  async horizon(): Promise<number> {
    const { archive, clock, limits, lineage, logger } = this.#context;
    if (this.#readings === null) await lineage.confirm();
    const loaded = this.#readings ?? (await readClock(archive, lineage.id)).readings;
    // Another call may have taken a reading while this one was loading.
    const before = this.#readings ?? loaded;
    const keepMicros = limits.keepMs * 1_000;
    const { monotonicMs, wallMicros } = clock.now();
    const measuredMicros = (monotonicMs - (this.#readAtMs ?? monotonicMs)) * 1_000;
    const readings = withReading(before, wallMicros, measuredMicros, keepMicros);
    if (this.#readings === null)
      this.downtimeMs = (wallMicros - (before.at(-1)?.wallMicros ?? wallMicros)) / 1_000;
    this.#readings = readings;
    this.#readAtMs = monotonicMs;
    const jumpMicros = wallMicros - (before.at(-1)?.wallMicros ?? wallMicros) - measuredMicros;
    const hasJumped = Math.abs(jumpMicros) > allowanceOf(keepMicros);
    if (hasJumped) {
      const message =
        'the clock jumped, or the cluster was stopped for a long time; backup expiry is postponed';
      logger.log('warn', message, { jumpMs: Math.round(jumpMicros / 1_000) });
    }
    if (hasJumped || monotonicMs - this.#savedAtMs >= limits.surveyMs / 2) {
      this.#savedAtMs = monotonicMs;
      // A failed save must not block expiry: a full store accepts nothing until something has expired.
      await this.#save(readings).catch(ignoring());
    }
    return Math.min(expiryHorizon(readings, keepMicros), lineage.maxHorizonMicros);
  }

  /** Stores a reading while another cluster uses the store, so that a restore can show which of them ran last. */
  async showLife(): Promise<void> {
    const { archive, clock, limits, lineage } = this.#context;
    if (!Number.isFinite(limits.lifeMs)) return;
    for (const other of (await clustersWithClocks(archive)).filter((id) => id !== lineage.id)) {
      const known = this.#othersNewest.get(other);
      const [newest = known] = await clockNames(archive, other, known);
      if (newest === undefined || newest === known) continue;
      this.#othersNewest.set(other, newest);
      this.#othersRanAtMs = clock.now().monotonicMs;
    }
    if (!this.hasCompany) return;
    this.#savedAtMs = Number.NEGATIVE_INFINITY;
    await this.horizon();
  }

  get #folder(): string {
    return `${CLOCKS_FOLDER}/${this.#context.lineage.id}`;
  }

  async #save(readings: readonly ClockReading[]): Promise<void> {
    const { store, codec } = this.#context.archive;
    await codec.prepare();
    const stored = await codec.encode(Buffer.from(JSON.stringify(readings)), this.#folder);
    const name = `${sortable(readings.at(-1)?.elapsedMicros ?? 0)}_${await codec.hash(stored)}`;
    await putChecked(store, `${this.#folder}/${name}`, stored);
    // Keep one other object, for a node that has just listed it.
    const others = (
      await clockNames(this.#context.archive, this.#context.lineage.id, this.#deletedName)
    ).filter((other) => other !== name);
    for (const old of others.slice(1)) await store.delete(`${this.#folder}/${old}`);
    this.#deletedName = others[1] ?? this.#deletedName;
  }
}
