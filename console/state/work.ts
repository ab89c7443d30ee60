/**
 * Owns the running actions, which outlive the dialog or screen that started them. The notices show each
 * action that no dialog or screen shows, and so every failure that none can show.
 */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { type ApiError, orUnknownOutcome } from '../api/request.ts';
import { dismissTopic, notify, notifyFailure } from './notices.ts';
import { Store, useStore } from './store.ts';

export interface WorkOptions {
  /** Names the action in its progress and in its failure. */
  readonly title: string;
  /** Offers Stop. Set it only if the work really ends, with a known outcome, when its signal aborts. */
  readonly canStop?: boolean;
  /** Set it if the work only reads, or wraps its commit in `committing`. Else a lost response is OUTCOME_UNKNOWN. */
  readonly knowsOutcome?: boolean;
  /** Set it if a repetition settles an unknown outcome. Otherwise the notice about that outlasts the next attempt. */
  readonly isRepeatable?: boolean;
}

export interface Job {
  readonly signal: AbortSignal;
  readonly report: (progress: string) => void;
  /** False once the dialog or screen has gone. The work must then neither navigate nor close a dialog. */
  readonly isWatched: () => boolean;
}

/** Reports its own success with a notice, and rejects if it fails. */
export type Work = (job: Job) => Promise<void>;

export interface Running {
  readonly title: string;
  readonly progress: string | null;
  /** Null if the action cannot be stopped, or is already stopping. */
  readonly stop: (() => void) | null;
}

export const running = new Store<ReadonlyMap<string, Running>>(new Map());

/** The keys of the actions whose progress a dialog or screen shows. */
export const watchedKeys = new Store<readonly string[]>([]);

interface Watcher {
  readonly isMounted: () => boolean;
  readonly showError: (error: unknown) => void;
}

/** Does nothing while an action with that key runs. Resolves to true if the work succeeded, and never rejects. */
export async function startWork(
  key: string,
  { title, canStop = false, knowsOutcome = false, isRepeatable = false }: WorkOptions,
  work: Work,
  watcher?: Watcher,
): Promise<boolean> {
  if (running.value.has(key)) return false;
  const controller = new AbortController();
  const { signal } = controller;
  let isOver = false;
  const update = (change: Partial<Running>): void => {
    if (!isOver) running.set(new Map(running.value).set(key, { ...running.value.get(key)!, ...change }));
  };
  const stop = (): void => {
    update({ progress: 'Stopping', stop: null });
    controller.abort();
  };
  const isWatched = (): boolean => watcher?.isMounted() ?? false;
  dismissTopic(key);
  update({ title, progress: null, stop: canStop ? stop : null });
  try {
    await work({ signal, isWatched, report: (progress) => void (signal.aborted || update({ progress })) });
    return true;
  } catch (failure) {
    const error = knowsOutcome ? failure : orUnknownOutcome(failure);
    const isInDoubt = !isRepeatable && (error as ApiError).code === 'OUTCOME_UNKNOWN';
    if (signal.aborted && (error as Error).name === 'AbortError') notify(`${title}: stopped`);
    else if (isWatched()) watcher?.showError(error);
    else notifyFailure(error, title, [], isInDoubt ? undefined : key);
    return false;
  } finally {
    isOver = true;
    running.set(new Map([...running.value].filter(([other]) => other !== key)));
  }
}

interface WorkState {
  /** The action with that key, wherever it was started. The component must show it. */
  readonly running: Running | null;
  /** The failure of the last action that this component started, which it must show. */
  readonly error: unknown;
  readonly clearError: () => void;
  readonly start: (options: WorkOptions, work: Work) => Promise<boolean>;
}

export function useWork(key: string): WorkState {
  const [error, showError] = useState<unknown>(null);
  const isMounted = useRef(true);
  useLayoutEffect(
    () => () => {
      isMounted.current = false;
    },
    [],
  );
  useLayoutEffect(() => {
    watchedKeys.set([...watchedKeys.value, key]);
    return () => watchedKeys.set(watchedKeys.value.toSpliced(watchedKeys.value.indexOf(key), 1));
  }, [key]);
  return {
    running: useStore(running).get(key) ?? null,
    error,
    clearError: () => showError(null),
    start: (options, work) => {
      showError(null);
      return startWork(key, options, work, { isMounted: () => isMounted.current, showError });
    },
  };
}
