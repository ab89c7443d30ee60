/**
 * Records the run time and waits of this compute node's statements over the last hour: as totals per pattern
 * and minute, and as load per ten seconds.
 *
 * Invariants
 * 1. No parameter value and no literal is kept (pattern.ts).
 * 2. Memory is bounded: a minute's excess patterns are summed under one name, and so are its excess volumes.
 *    Data expires after an hour.
 * 3. Tidemark's own statements have no totals per pattern. They count everywhere else.
 */
import { isMarkedInternal } from '../../../src/base/internal-sql.ts';
import { foldName } from '../../engine/sql/names.ts';
import type { StatementMeter, StatementUse } from '../../engine/statement-use.ts';
import { OTHER_VOLUMES } from '../../monitoring/volume-series.ts';
import { fingerprintOf } from './fingerprint.ts';
import { patternOf } from './pattern.ts';
import { cpuMsOf, Totals } from './totals.ts';

export const MINUTE_MS = 60_000;
export const SLOT_MS = 10_000;
const KEPT_MS = 60 * MINUTE_MS;
/** The limit across all volumes. Each pattern takes about 700 bytes. */
const MAX_PATTERNS_PER_MINUTE = 300;
/** The size of the cache from fingerprint to pattern, which saves tokenizing most statements. */
const MAX_KNOWN_TEXTS = 1_000;
const MAX_NAMES = 10_000;
/** A minute has details for its first volumes, and for as many further ones whose statements take `HEAVY_MS` in it. */
const FIRST_VOLUMES = 100;
const HEAVY_MS = 1_000;

export const OTHERS = '(other statements)';
export const NOT_UNDERSTOOD = '(statements with an error in their SQL)';

/** A volume's load in one ten-second interval: statement time by category, commits and page reads. */
export interface Slot {
  readonly number: number;
  cpuMs: number;
  storageMs: number;
  lockMs: number;
  quorumMs: number;
  clientMs: number;
  modelMs: number;
  commits: number;
  /** The total time that commits waited for their quorum. */
  commitWaitMs: number;
  pagesRead: number;
  pagesFromFile: number;
  pagesFetched: number;
}

interface Minute {
  readonly number: number;
  /** The totals by pattern. */
  readonly totals: Map<string, Totals>;
}

interface KnownPattern {
  readonly pattern: string;
  /** A pattern that hides a possible name as a literal is valid only while at most this many names are known. */
  readonly maxNames: number;
}

export interface InsightsOptions {
  /** Returns the wall-clock time. */
  readonly nowMs: () => number;
  /** Calls `onSlow` with the pattern of each statement that took at least `slowMs`. */
  readonly slow?: {
    readonly slowMs: number;
    readonly onSlow: (volume: string, sql: string, use: StatementUse) => void;
  };
}

export class Insights {
  /** Switches measurement on or off for all volumes. Statements that run while it is off are not counted. */
  isMeasuring = true;
  readonly #options: InsightsOptions;
  readonly #volumes = new Map<string, VolumeInsights>();
  readonly #mayAdd = patternLimit();
  /** The details of the statements of excess volumes. */
  readonly #others: VolumeInsights;
  #minute = 0;
  /** The volumes that have details in the current minute, and those of the minute before. */
  #detailed = new Set<VolumeInsights>();
  #detailedBefore = new Set<VolumeInsights>();
  /** The volumes that had their own totals at the last call of `cumulative`, or null for all. */
  #listed: ReadonlySet<string> | null = null;
  readonly #unlisted = { name: OTHER_VOLUMES, ever: new Totals() };

  constructor(options: InsightsOptions) {
    this.#options = options;
    this.#others = new VolumeInsights(OTHER_VOLUMES, options, patternLimit());
  }

  /** Returns a volume's meter. A name of the form NAME@WHEN counts towards NAME. */
  meterOf(name: string): StatementMeter {
    const volume = name.replace(/@.*$/s, '');
    const all = this;
    // An engine keeps its meter while `volumes` discards idle records, so each statement looks its record up.
    return {
      get isMeasuring(): boolean {
        return all.isMeasuring;
      },
      took: (use) => this.#took(volume, use),
    };
  }

  /** Keeps a dropped volume's statements from the name's next tenant. */
  forget(name: string): void {
    this.#volumes.delete(name);
  }

  /** Returns the volumes that ran a statement in the last hour. */
  volumes(): readonly VolumeInsights[] {
    for (const [name, volume] of this.#volumes) if (volume.isEmpty) this.#volumes.delete(name);
    return [...this.#volumes.values(), ...(this.#others.isEmpty ? [] : [this.#others])];
  }

  /** Returns each volume's cumulative totals. Beyond `limit` volumes, it sums those that are not `listed`. */
  cumulative(listed: ReadonlySet<string>, limit: number): readonly Pick<VolumeInsights, 'name' | 'ever'>[] {
    this.#listed = this.#volumes.size > limit ? listed : null;
    if (this.#listed === null) return this.volumes().filter((volume) => volume !== this.#others);
    return [...[...listed].flatMap((name) => this.#volumes.get(name) ?? []), this.#unlisted];
  }

  #took(name: string, use: StatementUse): void {
    const nowMs = this.#options.nowMs();
    const minute = Math.floor(nowMs / MINUTE_MS);
    if (minute !== this.#minute) this.#beginMinute(minute);
    const volume = this.#volumes.getOrInsertComputed(
      name,
      () => new VolumeInsights(name, this.#options, this.#mayAdd),
    );
    const isHeavy = volume.count(use, minute) >= HEAVY_MS;
    if (this.#listed?.has(name) === false) this.#unlisted.ever.add(use);
    if (this.#detailed.size < (isHeavy ? 2 : 1) * FIRST_VOLUMES) this.#detailed.add(volume);
    (this.#detailed.has(volume) ? volume : this.#others).addDetails(name, use, nowMs);
  }

  #beginMinute(minute: number): void {
    this.#minute = minute;
    if (this.#volumes.size > FIRST_VOLUMES)
      for (const volume of this.#detailedBefore) if (!this.#detailed.has(volume)) volume.forgetTexts();
    this.#detailedBefore = this.#detailed;
    this.#detailed = new Set();
    // Without this, a node whose insights are never read would keep every name that it has served.
    this.volumes();
  }
}

/** Returns a function that counts a new pattern in a minute, and returns false if it exceeds the limit. */
function patternLimit(): (minute: number) => boolean {
  let patterns = { minute: 0, count: 0 };
  return (minute) => {
    if (minute !== patterns.minute) patterns = { minute, count: 0 };
    patterns.count += 1;
    return patterns.count <= MAX_PATTERNS_PER_MINUTE;
  };
}

export class VolumeInsights {
  readonly name: string;
  /** The cumulative totals since this node started to track the volume. */
  readonly ever = new Totals();
  readonly #options: InsightsOptions;
  readonly #mayAdd: (minute: number) => boolean;
  readonly #names = new Set<string>();
  readonly #patterns = new Map<number, KnownPattern>();
  /** The recorded minutes, oldest first. */
  #minutes: Minute[] = [];
  #slots: Slot[] = [];
  /** The last minute with a statement, and the time that the statements took in it. */
  #latest = { minute: Number.NEGATIVE_INFINITY, elapsedMs: 0 };

  constructor(name: string, options: InsightsOptions, mayAdd: (minute: number) => boolean) {
    this.name = name;
    this.#options = options;
    this.#mayAdd = mayAdd;
  }

  get isEmpty(): boolean {
    const nowMs = this.#options.nowMs();
    if (this.#minutes.length + this.#slots.length > 0) this.#forget(nowMs);
    const isRecent = (this.#latest.minute + 1) * MINUTE_MS > nowMs - KEPT_MS;
    return !isRecent && this.#minutes.length === 0 && this.#slots.length === 0;
  }

  /** Adds to the cumulative totals. Returns the time that the volume's statements have taken in this minute. */
  count(use: StatementUse, minute: number): number {
    this.ever.add(use);
    if (minute !== this.#latest.minute) this.#latest = { minute, elapsedMs: 0 };
    this.#latest.elapsedMs += use.elapsedMs;
    return this.#latest.elapsedMs;
  }

  forgetTexts(): void {
    this.#names.clear();
    this.#patterns.clear();
  }

  /** Adds to the totals per pattern and to the load. The slow log names `volume`. */
  addDetails(volume: string, use: StatementUse, nowMs: number): void {
    // Tidemark's own statements can be long, so they are tokenized only for the slow log.
    const pattern = use.isInternal || isMarkedInternal(use.sql) ? null : this.#patternOf(use);
    if (pattern !== null) this.#totalsOf(pattern, nowMs).add(use);
    this.#addLoad(use, nowMs);
    const { slow } = this.#options;
    if (slow !== undefined && use.elapsedMs >= slow.slowMs)
      slow.onSlow(volume, pattern ?? this.#patternOf(use), use);
  }

  /** Returns the minutes and slots that overlap the time range. */
  between(
    fromMs: number,
    toMs: number,
  ): { readonly minutes: readonly Minute[]; readonly slots: readonly Slot[] } {
    const isWithin =
      (lengthMs: number) =>
      ({ number }: { readonly number: number }): boolean =>
        (number + 1) * lengthMs > fromMs && number * lengthMs < toMs;
    return {
      minutes: this.#minutes.filter(isWithin(MINUTE_MS)),
      slots: this.#slots.filter(isWithin(SLOT_MS)),
    };
  }

  #totalsOf(pattern: string, nowMs: number): Totals {
    const number = Math.floor(nowMs / MINUTE_MS);
    let minute = this.#minutes[this.#minutes.length - 1];
    if (minute === undefined || minute.number !== number) {
      this.#forget(nowMs);
      minute = { number, totals: new Map() };
      this.#minutes.push(minute);
    }
    let totals = minute.totals.get(pattern);
    if (totals !== undefined) return totals;
    const name = this.#mayAdd(number) ? pattern : OTHERS;
    totals = minute.totals.get(name);
    if (totals === undefined) {
      totals = new Totals();
      minute.totals.set(name, totals);
    }
    return totals;
  }

  #addLoad(use: StatementUse, nowMs: number): void {
    const number = Math.floor(nowMs / SLOT_MS);
    let slot = this.#slots[this.#slots.length - 1];
    if (slot === undefined || slot.number !== number) {
      this.#forget(nowMs);
      slot = {
        number,
        ...{ cpuMs: 0, storageMs: 0, lockMs: 0, quorumMs: 0, clientMs: 0, modelMs: 0 },
        ...{ commits: 0, commitWaitMs: 0, pagesRead: 0, pagesFromFile: 0, pagesFetched: 0 },
      };
      this.#slots.push(slot);
    }
    const { storageMs, lockMs, quorumMs, clientMs } = use;
    slot.cpuMs += cpuMsOf(use);
    slot.storageMs += storageMs;
    slot.lockMs += lockMs;
    slot.quorumMs += quorumMs;
    slot.clientMs += clientMs;
    slot.modelMs += use.modelMs;
    slot.pagesRead += use.pagesRead;
    slot.pagesFromFile += use.pagesFromFile;
    slot.pagesFetched += use.pagesFetched;
    if (use.redoBytes === 0) return;
    slot.commits += 1;
    slot.commitWaitMs += quorumMs;
  }

  #forget(nowMs: number): void {
    const sinceMs = nowMs - KEPT_MS;
    this.#minutes = this.#minutes.filter(({ number }) => (number + 1) * MINUTE_MS > sinceMs);
    this.#slots = this.#slots.filter(({ number }) => (number + 1) * SLOT_MS > sinceMs);
  }

  #patternOf({ sql, columns, outcome }: StatementUse): string {
    const fingerprint = fingerprintOf(sql);
    const known = this.#patterns.get(fingerprint);
    if (known !== undefined && this.#names.size <= known.maxNames) return known.pattern;
    if (outcome === 'not-understood') return NOT_UNDERSTOOD;
    if (sql.includes('"'))
      for (const { name, declaredType } of columns) if (declaredType !== null) this.#learn(name);
    let maxNames = MAX_NAMES;
    const pattern = patternOf(sql, {
      has: (name) => {
        const isKnown = this.#names.has(foldName(name));
        // A statement that failed may have reported no columns.
        if (!isKnown) maxNames = Math.min(maxNames, outcome === 'ok' ? this.#names.size : -1);
        return isKnown;
      },
      add: (name) => this.#learn(name),
    });
    if (this.#patterns.size >= MAX_KNOWN_TEXTS) this.#patterns.clear();
    this.#patterns.set(fingerprint, { pattern, maxNames });
    return pattern;
  }

  #learn(name: string): void {
    if (this.#names.size < MAX_NAMES) this.#names.add(foldName(name));
  }
}
