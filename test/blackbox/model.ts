/**
 * The model that every read, export and restore is checked against:
 *
 * 1. A transaction is entirely present, once, or entirely absent.
 * 2. A transaction that was aborted, or whose commit was refused, is absent.
 * 3. A transaction that was acknowledged or read before the read began is present, unless a reset removed it.
 * 4. After a reset (backtrack, clone, import, restore, recreation) a volume holds its source's transactions and
 *    its own later ones, and no others.
 */
import { type Event, eventsOf, type Interval, type Outcome, overlaps, type State } from './history.ts';
import { SLICES } from './schema.ts';

type Read = Extract<Event, { kind: 'read' }>;
type Reset = Extract<Event, { kind: 'reset' }>;

/** `toMs` is infinite while the outcome is unknown: such a transaction may commit at any later time. */
interface Transaction extends Interval {
  readonly id: number;
  readonly volume: string;
  readonly rows: number;
  readonly outcome: Outcome;
  readonly description: string;
  /** The reads that found it. */
  readonly sightings: Read[];
}

export function checkModel(history: readonly Event[]): string[] {
  const transactions = transactionsOf(history);
  const resets = eventsOf(history, 'reset').sort((a, b) => a.toMs - b.toMs);
  const reads = eventsOf(history, 'read');
  // One report for each transaction: later reads repeat the same fault.
  const violations = new Map<number, string>();
  const report = (id: number, read: Read, problem: string): void => {
    const subject = transactions.get(id)?.description ?? `transaction ${id}`;
    const where = `${read.client} read ${read.volume} at ${read.fromMs.toFixed()}`;
    if (!violations.has(id)) violations.set(id, `${subject} ${problem} (${where})`);
  };

  for (const read of reads) {
    for (const [id, rows, distinctRows] of read.found) {
      const transaction = transactions.get(id);
      transaction?.sightings.push(read);
      if (transaction === undefined) report(id, read, 'was never sent, but is present');
      else if (rows !== distinctRows) report(id, read, 'has duplicate rows');
      else if (rows !== transaction.rows) report(id, read, `is partial: ${rows} of ${transaction.rows} rows`);
      else if (transaction.outcome === 'aborted') report(id, read, 'was aborted, but is present');
    }
  }
  for (const read of reads) {
    const present = new Set(read.found.map(([id]) => id));
    for (const transaction of transactions.values()) {
      if (read.slice !== null && transaction.id % SLICES !== read.slice) continue;
      const expected = expectation(transaction, read, resets);
      if (expected === 'present' && !present.has(transaction.id)) report(transaction.id, read, 'is lost');
      if (expected === 'absent' && present.has(transaction.id))
        report(transaction.id, read, 'is present, but does not belong to this state');
    }
  }
  return [...violations.values()];
}

function expectation(
  transaction: Transaction,
  state: State,
  resets: readonly Reset[],
): 'present' | 'absent' | 'either' {
  if (transaction.outcome === 'aborted' || transaction.fromMs > state.toMs) return 'absent';
  const ofVolume = resets.filter(({ volume }) => volume === state.volume);
  if (ofVolume.some((reset) => overlaps(reset, state))) return 'either';
  const reset = ofVolume.findLast(({ toMs }) => toMs < state.fromMs);
  const isSinceReset = ({ volume, fromMs, toMs }: State): boolean =>
    volume === state.volume && fromMs > (reset?.toMs ?? 0) && toMs < state.fromMs;
  if (isSinceReset(transaction) || transaction.sightings.some(isSinceReset)) return 'present';
  const inherited = reset?.source ? expectation(transaction, reset.source, resets) : 'absent';
  const mayBeNewer = transaction.volume === state.volume && transaction.toMs > (reset?.fromMs ?? 0);
  return inherited === 'absent' && mayBeNewer ? 'either' : inherited;
}

function transactionsOf(history: readonly Event[]): Map<number, Transaction> {
  const ends = new Map(eventsOf(history, 'end').map((end) => [end.id, end]));
  return new Map(
    eventsOf(history, 'begin').map(({ id, volume, rows, client, how, atMs }) => {
      const end = ends.get(id);
      const outcome = end?.outcome ?? 'unknown';
      const toMs = end === undefined || outcome === 'unknown' ? Number.POSITIVE_INFINITY : end.atMs;
      const description = `transaction ${id} (${client}, ${how}, on ${volume} at ${atMs.toFixed()})`;
      return [id, { id, volume, rows, outcome, fromMs: atMs, toMs, description, sightings: [] }];
    }),
  );
}
