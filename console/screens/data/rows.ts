/** Loads a table's rows page by page as the user scrolls. */
import { useCallback, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { CLOSE, execute, marked, pipeline, type Result } from '../../api/sql.ts';
import {
  type Anchor,
  COUNTED_ROWS,
  countQuery,
  readPage,
  type Run,
  type ShownRow,
  type View,
} from './paging.ts';
import type { Shape } from './shape.ts';

export interface Rows {
  readonly all: readonly ShownRow[];
  readonly isReading: boolean;
  readonly isWhole: boolean;
  readonly error: Error | null;
  /** Loads the next page, unless one is already loading. */
  readonly more: () => void;
  readonly stop: () => void;
}

interface State {
  /** The function that has read the rows. Another one stands for another table, filter or sort. */
  readonly reader: unknown;
  /** The rows in the order of reading. */
  readonly all: readonly ShownRow[];
  readonly next: Anchor | null;
  readonly isBegun: boolean;
  readonly error: Error | null;
}

const NOTHING: State = { reader: null, all: [], next: null, isBegun: false, error: null };

/** The rows are reloaded when `round` changes, as far as they were loaded, so that the grid keeps its place. */
export function useRows(source: string, shape: Shape, view: View, round: number): Rows {
  const [stored, setState] = useState<State>(NOTHING);
  const [isReading, setReading] = useState(false);
  const reading = useRef<AbortController | null>(null);

  const read = useCallback(
    async (before: State, wanted = 0): Promise<void> => {
      if (reading.current !== null) return;
      const controller = new AbortController();
      reading.current = controller;
      setReading(true);
      const run: Run = async (statement) => {
        const request = { type: 'execute', stmt: marked([statement])[0] };
        const { results, lsn } = await pipeline(source, null, [request, CLOSE], controller.signal);
        return { rows: (results[0] as Result).rows, lsn };
      };
      try {
        let { all, next } = before;
        do {
          const page = await readPage(shape, view, next, run);
          [all, next] = [[...all, ...page.rows], page.next];
        } while (next !== null && all.length < wanted);
        if (!controller.signal.aborted) setState({ reader: read, all, next, isBegun: true, error: null });
      } catch (error) {
        const isStopped = controller.signal.aborted && reading.current === controller;
        if (!controller.signal.aborted || isStopped)
          setState({ ...before, reader: read, isBegun: true, error: isStopped ? STOPPED : (error as Error) });
      }
      if (reading.current === controller) {
        reading.current = null;
        setReading(false);
      }
    },
    [source, shape, view],
  );

  const state = stored.reader === read ? stored : NOTHING;
  const latest = useRef(state);
  latest.current = state;
  useLayoutEffect(() => {
    void read(NOTHING, state.all.length);
    return () => {
      const controller = reading.current;
      reading.current = null;
      controller?.abort();
    };
  }, [read, round]);

  const { next, isBegun, error } = state;
  const all = useMemo(() => (view.isBackwards ? state.all.toReversed() : state.all), [state.all]);
  return {
    all,
    isReading: isReading || !isBegun,
    isWhole: isBegun && next === null && error === null,
    error,
    more: () => {
      const { current } = latest;
      if (current.next !== null && current.error === null) void read(current);
    },
    stop: () => reading.current?.abort(),
  };
}

const STOPPED = new Error('reading was stopped');

export interface Count {
  readonly rows: number;
  /** False if counting stopped at the limit. */
  readonly isWhole: boolean;
  readonly isCountingAll: boolean;
  readonly countAll: () => void;
}

/** Counts the view's rows up to a limit. Returns null until the count is known. */
export function useCount(source: string, shape: Shape, view: View, round: number): Count | null {
  const subject = useMemo(() => ({}), [source, shape, JSON.stringify(view.filters)]);
  const [count, setCount] = useState<{ subject: object; rows: number; isWhole: boolean } | null>(null);
  const [wholeOf, setWholeOf] = useState<object | null>(null);
  const isAll = wholeOf === subject;
  useLayoutEffect(() => {
    const controller = new AbortController();
    const limit = isAll ? null : COUNTED_ROWS + 1;
    const { sql, args } = countQuery(shape, view, limit);
    execute(source, sql, args, controller.signal).then(
      ({ rows }) => {
        const value = rows[0]![0]!;
        const found = value.type === 'integer' ? Number(value.value) : 0;
        const isWhole = limit === null || found < limit;
        setCount({ subject, rows: isWhole ? found : COUNTED_ROWS, isWhole });
      },
      () => controller.signal.aborted || setCount(null),
    );
    return () => controller.abort();
  }, [subject, isAll, round]);
  if (count?.subject !== subject) return null;
  return { ...count, isCountingAll: isAll, countAll: () => setWholeOf(subject) };
}
