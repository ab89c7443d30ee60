/**
 * Lists a volume's commits newest first, with what each one did. The decoder only moves forward, so the log
 * walks backward in ranges of LSNs and decodes each range forward. Ranges start small, so that the newest
 * commits appear at once, and then grow, because each has a fixed cost.
 *
 * Invariants
 * 1. Each range ends at the state where the previous one began, so no commit is skipped or listed twice.
 * 2. A request starts no new range after its time is up. Its last line says where to continue.
 * 3. A request ends at a deployment's switch, and says so. The next one continues in the volume that had the name before.
 */
import { openingOf, runsAround } from '../../../../src/backup/states.ts';
import { isTidemarkError, orElse } from '../../../../src/base/errors.ts';
import type { Clock } from '../../../../src/env/env.ts';
import type { Lsn, VolumeId } from '../../../../src/log/lsn.ts';
import { lastStateOf } from '../../../../src/log/run.ts';
import { BULK_LOADED_LSN } from '../../../../src/register/bulk-loaded.ts';
import {
  deploymentOf,
  type NameSwitch,
  otherSide,
  standbyName,
  switchesOf,
} from '../../../../src/register/deployment.ts';
import type { VolumeMode } from '../../../../src/register/mode.ts';
import type { PointInTime } from '../../../../src/timeline/point-in-time.ts';
import { isVisible, visiblePath } from '../../../../src/timeline/visibility.ts';
import type { ResolvedPoint } from '../../../timelines/point-in-time-resolver.ts';
import type { ChangeStreamOptions } from '../change-streams.ts';
import type { CommitSummary, HeartbeatEvent } from '../format/events.ts';
import { parseLines } from '../format/parse-lines.ts';
import {
  type LogEnd,
  type LogEntry,
  type LogFilter,
  type LogLine,
  type LogProgress,
  matches,
  summaryOf,
} from './entries.ts';

export interface LogRequest extends LogFilter {
  /** The newest point in time to list, or null for now. */
  readonly at: PointInTime | null;
  /** Lists only commits after this point in time. */
  readonly since: PointInTime | null;
  readonly limit: number;
}

export interface LogSources {
  readonly timelines: Record<
    'resolve' | 'resolveKept',
    (name: string, at: PointInTime | null) => Promise<ResolvedPoint>
  >;
  readonly changes: { open(name: string, options: ChangeStreamOptions): Promise<AsyncIterable<Uint8Array>> };
  readonly modes: { read(volume: VolumeId): Promise<VolumeMode> };
  readonly clock: Clock;
}

const REQUEST_MS = 5_000;
const PROGRESS_MS = 500;
/** The sizes of a range, in LSNs. A small commit takes about two. */
const MIN_RANGE = 64;
const MIN_FILTERED_RANGE = 4_096;
const MAX_RANGE = 32_768;
const GROWTH = 4;
/** A commit with more records than this is decoded only after the newer ones have been listed. */
const LARGE_COMMIT = 256;

/** Rejects as `ChangeStreams.open` does. */
export async function* commitLog(
  sources: LogSources,
  name: string,
  request: LogRequest,
): AsyncGenerator<LogLine> {
  const now = await sources.timelines.resolve(name, null);
  yield* new Search(sources, name, request, now, await sources.modes.read(now.point.volume)).lines();
}

class Search {
  readonly #sources: LogSources;
  readonly #name: string;
  readonly #request: LogRequest;
  readonly #mode: VolumeMode;
  #now: ResolvedPoint;
  /** The switch after which the searched commits were made, and the last state before the next switch. */
  #move: NameSwitch | undefined;
  #last: PointInTime | null = null;
  #searched = 0;
  #reachedMicros: number | null = null;
  #reportedAtMs: number;

  constructor(sources: LogSources, name: string, request: LogRequest, now: ResolvedPoint, mode: VolumeMode) {
    this.#mode = mode;
    this.#sources = sources;
    this.#name = name;
    this.#request = request;
    this.#now = now;
    this.#reportedAtMs = this.#nowMs();
  }

  async *lines(): AsyncGenerator<LogLine> {
    const { at, limit, tables, kinds, minRows } = this.#request;
    const deadlineMs = this.#nowMs() + REQUEST_MS;
    let upper: number = at === null ? this.#now.point.lsn : await this.#resolve(at);
    const switches = switchesOf(this.#mode);
    const count = switches.filter(({ start }) => start.lsn <= upper).length;
    const next = switches[count];
    this.#move = switches[count - 1];
    if (next !== undefined) {
      this.#last = { kind: 'lsn', lsn: next.end.lsn };
      this.#now = await this.#pointAt(this.#last);
    }
    const since = await this.#sinceLsn();
    const isFiltered = tables.length + kinds.length + minRows > 0;
    let size = isFiltered ? MIN_FILTERED_RANGE : Math.max(MIN_RANGE, 2 * limit);
    let wanted = limit;
    while (upper > Math.max(since, this.#oldestLsn())) {
      let lower: number;
      let found: readonly LogEntry[];
      try {
        lower = await this.#lowerEnd(upper, size, since);
        found = yield* this.#decode(lower, upper, wanted);
      } catch (error) {
        // The GC horizon moves while the log is read. A smaller range stays ahead of it.
        if (!isTidemarkError(error, 'GONE')) throw error;
        if (size === 1) return yield this.#end(null);
        size = Math.ceil(size / GROWTH);
        this.#now = await this.#pointAt(this.#last);
        continue;
      }
      yield* found;
      wanted -= found.length;
      upper = wanted === 0 ? (found.at(-1)?.previousLsn ?? lower) : lower;
      const isMoreLeft =
        upper > Math.max(since, this.#oldestLsn()) ||
        this.#originAt(upper, since) !== null ||
        this.#switchAt(upper, since) !== null;
      if (wanted === 0 || this.#nowMs() >= deadlineMs) return yield this.#end(isMoreLeft ? upper : null);
      size = Math.min(MAX_RANGE, size * GROWTH);
      yield* this.#progress();
    }
    const move = this.#switchAt(upper, since);
    if (move !== null) return yield* this.#endAtSwitch(move, since);
    const origin = this.#originAt(upper, since);
    if (origin !== null) yield origin;
    yield this.#end(null);
  }

  /** Returns the state at which a range of about `size` LSNs below `upper` begins. */
  async #lowerEnd(upper: number, size: number, since: number): Promise<number> {
    const oldest = Math.max(since, this.#oldestLsn());
    for (let tried = size; ; tried = Math.ceil(tried / GROWTH)) {
      const lsn = Math.max(oldest, this.#lsnBelow(upper, tried));
      const state = await this.#resolve({ kind: 'lsn', lsn: lsn as Lsn });
      if (lsn - state <= LARGE_COMMIT || tried === 1) return state;
    }
  }

  /** Counts `count` LSNs back from `upper`, and skips the unused ones between runs. */
  #lsnBelow(upper: number, count: number): number {
    let [lsn, left] = [upper, count];
    for (const run of this.#now.manifest.runs.toReversed()) {
      const opening = openingOf(run).lsn;
      if (opening > upper) continue;
      const top = Math.min(upper, lastStateOf(run) ?? upper);
      // The step from one run's end to the next one's opening may be a backtrack, and counts as one.
      if (top < lsn) left -= 1;
      if (top - opening >= left) return top - left;
      left -= top - opening;
      lsn = opening;
    }
    return lsn;
  }

  /** Returns the newest `wanted` matching entries after `lower` and through `upper`, newest first. */
  async *#decode(
    lower: number,
    upper: number,
    wanted: number,
  ): AsyncGenerator<LogProgress, readonly LogEntry[]> {
    const stream = await this.#sources.changes.open(this.#name, {
      from: `lsn:${lower}`,
      to: { kind: 'lsn', lsn: upper as Lsn },
      tables: this.#request.tables,
      format: { kind: 'summary' },
    });
    const { manifest, point } = this.#now;
    const path = visiblePath(manifest.runs, point.run, point.lsn, point.volume);
    const found: Omit<LogEntry, 'summary'>[] = [];
    let previousLsn = lower;
    let oldestMicros: number | null = null;
    for await (const chunk of stream) {
      for (const line of parseLines<CommitSummary | HeartbeatEvent>(chunk)) {
        if (line.kind !== 'commit') continue;
        const { lsn, committedAtMicros, tables, schema, numbers } = line;
        const cause = line.cause === 'backtrack' ? 'backtrack' : 'write';
        const isUndone = cause === 'write' && !isVisible(path, point.volume, lsn as Lsn);
        const entry = {
          kind: 'commit',
          lsn,
          committedAtMicros,
          cause,
          previousLsn,
          isUndone,
          tables,
          schema,
          numbers,
        } as const;
        if (matches(entry, this.#request) && found.push(entry) > wanted) found.shift();
        previousLsn = lsn;
        oldestMicros ??= committedAtMicros;
        this.#searched += 1;
      }
      yield* this.#progress();
    }
    this.#reachedMicros = oldestMicros ?? this.#reachedMicros;
    return found.reverse().map((entry) => ({ ...entry, summary: summaryOf(entry) }));
  }

  /** Returns the entry for the volume's beginning, if `lsn` is that state and the filters select it. */
  #originAt(lsn: number, since: number): LogEntry | null {
    const { manifest, retention } = this.#now;
    const [first] = manifest.runs;
    if (first === undefined || lsn <= since) return null;
    const isImported = first.parent === null && retention.floor === BULK_LOADED_LSN;
    if (lsn !== (isImported ? BULK_LOADED_LSN : openingOf(first).lsn) || lsn < retention.floor) return null;
    const entry = {
      kind: 'commit',
      lsn,
      committedAtMicros: (runsAround(manifest.runs, lsn as Lsn).run ?? first).openedAtMicros,
      cause: isImported ? 'import' : first.parent === null ? 'create' : 'clone',
      ...{ previousLsn: null, isUndone: false, tables: [], schema: [], numbers: [] },
    } as const;
    return entry.committedAtMicros > 0 && matches(entry, this.#request)
      ? { ...entry, summary: summaryOf(entry) }
      : null;
  }

  /** Returns the switch that gave the volume its name, if the search has reached it. */
  #switchAt(lsn: number, since: number): NameSwitch | null {
    return this.#move?.start.lsn === lsn && lsn > since ? this.#move : null;
  }

  async *#endAtSwitch(
    { from, start: { lsn, micros }, end }: NameSwitch,
    since: number,
  ): AsyncGenerator<LogLine> {
    const member = deploymentOf(this.#mode);
    const isKept = member?.role === 'live' && member.standby === from;
    const other = isKept ? standbyName(member, otherSide(member.side)) : null;
    const entry = {
      kind: 'commit',
      lsn,
      committedAtMicros: micros,
      cause: 'switch',
      ...{ previousLsn: null, isUndone: false, tables: [], schema: [], numbers: [] },
    } as const;
    if (matches(entry, this.#request)) yield { ...entry, summary: summaryOf(entry) };
    const earlier = await this.#resolve({ kind: 'lsn', lsn: end.lsn }).catch((error: unknown) =>
      isTidemarkError(error, 'GONE') ? -1 : Promise.reject(error),
    );
    const isWanted = earlier > since;
    yield { ...this.#end(isWanted ? earlier : null), switch: { atMicros: micros, otherSide: other } };
  }

  #oldestLsn(): number {
    return Math.max(this.#retainedLsn(), this.#move?.start.lsn ?? -1);
  }

  #retainedLsn(): number {
    const { manifest, retention } = this.#now;
    const { run } = runsAround(manifest.runs, retention.floor);
    if (run === undefined) return (manifest.runs[0]?.firstLsn ?? 1) - 1;
    return Math.min(retention.floor, lastStateOf(run) ?? retention.floor);
  }

  /** Returns -1 if there is no lower limit, or if it lies before all retained history. */
  async #sinceLsn(): Promise<number> {
    const { since } = this.#request;
    // An LSN from before a clone's branch point would not resolve.
    if (since?.kind === 'lsn' && since.lsn < this.#retainedLsn()) return since.lsn;
    return since === null ? -1 : this.#resolve(since).catch(orElse(-1, 'GONE', 'BEFORE_CREATION'));
  }

  async #resolve(at: PointInTime): Promise<number> {
    return (await this.#pointAt(at)).point.lsn;
  }

  async #pointAt(at: PointInTime | null): Promise<ResolvedPoint> {
    const { timelines } = this.#sources;
    const kept = at && (await timelines.resolveKept(this.#name, at));
    // A snapshot from before a reset has no log under this name.
    return kept?.name === this.#name ? kept : timelines.resolve(this.#name, at);
  }

  *#progress(): Generator<LogProgress> {
    if (this.#nowMs() - this.#reportedAtMs < PROGRESS_MS) return;
    this.#reportedAtMs = this.#nowMs();
    yield { kind: 'progress', searched: this.#searched, reachedMicros: this.#reachedMicros };
  }

  #end(nextLsn: number | null): LogEnd {
    const next = nextLsn === null ? null : `lsn:${nextLsn}`;
    return { kind: 'end', searched: this.#searched, reachedMicros: this.#reachedMicros, next };
  }

  #nowMs(): number {
    return this.#sources.clock.now().monotonicMs;
  }
}
