/**
 * The record of a run. Each process appends events to a file of its own, synchronously, so the record is
 * complete even if the process is killed. Times come from the machine's monotonic clock, which all processes share.
 */
import { openSync, readdirSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';

const SUFFIX = '.history';

export interface Interval {
  readonly fromMs: number;
  readonly toMs: number;
}

/** A state that the volume had at some instant of the interval. */
export interface State extends Interval {
  readonly volume: string;
}

/** What a read found of one transaction: its id, its rows, and how many of those differ. */
export type Found = readonly [id: number, rows: number, distinctRows: number];

export type Outcome = 'committed' | 'aborted' | 'unknown';

export type Event =
  | {
      readonly kind: 'begin';
      readonly id: number;
      readonly volume: string;
      readonly rows: number;
      readonly client: string;
      readonly how: string;
      readonly atMs: number;
    }
  | { readonly kind: 'end'; readonly id: number; readonly outcome: Outcome; readonly atMs: number }
  /** `slice` limits the read to the transactions of that slice (schema.ts); null means all. */
  | (State & {
      readonly kind: 'read';
      readonly client: string;
      readonly slice: number | null;
      readonly found: readonly Found[];
    })
  /** The operator replaced the volume's contents with `source`; null means an empty database. */
  | (State & { readonly kind: 'reset'; readonly how: string; readonly source: State | null })
  /** A compute node was down, so connections may have broken. */
  | (Interval & { readonly kind: 'outage'; readonly what: string })
  /** `code` is null if the connection broke without a response from Tidemark. */
  | (Interval & {
      readonly kind: 'error';
      readonly client: string;
      readonly code: string | null;
      readonly message: string;
    })
  | { readonly kind: 'session'; readonly client: string; readonly result: 'kept' | 'refused' }
  | { readonly kind: 'act'; readonly name: string; readonly atMs: number }
  | { readonly kind: 'violation'; readonly text: string };

export type Recorder = (event: Event) => void;

export function nowMs(): number {
  return Number(process.hrtime.bigint() / 1_000n) / 1_000;
}

export function openRecorder(directory: string, name: string): Recorder {
  const file = openSync(join(directory, name + SUFFIX), 'a');
  return (event) => void writeSync(file, `${JSON.stringify(event)}\n`);
}

export function readHistory(directory: string): Event[] {
  return readdirSync(directory)
    .filter((name) => name.endsWith(SUFFIX))
    .flatMap((name) => readFileSync(join(directory, name), 'utf8').split('\n').slice(0, -1))
    .map((line) => JSON.parse(line) as Event);
}

export function eventsOf<K extends Event['kind']>(
  history: readonly Event[],
  kind: K,
): Extract<Event, { kind: K }>[] {
  return history.filter((event): event is Extract<Event, { kind: K }> => event.kind === kind);
}

export function overlaps(a: Interval, b: Interval): boolean {
  return a.fromMs <= b.toMs && b.fromMs <= a.toMs;
}
